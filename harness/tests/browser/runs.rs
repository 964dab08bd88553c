//! Fixture runs produced by `perjury test`, and the expected contents of their reports.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::OnceLock;

use tempfile::TempDir;

use crate::framework::{clean_command, program};

/// A fixture run: its command line and expected result.
pub struct Kind {
    pub name: &'static str,
    pub arguments: &'static str,
    pub exit: i32,
    /// The verdict in the report's heading.
    pub word: &'static str,
    /// Sections that its report must have.
    pub sections: &'static [&'static [&'static str]],
}

const ALL: &[&str] = &[
    "verdict",
    "timeline",
    "messages",
    "performance",
    "coverage",
    "faults",
    "facts",
];
const VIOLATION: &[&str] = &["story", "counterexample"];

/// All fixture runs. Most are simulated, for speed.
pub const KINDS: &[Kind] = &[
    Kind {
        name: "valid",
        arguments: "--env sim --nemesis partition --time-limit 10s --interval 2s --seed 1",
        exit: 0,
        word: "valid",
        sections: &[ALL],
    },
    Kind {
        name: "stale-read",
        arguments: "--env sim --mutant raft/read-local-at-leader --workload register --nemesis partition \
                    --time-limit 10s --interval 2s --seed 2",
        exit: 1,
        word: "invalid",
        sections: &[ALL, VIOLATION],
    },
    Kind {
        name: "lost-write",
        arguments: "--env sim --mutant raft/commit-quorum-half --workload append --nemesis partition,kill \
                    --time-limit 10s --interval 2s --seed 1",
        exit: 1,
        word: "invalid",
        sections: &[ALL, VIOLATION],
    },
    Kind {
        name: "quorum-violation",
        arguments: "--env sim --system nwr --mutant nwr/sloppy-counts-hints --set w=3 --set r=1 --set hint-after-ms=20 \
                    --nemesis partition --time-limit 10s --interval 2s --seed 2",
        exit: 1,
        word: "invalid",
        sections: &[ALL, VIOLATION, &["quorums"]],
    },
    Kind {
        name: "broken-invariant",
        arguments: "--env sim --mutant raft/commit-old-term-by-count --workload append --nemesis partition,kill \
                    --time-limit 10s --interval 2s --seed 1",
        exit: 1,
        word: "invalid",
        sections: &[&["verdict", "story", "timeline", "messages", "facts"]],
    },
    Kind {
        name: "mistreated",
        arguments: "--env sim --nemesis packets,clock,pause,membership --time-limit 10s --interval 1s --seed 1",
        exit: 0,
        word: "valid",
        sections: &[ALL],
    },
    Kind {
        name: "unknown",
        arguments: "--env sim --nemesis partition --rate 2 --interval 20s --time-limit 1s --seed 1",
        exit: 2,
        word: "unknown",
        sections: &[&["verdict", "timeline", "performance", "coverage", "facts"]],
    },
    Kind {
        name: "processes",
        arguments: "--mutant raft/read-local-at-any-node --workload register --nemesis partition,packets \
                    --time-limit 5s --interval 2s --seed 1",
        exit: 1,
        word: "invalid",
        sections: &[ALL, VIOLATION],
    },
    // `TMPDIR` points to a missing folder, so the cluster cannot start and nothing is recorded.
    Kind {
        name: "harness-failure",
        arguments: "--nemesis partition --time-limit 1s --seed 1",
        exit: 255,
        word: "harness failed",
        sections: &[&["verdict", "timeline", "coverage", "facts"]],
    },
];

/// A folder with a run of each kind.
pub struct Runs {
    folder: TempDir,
}

impl Runs {
    pub fn get() -> &'static Self {
        static RUNS: OnceLock<Runs> = OnceLock::new();
        RUNS.get_or_init(|| Runs {
            folder: tempfile::tempdir().expect("a folder"),
        })
    }

    /// The store, with all runs.
    pub fn store(&self) -> &Path {
        KINDS.iter().for_each(|kind| drop(self.run(kind.name)));
        self.folder.path()
    }

    /// The folder of the run of a kind, which is created on first use.
    pub fn run(&self, name: &str) -> PathBuf {
        let folder = self.folder.path().join(name);
        if !folder.exists() {
            make(
                KINDS.iter().find(|kind| kind.name == name).expect("a kind"),
                self.folder.path(),
            );
        }
        let mut runs = std::fs::read_dir(folder).expect("its runs").flatten();
        runs.next().expect("a run").path()
    }

    /// The report of a kind.
    pub fn report(&self, name: &str) -> PathBuf {
        self.run(name).join("report.html")
    }

    /// Copies a run, passing each file through `change`, and regenerates its report.
    pub fn changed(&self, name: &str, change: impl Fn(&str, String) -> Vec<u8>) -> (TempDir, PathBuf) {
        let copy = tempfile::tempdir().expect("a folder");
        let target = copy.path().join("20260101T000000.000Z-changed");
        std::fs::create_dir_all(target.join("nodes")).expect("a folder");
        let from = self.run(name);
        for relative in files(&from) {
            let text = std::fs::read_to_string(from.join(&relative)).expect("a text");
            std::fs::write(target.join(&relative), change(&relative, text)).expect("it is written");
        }
        let done = clean_command(program())
            .arg("report")
            .arg(&target)
            .output()
            .expect("the program runs");
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        (copy, target.join("report.html"))
    }
}

fn files(run: &Path) -> Vec<String> {
    let mut files: Vec<String> = [
        "test.json",
        "history.jsonl",
        "cluster.jsonl",
        "faults.json",
        "verdict.json",
        "messages.jsonl",
    ]
    .into_iter()
    .filter(|name| run.join(name).is_file())
    .map(str::to_owned)
    .collect();
    for entry in std::fs::read_dir(run.join("nodes")).expect("the nodes' logs") {
        let name = entry
            .expect("an entry")
            .file_name()
            .into_string()
            .expect("a name");
        if name.ends_with(".log") {
            files.push(format!("nodes/{name}"));
        }
    }
    files
}

fn make(kind: &Kind, store: &Path) {
    let mut command = clean_command(program());
    command.arg("test").args(kind.arguments.split_whitespace());
    command.args(["--name", kind.name, "--store"]).arg(store);
    if kind.name == "harness-failure" {
        command.env("TMPDIR", store.join("nowhere"));
    }
    let done = command.output().expect("the program runs");
    assert_eq!(
        done.status.code(),
        Some(kind.exit),
        "{}: {}{}",
        kind.name,
        String::from_utf8_lossy(&done.stdout),
        String::from_utf8_lossy(&done.stderr)
    );
}

/// A `perjury serve` process on loopback, killed on drop.
pub struct Server {
    child: Child,
    pub url: String,
}

impl Server {
    /// Starts the server on a free port.
    pub fn start(arguments: &[&OsStr]) -> Self {
        let mut command = clean_command(program());
        command.args(["serve", "--port", "0"]).args(arguments);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("it starts");
        let mut url = String::new();
        BufReader::new(child.stdout.take().expect("its output"))
            .read_line(&mut url)
            .expect("the server prints its URL");
        Server {
            child,
            url: url.trim_end().to_owned(),
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
