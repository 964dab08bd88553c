//! Generates the shell command that repeats a test. Nothing reads it back: programs use the spec.

use super::{Rerun, Target, TestSpec};
use crate::repeat::{duration_arg, option, program_invocation, setting_arg};

impl TestSpec {
    /// The shell command that runs this test.
    pub fn command(&self) -> String {
        let settings = self.settings.iter();
        let settings: String = settings
            .map(|(name, value)| format!(" {}", setting_arg(name, value)))
            .collect();
        match &self.rerun {
            Rerun::Test => self.test_command(settings),
            Rerun::Subcommand(line) => format!("{line}{settings}"),
            Rerun::Program(line) => line.clone(),
        }
    }

    fn test_command(&self, settings: String) -> String {
        let (system, bundled, network) = match &self.target {
            Target::Bundled(bundled) => ("system", Some(bundled), None),
            Target::External { network, .. } => ("system", None, *network),
            Target::Maelstrom { .. } => ("maelstrom", None, None),
        };
        let traitors = bundled.iter().flat_map(|bundled| &bundled.traitors);
        let traitors = traitors.map(|(node, strategy)| match strategy {
            Some(strategy) => option("traitor", Some(format!("{node}={strategy}"))),
            None => option("traitor", Some(node)),
        });
        let class = self.fault_target.map(|class| class.to_string());
        let target: Vec<&str> = self.fault_role.iter().chain(&class).map(String::as_str).collect();
        let ingredients = Vec::from_iter(self.ingredients.iter().map(|one| one.name()));
        let flag = |name: &str, is_set: bool| {
            if is_set {
                format!(" --{name}")
            } else {
                String::new()
            }
        };
        [
            program_invocation("test"),
            option(system, Some(self.target.name())),
            option("workload", self.workload.as_ref()),
            option("nemesis", Some(&self.nemesis)),
            traitors.collect(),
            option("nodes", self.nodes),
            option("concurrency", Some(self.concurrency)),
            option("rate", Some(self.rate)),
            option("keys", self.keys),
            option("values", self.values),
            option("txn-length", self.txn_length),
            option("reads", self.reads.map(|percent| format!("{percent}%"))),
            self.load.arguments(),
            option("time-limit", self.time_limit.map(duration_arg)),
            option("request-timeout", Some(duration_arg(self.request_timeout))),
            option("recovery-limit", self.recovery_limit.map(duration_arg)),
            option("interval", self.interval.map(duration_arg)),
            option("target", (!target.is_empty()).then(|| target.join(":"))),
            self.failpoints
                .iter()
                .map(|pattern| option("failpoints", Some(pattern)))
                .collect(),
            option("env", bundled.filter(|bundled| bundled.simulated).map(|_| "sim")),
            option("network", network),
            option("mutant", bundled.and_then(|bundled| bundled.mutant.as_ref())),
            settings,
            option("plan", self.plan.as_ref().map(|path| path.display())),
            option("expect", self.expect),
            option("isolation", self.isolation),
            option("crash-states", self.crash_states.map(duration_arg)),
            flag("overlap", self.overlap),
            option(
                "combine",
                (!ingredients.is_empty()).then(|| ingredients.join(",")),
            ),
            option("election-time", self.election_time.map(duration_arg)),
            flag("restart-crashed", self.restart_crashed),
            option("keep-data", self.keep_data_mb),
            option("seed", Some(self.seed)),
            flag("stop-on-violation", self.stop_on_violation),
            flag("unsafe", bundled.is_some_and(|bundled| bundled.exceeds_tolerance)),
        ]
        .concat()
    }
}
