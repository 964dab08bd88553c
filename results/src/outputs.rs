//! Writing the reports into the folder of a run or a hunt.

use crate::error::StoreError;
use crate::evidence::Evidence;
use crate::file_kinds::{JUNIT, REPORT};
use crate::folder::RunFolder;
use crate::hunt::{HuntFolder, HuntRecord};
use crate::output_file::OutputFile;
use crate::report::hunt::{self, Location};

impl RunFolder {
    /// Writes `report.html` and `junit.xml`, replacing earlier ones.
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
        let junit = OutputFile::unnamed(self.junit_path(), JUNIT);
        junit.check(&[])?;
        OutputFile::unnamed(path, REPORT).write(page.as_bytes())?;
        junit.write(crate::junit::render(evidence).as_bytes()).map(drop)
    }
}

impl HuntFolder {
    /// Replaces `hunt.json` and the page, each atomically. The page links to the runs that are in the store by then.
    ///
    /// # Errors
    /// If one of them cannot be written.
    pub fn write(&self, record: &HuntRecord) -> Result<(), StoreError> {
        self.write_record(record)?;
        let page = hunt::render(self, record, Location::File)?;
        OutputFile::unnamed(self.page_path(), REPORT)
            .write(page.as_bytes())
            .map(drop)
    }
}
