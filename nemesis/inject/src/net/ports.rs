//! Numbers for ports.

use std::io;

/// Below those that the system gives to outgoing connections: while a node is down, nobody else takes its port.
const PORTS: std::ops::Range<u16> = 20_000..32_000;

/// The first number that is free, as `is_free` says.
pub(crate) fn free_port(is_free: impl Fn(u16) -> bool) -> io::Result<u16> {
    // Another run on this machine should begin its search elsewhere.
    let offset = std::process::id() as usize * 61;
    let mut ports = (0..PORTS.len()).map(|step| PORTS.start + ((offset + step) % PORTS.len()) as u16);
    let none = || io::Error::new(io::ErrorKind::AddrInUse, "no port is free");
    ports.find(|port| is_free(*port)).ok_or_else(none)
}
