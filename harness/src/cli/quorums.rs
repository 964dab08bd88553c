//! The quorum sizes of NWR on the command line.

use clap::Args;

/// The quorum sizes of NWR: shorthands for `--set n=3`, `--set w=2` and `--set r=2`.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct QuorumArgs {
    /// Replicas per key (system nwr).
    #[arg(long, env = "PERJURY_N", value_name = "REPLICAS")]
    pub n: Option<u16>,
    /// Write quorum size (system nwr).
    #[arg(long, env = "PERJURY_W", value_name = "REPLICAS")]
    pub w: Option<u16>,
    /// Read quorum size (system nwr).
    #[arg(long, env = "PERJURY_R", value_name = "REPLICAS")]
    pub r: Option<u16>,
}

impl QuorumArgs {
    /// As settings of the system; what was set there by name comes first.
    pub fn settings(self) -> impl Iterator<Item = (String, String)> {
        [("n", self.n), ("w", self.w), ("r", self.r)]
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?.to_string())))
    }
}
