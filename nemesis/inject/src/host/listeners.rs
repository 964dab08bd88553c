//! Finds the addresses on which a program actually listens.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};

use crate::host::processes;

/// The state of a listening socket in `/proc/net/tcp`.
const LISTENS: &str = "0A";

/// The addresses on which a process's descendants listen. Empty if the operating system does not report them.
pub fn of(supervisor: u32) -> Vec<String> {
    let mut found = BTreeSet::new();
    for process in processes::list_descendants(supervisor).unwrap_or_default() {
        let Ok(sockets) = processes::list_sockets(process) else {
            continue;
        };
        let own: BTreeSet<String> = sockets.map(|socket| socket.to_string()).collect();
        for table in ["tcp", "tcp6"] {
            let text = std::fs::read_to_string(format!("/proc/{process}/net/{table}")).unwrap_or_default();
            found.extend(text.lines().skip(1).filter_map(|line| {
                let fields: Vec<&str> = line.split_ascii_whitespace().collect();
                let (address, state, socket) = (fields.get(1)?, fields.get(3)?, fields.get(9)?);
                (*state == LISTENS && own.contains(*socket))
                    .then(|| format_address(address))
                    .flatten()
            }));
        }
    }
    found.into_iter().collect()
}

/// Converts `0100007F:1F90` to `127.0.0.1:8080`. For IPv6 it uses the last four bytes, which hold any mapped IPv4
/// address.
fn format_address(address: &str) -> Option<String> {
    let (host, port) = address.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let last = host.get(host.len().checked_sub(8)?..)?;
    let host = Ipv4Addr::from(u32::from_str_radix(last, 16).ok()?.to_le_bytes());
    // The end of `::1`.
    let host = if host.to_bits() == 1 {
        Ipv4Addr::LOCALHOST
    } else {
        host
    };
    Some(SocketAddrV4::new(host, port).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_in_proc_net_tcp_are_byte_swapped() {
        assert_eq!(format_address("0100007F:1F90").as_deref(), Some("127.0.0.1:8080"));
        assert_eq!(
            format_address("0000000000000000FFFF00000100007F:0050").as_deref(),
            Some("127.0.0.1:80")
        );
        assert_eq!(format_address("nonsense"), None);
    }
}
