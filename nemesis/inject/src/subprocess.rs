//! Helper processes. Each is this same program, started again with its role as the first argument.

/// The `argv[0]` of a helper process, whatever its file is called. It distinguishes a helper from a test binary that
/// was given a filter such as `node`.
pub const PROGRAM: &str = "perjury";

/// The running program on Linux. A helper process that a supervisor starts has this as its name.
pub const RUNNING: &str = "/proc/self/exe";

/// The first argument of a node's process.
pub const NODE: &str = "node";

/// The first argument of the guard's process.
pub const GUARD: &str = "guard";

/// The first argument of a supervisor process.
pub const SUPERVISOR: &str = "keeper";

/// The first argument of a command's supervisor.
pub const COMMAND: &str = "supervise-command";

/// The first argument of the process that makes namespaces.
pub const NAMESPACES: &str = "namespaces";

/// The first argument of the clients' process.
pub const CLIENTS: &str = "clients";

/// The first argument of the relay between clients and nodes.
pub const RELAY: &str = "relay";

/// The first argument of the relay between a node and its stores.
pub const STORE_RELAY: &str = "store-relay";

/// The first argument of the agent on another host.
pub const AGENT: &str = "agent";
