//! The tests of this program that the quick size runs.

use crate::framework::Test;
use crate::size::sizes;

pub const REASON: &str = "not in the quick size: name it, or set PERJURY_TEST_SIZE=ci";

/// Each entry is the beginning of names.
const QUICK: &[&str] = &[
    // The bundled protocols as processes, with and without a bug.
    "scenarios::mutant::raft/ack-before-commit",
    "scenarios::mutant::paxos/",
    "scenarios::mutant::zab/",
    "scenarios::mutant::nwr/",
    "scenarios::raft::partition",
    "scenarios::raft::kill",
    "scenarios::raft::clock",
    "scenarios::paxos::all",
    "scenarios::zab::all",
    "scenarios::nwr::all",
    "bundled::client::",
    // Each injector of external systems.
    "inject::disk::",
    "inject::net::holds::only_the_thread",
    "inject::net::host_faults::",
    "inject::net::scenes::",
    "inject::net::syncs::writes_complete",
    "external::basics::a_correct_store",
    "external::restarts::a_shutdown",
    "scenarios::broker::bug::lost-response",
    "scenarios::broker::bug::membership",
    "scenarios::broker::correct::checker",
    "scenarios::broker::bug::wipe",
    "scenarios::broker::bug::disk-flipped-bit",
    "scenarios::failpoints::bug::hold-kill",
    "scenarios::failpoints::bug::file-power-failure",
    "conformance::crashes::crash states 12:",
    "conformance::services::service 6:",
    // Each kind of client. The crate of the clients tests Redis, PostgreSQL, MySQL and ZooKeeper.
    "conformance::responses 0:",
    "conformance::responses 1:",
    "conformance::responses 5:",
    "scenarios::objects::if-match",
    "external::library::a_violation",
    "maelstrom::replies::followers_may_reject",
    "maelstrom::replies::a_counter",
    // Each command.
    "external::try_system::a_correct_system_file",
    "external::basics::no_program_outlives",
    "external::regressions::a_shrunk_failure",
    "external::search::every_run_of_a_hunt",
    "scenarios::commands::interrupted",
    "commands::harness_error::a_run_has_the_same_verdict",
    "commands::histories::generated",
    "commands::init::",
    "commands::matrix::",
    "commands::outputs::every_option",
    "commands::probe::probe_classifies",
    "commands::recorder::",
    "commands::runs::node_data",
    "commands::runs::stored_run",
    "commands::shards::incomplete",
    "commands::simulation::",
    "commands::transactions::model",
    "commands::usage::",
    "check::runs_stored_by_the_first_release",
    "check::check_writes",
    "check::worst_verdict",
    "check::text::control_characters",
    // One report in a browser.
    "browser::operations are selected",
    "browser::counterexample links",
    "browser::hostile values",
    // Verdicts in virtual time.
    "conformance::simulated::no_verdict_is_wrong",
    "conformance::simulated::a_witness",
    "conformance::excuses::",
    "conformance::behaviours::ingredients::a_pause",
    "conformance::behaviours::logs::",
    "conformance::behaviours::messaging::",
    "conformance::behaviours::models::a_wrong_model",
    "conformance::behaviours::own_faults::",
    "conformance::behaviours::recovery::",
    "conformance::behaviours::routing::",
    "conformance::behaviours::shutdown::",
    "conformance::behaviours::try_system::",
    "runner::hostile::",
    "runner::recovery::",
    "runner::whole::a_correct_store_has_no_false_positives_with",
    "runner::whole::too_little",
    "simulator::api::an_invariant",
    "simulator::nwr::core_mutants",
    "simulator::nwr::swarm_has_no",
    "simulator::paxos::multi_paxos",
    "simulator::raft::mutants_of_every_kind",
    "simulator::raft::swarm_",
    "simulator::world::",
    "simulator::zab::mutants_of_every_kind",
    "simulator::zab::swarm_has_no",
    // The rules of the project, and the generated pages.
    "project::house::",
    "project::docs::the_",
    "project::docs::reference_",
    "project::docs::verdicts_",
    "project::docs::protocols_",
];

pub fn is_included(name: &str) -> bool {
    sizes(QUICK.iter().any(|prefix| name.starts_with(prefix)), true, true)
}

/// A test that was renamed must not drop out of the quick size unnoticed.
pub fn assert_current<'a>(tests: impl Iterator<Item = &'a Test> + Clone) {
    for prefix in QUICK {
        assert!(
            tests.clone().any(|test| test.name.starts_with(prefix)),
            "no test's name begins with {prefix:?}"
        );
    }
}
