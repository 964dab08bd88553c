//! Swarm testing: generates each run's faults, fault rate, cluster size, workload, settings, and network and disk profile.
//!
//! Many runs that each omit some features find more bugs than runs that enable everything (Groce et al., Swarm Testing,
//! ISSTA 2012), because a fault that is always present hides the bugs that occur only without it.

mod covering;
mod custom;
mod load;
mod moments;
mod pairs;
mod profile;
mod settings;
pub(crate) mod slowness;

pub use load::draw_failing_transactions;

use std::collections::BTreeMap;
use std::str::FromStr;

use perjury_nemesis::catalogue::TRAITORS;
use perjury_nemesis::{FaultSort, Nemesis, Options as Planning, Plan, kinds, plan, stream};
use perjury_systems::registry;
use perjury_systems::replica::{ConfigError, MutantInfo, NodeId};
use perjury_systems::traitor::Lie;
use rand_chacha::ChaCha8Rng;

use crate::run::validate;
use crate::setup::{Setup, WorkloadSpec};
use crate::systems::drawing::Moment;
use crate::systems::{self, DrawTable, Draws};
use crate::world::{chance_percent, draw_below, pick};
pub use custom::{CustomSystem, Variations};
use moments::draw_triggers;
use profile::{answers_everything, draw_echoes, draw_late_requests, draw_profile};
use settings::{draw_extremes, draw_quorums, draw_small_logs};

/// The distribution of a campaign's runs.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// The fixed parts of every run, and the defaults for the parts that are not randomised.
    pub base: Setup,
    /// The nemesis from which fault plans are generated, in command-line syntax: `swarm`, `partition,kill`.
    pub nemesis: String,
    /// Which other parts are randomised.
    pub draws: Draws,
    /// The test that best exposes a mutant. Three in four runs use it.
    pub hint: Option<MutantHint>,
    /// The user's protocol, if the system is not a bundled one.
    pub custom: Option<CustomSystem>,
}

/// The test that exposes a mutant, according to its description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MutantHint {
    /// The nemesis, in command-line syntax.
    pub nemesis: String,
    /// The workload.
    pub workload: String,
    /// The kind of trigger point at which to inject faults. Empty for any.
    pub moment: String,
    /// The system's timing settings. They apply to half of the runs, or to all if they do not shorten election timeouts.
    pub timing: BTreeMap<String, String>,
}

/// Disk faults that plans omit unless named. Triggers and the disk profile inject them where they matter.
const AT_EVENTS: [FaultSort; 3] = [
    FaultSort::DiskSlow,
    FaultSort::DiskFull,
    FaultSort::DiskFlippedBit,
];

/// Workloads whose operations have several keys.
const TRANSACTIONS: [&str; 4] = ["txn-append", "txn-register", "bank", "long-fork"];

/// The settings that runs with rapid elections override.
const TIMING: [&str; 2] = ["heartbeat-ms", "election-timeout-ms"];

impl Draws {
    /// Disables slowness if `base` sets any of the system's durations.
    fn unless_timed(self, base: &Setup) -> Self {
        Draws {
            slowness: self.slowness && !slowness::is_timed(base),
            ..self
        }
    }
}

/// Chooses `count` Byzantine nodes and their strategies at random.
pub fn draw_traitors(count: u16, nodes: u16, seed: u64) -> BTreeMap<NodeId, Lie> {
    let mut rng = stream(seed, "traitors");
    let mut traitors = BTreeMap::new();
    // Byzantine nodes with the same strategy corroborate each other.
    let shared = chance_percent(&mut rng, 50).then(|| pick(&mut rng, &Lie::BASIC));
    while traitors.len() < usize::from(count.min(nodes)) {
        let node = NodeId(1 + draw_below(&mut rng, u64::from(nodes)) as u16);
        traitors.insert(node, shared.unwrap_or_else(|| pick(&mut rng, &Lie::BASIC)));
    }
    traitors
}

/// Far more events than a generated run needs.
const MAX_EVENTS: u64 = 3_000_000;

impl Swarm {
    /// A swarm that randomises everything except the system settings that `base` sets.
    pub fn new(base: Setup) -> Self {
        Swarm {
            nemesis: perjury_nemesis::catalogue::SWARM.to_owned(),
            draws: Draws::ALL.unless_timed(&base),
            base,
            hint: None,
            custom: None,
        }
    }

    /// A swarm that searches for this mutant. It randomises everything except the settings that expose the mutant.
    pub fn for_mutant(mut base: Setup, mutant: &MutantInfo) -> Self {
        let (_, name) = mutant.name.split_once('/').unwrap_or(("", mutant.name));
        base.mutant = Some(name.to_owned());
        let draws = Draws::ALL.unless_timed(&base);
        let mut timing = BTreeMap::new();
        for (name, value) in mutant.unmasking_settings() {
            let given = base
                .settings
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
            if TIMING.contains(&name) && given == value {
                timing.insert(name.to_owned(), value.to_owned());
            }
        }
        base.settings
            .retain(|name, value| timing.get(name) != Some(value));
        Swarm {
            hint: Some(MutantHint {
                nemesis: mutant.nemesis.to_owned(),
                workload: mutant.workload.to_owned(),
                moment: mutant.moment.to_owned(),
                timing,
            }),
            draws,
            ..Swarm::new(base)
        }
    }

    /// A swarm with this mutant and the same runs as for the correct system, as if the bug were unknown.
    pub fn without_hints(mut base: Setup, mutant: &MutantInfo) -> Self {
        base.mutant = mutant.name.rsplit('/').next().map(str::to_owned);
        Swarm::new(base)
    }

    /// In half of the unconstrained runs, picks a kind of trigger point to tailor the run to.
    fn draw_focus(&self, drawing: &DrawTable, seed: u64) -> Option<&'static Moment> {
        let rng = &mut stream(seed, "focus");
        let is_free = self.draws.triggers
            && self.draws.settings
            && self.base.settings.is_empty()
            && self.nemesis == perjury_nemesis::catalogue::SWARM;
        (is_free && chance_percent(rng, 50))
            .then(|| &drawing.moments[draw_below(rng, drawing.moments.len() as u64) as usize])
    }

    /// Chooses the Byzantine nodes, if the nemesis calls for them and the system tolerates any.
    fn assign_traitors(
        &self,
        setup: &mut Setup,
        nemesis: &Nemesis,
        hint: Option<&MutantHint>,
    ) -> Result<(), ConfigError> {
        let Some(system) = registry::find_system(&setup.system) else {
            return Ok(());
        };
        let hinted = hint.is_some_and(|hint| hint.nemesis.contains(TRAITORS));
        let asked = hinted || nemesis.has_traitors();
        if self.draws.nodes {
            setup.options.nodes = setup.options.nodes.max(system.nodes_for_traitors(1).unwrap_or(0));
        }
        let (nodes, seed) = (setup.options.nodes, setup.options.seed);
        let tolerated = (system.max_traitors)(nodes);
        if nemesis.has_traitors() && tolerated == 0 {
            return Err(ConfigError(format!(
                "{} with {nodes} nodes does not tolerate a Byzantine node",
                setup.system
            )));
        }
        let wants_traitors = asked || (nemesis.is_swarm() && chance_percent(&mut stream(seed, "liars"), 80));
        if wants_traitors && setup.traitors.is_empty() {
            setup.traitors = draw_traitors(tolerated, nodes, seed);
            let rng = &mut stream(seed, "recycling");
            if chance_percent(rng, 25) {
                let strategy = pick(rng, &[Lie::RepeatParts, Lie::ReuseParts]);
                setup.traitors.values_mut().for_each(|lie| *lie = strategy);
            } else if chance_percent(rng, 20) {
                setup.traitors.values_mut().for_each(|lie| *lie = Lie::Usurp);
            }
        }
        setup.options.has_traitors = !setup.traitors.is_empty();
        Ok(())
    }

    /// Generates the setup for a seed.
    ///
    /// # Errors
    /// If the system or nemesis is unknown, or the cluster does not support the nemesis.
    pub fn draw_setup(&self, seed: u64) -> Result<Setup, ConfigError> {
        let drawing = match self.custom {
            Some(_) => custom::DRAWING,
            None => systems::draw_table(&self.base.system)?,
        };
        let mut rng = stream(seed, "swarm");
        let rng = &mut rng;
        let uses_hint = chance_percent(rng, 75);
        let hint = self.hint.as_ref().filter(|_| uses_hint);
        let mut setup = self.base.clone();
        setup.options.seed = seed;
        setup.noise = None;
        setup.max_events = setup.max_events.min(MAX_EVENTS);
        if self.draws.nodes {
            setup.options.nodes = pick(rng, &[3, 3, 3, 4, 5, 5, 5, 5, 5, 7]);
        }
        let is_unhinted = self.hint.is_none() && self.custom.is_none();
        let covers_pairs = is_unhinted && pairs::is_due(seed);
        let focus = self
            .draw_focus(&drawing, seed)
            .filter(|_| is_unhinted && !covers_pairs);
        for (name, value) in focus.iter().flat_map(|focus| focus.settings) {
            setup.settings.insert((*name).to_owned(), (*value).to_owned());
        }
        let moment = hint.and_then(|hint| drawing.find_moment(&hint.moment)).or(focus);
        let sizes = moment.map_or(&[][..], |moment| moment.nodes);
        if self.draws.nodes && !sizes.is_empty() {
            setup.options.nodes = pick(rng, sizes);
        }
        let nemesis = Nemesis::from_str(&self.nemesis).map_err(|error| ConfigError(error.to_string()))?;
        if self.draws.nodes {
            setup.options.nodes = setup.options.nodes.max(nemesis.least_nodes());
        }
        self.assign_traitors(&mut setup, &nemesis, hint)?;
        if self.draws.workload {
            draw_workload(&mut setup, drawing.workloads, rng);
        }
        match hint {
            Some(hint) => setup.workload.name.clone_from(&hint.workload),
            None if self.draws.workload => draw_transactions(&mut setup, &mut stream(seed, "transactions")),
            None => {}
        }
        // A hectic run has rapid elections and faults, and fast restarts.
        let hectic_percent = match moment {
            Some(moment) if moment.hectic => 75,
            Some(_) => 20,
            None => 35,
        };
        let hectic = chance_percent(rng, hectic_percent);
        if let Some(hint) = &self.hint
            && !(hectic && self.draws.settings)
        {
            setup.settings.extend(hint.timing.clone());
        }
        if self.draws.settings {
            for (name, value) in (drawing.settings)(&setup, hectic, rng) {
                setup.settings.entry(name.to_owned()).or_insert(value);
            }
        }
        if self.draws.settings && self.custom.is_none() {
            draw_small_logs(&mut setup, &self.base, &mut stream(seed, "small-logs"));
            draw_extremes(&mut setup, &self.base, &mut stream(seed, "extremes"));
            if covers_pairs {
                setup = pairs::with_row(&setup, &self.base, &drawing, self.draws.workload).unwrap_or(setup);
            }
            draw_quorums(&mut setup, &self.base, &mut stream(seed, "quorums"));
        }
        let is_checkable = |name: &str| can_check(&setup, name, hint.is_some());
        if !is_checkable(&setup.workload.name)
            && let Some(fit) = drawing.workloads.iter().find(|name| is_checkable(name))
        {
            setup.workload.name = (*fit).to_owned();
        }
        if let Some(custom) = &self.custom {
            let index = draw_below(rng, custom.workloads.len() as u64) as usize;
            setup.workload.name.clone_from(&custom.workloads[index]);
            custom.variations.apply(&mut setup, &custom.workloads);
        }
        if self.draws.network_profile {
            setup.network_profile = draw_profile(rng);
            setup.network_profile.late_request_ppm = draw_late_requests(&mut stream(seed, "late-requests"));
            let packets = hint.is_some_and(|hint| hint.nemesis.contains("packets"));
            // If every message gets a response, duplicates would multiply.
            if !answers_everything(&setup.system) {
                draw_echoes(&mut setup.network_profile, packets, &mut stream(seed, "echoes"));
            }
            if hectic {
                setup.network_profile.boot_ms = 1;
            }
        }
        let mut planning = Planning::new(setup.options.nodes, setup.options.time_limit_ms);
        planning.unless_named.extend(AT_EVENTS);
        if self.draws.pace {
            setup.options.time_limit_ms = pick(rng, &[1_000, 2_000, 4_000, 6_000, 10_000]);
            // Leave time for a few triggers to fire.
            let rare = moment.and_then(|moment| moment.every_ms.iter().min());
            setup.options.time_limit_ms = setup.options.time_limit_ms.max(3 * rare.unwrap_or(&0));
            planning.time_limit_ms = setup.options.time_limit_ms;
            planning.interval_ms = Some(pick(rng, &[300, 500, 800, 1_500, 3_000]));
            planning.duration_ms = Some(pick(rng, &[100, 200, 400, 800, 1_500]));
        }
        if self.draws.pace && hectic {
            setup.options.time_limit_ms = setup.options.time_limit_ms.min(6_000);
            planning.time_limit_ms = setup.options.time_limit_ms;
            planning.interval_ms = Some(pick(rng, &[150, 250, 400]));
            planning.duration_ms = Some(pick(rng, &[100, 150, 300]));
        }
        let claimed =
            registry::find_system(&setup.system).and_then(|system| (system.drift_limit_ppm)(&setup.settings));
        if let Some(limit) = claimed.or(self.custom.as_ref().map(|custom| custom.drift_limit_ppm)) {
            planning.drift_limit_ppm = limit;
            if self.draws.network_profile && chance_percent(rng, 60) {
                setup.network_profile.drift_ppm = planning.drift_limit_ppm;
            }
        }
        setup.network_profile.drift_ppm = setup.network_profile.drift_ppm.min(planning.drift_limit_ppm);
        let is_fixed = self.custom.as_ref().is_some_and(|custom| !custom.membership);
        if is_fixed || setup.members.is_some_and(|members| members < setup.options.nodes) {
            planning.supported_kinds.remove(kinds::MEMBERSHIP);
        }
        for kind in registry::find_system(&setup.system).map_or(&[][..], |system| system.unsupported_faults) {
            planning.supported_kinds.remove(kind);
        }
        let draw = |nemesis: &Nemesis| plan(nemesis, &planning, &mut stream(seed, "nemesis"));
        let wanted = hint
            .map(|hint| &*hint.nemesis)
            .or(focus.and_then(|focus| focus.nemesis));
        let hinted = wanted.map(|wanted| wanted.parse().and_then(|nemesis| draw(&nemesis)));
        setup.plan = match hinted {
            Some(Ok(hinted)) => hinted,
            // There is no hint, or the cluster is too small for its faults.
            Some(Err(_)) | None => draw(&nemesis).map_err(|error| ConfigError(error.to_string()))?,
        };
        setup.quorum_trial |= self.draws.trial && chance_percent(rng, 50);
        if self.draws.triggers {
            let drawn = draw_triggers(&setup, &drawing, moment.map(|moment| moment.name), rng);
            if drawn.len() > 8 && chance_percent(rng, 40) {
                setup.plan = Plan::default();
            }
            setup.triggers.extend(drawn);
        }
        let Draws {
            workload,
            pace,
            settings,
            network_profile,
            slowness,
            ..
        } = self.draws;
        if workload {
            load::draw_failing_transactions(&mut setup);
        }
        if workload && pace {
            load::draw_lull(&mut setup);
        }
        if let Some(custom) = &self.custom {
            custom.adapt(&mut setup, self.draws);
            return Ok(setup);
        }
        let may_slow = systems::adapt_setup(&mut setup, self.draws);
        if may_slow && workload && pace && settings && network_profile && slowness {
            let times = slowness::draw(&mut stream(seed, "slowness"));
            let mut slow = setup.clone();
            slowness::slow_down(&mut slow, times);
            // The scaled durations may exceed the system's limits.
            if validate(&slow).is_ok() {
                setup = slow;
            }
        }
        Ok(setup)
    }
}

/// Whether the system guarantees, under a setup's settings, what a workload checks. A mutant's own workload suits its settings.
fn can_check(setup: &Setup, workload: &str, is_hinted: bool) -> bool {
    let cluster = setup.effective_cluster();
    perjury_workloads::guarantees_of(workload).suits_bundled(systems::promise_for(&setup.system, &cluster))
        && (is_hinted || systems::can_pass(&setup.system, &cluster, workload))
}

fn draw_workload(setup: &mut Setup, workloads: &[&str], rng: &mut ChaCha8Rng) {
    // Systems that share a replica type may support different workloads.
    let supported = registry::find_system(&setup.system).map_or(workloads, |system| system.workloads);
    let supported: Vec<&str> = workloads
        .iter()
        .copied()
        .filter(|name| supported.contains(name))
        .collect();
    setup.workload = WorkloadSpec::named(pick(rng, &supported));
    if chance_percent(rng, 60) {
        setup.workload.keys = Some(pick(rng, &[1, 1, 2, 3, 5]));
    }
    setup.options.concurrency = pick(rng, &[3, 5, 8, 10, 15]);
    setup.options.rate = pick(rng, &[30.0, 60.0, 100.0, 200.0, 400.0]);
    // Byzantine fault tolerance needs all-to-all messages, so an operation costs n times as many.
    if registry::find_system(&setup.system)
        .is_some_and(|system| (system.max_traitors)(setup.options.nodes) > 0)
    {
        setup.options.rate /= f64::from(setup.options.nodes);
    }
    setup.options.request_timeout_ms = pick(rng, &[250, 500, 1_000]);
}

/// Occasionally switches to a transactional workload, if the system supports one.
fn draw_transactions(setup: &mut Setup, rng: &mut ChaCha8Rng) {
    let supported = registry::find_system(&setup.system).map_or(&[][..], |system| system.workloads);
    let supported: Vec<&str> = supported
        .iter()
        .copied()
        .filter(|name| TRANSACTIONS.contains(name))
        .collect();
    if !supported.is_empty() && chance_percent(rng, 15) {
        setup.workload.name = pick(rng, &supported).to_owned();
        setup.workload.txn_length = pick(rng, &[None, None, Some(2), Some(8)]);
        setup.workload.reads = pick(rng, &[None, None, Some(20), Some(80)]);
    }
}
