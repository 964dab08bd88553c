//! The protocol loop: takes input from the mailbox, runs one turn of the driver, and executes its effects.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use perjury_systems::api::{Failure, Request, Response};
use perjury_systems::driver::{Clocks, Driver};
use perjury_systems::replica::{Event, NodeId, Output, Replica, RequestId, Status};
use perjury_systems::vec_map::VecMap;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

use super::channel::{Arrival, Channel};
use super::clock::NodeClock;
use super::config::{NodeCommand, NodeConfig, NodeReport};
use super::disk::{DiskEvent, DiskHandle};
use super::lockstep::LockstepNode;
use super::peers::{self, Frame, Peers};
use super::server::{self, ServerQuery};
use super::trace::TraceFile;
use super::{EXIT_CORRUPT, EXIT_DISK, EXIT_START, exit_with, log, storage};
use crate::http::status::StatusPage;

/// Limits the inputs per turn, so that timers are not starved.
const INPUTS_PER_TURN: usize = 256;

/// A request that is still pending after this long gets an indeterminate response.
const LONGEST_WAIT: Duration = Duration::from_secs(30);

/// How often expired and abandoned requests are removed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// An input of the protocol's thread.
pub(super) enum ProtocolInput<R: Replica> {
    Frame(Frame<R::Message>),
    Ask(ServerQuery),
    Disk(DiskEvent),
    Command(NodeCommand),
}

/// Runs a node of system `R` until it is killed.
pub(super) fn run<R: Replica>(config: NodeConfig) -> ExitCode {
    if let Err(error) = R::validate(&config.cluster) {
        return exit_with(EXIT_START, &error.0);
    }
    let mut opened = match storage::open::<R::Record>(&config.data, R::log_decoder(&config.cluster)) {
        Ok(opened) => opened,
        Err(error @ storage::OpenError::Corrupt { .. }) => {
            return exit_with(EXIT_CORRUPT, &error.to_string());
        }
        Err(error) => return exit_with(EXIT_START, &error.to_string()),
    };
    if let Err(error) = opened.accept_torn_record() {
        return exit_with(EXIT_START, &error.to_string());
    }
    log(&format!(
        "{} starts, incarnation {}: {} records up to position {}, snapshot at {}, {} torn bytes cut off",
        config.me,
        config.incarnation,
        opened.durable.records.len(),
        opened.durable.end.0,
        opened.durable.snapshot.as_ref().map_or(0, |(lsn, _)| lsn.0),
        opened.torn_bytes,
    ));
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return exit_with(EXIT_START, &format!("cannot start: {error}")),
    };
    match runtime.block_on(serve::<R>(config, opened)) {
        Ok(()) => ExitCode::SUCCESS,
        Err((code, message)) => exit_with(code, &message),
    }
}

/// The random stream for `purpose` in this incarnation, named as in the simulator.
fn random_stream(config: &NodeConfig, purpose: &str) -> ChaCha8Rng {
    perjury_nemesis::stream(
        config.seed,
        &format!("{purpose}/{}/{}", config.me.0, config.incarnation),
    )
}

async fn serve<R: Replica>(
    config: NodeConfig,
    opened: storage::OpenedStorage<R::Record>,
) -> Result<(), (u8, String)> {
    let cannot = |what: &'static str| move |error: std::io::Error| (EXIT_START, format!("{what}: {error}"));
    let (mailbox, inbox) = mpsc::unbounded_channel::<ProtocolInput<R>>();

    let disk_events = mailbox.clone();
    let disk = DiskHandle::start(
        opened.store,
        config.disk,
        random_stream(&config, "disk"),
        Box::new(move |event| {
            let _ = disk_events.send(ProtocolInput::Disk(event));
        }),
    )
    .map_err(cannot("cannot start the disk thread"))?;

    let any_port = ([127, 0, 0, 1], 0).into();
    let (client_address, peer_address) = config.listen.unwrap_or((any_port, any_port));
    let for_peers = TcpListener::bind(peer_address)
        .await
        .map_err(cannot("cannot listen for nodes"))?;
    let for_clients = TcpListener::bind(client_address)
        .await
        .map_err(cannot("cannot listen for clients"))?;
    let report = NodeReport::Ready {
        http: for_clients.local_addr().map_err(cannot("no address"))?.port(),
        peers: for_peers.local_addr().map_err(cannot("no address"))?.port(),
    };
    let frames = mailbox.clone();
    tokio::spawn(peers::listen(for_peers, move |frame: Frame<R::Message>| {
        frames.send(ProtocolInput::Frame(frame)).is_ok()
    }));
    let ask = mailbox.clone();
    tokio::spawn(server::serve(
        for_clients,
        config.me,
        Arc::new(move |question| {
            let _ = ask.send(ProtocolInput::Ask(question));
        }),
    ));
    let on_command = mailbox.clone();
    start_control_thread(Box::new(move |command| {
        drop(on_command.send(ProtocolInput::Command(command)))
    }))
    .map_err(cannot("cannot start the control thread"))?;

    let trace = config
        .trace
        .as_deref()
        .map(TraceFile::open)
        .transpose()
        .map_err(cannot("the trace file"))?;
    let started = Instant::now();
    // Each incarnation has a different monotonic origin, to expose protocols that compare readings across restarts.
    let zero = Duration::from_secs(1_000 * (config.incarnation + 1));
    let clock = NodeClock::new(Duration::ZERO, zero, config.clock);
    let clocks = match &config.lockstep_run {
        Some(turn) => (turn.clocks.monotonic, turn.clocks.wall),
        None => (
            clock.monotonic(Duration::ZERO),
            clock.wall(Duration::ZERO, machine_wall()),
        ),
    };
    let mut out = Vec::new();
    let rng = random_stream(&config, "node");
    let driver = Driver::<R>::recover(&config.cluster, config.me, opened.durable, rng, clocks, &mut out);
    let peers = Peers::start(config.me, &config.peers);
    report.send_report();
    if let Some(starts) = config.lockstep_run {
        let parts = (peers, disk, trace);
        let mut node = LockstepNode::new(driver, out, parts, config.incarnation);
        return node.run(starts, inbox).await;
    }
    let channels = config.peers.keys().filter(|_| R::FIFO);
    let channels = channels.map(|peer| (*peer, Channel::new(config.incarnation)));
    let mut node = ProtocolThread {
        channels: channels.collect(),
        driver,
        clock,
        started,
        out,
        peers,
        disk,
        trace,
        waiting: FxHashMap::default(),
        next_request: 0,
        swept_at: started,
        incarnation: config.incarnation,
        ignored_damage: opened.ignored_damage,
    };
    node.carry_out()?;
    node.run(inbox).await
}

fn machine_wall() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn start_control_thread(on_command: Box<dyn Fn(NodeCommand) + Send>) -> std::io::Result<()> {
    let thread = std::thread::Builder::new().name("control".into());
    thread.spawn(move || listen_to_control(&on_command)).map(drop)
}

/// Reads commands from stdin. Exits at end of input, which means that the control node is gone.
fn listen_to_control(on_command: &dyn Fn(NodeCommand)) {
    for line in std::io::stdin().lines() {
        let Ok(line) = line else { break };
        match serde_json::from_str(&line) {
            Ok(command) => on_command(command),
            Err(error) => log(&format!("invalid command: {error}: {line}")),
        }
    }
    std::process::exit(0);
}

/// A node's status page.
pub(super) fn status_page<R: Replica>(
    driver: &Driver<R>,
    incarnation: u64,
    wall_ahead_ms: i64,
) -> StatusPage {
    StatusPage {
        system: driver.replica().system().to_owned(),
        status: driver.replica().status(),
        incarnation,
        durable: driver.durable_until().0,
        gated: driver.count_gated(),
        wall_ahead_ms,
        mutant: driver.replica().mutant_counts(),
    }
}

struct ProtocolThread<R: Replica> {
    driver: Driver<R>,
    clock: NodeClock,
    started: Instant,
    out: Vec<Output<R>>,
    peers: Peers,
    /// Empty unless the system needs FIFO channels.
    channels: VecMap<NodeId, Channel<R::Message>>,
    disk: DiskHandle,
    trace: Option<TraceFile>,
    waiting: FxHashMap<u64, (oneshot::Sender<Response>, Instant)>,
    next_request: u64,
    swept_at: Instant,
    incarnation: u64,
    /// Whether a mutant started the node from a corrupt log.
    ignored_damage: bool,
}

impl<R: Replica> ProtocolThread<R> {
    async fn run(
        &mut self,
        mut inbox: mpsc::UnboundedReceiver<ProtocolInput<R>>,
    ) -> Result<(), (u8, String)> {
        let mut inputs = Vec::with_capacity(INPUTS_PER_TURN);
        loop {
            let real = self.started.elapsed();
            let wait = self.driver.next_timer().map_or(SWEEP_INTERVAL, |due| {
                self.clock.real_time_until(real, due).min(SWEEP_INTERVAL)
            });
            if !wait.is_zero() {
                // A timeout is not an error: due timers fire below either way.
                let _ = tokio::time::timeout(wait, inbox.recv_many(&mut inputs, INPUTS_PER_TURN)).await;
            }
            for input in inputs.drain(..) {
                match input {
                    ProtocolInput::Frame(frame) => self.receive(frame),
                    ProtocolInput::Ask(ServerQuery::Request { request, answer }) => {
                        self.request(request, answer)
                    }
                    ProtocolInput::Ask(ServerQuery::Status { answer }) => drop(answer.send(self.status())),
                    ProtocolInput::Disk(DiskEvent::Durable { lsn, idle }) => {
                        if idle {
                            self.disk.on_idle();
                        }
                        let clocks = self.clocks();
                        self.driver.on_durable(lsn, clocks, &mut self.out);
                    }
                    ProtocolInput::Disk(DiskEvent::Failed(error)) => {
                        return Err((EXIT_DISK, format!("the disk failed, so this node stops: {error}")));
                    }
                    ProtocolInput::Command(NodeCommand::Clock(skews)) => {
                        self.clock.set_fault(self.started.elapsed(), skews)
                    }
                    ProtocolInput::Command(NodeCommand::Disk(disk_condition)) => {
                        self.disk.set_disk_fault(disk_condition)
                    }
                    ProtocolInput::Command(NodeCommand::Crash(tail)) => self.disk.crash(tail),
                    ProtocolInput::Command(NodeCommand::Turn(_)) => {
                        log("only a node in lockstep mode accepts turns")
                    }
                    ProtocolInput::Command(NodeCommand::Stop) => return self.carry_out(),
                }
            }
            let clocks = self.clocks();
            self.driver.fire_due_timers(clocks, &mut self.out);
            self.carry_out()?;
            if self.swept_at.elapsed() >= SWEEP_INTERVAL {
                self.expire_requests();
            }
        }
    }

    fn clocks(&self) -> Clocks {
        let real = self.started.elapsed();
        (self.clock.monotonic(real), self.clock.wall(real, machine_wall()))
    }

    fn step(&mut self, event: Event<R>) {
        let clocks = self.clocks();
        self.driver.step(event, clocks, &mut self.out);
    }

    /// Delivers a frame. On a FIFO channel, it first waits for all earlier frames.
    fn receive(&mut self, frame: Frame<R::Message>) {
        let Frame { from, message, stamp } = frame;
        let (Some(channel), Some(stamp)) = (self.channels.get_mut(&from), stamp) else {
            if let Some(message) = message.filter(|_| !R::FIFO) {
                self.step(Event::Message { from, message });
            }
            return;
        };
        let mut arrivals = Vec::new();
        if channel.receive_frame(stamp, message, self.started.elapsed(), &mut arrivals) {
            self.peers.greet_peer(from, channel.greeting_stamp());
        }
        for arrival in arrivals {
            match arrival {
                Arrival::Message(message) => self.step(Event::Message { from, message }),
                Arrival::Broken => {
                    // Messages queued for this peer are lost with the connection.
                    self.out
                        .retain(|output| !matches!(output, Output::Send { to, .. } if *to == from));
                    let clocks = self.clocks();
                    self.driver.on_disconnected(from, clocks, &mut self.out);
                }
            }
        }
    }

    fn request(&mut self, request: Request, answer: oneshot::Sender<Response>) {
        let id = self.next_request;
        self.next_request += 1;
        self.waiting.insert(id, (answer, Instant::now()));
        self.step(Event::Request {
            id: RequestId(id),
            request,
        });
    }

    fn status(&self) -> StatusPage {
        let machine = machine_wall();
        let shown = self.clock.wall(self.started.elapsed(), machine);
        let ahead_ms = shown.as_millis() as i64 - machine.as_millis() as i64;
        let mut page = status_page(&self.driver, self.incarnation, ahead_ms);
        // The replica cannot count this itself, because it did not exist when the log was opened.
        page.mutant.reached += u64::from(self.ignored_damage);
        page.mutant.differed += u64::from(self.ignored_damage);
        page
    }

    fn carry_out(&mut self) -> Result<(), (u8, String)> {
        if self.out.is_empty() {
            // The disk may have become idle, with writes still queued from while it was busy.
            self.disk.flush();
            return Ok(());
        }
        if let Some(trace) = &mut self.trace {
            let at = machine_wall();
            for output in &self.out {
                if let Output::Trace(what) = output {
                    trace.record(at, what);
                }
            }
            while let Some(lie) = self.driver.take_lie() {
                trace.record_lie(at, &lie);
            }
            trace
                .flush()
                .map_err(|error| (EXIT_DISK, format!("cannot write the trace: {error}")))?;
        }
        for output in self.out.drain(..) {
            match output {
                Output::Write { lsn, what } => self.disk.write::<R>(lsn, what),
                Output::Release(before) => self.disk.release(before),
                Output::Send { to, message } => {
                    let stamp = self.channels.get_mut(&to).map(Channel::next_stamp);
                    self.peers.send(to, &message, stamp);
                }
                Output::Reply { id, response } => {
                    if let Some((answer, _)) = self.waiting.remove(&id.0) {
                        // The client may have gone.
                        let _ = answer.send(response);
                    }
                }
                Output::Trace(_) => {}
            }
        }
        self.disk.flush();
        self.peers.flush();
        Ok(())
    }

    /// Drops requests whose clients have disconnected, and times out old ones.
    fn expire_requests(&mut self) {
        self.swept_at = Instant::now();
        let now = self.swept_at;
        let old: Vec<u64> = self
            .waiting
            .iter()
            .filter(|(_, (answer, since))| answer.is_closed() || now - *since > LONGEST_WAIT)
            .map(|(id, _)| *id)
            .collect();
        let Status { node, term, .. } = self.driver.replica().status();
        for id in old {
            if let Some((answer, _)) = self.waiting.remove(&id) {
                let reason = format!("no answer within {} s", LONGEST_WAIT.as_secs());
                let _ = answer.send(Response {
                    node,
                    term,
                    position: 0,
                    result: Err(Failure::Indefinite { reason }),
                    quorum: None,
                });
            }
        }
    }
}
