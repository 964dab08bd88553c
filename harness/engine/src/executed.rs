//! The result of running a test, in the same form for every environment.

use std::path::Path;

use perjury_core::words::capitalize;
use perjury_results::{GossipRecord, TestRecord};
use perjury_runner::{FinishedTest, HarnessError, HarnessErrorKind, Messages, Runner};

use crate::error::StartError;
use crate::restart::Recording;
use crate::spec::TestSpec;

const DEFAULT_DATA_LIMIT_MB: u32 = 256;

/// How many megabytes of the nodes' data a failed run keeps. CI jobs publish the store, so by default they keep none that is
/// `private`.
pub fn data_limit_mb(record: &TestRecord, private: bool) -> u32 {
    let in_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    let given = TestSpec::of_record(record).and_then(|spec| spec.keep_data_mb);
    given.unwrap_or(if in_ci && private {
        0
    } else {
        DEFAULT_DATA_LIMIT_MB
    })
}

/// The files of a cluster that has stopped.
pub trait NodeData {
    /// Copies them to a new folder that only this user can read.
    ///
    /// # Errors
    /// If that cannot be written.
    fn copy_to(&self, folder: &Path) -> std::io::Result<()>;
}

/// What an environment returns for checking.
pub struct ExecutedTest {
    /// The history, the faults and the observations.
    pub finished: FinishedTest,
    /// The messages between nodes.
    pub messages: Option<Messages>,
    /// How updates and suspicions spread, if nodes gossip.
    pub gossip: Option<GossipRecord>,
    /// The version that an external system reported.
    pub system_version: Option<String>,
    /// Further files for the run's folder, by name.
    pub files: Vec<(&'static str, Vec<u8>)>,
    /// The data that the nodes left. Dropping it deletes that.
    pub node_data: Option<Box<dyn NodeData>>,
    /// The journals of its disks, if crash states were requested and the cluster started.
    pub recording: Option<Recording>,
}

impl ExecutedTest {
    /// A run with nothing but its history.
    pub fn of(finished: FinishedTest) -> Self {
        ExecutedTest {
            finished,
            messages: None,
            gossip: None,
            system_version: None,
            files: Vec::new(),
            node_data: None,
            recording: None,
        }
    }

    /// A run whose cluster did not start.
    pub fn not_started(runner: Runner, error: &StartError) -> Self {
        let mut finished = runner.finish();
        match error.is_interrupted {
            true => finished.interrupted = true,
            false => finished.harness_errors.push(error.to_harness_error()),
        }
        ExecutedTest::of(finished)
    }
}

impl StartError {
    /// The same as a run records it.
    pub fn to_harness_error(&self) -> HarnessError {
        let kind = match self.is_timeout {
            true => HarnessErrorKind::StartTimeout,
            false => HarnessErrorKind::StartFailed,
        };
        let one_line = |text: &str| Vec::from_iter(text.lines().map(str::trim)).join(" | ");
        // A headline ends with its first sentence.
        let text = match self.message.trim_end().split_once('\n') {
            Some((first, rest)) if !first.ends_with(':') => {
                let rest = one_line(rest).replacen(": | ", ": ", 1);
                format!("{}. {}", first.trim_end_matches('.'), capitalize(&rest))
            }
            _ => one_line(&self.message),
        };
        HarnessError::new(kind, format!("the cluster did not start: {text}"))
    }
}
