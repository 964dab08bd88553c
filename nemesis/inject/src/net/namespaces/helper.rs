//! The helper process that creates the namespaces. It is single-threaded, as creating a user namespace requires. It exits after
//! passing on the descriptors, which keep the namespaces alive.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{ExitCode, Stdio};

use nix::sched::{CloneFlags, unshare};
use perjury_nemesis::Node;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};

use super::{address, localhost};
use crate::host::{interfaces, namespaces, spawn};
use crate::net::CLIENTS;
use crate::subprocess;

/// The most descriptors that the kernel passes on at once.
const MAX_PASSED: usize = 253;

const NAME: &str = "eth0";

/// The argument that asks for a shared localhost.
const LOCALHOST: &str = "localhost";

/// The parts of a node's namespace.
#[derive(Debug)]
pub(super) struct Namespace {
    /// Its network namespace.
    pub space: OwnedFd,
    /// The TUN device that carries the node's packets in both directions.
    pub wire: File,
    /// The sockets for a shared localhost, if there is one.
    pub localhost: Vec<OwnedFd>,
}

/// The namespaces of the clients and of all nodes, and the user namespace that owns them, if one was needed.
#[derive(Debug)]
pub(super) struct NamespaceSet {
    pub user: Option<OwnedFd>,
    pub places: Vec<Namespace>,
}

/// Runs a helper process that creates one namespace for the clients and one for each node.
pub(super) fn create_namespaces(nodes: u16, shares_localhost: bool) -> io::Result<NamespaceSet> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = spawn::this_program(None)?;
    command.arg(subprocess::NAMESPACES).arg(nodes.to_string());
    command.args(shares_localhost.then_some(LOCALHOST));
    command.stdin(Stdio::from(OwnedFd::from(theirs)));
    let mut helper = spawn::spawn(command)?;
    let mut text = [0; 1024];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_PASSED))];
    let mut passed = RecvAncillaryBuffer::new(&mut space);
    let received = recvmsg(
        &ours,
        &mut [IoSliceMut::new(&mut text)],
        &mut passed,
        RecvFlags::CMSG_CLOEXEC,
    );
    // Its reply has been received, so its exit status does not matter.
    let _ = helper.wait();
    let length = received?.bytes;
    let mut fds = Vec::new();
    for message in passed.drain() {
        if let RecvAncillaryMessage::ScmRights(more) = message {
            fds.extend(more);
        }
    }
    let count = usize::from(nodes) + 1;
    let each = fds.len() / count;
    if each < 2 {
        let why = String::from_utf8_lossy(&text[..length]).into_owned();
        return Err(io::Error::other(if why.is_empty() {
            "the namespace helper process died".to_owned()
        } else {
            why
        }));
    }
    let user = if fds.len() > each * count { fds.pop() } else { None };
    let mut places = Vec::new();
    let mut fds = fds.into_iter();
    while let (Some(space), Some(wire)) = (fds.next(), fds.next()) {
        places.push(Namespace {
            space,
            wire: wire.into(),
            localhost: fds.by_ref().take(each - 2).collect(),
        });
    }
    Ok(NamespaceSet { user, places })
}

/// Runs a helper: `namespaces NODES [localhost]`, whose standard input is a socket to the control node.
pub fn main(mut arguments: impl Iterator<Item = std::ffi::OsString>) -> ExitCode {
    let nodes = arguments.next().and_then(|nodes| nodes.to_str()?.parse().ok());
    let control = io::stdin().as_fd().try_clone_to_owned();
    let (Some(nodes), Ok(control)) = (nodes, control) else {
        return ExitCode::FAILURE;
    };
    let made = make(nodes, arguments.any(|word| word == LOCALHOST));
    let (text, fds) = match &made {
        Ok(places) => {
            let each = places.places.iter().flat_map(|place| {
                [place.space.as_fd(), place.wire.as_fd()]
                    .into_iter()
                    .chain(place.localhost.iter().map(OwnedFd::as_fd))
            });
            let user = places.user.as_ref().map(OwnedFd::as_fd);
            (String::from("made"), each.chain(user).collect())
        }
        Err(why) => (why.clone(), Vec::new()),
    };
    match send_descriptors(&control, &text, &fds) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn send_descriptors(control: &OwnedFd, text: &str, fds: &[BorrowedFd<'_>]) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(MAX_PASSED))];
    let mut passed = SendAncillaryBuffer::new(&mut space);
    if !fds.is_empty() && !passed.push(SendAncillaryMessage::ScmRights(fds)) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    sendmsg(
        control,
        &[IoSlice::new(text.as_bytes())],
        &mut passed,
        SendFlags::empty(),
    )?;
    Ok(())
}

/// Creates all namespaces. The error suggests a fix.
fn make(nodes: u16, shares_localhost: bool) -> Result<NamespaceSet, String> {
    let own = namespaces::enter(CloneFlags::CLONE_NEWNET).map_err(|error| error.to_string())?;
    let user = if own {
        let open = File::open("/proc/self/ns/user");
        Some(
            open.map_err(|error| format!("cannot create a user namespace: {error}"))?
                .into(),
        )
    } else {
        None
    };
    let mut places = Vec::new();
    for node in (0..=nodes).map(Node) {
        let mut namespace = create_namespace(node)?;
        if shares_localhost {
            namespace.localhost = localhost::share(NAME, node, nodes).map_err(|error| {
                format!("cannot share localhost between namespaces ({error}); that needs policy routing and a writable /proc/sys/net")
            })?;
        }
        places.push(namespace);
    }
    Ok(NamespaceSet { user, places })
}

fn create_namespace(node: Node) -> Result<Namespace, String> {
    let make = || {
        unshare(CloneFlags::CLONE_NEWNET)?;
        Ok(File::open("/proc/self/ns/net")?.into())
    };
    let space = make().map_err(|error: io::Error| format!("cannot create a network namespace: {error}"))?;
    let wire = interfaces::tun(NAME).map_err(|error| {
        format!("cannot use /dev/net/tun ({error}); to allow it, run `sudo modprobe tun && sudo chmod 666 /dev/net/tun`")
    })?;
    let up = interfaces::set_address(NAME, address(node), Ipv4Addr::new(255, 255, 0, 0))
        .and_then(|()| interfaces::bring_up(NAME))
        .and_then(|()| interfaces::bring_up("lo"));
    up.map_err(|error| format!("cannot set up a network in a namespace: {error}"))?;
    if node == CLIENTS {
        // As on loopback, so that a connection for each request does not use up the ports. A container may forbid it.
        let _ = std::fs::write("/proc/sys/net/ipv4/tcp_tw_reuse", "1");
    }
    Ok(Namespace {
        space,
        wire,
        localhost: Vec::new(),
    })
}
