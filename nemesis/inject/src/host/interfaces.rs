//! Configures network interfaces in the current thread's namespace. It does not run `ip`, because an unprivileged process loses
//! its capabilities in a new user namespace when it executes a program.
#![allow(unsafe_code)]

use std::fs::{File, OpenOptions};
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd as _, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt as _;

use nix::libc;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};

/// Creates a TUN interface. Reading the returned file yields outgoing packets, and writing it injects incoming ones.
pub fn tun(name: &str) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).custom_flags(libc::O_NONBLOCK);
    let tun = options.open("/dev/net/tun")?;
    let mut request = request(name);
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    ask(&tun, libc::TUNSETIFF, &mut request)?;
    Ok(tun)
}

/// Assigns an address to an interface.
pub fn set_address(name: &str, address: Ipv4Addr, mask: Ipv4Addr) -> io::Result<()> {
    for (code, address) in [(libc::SIOCSIFADDR, address), (libc::SIOCSIFNETMASK, mask)] {
        let mut request = request(name);
        let mut data = [0; 14];
        // A `sockaddr_in`: the port, then the address.
        for (to, octet) in data[2..].iter_mut().zip(address.octets()) {
            *to = octet as libc::c_char;
        }
        request.ifr_ifru.ifru_addr = libc::sockaddr {
            sa_family: libc::AF_INET as libc::sa_family_t,
            sa_data: data,
        };
        ask(any_socket()?, code, &mut request)?;
    }
    Ok(())
}

/// Brings an interface up.
pub fn bring_up(name: &str) -> io::Result<()> {
    let mut request = request(name);
    request.ifr_ifru.ifru_flags = (libc::IFF_UP | libc::IFF_RUNNING) as libc::c_short;
    ask(any_socket()?, libc::SIOCSIFFLAGS, &mut request)
}

/// Gives a socket's packets a firewall mark, by which a routing rule can select them.
pub fn mark_packets(socket: &std::os::fd::OwnedFd) -> io::Result<()> {
    let mark = 1_u32;
    // SAFETY: the pointer and the length are those of `mark`, which the kernel only reads during the call.
    match unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_MARK,
            (&raw const mark).cast(),
            4,
        )
    } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Interface ioctls work on any socket in the same namespace.
fn any_socket() -> io::Result<std::os::fd::OwnedFd> {
    let kind = SocketType::DGRAM;
    Ok(socket_with(
        AddressFamily::INET,
        kind,
        SocketFlags::CLOEXEC,
        None,
    )?)
}

fn request(name: &str) -> libc::ifreq {
    // SAFETY: an `ifreq` is plain data, for which all zeros is a valid value.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    // The last byte stays zero and ends the name.
    let room = request.ifr_name.len() - 1;
    for (to, byte) in request.ifr_name[..room].iter_mut().zip(name.bytes()) {
        *to = byte as libc::c_char;
    }
    request
}

fn ask(through: impl std::os::fd::AsFd, code: libc::Ioctl, request: &mut libc::ifreq) -> io::Result<()> {
    let through: BorrowedFd<'_> = through.as_fd();
    // SAFETY: every request code used here takes a pointer to an `ifreq`. The kernel accesses only that structure, and
    // only during the call.
    match unsafe { libc::ioctl(through.as_raw_fd(), code, request) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
