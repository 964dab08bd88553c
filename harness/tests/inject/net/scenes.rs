//! Scenarios that every network must pass, and those for specific networks.

use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddrV4;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitCode, Stdio};
use std::time::{Duration, Instant, SystemTime};

use perjury_inject::host::supervisor::{self, Report, SupervisorCommand, SupervisorHandle, Tail};
use perjury_inject::host::{Supervised, allowed};
use perjury_inject::net::{Address, CLIENTS, LinkFault, Namespaces, Net, Proxies};
use perjury_nemesis::{Link, Node, Packets};

use super::peer::PEER;
use crate::framework::Test;
use crate::framework::needs::Need;

/// The first argument of a control node that is to be killed.
pub const CONTROL: &str = "control";

const NODES: u16 = 3;

/// Three peers in a network, and a process at the clients' side.
struct Stage {
    kept: Vec<SupervisorHandle>,
    clients: Child,
    to_clients: ChildStdin,
    from_clients: BufReader<ChildStdout>,
    at: Vec<Address>,
    // Last, so that it outlives the processes.
    net: Box<dyn Net>,
}

impl Stage {
    fn new(mut net: Box<dyn Net>) -> Self {
        let at: Vec<Address> = (1..=NODES)
            .map(|node| net.address(Node(node), "peer").expect("an address"))
            .collect();
        let mut command = Command::new(std::env::current_exe().expect("this test"));
        command
            .args([PEER, "clients"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut clients = net.spawn(CLIENTS, command).expect("started");
        let mut stage = Stage {
            kept: Vec::new(),
            to_clients: clients.stdin.take().expect("piped"),
            from_clients: BufReader::new(clients.stdout.take().expect("piped")),
            clients,
            at,
            net,
        };
        for node in 1..=NODES {
            let kept = stage.start(node);
            stage.kept.push(kept);
        }
        (1..=NODES).for_each(|node| stage.wait_for(node));
        stage
    }

    fn start(&mut self, node: u16) -> SupervisorHandle {
        let mut command = supervisor::command(None, None).expect("a command");
        let listen = self.at[usize::from(node) - 1].listen.to_string();
        command
            .arg(std::env::current_exe().expect("this test"))
            .args([PEER, "serve", &listen]);
        SupervisorHandle::new(self.net.spawn(Node(node), command).expect("started"))
    }

    fn wait_for(&mut self, node: u16) {
        until("the peer serves", || self.ask(node, "echo up") == "up");
    }

    fn announced(&self, node: u16) -> SocketAddrV4 {
        self.at[usize::from(node) - 1].announced
    }

    /// Sends a line to a node from the clients' side, and returns the response.
    fn ask(&mut self, node: u16, line: &str) -> String {
        let at = self.at[usize::from(node) - 1].direct;
        self.request_at(at, line)
    }

    fn request_at(&mut self, at: SocketAddrV4, line: &str) -> String {
        writeln!(self.to_clients, "{at} {line}").expect("clients");
        let mut answer = String::new();
        self.from_clients.read_line(&mut answer).expect("clients");
        answer.trim().to_owned()
    }

    /// Opens a connection between two nodes.
    fn open(&mut self, from: u16, to: u16) -> String {
        let at = self.announced(to);
        self.ask(from, &format!("open to-n{to} {at}"))
    }

    /// Sends text over that connection, and returns what arrives within a short timeout.
    fn talk(&mut self, from: u16, to: u16, text: &str) -> String {
        self.ask(from, &format!("send to-n{to} {text}"));
        self.ask(from, &format!("read to-n{to}"))
    }

    fn cut(&mut self, fault: u32, from: u16, to: u16) {
        self.net
            .impair_link(fault, link(from, to), LinkFault::Cut)
            .expect("possible");
    }

    fn heal(&mut self, fault: u32, from: u16, to: u16) -> u64 {
        self.net.heal(fault, link(from, to))
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        let _ = self.clients.kill();
        let _ = self.clients.wait();
    }
}

fn link(from: u16, to: u16) -> Link {
    Link {
        from: Node(from),
        to: Node(to),
    }
}

fn until(what: &str, mut done: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !done() {
        assert!(
            begun.elapsed() < Duration::from_secs(20),
            "not within 20 s: {what}"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

const SILENT: &str = "WouldBlock";

fn a_cut_holds_connections_and_healing_resumes_them(stage: &mut Stage) {
    assert_eq!(stage.open(1, 2), "open");
    assert_eq!(stage.open(3, 2), "open");
    assert_eq!(stage.talk(1, 2, "before"), "before");
    stage.cut(7, 1, 2);
    stage.cut(7, 2, 1);
    assert_eq!(stage.talk(1, 2, "during"), SILENT);
    assert_eq!(stage.talk(3, 2, "others"), "others", "only n1 is cut off");
    assert_eq!(
        stage.ask(2, "notes"),
        "up before others",
        "clients reach everybody"
    );
    assert!(stage.net.hits(7, link(1, 2)) > 0);
    assert!(stage.heal(7, 1, 2) > 0, "the cut took effect");
    stage.heal(7, 2, 1);
    until("buffered data arrives", || stage.ask(1, "read to-n2") == "during");
}

fn a_link_stays_cut_until_all_its_faults_are_healed(stage: &mut Stage) {
    assert_eq!(stage.open(1, 2), "open");
    stage.cut(1, 1, 2);
    stage.cut(2, 1, 2);
    stage.heal(1, 1, 2);
    assert_eq!(stage.talk(1, 2, "early"), SILENT);
    assert_eq!(stage.heal(1, 1, 2), 0, "it is healed already");
    stage.heal(2, 1, 2);
    until("the link is healed", || stage.ask(1, "read to-n2") == "early");
}

fn delay_adds_latency(stage: &mut Stage) {
    assert_eq!(stage.open(1, 2), "open");
    let packets = Packets {
        delay_ms: 50,
        ..Packets::default()
    };
    stage
        .net
        .impair_link(1, link(1, 2), LinkFault::Packets(packets))
        .expect("possible");
    let begun = Instant::now();
    stage.ask(1, "send to-n2 late");
    until("it arrives", || stage.ask(1, "read to-n2") == "late");
    // The minimum delay for a mean of 50 ms.
    assert!(
        begun.elapsed() >= Duration::from_millis(30),
        "{:?}",
        begun.elapsed()
    );
    assert!(stage.heal(1, 1, 2) > 0);
}

fn a_killed_node_refuses_connections_until_restarted(stage: &mut Stage) {
    stage.kept[1].kill();
    until("n2 refuses", || stage.open(1, 2) == "ConnectionRefused");
    // A refused connection proves to a client that its request definitely failed. Its old connection breaks first.
    until("clients are refused", || {
        stage.ask(2, "notes") == "ConnectionRefused"
    });
    stage.kept[1] = stage.start(2);
    stage.wait_for(2);
    until("n1 reaches it", || {
        stage.open(1, 2) == "open" && stage.talk(1, 2, "again") == "again"
    });
    stage.cut(1, 1, 2);
    assert_eq!(stage.talk(1, 2, "cut"), SILENT, "the new process is n2's, too");
}

fn a_daemon_belongs_to_its_node(stage: &mut Stage) {
    let at = stage.net.address(Node(1), "daemon").expect("an address");
    assert_eq!(stage.ask(1, &format!("detach {}", at.listen)), "detached");
    until("the daemon serves", || {
        stage.request_at(at.direct, "echo up") == "up"
    });
    let n2 = stage.announced(2);
    assert_eq!(stage.request_at(at.direct, &format!("open a {n2}")), "open");
    stage.cut(1, 1, 2);
    stage.request_at(at.direct, "send a lost");
    assert_eq!(stage.request_at(at.direct, "read a"), SILENT);
    stage.kept[0].kill();
    let answer = stage.request_at(at.direct, "pid");
    assert!(
        answer.parse::<u32>().is_err(),
        "it is killed with its node, but says {answer}"
    );
}

fn paused_processes_respond_after_they_resume(stage: &mut Stage) {
    assert_eq!(stage.open(1, 2), "open");
    assert!(stage.kept[1].pause().expect("paused") > 0);
    assert_eq!(stage.talk(1, 2, "paused"), SILENT);
    stage.kept[1].resume().expect("resumed");
    until("n2 resumes", || stage.ask(1, "read to-n2") == "paused");
}

fn a_one_way_cut_leaves_the_reverse_direction_open(stage: &mut Stage) {
    assert_eq!(stage.open(2, 1), "open");
    // A handshake needs both directions.
    assert_eq!(stage.talk(2, 1, "first"), "first");
    stage.cut(1, 1, 2);
    assert_eq!(stage.talk(2, 1, "heard"), SILENT, "the answer does not come back");
    assert_eq!(stage.ask(1, "notes"), "up first heard");
    stage.heal(1, 1, 2);
    until("the answer arrives", || stage.ask(2, "read to-n1") == "heard");
}

fn connections_that_bypass_the_proxies_are_reported(stage: &mut Stage) {
    assert_eq!(stage.open(1, 2), "open");
    assert_eq!(stage.net.leaks(), Vec::<String>::new());
    let n2 = stage.at[1].listen;
    assert_eq!(stage.ask(1, &format!("open around {n2}")), "open");
    let leaks = stage.net.leaks();
    assert!(
        leaks.len() == 1 && leaks[0].contains("connected directly"),
        "{leaks:?}"
    );
    assert_eq!(stage.ask(3, "listen-udp 127.0.0.1:0"), "listening");
    assert!(
        stage
            .net
            .leaks()
            .iter()
            .any(|leak| leak.starts_with("n3 listens to UDP"))
    );
}

fn packet_loss_is_unsupported(stage: &mut Stage) {
    let packets = Packets {
        loss_percent: 5,
        ..Packets::default()
    };
    let refused = stage.net.impair_link(1, link(1, 2), LinkFault::Packets(packets));
    assert!(refused.is_err_and(|why| why.contains("streams")));
}

fn proxies() -> Box<dyn Net> {
    Box::new(Proxies::start(NODES, 1).expect("this is Linux"))
}

/// Runs a short-lived program, and returns its supervisor's reports.
fn reports(program: &[&str]) -> Vec<Report> {
    let mut command = supervisor::command(None, None).expect("a command");
    command.args(program).stderr(Stdio::null());
    let mut kept = SupervisorHandle::new(proxies().spawn(Node(1), command).expect("started"));
    let reports = kept.reports().expect("piped");
    // Read only one line, because a daemon keeps the pipe open.
    let lines = BufReader::new(reports).lines().take(1);
    lines
        .map(|line| Report::parse(&line.expect("a line")).expect("a report"))
        .collect()
}

fn a_supervisor_reports_how_a_program_ended() {
    let ended = |code, signal, left| vec![Report::Ended { code, signal, left }];
    assert_eq!(reports(&["sh", "-c", "exit 3"]), ended(Some(3), None, 0));
    assert_eq!(reports(&["sh", "-c", "kill -9 $$"]), ended(None, Some(9), 0));
    assert_eq!(
        reports(&["sh", "-c", "sleep 60 &"]),
        ended(Some(0), None, 1),
        "a daemon"
    );
    assert!(matches!(
        reports(&["/no/such/program"])[..],
        [Report::NotStarted(_)]
    ));
}

fn packets_are_lost_duplicated_and_cut(stage: &mut Stage) {
    let n2 = stage.announced(2);
    assert_eq!(stage.ask(2, &format!("listen-udp {n2}")), "listening");
    let answers = |stage: &mut Stage| -> u32 {
        let answers = stage.ask(1, &format!("datagrams 100 {n2}"));
        answers.parse().expect("a number")
    };
    let calm = Packets::default();
    assert_eq!(answers(stage), 100);
    let half = Packets {
        loss_percent: 50,
        ..calm
    };
    let twice = Packets {
        duplicate_percent: 100,
        ..calm
    };
    for (how, expected) in [
        (LinkFault::Packets(half), 20..=80),
        (LinkFault::Packets(twice), 200..=200),
        (LinkFault::Cut, 0..=0),
    ] {
        stage.net.impair_link(1, link(1, 2), how).expect("possible");
        let answers = answers(stage);
        assert!(expected.contains(&answers), "{how:?}: {answers} answers");
        assert!(stage.heal(1, 1, 2) > 0);
    }
    // The cut in the other direction counts the replies to the held packets.
    stage
        .net
        .impair_link(1, link(1, 2), LinkFault::Hold)
        .expect("possible");
    stage.cut(2, 2, 1);
    assert_eq!((answers(stage), stage.net.hits(2, link(2, 1))), (0, 0));
    assert_eq!(stage.heal(1, 1, 2), 100);
    until("the held packets arrive", || stage.net.hits(2, link(2, 1)) >= 100);
    stage.heal(2, 2, 1);
    assert_eq!(stage.net.leaks(), Vec::<String>::new());
}

/// How far a node's wall clock is ahead of ours, in seconds.
fn ahead(stage: &mut Stage, node: u16) -> i64 {
    let mut seconds = 0;
    // A slow response would be rounded to the wrong second.
    until("the node responds quickly", || {
        let (asked, since) = (Instant::now(), SystemTime::UNIX_EPOCH.elapsed());
        let ours = since.expect("after 1970").as_millis() as i64;
        let theirs: i64 = stage.ask(node, "time").parse().expect("a number");
        seconds = (theirs - ours + 500).div_euclid(1000);
        asked.elapsed() < Duration::from_millis(400)
    });
    seconds
}

fn wall_clocks_are_skewed_and_reset(stage: &mut Stage) {
    let clock = |offset_ms, flips_every_ms| SupervisorCommand::Clock {
        offset_ms,
        flips_every_ms,
    };
    let mut reports = BufReader::new(stage.kept[0].reports().expect("piped")).lines();
    let mut report = || {
        let line = reports.next().expect("a report").expect("a line");
        Report::parse(&line).expect("a report")
    };
    for offset in [3600, -86_400, 7] {
        stage.kept[0]
            .send_command(clock(offset * 1000, None))
            .expect("sent");
        assert_eq!(report(), Report::Skewed(1));
        assert_eq!(ahead(stage, 1), offset);
        assert_eq!(ahead(stage, 2), 0, "other clocks are unaffected");
    }
    let at = stage.net.address(Node(1), "daemon").expect("an address");
    assert_eq!(stage.ask(1, &format!("detach {}", at.listen)), "detached");
    until("the daemon's clock is skewed, too", || {
        let theirs = stage.request_at(at.direct, "time").parse::<u128>();
        let ours = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        theirs.is_ok_and(|theirs| theirs > ours.expect("after 1970").as_millis() + 5_000)
    });
    stage.kept[0].send_command(clock(60_000, Some(50))).expect("sent");
    assert_eq!(report(), Report::Skewed(2));
    until("it flips", || ahead(stage, 1) == 0);
    until("it flips back", || ahead(stage, 1) == 60);
    stage.kept[0].send_command(clock(0, None)).expect("sent");
    assert_eq!(report(), Report::Skewed(2));
    assert_eq!(ahead(stage, 1), 0);
}

/// Runs shell commands on a fault-injecting disk, crashes them, and returns the losses and the content of `file`.
fn crash(commands: &str, tail: Tail) -> ((u64, u64), String) {
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str| std::fs::read_to_string(directory.path().join(name)).unwrap_or_default();
    let mut command = supervisor::command(None, Some(directory.path())).expect("a command");
    let commands = format!("cd {}; {commands}; > done; sleep 60", directory.path().display());
    command.args(["sh", "-c", &commands]);
    let mut kept = SupervisorHandle::new(proxies().spawn(Node(1), command).expect("started"));
    until("it has written", || directory.path().join("done").exists());
    kept.send_command(SupervisorCommand::Crash(tail)).expect("sent");
    let reports = BufReader::new(kept.reports().expect("piped")).lines();
    let last = reports.last().expect("a report").expect("a line");
    match Report::parse(&last) {
        Some(Report::Crashed(lost)) => ((lost.files, lost.bytes), file("file")),
        other => panic!("{other:?}"),
    }
}

fn a_crash_loses_unsynced_writes() {
    let written = "mkdir -p a/b; printf durable > a/b/f; sync a/b/f; mv a/b/f file; ls -la a > list";
    let (nothing, left) = crash(&format!("{written}; sync list"), Tail::Lost);
    assert_eq!((nothing, &*left), ((0, 0), "durable"));
    let (some, left) = crash(&format!("{written}; sync list; printf more >> file"), Tail::Lost);
    assert_eq!((some, &*left), ((1, 4), "durable"));
    let (some, left) = crash("head -c 8192 /dev/zero | tr '\\0' x > file", Tail::Torn);
    assert_eq!((some, left.len()), ((1, 4096), 4096), "half of it");
}

/// Starts three nodes, one with a daemon and one paused, prints their PIDs, and waits to be killed.
pub fn control() -> ExitCode {
    let net = Namespaces::start(NODES, 1).map_or_else(|_| proxies(), |net| Box::new(net));
    let mut stage = Stage::new(net);
    let at = stage.net.address(Node(1), "daemon").expect("an address");
    stage.ask(1, &format!("detach {}", at.listen));
    until("the daemon serves", || {
        stage.request_at(at.direct, "echo up") == "up"
    });
    let mut all: Vec<String> = (1..=NODES).map(|node| stage.ask(node, "pid")).collect();
    all.push(stage.request_at(at.direct, "pid"));
    all.push(stage.clients.id().to_string());
    stage.kept[2].pause().expect("paused");
    println!("{}", all.join(" "));
    std::thread::sleep(Duration::from_secs(60));
    ExitCode::FAILURE
}

fn nothing_outlives_a_killed_control_node() {
    let mut command = Command::new(std::env::current_exe().expect("this test"));
    let mut control = command
        .arg(CONTROL)
        .stdout(Stdio::piped())
        .spawn()
        .expect("started");
    let mut line = String::new();
    let output = control.stdout.take().expect("piped");
    BufReader::new(output).read_line(&mut line).expect("a line");
    let there = || {
        let there = |process: &&str| std::path::Path::new("/proc").join(process).exists();
        line.split_whitespace().filter(there).count()
    };
    assert_eq!(there(), 5, "{line}");
    control.kill().expect("killed");
    control.wait().expect("gone");
    until("all processes are gone", || there() == 0);
}

/// A name, how to start the network, and what that needs.
type Network = (&'static str, fn() -> io::Result<Box<dyn Net>>, &'static [Need]);

const PROXIES: Network = ("proxies", || Ok(proxies()), &[]);
const NAMESPACES: Network = (
    "namespaces",
    || Ok(Box::new(Namespaces::start(NODES, 1)?)),
    &[Need::Namespaces],
);
const LOCALHOST: Network = (
    "localhost",
    || perjury_inject::net::start_on_localhost(NODES, 1),
    &[Need::Namespaces],
);

/// A test of each scene in each network.
macro_rules! scenes {
    ($networks:expr; $($scene:ident),+) => {
        $networks.into_iter().flat_map(|network| [$(in_network(network, stringify!($scene), $scene)),+])
    };
}

tests! {
    []: a_supervisor_reports_how_a_program_ended, nothing_outlives_a_killed_control_node;
    [Probe(allowed::disks)]: a_crash_loses_unsynced_writes;
    ..scenes!([PROXIES, NAMESPACES, LOCALHOST];
        a_cut_holds_connections_and_healing_resumes_them,
        a_link_stays_cut_until_all_its_faults_are_healed,
        delay_adds_latency,
        a_killed_node_refuses_connections_until_restarted,
        a_daemon_belongs_to_its_node,
        paused_processes_respond_after_they_resume,
        a_one_way_cut_leaves_the_reverse_direction_open);
    ..scenes!([PROXIES]; connections_that_bypass_the_proxies_are_reported, packet_loss_is_unsupported);
    ..scenes!([NAMESPACES, LOCALHOST]; packets_are_lost_duplicated_and_cut);
    ..scenes!([PROXIES]; wall_clocks_are_skewed_and_reset).map(|test| test.needs(&[Need::Probe(allowed::clocks)]));
}

fn in_network((network, start, needs): Network, name: &str, scene: fn(&mut Stage)) -> Test {
    test!(format!("{network}::{name}"), move || scene(&mut Stage::new(
        start().expect("a network")
    )))
    .needs(needs)
}
