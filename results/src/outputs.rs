//! Writing the reports into a run's folder.

use crate::error::StoreError;
use crate::evidence::Evidence;
use crate::files::write_atomically;
use crate::folder::RunFolder;

impl RunFolder {
    /// Writes `report.html` and `junit.xml`, replacing existing files.
    ///
    /// # Errors
    /// If one of them cannot be written.
    pub fn write_reports(&self, evidence: &Evidence) -> Result<(), StoreError> {
        let path = self.report_path();
        let page = crate::report::render(evidence).map_err(|error| {
            StoreError::new(
                &path,
                format!("cannot be rendered: {error}"),
                "this is a bug; please report it",
            )
        })?;
        write_atomically(&path, page.as_bytes())?;
        write_atomically(&self.junit_path(), crate::junit::render(evidence).as_bytes())
    }
}
