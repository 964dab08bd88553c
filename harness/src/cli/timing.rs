//! When faults come and how long a test lasts. Bundled systems fail over within a second; external ones may take a minute.

use std::time::Duration;

use perjury_checker::quorum::Promise;
use perjury_checker::transactions::Order;
use perjury_nemesis::paced::{MIN_PACED_LIMIT_MS, Pace, PacedPlan, paced_plan};
use perjury_nemesis::{Nemesis, NemesisError, Options, Plan, stream};
use perjury_results::TestRecord;
use perjury_runner::{External, Failover};

use super::args::TestArgs;
use super::repeat::duration_arg;
use perjury_external::foreign::description::Description;

/// The length of the main phase, unless the options or long faults decide it.
pub const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(30);

const DEFAULT_RECOVERY_LIMIT_MS: u64 = 20_000;

/// How long clients go on after the last step of a plan file.
const AFTER_PLAN_MS: u64 = 5_000;

/// How long a replica gets to catch up where a stale read is a violation anyway, and waiting only separates stale from lost.
const STRICT_CONVERGENCE_MS: u64 = 15_000;

/// A test's faults and the length of its main phase.
pub struct Timing {
    pub paced: PacedPlan,
    pub time_limit_ms: u64,
}

fn fails_over(description: &Description, nodes: u16) -> bool {
    nodes > 1 && description.failover != Failover::Never
}

/// The time limit that was given, or the default.
pub fn time_limit_ms(args: &TestArgs) -> u64 {
    args.time_limit.unwrap_or(DEFAULT_TIME_LIMIT).as_millis() as u64
}

impl Timing {
    fn fixed(plan: Plan, time_limit_ms: u64) -> Self {
        let waits = Vec::new();
        Timing {
            paced: PacedPlan { plan, waits },
            time_limit_ms,
        }
    }

    /// For a plan from a file. By default an external system gets all of it.
    pub fn of_file(plan: Plan, args: &TestArgs, external: bool) -> Self {
        let last_ms = plan
            .steps
            .last()
            .filter(|_| external && args.time_limit.is_none());
        let least_ms = last_ms.map_or(0, |step| step.at_ms.saturating_add(AFTER_PLAN_MS));
        Timing::fixed(plan, time_limit_ms(args).max(least_ms))
    }

    /// Generates the faults. An external cluster gets long ones, unless the options leave no room for them.
    pub fn generate(
        nemesis: &Nemesis,
        options: &Options,
        args: &TestArgs,
        description: Option<&Description>,
        seed: u64,
    ) -> Result<Self, NemesisError> {
        let has_room = args.interval.is_none() && options.time_limit_ms >= MIN_PACED_LIMIT_MS;
        if let Some(description) = description.filter(|one| has_room && fails_over(one, options.nodes)) {
            let pace = Pace {
                fills_time_limit: args.time_limit.is_some(),
                reports_leader: description.reports_leader(),
            };
            let paced = paced_plan(nemesis, options, pace, &mut stream(seed, "nemesis"))?;
            if !paced.waits.is_empty() {
                let longest_ms =
                    paced.longest_ms(description.failover.wait_limit_ms(description.reports_leader()));
                let time_limit_ms = args.time_limit.map_or(longest_ms, |_| options.time_limit_ms);
                return Ok(Timing { paced, time_limit_ms });
            }
        }
        let plan = perjury_nemesis::plan(nemesis, options, &mut stream(seed, "nemesis"))?;
        Ok(Timing::fixed(plan, options.time_limit_ms))
    }
}

/// The recovery limit that was given, or one in which the cluster can elect a leader again.
pub fn recovery_limit_ms(args: &TestArgs, description: Option<&Description>, nodes: u16) -> u64 {
    let election_ms = description
        .filter(|description| fails_over(description, nodes))
        .map_or(0, |description| description.failover.wait_limit_ms(true));
    args.recovery_limit
        .map_or(DEFAULT_RECOVERY_LIMIT_MS.max(election_ms), |limit| {
            limit.as_millis() as u64
        })
}

/// How long the replicas of an external system get to converge.
pub fn convergence(record: &TestRecord) -> Option<Duration> {
    let limit_ms = match record.external_promise()? {
        Promise::Linearizable | Promise::Regular => record.recovery_limit_ms.min(STRICT_CONVERGENCE_MS),
        Promise::Sequential | Promise::Eventual => record.recovery_limit_ms,
    };
    Some(Duration::from_millis(limit_ms))
}

/// What the runner has to know of an external system.
pub fn external(record: &TestRecord, description: &Description) -> External {
    let promise = record.external_promise().unwrap_or_default();
    let level = record
        .isolation_level()
        .filter(|_| super::expect::has_transactions(&record.workload));
    External {
        reports_leader: description.reports_leader(),
        // A probe has a partition of its own length, and measures what happens in that time.
        failover: if record.workload.starts_with("probe") {
            Failover::Never
        } else {
            description.failover
        },
        always_available: promise == Promise::Eventual,
        pins_clients: level.map_or(promise == Promise::Sequential, |level| {
            level.order() == Order::Session
        }),
        convergence_ms: convergence(record).unwrap_or_default().as_millis() as u64,
        waits: record.waits.clone(),
    }
}

/// Why the test may take as long as its time limit, if its faults wait for the system.
pub fn describe(record: &TestRecord, description: &Description) -> Option<String> {
    record.waits.first()?;
    let time = |ms: u64| duration_arg(Duration::from_secs(ms.div_ceil(1_000)));
    let basis = match (description.failover, description.reports_leader()) {
        (Failover::WithinMs(ms), _) => format!("the file says that it takes {}", time(ms)),
        (_, true) => "set `failover` under [node] if it takes longer".to_owned(),
        (_, false) => "`leader` or `failover` under [node] shortens the wait".to_owned(),
    };
    Some(format!(
        "timing: at most {}, because each long fault waits up to {} for a failover ({basis})",
        time(record.time_limit_ms),
        time(description.failover.wait_limit_ms(description.reports_leader())),
    ))
}
