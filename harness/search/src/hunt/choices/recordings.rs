//! The short runs that a hunt records for their crash states.

use std::time::Duration;

use perjury_engine::{Error, Result, TestSpec};
use perjury_external::crash_states::{allows_fault, maintenance_faults, obstacle};
use perjury_nemesis::faults::{graceful_restart, lagging_follower};
use perjury_nemesis::{NamedNemesis, TargetClass};
use perjury_system_file::CRASH_STATES;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::{Choices, SATURATED_RATE};

/// A follower has to miss enough writes to need a snapshot, and then receive it.
pub(super) const CATCH_UP_TIME: Duration = Duration::from_secs(12);

pub(super) const RESTARTS: [&str; 2] = ["kill", graceful_restart::KIND];

impl Choices {
    /// If the hunt has only crash states: how long it may search those of one run.
    pub fn only_crash_states(&self) -> Option<Duration> {
        self.base.crash_states
    }

    /// Whether the hunt's options call for crash states, which crash every node, and nothing prevents them.
    pub(in crate::hunt) fn has_crash_states(&self) -> bool {
        let base = &self.base;
        let spares_nodes =
            base.fault_role.is_some() || base.fault_target.is_some_and(|class| class != TargetClass::All);
        let by_default = self.is_free && base.plan.is_none() && !base.overlap && !spares_nodes;
        (by_default || base.crash_states.is_some()) && self.crash_obstacle.is_none()
    }

    /// Finds the workloads that can be recorded, or why there are no crash states.
    pub(super) fn with_recordings(mut self, named: &[&str], nodes: u16) -> Result<Self> {
        if !self.has_crash_states() {
            return Ok(self);
        }
        let (file, is_only) = (&self.system_file, self.base.crash_states.is_some());
        let possible = self
            .workloads
            .iter()
            .filter(|name| obstacle(file, Some(name)).is_none());
        self.recorded_workloads = possible.cloned().collect();
        self.crash_obstacle = if !is_only && file.hunt.skip.iter().any(|name| name == CRASH_STATES) {
            Some("`skip` under [hunt] lists them".to_owned())
        } else if !is_only && file.has_only_store_data() {
            Some("only the store has a disk".to_owned())
        } else {
            let workload = self.recorded_workloads.iter().chain(&self.workloads).next();
            obstacle(file, workload.map(String::as_str))
        };
        // It consists of kills. The file may have a fault of its own with that name.
        self.lagging_follower = Some(lagging_follower::NEMESIS).filter(|fault| {
            let mut taken = file
                .faults
                .iter()
                .map(|own| &*own.name)
                .chain(named.iter().copied());
            self.is_free
                && !file.has_stores()
                && nodes >= fault.least_nodes()
                && self.fault("kill").is_some()
                && !taken.any(|name| name == fault.name)
                && file.hunt.skip.iter().all(|name| name != fault.name)
        });
        if is_only {
            let mut given = self.faults.iter().filter(|fault| named.contains(&fault.name));
            if let Some(fault) = given.find(|fault| !self.can_record(fault)) {
                return Err(Error::Usage(format!(
                    "a run with the nemesis {} cannot be recorded for crash states",
                    fault.name
                )));
            }
            let maintenance = maintenance_faults(file);
            let used = [named, &maintenance, &RESTARTS].concat();
            self.faults.retain(|fault| used.contains(&fault.name));
            self.unavailable.retain(|name, _| used.contains(&&**name));
            self.workloads.clone_from(&self.recorded_workloads);
            (self.power_failures, self.machine_limits) = Default::default();
        }
        Ok(self)
    }

    pub(super) fn can_record(&self, fault: &NamedNemesis) -> bool {
        fault
            .parts
            .iter()
            .all(|part| allows_fault(&self.system_file, *part))
    }

    /// The faults that every recording chooses from. Restarts are left to some, because a system that is down writes nothing.
    pub(super) fn recorded_faults(&self) -> Vec<NamedNemesis> {
        let maintenance = maintenance_faults(&self.system_file);
        let is_used = |fault: &NamedNemesis| match self.only_crash_states() {
            Some(_) => !self.is_free || !RESTARTS.contains(&fault.name),
            None => maintenance.contains(&fault.name),
        };
        self.faults.iter().copied().filter(is_used).collect()
    }

    /// Sets the timing and the load of a recording.
    pub(super) fn pace_recording(&self, test: &mut TestSpec, rng: &mut ChaCha8Rng) {
        let has = |names: &[&str]| test.nemesis.split(',').any(|name| names.contains(&name));
        let (seconds, interval_ms) = (rng.random_range(2..=4), [300, 500, 1_000][rng.random_range(0..3)]);
        let rate = [200.0, 400.0, 400.0, SATURATED_RATE][rng.random_range(0..4)];
        let (length, interval_ms, rate) = if has(&[lagging_follower::NAME]) {
            (CATCH_UP_TIME, None, 400.0)
        } else if has(&RESTARTS) {
            (Duration::from_secs(5), Some(1_000), rate)
        } else {
            (Duration::from_secs(seconds), Some(interval_ms), rate)
        };
        let length = match self.base.time_limit {
            Some(limit) if self.only_crash_states().is_some() => limit,
            limit => limit.unwrap_or(length).min(length),
        };
        let length = length.max(self.system_file.least_recording());
        // Saturation could look like an outage, and a long run would have a huge journal.
        let is_gentle = self.system_file.max_outage.is_some() || length > CATCH_UP_TIME;
        test.rate = if is_gentle { 200.0 } else { rate };
        test.concurrency = [10, 20][rng.random_range(0..2)].into();
        (test.time_limit, test.interval) = (Some(length), interval_ms.map(Duration::from_millis));
    }
}
