//! Counts retries, so that they cannot hide a falling detection rate.

use std::sync::{Mutex, PoisonError};

/// The attempts that one row took.
pub struct Attempts {
    pub row: String,
    pub has_bug: bool,
    pub usual: usize,
    /// Why each attempt before the last was repeated.
    pub misses: Vec<String>,
}

/// Prints its summary when the last row drops it, which is before the test runner's closing line.
#[derive(Default)]
pub struct Retries(Mutex<Vec<Attempts>>);

impl Retries {
    pub fn record(&self, attempts: Attempts) {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .push(attempts);
    }
}

impl Drop for Retries {
    fn drop(&mut self) {
        let rows = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        if rows.is_empty() {
            return;
        }
        let on_github = std::env::var_os("GITHUB_ACTIONS").is_some_and(|value| value == "true");
        let warning = if on_github { "::warning::" } else { "warning: " };
        let retries: usize = rows.iter().map(|row| row.misses.len()).sum();
        let mut summary = format!("\nretries: {retries} in {} scenarios\n", rows.len());
        for Attempts {
            row,
            has_bug,
            usual,
            misses,
        } in rows.iter().filter(|row| !row.misses.is_empty())
        {
            let count = misses.len() + 1;
            let line = format!("scenario::{row} took {count} attempts, usually at most {usual}");
            summary += &format!("retries: {line} ({})\n", misses.join("; "));
            if count > *usual {
                let rate = if *has_bug {
                    "detection rate"
                } else {
                    "rate of conclusive runs"
                };
                summary += &format!("{warning}the {rate} fell: {line}\n");
            }
        }
        eprintln!("{summary}");
    }
}
