//! Generates event-triggered faults: either a few at arbitrary events, or many at one kind of trigger point.

use std::collections::BTreeSet;

use perjury_nemesis::Node;
use perjury_systems::registry;
use rand_chacha::ChaCha8Rng;

use crate::setup::Setup;
use crate::systems::DrawTable;
use crate::systems::drawing::{Event, Moment};
use crate::world::{Trigger, TriggerOn, TriggeredFault, chance_percent, draw_below, draw_between, pick};

fn repeated_triggers(moment: &Moment, setup: &Setup, rng: &mut ChaCha8Rng) -> Vec<Trigger> {
    let heal_ms = pick(rng, moment.heal_ms);
    let every_ms = pick(rng, moment.every_ms);
    // Either one event and fault for all triggers, or a mixture.
    let one = chance_percent(rng, 50).then(|| pick(rng, moment.strikes));
    let mut triggers = Vec::new();
    let mut after_ms = 0;
    while triggers.len() < MAX_TRIGGERS && after_ms + 200 < setup.options.time_limit_ms {
        let (event, strike) = one.unwrap_or_else(|| pick(rng, moment.strikes));
        triggers.push(Trigger {
            node: None,
            on: match event {
                Event::Step(name) => TriggerOn::Step(name.to_owned()),
                Event::Message(name) => TriggerOn::Message(name.to_owned()),
            },
            skip: pick(rng, &[0, 0, 1, 3]),
            after_ms,
            strike,
            beside: draw_beside(setup.options.nodes, strike, rng),
            heal_ms,
        });
        after_ms += draw_between(rng, every_ms / 2, every_ms * 3 / 2);
    }
    triggers
}

/// The nodes on the target's side of a partition: often none, and at most half of the cluster.
fn draw_beside(nodes: u16, strike: TriggeredFault, rng: &mut ChaCha8Rng) -> Vec<Node> {
    if !matches!(strike, TriggeredFault::CutOff | TriggeredFault::CutOffLeader) || chance_percent(rng, 50) {
        return Vec::new();
    }
    let count = draw_between(rng, 1, u64::from(nodes / 2).max(1));
    let mut beside: BTreeSet<Node> = BTreeSet::new();
    while (beside.len() as u64) < count.min(u64::from(nodes)) {
        beside.insert(Node(draw_between(rng, 1, u64::from(nodes)) as u16));
    }
    beside.into_iter().collect()
}

/// Every output is matched against the triggers, so more would slow the run down.
const MAX_TRIGGERS: usize = 40;

/// The faults for triggers at arbitrary events. Repeating one increases its probability.
const FAULTS: &[TriggeredFault] = &[
    TriggeredFault::KillBefore,
    TriggeredFault::KillAfter,
    TriggeredFault::KillAfter,
    TriggeredFault::Rot,
    TriggeredFault::Wipe,
    TriggeredFault::FailSync,
    TriggeredFault::FillDisk,
    TriggeredFault::Pause,
    TriggeredFault::CutOff,
    TriggeredFault::CutOffLeader,
];

/// Generates triggers, preferring the `wanted` kind of trigger point.
pub(super) fn draw_triggers(
    setup: &Setup,
    drawing: &DrawTable,
    wanted: Option<&str>,
    rng: &mut ChaCha8Rng,
) -> Vec<Trigger> {
    if chance_percent(rng, 30) {
        let any = &drawing.moments[draw_below(rng, drawing.moments.len() as u64) as usize];
        return repeated_triggers(any, setup, rng);
    }
    let wanted = drawing.moments.iter().find(|moment| Some(moment.name) == wanted);
    if let Some(wanted) = wanted
        && chance_percent(rng, 80)
    {
        return repeated_triggers(wanted, setup, rng);
    }
    let count = pick(rng, &[0, 0, 0, 0, 1, 2, 4, 8]);
    let mut steps = BTreeSet::new();
    while steps.len() < 3 {
        steps.insert(pick(rng, drawing.steps));
    }
    let steps: Vec<&str> = steps.into_iter().collect();
    let mut triggers: Vec<Trigger> = (0..count)
        .map(|_| {
            let node = chance_percent(rng, 40)
                .then(|| Node(draw_between(rng, 1, u64::from(setup.options.nodes)) as u16));
            let on = match draw_below(rng, 10) {
                0 => TriggerOn::Append,
                1 => TriggerOn::Send,
                2 => TriggerOn::Reply,
                3 => TriggerOn::Snapshot,
                _ => TriggerOn::Step(pick(rng, &steps).to_owned()),
            };
            let strike = pick(rng, FAULTS);
            Trigger {
                node,
                on,
                skip: pick(rng, &[0, 0, 0, 1, 3, 10]),
                after_ms: draw_below(rng, setup.options.time_limit_ms.saturating_sub(200)),
                strike,
                beside: draw_beside(setup.options.nodes, strike, rng),
                heal_ms: pick(rng, &[10, 50, 200, 500, 1_000]),
            }
        })
        .collect();
    triggers.sort_by_key(|trigger| trigger.after_ms);
    let tolerates_wipes = registry::find_system(&setup.system)
        .is_none_or(|system| !system.unsupported_faults.contains(&"wipe"));
    for trigger in triggers
        .iter_mut()
        .filter(|trigger| trigger.strike == TriggeredFault::Wipe && !tolerates_wipes)
    {
        trigger.strike = TriggeredFault::KillAfter;
    }
    triggers
}

#[cfg(test)]
mod tests {
    use perjury_nemesis::Nemesis;
    use perjury_systems::registry::SYSTEMS;

    use crate::systems;

    #[test]
    fn mutant_hints_name_known_trigger_points_and_faults() {
        for system in SYSTEMS {
            let drawing = systems::draw_table(system.name).expect("it can be simulated");
            assert!(drawing.steps.len() >= 3, "{}", system.name);
            for mutant in system.mutants {
                let known = |moment: &super::Moment| moment.name == mutant.moment;
                assert!(
                    mutant.moment.is_empty() || drawing.moments.iter().any(known),
                    "{}",
                    mutant.name
                );
                assert!(mutant.nemesis.parse::<Nemesis>().is_ok(), "{}", mutant.name);
            }
        }
    }
}
