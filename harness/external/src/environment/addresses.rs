//! Keeps requests from a server that the cluster did not start.
//!
//! Before anything runs, no address of the cluster may accept connections. Before each request, whatever listens at one has to be a
//! process that Perjury started.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use perjury_clients::protocol::{Protocol, address_of, tcp};
use perjury_inject::net::{ListenerWatch, Net, NetworkKind};
use perjury_runtime::mpsc::Sender;
use perjury_runtime::{Instant, thread};
use perjury_system_file::syntax::{is_method, is_url};
use perjury_system_file::{LocatedTemplate, RequestTemplate, SystemFile};

use super::LoopEvent;
use crate::layout::Layout;
use crate::simulation;

const CONNECT_LIMIT: Duration = Duration::from_secs(1);

/// How long the socket of an earlier cluster may outlive its process, as it does with io_uring.
const CLOSE_LIMIT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

const RUNNING_HINT: &str = "to test a service that is already running, remove [node]";

pub(super) struct OwnAddresses {
    listeners: ListenerWatch,
    /// The addresses that the file spells out, if the nodes have no named ports.
    unnamed: Vec<SocketAddr>,
    /// Once this is set, nothing more is sent.
    problem: Option<String>,
    events: Sender<LoopEvent>,
}

impl OwnAddresses {
    /// Takes the addresses of a cluster that has not started.
    ///
    /// # Errors
    /// If one is in use, or is that of another machine.
    pub fn claim(
        system_file: &SystemFile,
        layout: &Layout,
        net: &dyn Net,
        events: &Sender<LoopEvent>,
    ) -> Result<Self, String> {
        let mut addresses = BTreeSet::new();
        if !system_file.is_running_service && simulation::machine().is_none() {
            let is_isolated = net.name() == NetworkKind::Namespaces.name();
            for server in servers(system_file, layout) {
                if server.starts_with('/') {
                    require_unused(&server, || UnixStream::connect(&server).is_ok())?;
                } else if !is_isolated {
                    addresses.extend(server.to_socket_addrs().into_iter().flatten().map(destination));
                }
            }
        }
        // Those of our proxies.
        let ports = layout.processes.iter().flat_map(|process| process.ports.values());
        for port in ports.filter(|port| port.announced != port.direct) {
            addresses.remove(&SocketAddr::from(port.announced));
        }
        for address in &addresses {
            if !system_file.is_remote() && !is_local(address.ip()) {
                return Err(format!(
                    "requests would go to {address}, but the nodes run on this machine\n\
                     hint: use a node's address, such as {{{{ http }}}}; {RUNNING_HINT}"
                ));
            }
            require_unused(&address.to_string(), || accepts(address))?;
        }
        let has_ports = layout.processes.iter().any(|process| !process.ports.is_empty());
        let is_awaited = !has_ports && !system_file.clients.has_driver();
        Ok(OwnAddresses {
            unnamed: addresses.iter().copied().filter(|_| is_awaited).collect(),
            // The processes of other hosts are not visible from here.
            listeners: match addresses.is_empty() || system_file.is_remote() {
                true => ListenerWatch::default(),
                false => ListenerWatch::new(addresses),
            },
            problem: None,
            events: events.clone(),
        })
    }

    /// An address to wait for. A request that is sent while nobody listens could reach a server that starts at that moment.
    pub fn awaited(&self) -> Option<SocketAddr> {
        self.unnamed
            .first()
            .copied()
            .filter(|_| !self.unnamed.iter().any(accepts))
    }

    /// Precedes every request, and the use of its response.
    ///
    /// # Errors
    /// If another server has taken an address. The event loop is notified too.
    pub fn check(&mut self) -> Result<(), String> {
        if self.problem.is_none()
            && let Some((address, owner)) = self.listeners.find_foreign()
        {
            let problem = format!(
                "{owner} listens at {address}, but Perjury did not start it\n\
                 hint: stop it, or choose another port; for nodes in containers, use `exec`"
            );
            // Sending fails only if the run is over.
            let _ = self.events.send(LoopEvent::AddressTaken(problem.clone()));
            self.problem = Some(problem);
        }
        self.problem.clone().map_or(Ok(()), Err)
    }
}

fn require_unused(address: &str, accepts: impl Fn() -> bool) -> Result<(), String> {
    let began = Instant::now();
    while accepts() {
        if began.elapsed() >= CLOSE_LIMIT {
            return Err(format!(
                "{address} is in use by another server\n\
                 hint: stop it, or choose another address; {RUNNING_HINT}"
            ));
        }
        thread::sleep(RETRY_PAUSE);
    }
    Ok(())
}

fn accepts(address: &SocketAddr) -> bool {
    TcpStream::connect_timeout(address, CONNECT_LIMIT).is_ok_and(|stream| {
        // A socket connects to itself if it happens to get the same port.
        let is_server = stream.local_addr().ok() != Some(*address);
        tcp::close(stream, CONNECT_LIMIT);
        is_server
    })
}

fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok()
}

/// Where a connection to this address arrives.
fn destination(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(match address.ip().to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    });
    address
}

/// The nodes' ports, and the servers of `url` and of the whole URLs in `setup`, `create` and operations.
fn servers(system_file: &SystemFile, layout: &Layout) -> BTreeSet<String> {
    let clients = &system_file.clients;
    let operations = clients.operations.values().flat_map(RequestTemplate::variants);
    let requests = operations
        .flat_map(RequestTemplate::steps)
        .chain(clients.create.iter().flatten());
    let mut texts = Vec::from_iter(requests.map(|request| &request.text).chain(&clients.setup));
    if Protocol::of(system_file).is_some_and(|protocol| !protocol.is_http) {
        texts.clear();
    }
    let (mut urls, mut servers) = (BTreeSet::new(), BTreeSet::new());
    for process in &layout.processes {
        servers.extend(process.ports.values().map(|port| port.direct.to_string()));
        let context = layout.client_context(system_file, process.node, Some(process.node));
        urls.extend(clients.url.iter().flat_map(|url| url.template.fill(&context)));
        urls.extend(texts.iter().flat_map(|text| whole_urls(text, &context)));
        if let Some(setup) = &system_file.groups[process.group].setup {
            urls.extend(whole_urls(setup, &layout.build_context(system_file, process)));
        }
    }
    for url in urls.iter().map(|url| url.trim()) {
        let scheme = url.split("://").next().unwrap_or_default();
        servers.extend(
            Protocol::find(scheme)
                .into_iter()
                .flat_map(|one| (one.servers)(url)),
        );
    }
    servers
}

/// The targets of the HTTP requests that name their own server.
fn whole_urls(text: &LocatedTemplate, context: &minijinja::Value) -> Vec<String> {
    let rendered = text.template.preview(context);
    let lines = rendered.as_deref().unwrap_or(text.template.source()).lines();
    let urls = lines.filter_map(|line| {
        let mut words = line.split_whitespace();
        let (method, target) = (words.next()?, words.next()?);
        // A host or a port that comes from a response is missing here.
        let is_complete = !address_of(target).is_empty() && !address_of(target).ends_with(':');
        (is_method(method) && is_url(target) && is_complete).then(|| target.to_owned())
    });
    urls.collect()
}
