//! A follower that falls so far behind that it needs a snapshot. The plan consists of ordinary kills.
//!
//! ```text
//!  follower ─┤ down                     ├── catches up ──────
//!  others   ─────── write ──────┤ down ├─────────────────────
//! ```
//!
//! The others restart in every second round, and never with a `--target` such as `one` or `minority`. If no leader is known, any
//! node can be the follower. Other nemeses run meanwhile, and `--interval` applies only to them.

use std::ops::Range;

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::Fault;
use super::generator::FaultGenerator;
use super::process::Crash;
use crate::target::{Target, TargetClass};

/// The name of its nemesis.
pub const NAME: &str = "lagging-follower";

/// Its nemesis.
pub const NEMESIS: NamedNemesis = NamedNemesis {
    name: NAME,
    about: "keep a follower down while the others write and restart, then let it catch up",
    parts: &[FaultSort::Kill],
};

/// The others have to be a majority.
pub(crate) const LEAST_NODES: u16 = 3;

/// The least length of a round, if the main phase has several.
const ROUND_MS: u64 = 12_000;

/// When the follower and the others are down, in percent of a round.
const FOLLOWER_DOWN: Range<u64> = 3..55;
const OTHERS_DOWN: Range<u64> = 50..52;

/// The kills of a main phase, each with its period in milliseconds. They end early once there are more than `max`.
pub(crate) fn kills(
    time_limit_ms: u64,
    max: usize,
    generator: &mut FaultGenerator,
) -> Vec<(Range<u64>, Fault)> {
    let rounds = (time_limit_ms / ROUND_MS).max(1);
    let may_kill_all = generator.classes.is_empty() || generator.classes.contains(&TargetClass::All);
    let mut kills = Vec::new();
    for round in 0..rounds {
        if kills.len() > max {
            break;
        }
        let at_ms = |percent| time_limit_ms / rounds * (100 * round + percent) / 100;
        let mut kill = |period: Range<u64>, target| {
            let crash = Crash::Kill;
            kills.push((
                at_ms(period.start)..at_ms(period.end),
                Fault::Kill { target, crash },
            ));
        };
        let order = generator.draw_order();
        let (node, otherwise) = (order[0], order[order.len() - 1]);
        kill(FOLLOWER_DOWN, Target::Follower { node, otherwise });
        // A restart drops the log entries that a node keeps in memory for slow followers.
        if may_kill_all && round % 2 == 0 {
            kill(OTHERS_DOWN, generator.draw_target_of_class(TargetClass::All));
        }
    }
    kills
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FaultName, NemesisError, Node, Options, Plan, Situation, StepKind, plan, stream};

    fn plan_for(names: &str, options: &Options, seed: u64) -> Result<Plan, NemesisError> {
        plan(&names.parse()?, options, &mut stream(seed, "nemesis"))
    }

    /// After each step, how many of three nodes are down, and whether the leader is.
    fn down_after_steps(plan: &Plan, leader: Node) -> Vec<(usize, bool)> {
        let mut situation = Situation::external(3);
        situation.see_leader(Some(leader));
        let states = plan.steps.iter().map(|step| {
            match &step.what {
                StepKind::Inject(fault) => situation.inject(step.id, situation.resolve(fault)),
                StepKind::Heal => situation.heal(step.id),
            }
            let active = situation.active().values();
            let down = Vec::from_iter(active.flat_map(|fault| fault.isolated_nodes(3)));
            (down.len(), down.contains(&leader))
        });
        states.collect()
    }

    #[test]
    fn a_follower_misses_the_restart_of_the_others_and_has_time_to_catch_up() {
        for seed in 0..30 {
            let mut options = Options::new(3, 10_000);
            options.interval_ms = (seed % 2 == 0).then_some(500);
            let leader = Node(1 + seed as u16 % 3);
            let plan = plan_for(NAME, &options, seed).unwrap();
            assert_eq!(
                down_after_steps(&plan, leader),
                [(1, false), (3, true), (1, false), (0, false)]
            );
            assert!(plan.steps.iter().all(|step| step.at_ms < 6_000));

            options.targets = [TargetClass::Minority].into();
            let plan = plan_for(NAME, &options, seed).unwrap();
            assert_eq!(down_after_steps(&plan, leader), [(1, false), (0, false)]);
        }
    }

    #[test]
    fn other_nemeses_keep_their_faults() {
        let kills = |names| {
            let plan = plan_for(names, &Options::new(3, 20_000), 1).unwrap();
            let kills = plan.faults().filter(|(_, fault)| fault.kind() == "kill");
            (kills.count(), plan.kinds().len())
        };
        assert_eq!(kills("lagging-follower,pause"), (2, 2));
        assert!(kills("lagging-follower,kill").0 > 2);
    }

    #[test]
    fn it_needs_three_nodes_and_a_custom_fault_may_keep_its_name() {
        assert!(plan_for(NAME, &Options::new(2, 10_000), 1).is_err());
        assert!(FaultName::new(NAME).is_ok());
    }
}
