//! The hidden commands: this program also is what it starts.

use std::ffi::OsString;
use std::process::ExitCode;

/// The first argument of a node's process.
pub const NODE: &str = "node";

/// The first argument of the guard's process.
pub const GUARD: &str = "guard";

/// The first argument of a keeper's process.
pub const KEEPER: &str = "keeper";

/// The first argument of the process that makes namespaces.
pub const NAMESPACES: &str = "namespaces";

/// The first argument of the clients' process.
pub const CLIENTS: &str = "clients";

/// The first argument of the agent on another host.
pub const AGENT: &str = "agent";

/// Runs a hidden command if the arguments (without the program's name) name one. Call it before anything else
/// in `main`; none means that the program was started by a person.
pub fn dispatch(mut arguments: impl Iterator<Item = OsString>) -> Option<ExitCode> {
    match arguments.next()?.to_str()? {
        NODE => Some(crate::bundled::node::main()),
        CLIENTS => Some(crate::foreign::driver::built_in::main()),
        GUARD => Some(crate::host::guard::main()),
        #[cfg(target_os = "linux")]
        NAMESPACES => Some(crate::net::namespaces::helper::main(arguments)),
        #[cfg(target_os = "linux")]
        AGENT => Some(crate::remote::agent::main(arguments)),
        KEEPER => Some(crate::host::keeper::main(arguments)),
        _ => None,
    }
}
