//! Writes the files that are made from a run's evidence.

use crate::error::StoreError;
use crate::evidence::Evidence;
use crate::files::write_atomically;
use crate::folder::RunFolder;

impl RunFolder {
    /// Writes `report.html` and `junit.xml` from what is left of the run, anew if they are there.
    ///
    /// # Errors
    /// If one of them cannot be written.
    pub fn write_reports(&self, evidence: &Evidence) -> Result<(), StoreError> {
        let path = self.report_path();
        let page = crate::report::render(evidence).map_err(|error| {
            StoreError::new(&path, format!("cannot be made: {error}"), "please report this")
        })?;
        write_atomically(&path, page.as_bytes())?;
        write_atomically(&self.junit_path(), crate::junit::render(evidence).as_bytes())
    }
}
