//! Generates runs for a user's protocol, about which nothing is declared.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use perjury_nemesis::{Fault, Node, StepKind, stream};
use rand_chacha::ChaCha8Rng;

use super::covering::{Row, cover_pairs};
use super::slowness;
use crate::run::RunFn;
use crate::setup::Setup;
use crate::systems::drawing::{Moment, OFTEN, moments};
use crate::systems::{DrawTable, Draws};
use crate::world::{Trigger, TriggerOn, TriggeredFault, chance_percent, draw_below, pick};

/// A user's protocol.
#[derive(Clone)]
pub struct CustomSystem {
    /// Simulates it.
    pub run: Arc<RunFn<'static>>,
    /// The workloads to choose from.
    pub workloads: Vec<String>,
    /// The settings to choose.
    pub variations: Variations,
    /// The messages and steps that it was seen to produce. Faults are triggered at these.
    pub actions: Vec<TriggerOn>,
    /// Whether it supports membership changes.
    pub membership: bool,
    /// Whether the network may duplicate messages.
    pub duplicates: bool,
    /// The clock drift that it tolerates, in parts per million.
    pub drift_limit_ppm: u32,
    /// The factor by which it is slower than the bundled systems.
    pub slowness: u32,
}

impl fmt::Debug for CustomSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CustomSystem").finish_non_exhaustive()
    }
}

/// The settings that differ between the runs of a user's protocol.
#[derive(Clone, Debug)]
pub struct Variations {
    values: BTreeMap<String, Vec<String>>,
    /// A covering array of the workload and the settings.
    rows: Vec<Row>,
}

impl Variations {
    /// Every setting needs at least one value.
    pub fn new(workloads: usize, values: BTreeMap<String, Vec<String>>) -> Self {
        let sizes = Vec::from_iter([workloads].into_iter().chain(values.values().map(Vec::len)));
        let rows = cover_pairs(&sizes, &[vec![0; sizes.len()]], &|_| true);
        Variations { values, rows }
    }

    /// Even seeds go through all pairs of values. Odd ones choose at random, and so reach larger combinations.
    pub(super) fn apply(&self, setup: &mut Setup, workloads: &[String]) {
        let seed = setup.options.seed;
        let index = (seed / 2)
            .checked_rem(self.rows.len() as u64)
            .filter(|_| seed.is_multiple_of(2));
        let row = index.map(|index| &self.rows[index as usize]);
        if let Some(row) = row {
            setup.workload.name.clone_from(&workloads[row[0]]);
        }
        let rng = &mut stream(seed, "variations");
        for (factor, (name, values)) in (1..).zip(&self.values) {
            let index = row.map_or_else(
                || draw_below(rng, values.len() as u64) as usize,
                |row| row[factor],
            );
            setup.settings.insert(name.clone(), values[index].clone());
        }
    }
}

/// The step names in [`DRAWING`]. Each run replaces each of them with one of the protocol's actions.
const ACTIONS: [&str; 3] = ["a", "b", "c"];

pub(super) const DRAWING: DrawTable = DrawTable {
    workloads: &["register"],
    steps: &ACTIONS,
    moments: moments! {
        "crash" calm, heal [1, 20, 300], every OFTEN;
            Step("a") => KillAfter, Step("a") => KillBefore, Step("b") => KillAfter;
        "isolate" calm, heal [150, 400, 1_000], every [150, 400, 1_000];
            Step("a") => CutOff, Step("a") => Pause, Step("b") => CutOffLeader;
        "restart" calm, heal [600, 1_500], every [400, 1_000];
            Step("a") => CutFromLeader, Step("b") => RestartPeers;
    },
    settings: |_, _, _| Default::default(),
};

impl CustomSystem {
    /// Fits a generated run to what the protocol does and tolerates.
    pub(super) fn adapt(&self, setup: &mut Setup, draws: Draws) {
        let rng = &mut stream(setup.options.seed, "actions");
        let actions = ACTIONS.map(|_| {
            let index = draw_below(rng, self.actions.len().max(1) as u64) as usize;
            self.actions.get(index).cloned().unwrap_or(TriggerOn::Send)
        });
        for trigger in &mut setup.triggers {
            if let TriggerOn::Step(name) = &trigger.on
                && let Some(index) = ACTIONS.iter().position(|action| action == name)
            {
                trigger.on = actions[index].clone();
            }
            if matches!(trigger.strike, TriggeredFault::Wipe | TriggeredFault::Rot) {
                trigger.strike = TriggeredFault::KillAfter;
            }
        }
        setup.options.checks_writes = !setup.safety_only;
        setup.network_profile.transfer_every_ms = 0;
        setup.network_profile.random_clock_start = true;
        if self.duplicates && draws.network_profile && draws.triggers && chance_percent(rng, 20) {
            add_replay(setup, rng);
        }
        if !self.duplicates {
            (
                setup.network_profile.duplicate_ppm,
                setup.network_profile.echo_ppm,
            ) = (0, 0);
            for step in &mut setup.plan.steps {
                if let StepKind::Inject(Fault::Packets { packets, .. }) = &mut step.what {
                    // A packet fault must have some effect.
                    packets.reorder_percent = packets.reorder_percent.max(packets.duplicate_percent);
                    packets.duplicate_percent = 0;
                }
            }
        }
        slowness::slow_down(setup, self.slowness);
    }
}

/// Isolates one node while it receives duplicates of its recent past. Duplicates on all links would instead keep the whole
/// cluster in that past: old heartbeats prevent the election that makes the node's state stale.
fn add_replay(setup: &mut Setup, rng: &mut ChaCha8Rng) {
    let node = Node(1 + draw_below(rng, setup.options.nodes.into()) as u16);
    let delay_ms: u32 = pick(rng, &[600, 1_000, 1_500]);
    setup.network_profile.echo_to = Some(node);
    setup.network_profile.echo_ms = delay_ms;
    setup.network_profile.echo_ppm = 500_000;
    setup.network_profile.connections = false;
    let heal_ms = u64::from(delay_ms);
    setup.options.time_limit_ms = setup.options.time_limit_ms.max(2 * heal_ms);
    for after_ms in (heal_ms..setup.options.time_limit_ms).step_by(2 * delay_ms as usize) {
        setup.triggers.push(Trigger {
            node: Some(node),
            on: TriggerOn::Send,
            skip: 0,
            after_ms,
            strike: TriggeredFault::CutOff,
            beside: Vec::new(),
            heal_ms,
        });
    }
}
