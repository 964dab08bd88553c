//! Helper processes. Each is this same program, started again with its role as the first argument.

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
