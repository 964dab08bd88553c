//! Fault-free overhead of each network backend for external systems:
//! `cargo bench -p perjury --bench networks -- [SECONDS]`.
//!
//! Runs two three-node systems with ten closed-loop clients: etcd, if installed, and an in-memory store whose other
//! nodes forward to the first. "control" is the share of CPU time used by the runner, the clients and the network.

use std::collections::{BTreeMap, HashMap};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hdrhistogram::Histogram;
use nix::sys::resource::{UsageWho, getrusage};
use perjury_external::environment::{ExternalCluster, ExternalConfig};
use perjury_external::installed;
use perjury_external::systems;
use perjury_inject::host::processes;
use perjury_inject::net::{self, NetworkKind};
use perjury_system_file::SystemFile;
// Linking it lets this program start its own helper processes.
use perjury as _;
use perjury_checker::EventKind;
use perjury_inject::subprocess;
use perjury_nemesis::Plan;
use perjury_runner::{Notice, Options, Phase, Runner};

/// The first argument that makes this program run as a store node.
const STORE: &str = "store";

const NODES: u16 = 3;
const CLIENTS: usize = 10;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [first, listen, leader] = &arguments[..]
        && first == STORE
    {
        serve(listen, leader);
        return ExitCode::SUCCESS;
    }
    let seconds: u64 = arguments
        .iter()
        .find_map(|argument| argument.parse().ok())
        .unwrap_or(10);
    println!("{seconds} s each, fastest build: {}", !cfg!(debug_assertions));
    println!("| system | network | operations/s | half within | 99 % within | control |");
    println!("|---|---|---|---|---|---|");
    let none = BTreeMap::new();
    let memory =
        SystemFile::parse("memory.toml", Path::new("/"), &system_file(), &none).expect("a valid system file");
    let etcd = systems::open("etcd", &none, true).expect("a valid system file");
    for system in [memory, etcd] {
        if !installed::missing_programs(&system).is_empty() {
            println!("{} is not installed", system.name);
            continue;
        }
        for kind in [
            NetworkKind::Loopback,
            NetworkKind::Proxies,
            NetworkKind::Namespaces,
        ] {
            match net::start(kind, NODES, 1) {
                Ok(net) => measure(&system, net, kind, seconds * 1000),
                Err(why) => println!("no {}: {why}", kind.name()),
            }
        }
    }
    ExitCode::SUCCESS
}

/// The measurements of one run.
struct RunStats {
    began: u64,
    ended: u64,
    open: HashMap<String, u64>,
    latencies: Histogram<u64>,
    /// CPU time of the driver process, which `RUSAGE_CHILDREN` counts together with the nodes.
    clients: Duration,
}

fn measure(system: &SystemFile, net: Box<dyn net::Net>, kind: NetworkKind, time_limit_ms: u64) {
    let folder = tempfile::tempdir().expect("a directory");
    let options = Options {
        nodes: NODES,
        concurrency: CLIENTS,
        rate: 0.0,
        time_limit_ms,
        seed: 1,
        once: true,
        ..Options::default()
    };
    let workload =
        perjury_workloads::build("register", &perjury_workloads::Options::default()).expect("a workload");
    let mut runner = Runner::new(options, workload, Plan::default()).expect("a runner");
    let config = ExternalConfig::new(system.clone(), NODES, folder.path().to_owned());
    let before = (
        cpu_time(UsageWho::RUSAGE_SELF),
        cpu_time(UsageWho::RUSAGE_CHILDREN),
    );
    let cluster = ExternalCluster::start(config, net).expect("the cluster starts");
    let mut seen = RunStats {
        began: 0,
        ended: 0,
        open: HashMap::new(),
        latencies: Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("a histogram"),
        clients: Duration::ZERO,
    };
    cluster.run(
        &mut |now, input, out| runner.step(now, input, out),
        &mut |notice| seen.take(notice),
    );
    let own = cpu_time(UsageWho::RUSAGE_SELF) - before.0;
    let children = cpu_time(UsageWho::RUSAGE_CHILDREN) - before.1;
    let all = (own + children).as_secs_f64();
    let within = |quantile| seen.latencies.value_at_quantile(quantile) as f64 / 1e6;
    println!(
        "| {} | {} | {:.0} | {:.1} ms | {:.0} ms | {:.0} % |",
        system.name,
        kind.name(),
        seen.latencies.len() as f64 / Duration::from_nanos(seen.ended - seen.began).as_secs_f64(),
        within(0.5),
        within(0.99),
        (own + seen.clients).as_secs_f64() / all * 100.0,
    );
}

impl RunStats {
    fn take(&mut self, notice: &Notice) {
        match notice {
            Notice::Phase {
                phase: Phase::Main,
                at,
            } => self.began = *at,
            Notice::Phase {
                phase: Phase::Heal,
                at,
            } => {
                self.ended = *at;
                self.clients = clients();
            }
            Notice::Event(event) if self.ended == 0 => {
                let client = event.process.to_string();
                if event.kind == EventKind::Invoke {
                    self.open.insert(client, event.time);
                } else if let Some(began) = self.open.remove(&client)
                    && event.kind == EventKind::Ok
                {
                    self.latencies.saturating_record(event.time - began);
                }
            }
            _ => {}
        }
    }
}

/// User plus system CPU time.
fn cpu_time(who: UsageWho) -> Duration {
    let usage = getrusage(who).expect("resource usage");
    [usage.user_time(), usage.system_time()]
        .iter()
        .map(|time| Duration::new(time.tv_sec() as u64, time.tv_usec() as u32 * 1000))
        .sum()
}

/// CPU time of the driver process.
fn clients() -> Duration {
    let all = processes::list_descendants(std::process::id()).expect("the child processes");
    let ticks = all.into_iter().filter_map(|process| {
        let words = std::fs::read_to_string(format!("/proc/{process}/cmdline")).ok()?;
        let is_driver = words.split('\0').nth(1) == Some(subprocess::CLIENTS);
        let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
        let fields: Vec<&str> = stat.rsplit(')').next()?.split_whitespace().collect();
        let number = |place: usize| fields.get(place)?.parse::<u64>().ok();
        is_driver.then_some(number(11)? + number(12)?)
    });
    // The kernel counts hundredths of a second here.
    Duration::from_millis(ticks.sum::<u64>() * 10)
}

fn system_file() -> String {
    let program = std::env::current_exe().expect("this program");
    let program = program.display();
    format!(
        r#"[node]
start = "{program} {STORE} {{{{ http.listen }}}} {{{{ all[0].http }}}}"
[client]
read  = "GET /{{{{ key }}}}"
write = "PUT /{{{{ key }}}} {{{{ value }}}}"
"#
    )
}

/// The leader's data.
#[derive(Default)]
struct Values(Mutex<HashMap<String, String>>);

/// Runs a node until it is killed. It is the leader if `listen` and `leader` have the same last octet and port.
fn serve(listen: &str, leader: &str) {
    let listener = TcpListener::bind(listen).expect("the port is free");
    let values = Arc::new(Values::default());
    let host = |address: &str| {
        address
            .rsplit(['.', ':'])
            .take(2)
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let leads = host(listen) == host(leader);
    for client in listener.incoming().flatten() {
        let (values, leader) = (Arc::clone(&values), leader.to_owned());
        std::thread::spawn(move || {
            client.set_nodelay(true)?;
            let mut relay = None;
            let mut reader = BufReader::new(client.try_clone()?);
            while let Some((first, body)) = message(&mut reader)? {
                let answer = if leads {
                    values.answer(&first, body)
                } else {
                    let relay = match &mut relay {
                        Some(relay) => relay,
                        None => {
                            let stream = TcpStream::connect(&leader)?;
                            stream.set_nodelay(true)?;
                            relay.insert(BufReader::new(stream))
                        }
                    };
                    let head = format!("{first}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                    relay.get_ref().write_all(head.as_bytes())?;
                    let Some((first, body)) = message(relay)? else {
                        break;
                    };
                    format!("{first}\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                };
                (&client).write_all(answer.as_bytes())?;
            }
            std::io::Result::Ok(())
        });
    }
}

impl Values {
    fn answer(&self, first: &str, body: String) -> String {
        let mut values = self.0.lock().expect("nobody panics");
        let key = first.split(' ').nth(1).unwrap_or_default().to_owned();
        if first.starts_with("PUT") {
            values.insert(key, body);
            return "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n".to_owned();
        }
        match values.get(&key) {
            Some(value) => format!(
                "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{value}",
                value.len()
            ),
            None => "HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n".to_owned(),
        }
    }
}

/// Reads an HTTP message and returns its start line and body, or `None` at end of stream.
fn message(reader: &mut impl BufRead) -> std::io::Result<Option<(String, String)>> {
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Ok(None);
        }
        if line.trim().is_empty() {
            break;
        }
        lines.push(line.trim().to_lowercase());
        if lines.len() == 1 {
            lines[0] = line.trim().to_owned();
        }
    }
    let length = lines.iter().find_map(|line| line.strip_prefix("content-length:"));
    let mut body = vec![0; length.map_or(0, |length| length.trim().parse().unwrap_or(0))];
    reader.read_exact(&mut body)?;
    Ok(Some((
        lines.swap_remove(0),
        String::from_utf8_lossy(&body).into_owned(),
    )))
}
