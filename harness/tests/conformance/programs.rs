//! The programs that the system files name. The first argument is the role, and the second is the seed.

use std::io;

use crate::conformance::case::Case;
use crate::conformance::os::Stdio;
use crate::conformance::{crashes, driver, node, responses, services, sweep};

pub const NODE: &str = "as-node";
pub const SAVING_NODE: &str = "as-saving-node";
pub const SWEPT_NODE: &str = "as-swept-node";
pub const REJECTING_NODE: &str = "as-rejecting-node";
pub const SERVICE: &str = "as-service";
pub const DRIVER: &str = "as-driver";
pub const CHECKER: &str = "as-checker";
pub const CRASH: &str = "as-failpoint";

/// Returns the exit code, or `None` if the arguments name no role.
pub fn run(arguments: &[String], stdio: Stdio) -> Option<io::Result<u8>> {
    let [role, seed, rest @ ..] = arguments else {
        return None;
    };
    let seed = seed.parse().ok()?;
    let result = match (&**role, rest) {
        (NODE, _) => node::main(Case::generate(seed), rest),
        (SAVING_NODE, _) => crashes::server::main(crashes::Case::generate(seed).method, rest),
        (SWEPT_NODE, _) => sweep::store::main(rest),
        (REJECTING_NODE, _) => responses::server::main(seed, rest),
        (SERVICE, _) => services::server::main(seed, rest),
        (DRIVER, []) => driver::main(Case::generate(seed), stdio),
        (CHECKER, [history]) => return Some(driver::check_rows(&Case::generate(seed), history)),
        (CRASH, [address]) => node::crash(address),
        _ => return None,
    };
    Some(result.map(|()| 0))
}
