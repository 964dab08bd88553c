//! The report in a real browser: all sections are present, the controls work, nothing is fetched, no error is
//! logged, and there are no accessibility violations.
//!
//! The tests need Chromium and axe-core, which `.ci/browser` sets up. Screenshots of all reports are saved in cargo's `target/tmp`.

mod checks;
mod devtools;
mod hunt;
mod million;
mod runs;
mod store;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use devtools::{Browser, Page};

use crate::framework::Test;
use crate::framework::needs::{Need, chromium};

/// A test with a tab of its own.
type Check = fn(&mut Page<'_>);

/// The source of axe-core, if it is installed.
pub fn axe() -> Option<String> {
    std::fs::read_to_string(std::env::var_os("PERJURY_AXE")?).ok()
}

/// The path for a screenshot.
pub fn picture(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.png"))
}

pub fn tests() -> Vec<Test> {
    // The last test to end drops it.
    let browser: Arc<Mutex<Option<Browser>>> = Arc::default();
    let test = |name: &str, check: Check| {
        let browser = Arc::clone(&browser);
        let test = test!(name, move || {
            let mut browser = browser.lock().unwrap_or_else(PoisonError::into_inner);
            check(
                &mut browser
                    .get_or_insert_with(|| Browser::start(&chromium().expect("Chromium")))
                    .tab(),
            );
        });
        test.needs(&[Need::Chromium])
    };
    let others = [
        test(
            "no accessibility violations in light or dark mode",
            checks::accessible,
        )
        .needs(&[Need::Axe]),
        test("measure: a million operations", million::million).manual(),
    ];
    others
        .into_iter()
        .chain(checks::ALL.iter().map(|&(name, check)| test(name, check)))
        .collect()
}
