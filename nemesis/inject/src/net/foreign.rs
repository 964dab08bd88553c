//! Notices when a process that this one did not start listens at an address. Only Linux reports that.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::host::processes;

/// How long a listener of our own is not looked up again. Another server would need longer to replace it.
const TRUSTED_FOR: Duration = Duration::from_millis(5);

/// A listening socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listener {
    pub inode: u32,
    pub user: u32,
}

/// Addresses in the network namespace of this process.
#[derive(Debug, Default)]
pub struct ListenerWatch {
    #[cfg(target_os = "linux")]
    sockets: Option<super::sockets::Sockets>,
    /// Each with its last listener of our own, and when that was seen.
    addresses: Vec<(SocketAddr, Option<(Listener, Instant)>)>,
}

impl ListenerWatch {
    /// Watches these.
    pub fn new(addresses: impl IntoIterator<Item = SocketAddr>) -> Self {
        ListenerWatch {
            #[cfg(target_os = "linux")]
            sockets: super::sockets::Sockets::open().ok(),
            addresses: addresses.into_iter().map(|address| (address, None)).collect(),
        }
    }

    /// The first address with a foreign listener, and a description of its owner.
    pub fn find_foreign(&mut self) -> Option<(SocketAddr, String)> {
        for index in 0..self.addresses.len() {
            let (address, own) = self.addresses[index];
            if own.is_some_and(|(_, seen)| seen.elapsed() < TRUSTED_FOR) {
                continue;
            }
            let Some(listener) = self.listener_at(address) else {
                continue;
            };
            if own.is_none_or(|(known, _)| known != listener)
                && let Some(owner) = foreign_owner(listener)
                // A node that has just exited is no descendant either.
                && self.listener_at(address) == Some(listener)
            {
                return Some((address, owner));
            }
            self.addresses[index].1 = Some((listener, Instant::now()));
        }
        None
    }

    #[cfg(target_os = "linux")]
    fn listener_at(&self, address: SocketAddr) -> Option<Listener> {
        self.sockets.as_ref()?.find_listener(address)
    }

    #[cfg(not(target_os = "linux"))]
    fn listener_at(&self, _: SocketAddr) -> Option<Listener> {
        None
    }
}

/// This process and its descendants. Supervisors adopt orphans, so that includes the daemons of a wrapper script.
fn own_processes() -> Option<BTreeSet<u32>> {
    let mut all = processes::list_descendants(std::process::id()).ok()?;
    all.insert(std::process::id());
    Some(all)
}

fn foreign_owner(Listener { inode, user }: Listener) -> Option<String> {
    let has_socket = |process: &u32| {
        let thread = processes::live_thread(process.cast_signed()).cast_unsigned();
        processes::list_sockets(thread).is_ok_and(|mut sockets| sockets.any(|socket| socket == inode))
    };
    if own_processes()?.iter().any(has_socket) {
        return None;
    }
    let owner = processes::read_parents().ok()?.into_keys().find(has_socket);
    // A node may have forked meanwhile.
    let own = own_processes()?;
    match owner {
        Some(owner) if own.contains(&owner) || !has_socket(&owner) => None,
        Some(owner) => {
            let name = processes::status_field::<String>(owner.cast_signed(), "Name");
            Some(format!("process {owner} ({})", name.unwrap_or_default()))
        }
        // The sockets of other users are hidden, and a node may have switched to one.
        None if own.iter().any(|process| runs_as(*process, user)) => None,
        None => Some(format!("a process of user {user}")),
    }
}

/// Whether this is any of a process's user IDs.
fn runs_as(process: u32, user: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let users = status.lines().find_map(|line| line.strip_prefix("Uid:"));
    users.is_some_and(|users| users.split_whitespace().any(|id| id.parse() == Ok(user)))
}
