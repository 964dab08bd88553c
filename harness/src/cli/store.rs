//! The `--store` option.

use std::path::PathBuf;

use clap::Args;

use super::repeat::shell_quote;

/// The directory of stored runs.
#[derive(Clone, Debug, Args)]
pub struct StoreArg {
    /// Directory for stored runs.
    #[arg(
        long = "store",
        env = "PERJURY_STORE",
        value_name = "DIR",
        default_value = USUAL_STORE
    )]
    pub dir: PathBuf,
}

/// Where runs are kept if nothing else is said.
const USUAL_STORE: &str = "results/runs";

/// The store of a command that has no option to name one for reading.
pub fn default_dir() -> PathBuf {
    std::env::var_os("PERJURY_STORE").map_or_else(|| USUAL_STORE.into(), PathBuf::from)
}

impl StoreArg {
    /// What a command has to be given besides, to look there too.
    pub fn as_given(&self) -> String {
        match self.dir.to_str() {
            Some(USUAL_STORE) => String::new(),
            _ => format!(" --store {}", shell_quote(&self.dir.display().to_string())),
        }
    }
}
