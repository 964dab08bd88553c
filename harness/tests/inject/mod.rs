//! The injectors below the program: networks, supervisors, clocks, the tracer and the disk.

mod disk;
mod net;

use std::process::ExitCode;

tests! {
    ..net::tests();
    ..disk::tests();
}

/// Runs this program as a peer, a node or a control node, if the arguments name such a role.
pub fn run_role(arguments: &[String]) -> Option<ExitCode> {
    Some(match arguments {
        [role, rest @ ..] if role == net::peer::PEER => net::peer::main(rest),
        [role] if role == net::scenes::CONTROL => net::scenes::control(),
        [role, folder, operations] if role == disk::node::ROLE => {
            disk::node::main(folder.as_ref(), operations)
        }
        [role] if role == disk::recordings::COPY_ROLE => {
            disk::recordings::copy_is_faithful();
            ExitCode::SUCCESS
        }
        _ => return None,
    })
}
