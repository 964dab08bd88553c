//! The cost of choosing crash states and of one image, for journals that are ten times as long each.
#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

#[path = "../tests/instants/script.rs"]
mod script;

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::{Duration, Instant};

use perjury_disk::CrashState;
use script::{Script, choose_any};

fn fastest<T>(work: impl Fn() -> T) -> Duration {
    let time = |_| {
        let start = Instant::now();
        black_box(work());
        start.elapsed()
    };
    (0..5).map(time).min().unwrap_or_default()
}

fn main() {
    for updates in [1_000, 10_000, 100_000] {
        let (mut script, mut values) = (Script::default(), Vec::new());
        for number in 0..updates {
            let (text, sent) = (format!("{number}_"), script.now);
            script
                .append("log", format!("{text:x<1000}").as_bytes())
                .sync("log");
            values.push(script.acknowledge(&text, sent));
            if number % 100 == 0 {
                script
                    .append("tmp", &[1; 10_000])
                    .sync("tmp")
                    .rename("tmp", &format!("{number}.table"));
            }
        }
        let (at, disks) = (script.now, [script.finish()]);
        let state = CrashState {
            at,
            kind: perjury_disk::Crash::LoseData,
            seed: 0,
            lost_pages: None,
        };
        let period = &disks[0].periods[0];
        println!(
            "{} records, {} MB: choice {:.1?}, last image {:.1?}",
            period.journal.records.len(),
            period.data.len() / 1_000_000,
            fastest(|| choose_any(&disks, &values, &BTreeMap::new(), 0)),
            fastest(|| state.outcome(&disks, 0)),
        );
    }
}
