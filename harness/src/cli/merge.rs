//! `perjury merge`: joins the shards of a campaign.

use perjury_runner::exit;

use super::shards::{MergeArgs, ShardKind, ShardSet};
use super::{CommandError, Outcome, hunt, matrix};

/// Prints the result that one machine would have come to. An incomplete campaign is never valid.
pub fn merge(args: &MergeArgs) -> Outcome {
    let store = std::slice::from_ref(&args.store.dir);
    let shards = ShardSet::open(if args.paths.is_empty() { store } else { &args.paths })?;
    let gaps = shards.describe_gaps();
    if !args.paths.is_empty() && matches!(shards.kind(), ShardKind::Matrix | ShardKind::ProcessMatrix) {
        super::ignored::warn(&["store"], "a merged matrix stores no runs");
    }
    let code = match shards.kind() {
        ShardKind::Hunt | ShardKind::ClusterHunt if args.page.is_some() => {
            return Err(CommandError::Usage(
                "--page applies to a matrix, but these shards are from a hunt".to_owned(),
            ));
        }
        ShardKind::Hunt => hunt::merge(args, shards)?,
        ShardKind::ClusterHunt => hunt::clusters::merge(args, shards)?,
        ShardKind::Matrix => matrix::simulation::merge(args, shards)?,
        ShardKind::ProcessMatrix => matrix::processes::merge(args, shards)?,
    };
    let Some(gaps) = gaps else { return Ok(code) };
    say!("the campaign is incomplete: {gaps}");
    super::ci::add(&format!("**The campaign is incomplete:** {gaps}\n"));
    Ok(if code == exit::VALID { exit::UNKNOWN } else { code })
}
