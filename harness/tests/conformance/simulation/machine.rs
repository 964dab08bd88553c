//! What the cluster of a system file sees instead of this machine: a network, a host for each node, and drivers.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;
use std::time::Duration;

use perjury_external::driver::built_in;
use perjury_external::simulation::Machine;
use perjury_inject::host::command::{OnExit, Output};
use perjury_inject::host::supervisor::{OnReport, Report, SupervisorCommand};
use perjury_inject::host::{RemoteHost, Supervised};
use perjury_inject::net::{Address, CLIENTS, LinkFault, Net};
use perjury_inject::subprocess;
use perjury_nemesis::{Link, Node};
use perjury_runtime::mpsc::{Receiver, Sender};
use perjury_runtime::{Scheduler as _, thread};

use super::connection::TRANSPORT;
use super::scheduler::{ProcessId, State};
use super::world::world;
use crate::conformance::os::Stdio;

/// The name of the program in a system file. It is an empty file in the test's folder.
pub const PROGRAM: &str = "./simulated";

const FIRST_PORT: u16 = 20_000;

const SIGTERM: i32 = 15;

pub struct SimulatedMachine;

impl Machine for SimulatedMachine {
    fn network(&self) -> Box<dyn Net> {
        let world = world();
        let mut roots = world.roots.borrow_mut();
        let root = world.folder.join(format!("cluster-{}", roots.len()));
        fs::create_dir_all(&root).expect("the folder is writable");
        roots.push(root.clone());
        Box::new(SimulatedNet {
            root,
            ports: BTreeMap::new(),
        })
    }

    fn root(&self) -> PathBuf {
        world().roots.borrow().last().cloned().expect("a network")
    }

    fn start_driver(&self, command: &Command, mut input: Receiver<String>, output: Sender<String>) {
        let write: built_in::WriteLine = Arc::new(move |line| drop(output.send(line)));
        let arguments = Vec::from_iter(command.get_args().map(|word| word.to_string_lossy().into_owned()));
        if arguments == [subprocess::CLIENTS] {
            thread::spawn(move || built_in::serve(&mut input, write, TRANSPORT).expect("valid requests"));
        } else {
            let stdio = Stdio {
                input: Box::new(input),
                write,
            };
            world().start(CLIENTS, arguments, (stdio, None), Box::new(drop));
        }
    }

    fn lose_responses(&self, node: Node, percent: u8) -> u64 {
        world().network.borrow_mut().lose_responses(node, percent)
    }
}

struct SimulatedNet {
    root: PathBuf,
    ports: BTreeMap<(Node, String), u16>,
}

impl Net for SimulatedNet {
    fn name(&self) -> &'static str {
        "simulated"
    }

    fn address(&mut self, node: Node, port: &str) -> io::Result<Address> {
        let next = FIRST_PORT + self.ports.len() as u16;
        let port = *self.ports.entry((node, port.to_owned())).or_insert(next);
        Ok(Address::plain(SocketAddrV4::new(Ipv4Addr::LOCALHOST, port)))
    }

    fn spawn(&mut self, _: Node, command: Command) -> io::Result<Child> {
        panic!("a simulation cannot start {command:?}")
    }

    fn remote_host(&self, node: Node) -> Option<Arc<dyn RemoteHost>> {
        let root = self.root.clone();
        Some(Arc::new(Host { node, root }))
    }

    fn impair_link(&mut self, fault: u32, link: Link, how: LinkFault) -> Result<(), String> {
        world().network.borrow_mut().impair(fault, link, how);
        Ok(())
    }

    fn heal(&mut self, fault: u32, link: Link) -> u64 {
        let (world, hits) = (world(), self.hits(fault, link));
        let readers = world.network.borrow_mut().heal(fault, link);
        readers.into_iter().for_each(|task| world.scheduler.unpark(task));
        hits
    }

    fn hits(&self, fault: u32, link: Link) -> u64 {
        world().network.borrow().hits(fault, link)
    }

    fn leaks(&mut self) -> Vec<String> {
        Vec::new()
    }

    fn unsupported_reason(&self, how: LinkFault) -> Option<String> {
        how.refusal_by_proxies()
    }
}

struct Host {
    node: Node,
    root: PathBuf,
}

/// The words after the program's name. Those before it are for a supervisor.
fn arguments_of(words: &[String]) -> Option<Vec<String>> {
    Some(words[words.iter().position(|word| word == PROGRAM)? + 1..].to_vec())
}

impl RemoteHost for Host {
    fn folder(&self) -> &Path {
        &self.root
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn write_file(&self, path: &Path, content: &[u8], _: u32) -> io::Result<()> {
        fs::write(path, content)
    }

    fn run(&self, words: &[String], limit: Duration, on_exit: OnExit) -> io::Result<()> {
        let arguments = arguments_of(words).ok_or(io::ErrorKind::NotFound)?;
        let (output, lines) = perjury_runtime::mpsc::channel();
        let stdio = Stdio {
            input: Box::new(std::iter::empty()),
            write: Arc::new(move |line| drop(output.send(line + "\n"))),
        };
        let (sender, end) = perjury_runtime::mpsc::channel();
        let process = world().start(
            self.node,
            arguments,
            (stdio, None),
            Box::new(move |report| drop(sender.send(report))),
        );
        thread::spawn(move || {
            let report = end.recv_timeout(limit);
            world().kill(process);
            on_exit(Output {
                timed_out: report.is_err(),
                code: match report {
                    Ok(Report::Ended { code, .. }) => code,
                    _ => None,
                },
                stdout: lines.collect(),
                ..Output::default()
            });
        });
        Ok(())
    }

    fn start(
        self: Arc<Self>,
        words: &[String],
        disk: Option<&Path>,
        log: File,
        on_report: OnReport,
    ) -> io::Result<Box<dyn Supervised>> {
        assert!(disk.is_none(), "a simulation has no disk faults");
        let arguments = arguments_of(words).ok_or(io::ErrorKind::NotFound)?;
        let stdio = Stdio {
            input: Box::new(std::iter::empty()),
            write: Arc::new(|line| world().log(&line)),
        };
        Ok(Box::new(Program(world().start(
            self.node,
            arguments,
            (stdio, Some(log)),
            on_report,
        ))))
    }

    fn on_loss(&self, _: Box<dyn FnOnce(String) + Send>) {}
}

#[derive(Debug)]
struct Program(ProcessId);

impl Program {
    /// Returns the number of processes that it has.
    fn set_state(&self, state: State) -> io::Result<usize> {
        let scheduler = &world().scheduler;
        scheduler.set_state(self.0, state);
        Ok(usize::from(scheduler.state(self.0) != State::Dead))
    }
}

impl Supervised for Program {
    fn send_command(&mut self, command: SupervisorCommand) -> io::Result<()> {
        match command {
            SupervisorCommand::Terminate => {
                let exit = Box::new(|| world().exit(None, Some(SIGTERM)));
                let handler = world().take_sigterm_handler(self.0);
                world().scheduler.spawn_in(self.0, handler.unwrap_or(exit));
            }
            SupervisorCommand::WriteBack => {}
            other => panic!("a simulation has no fault that needs {other:?}"),
        }
        Ok(())
    }

    fn pause(&self) -> io::Result<usize> {
        self.set_state(State::Paused)
    }

    fn resume(&self) -> io::Result<usize> {
        self.set_state(State::Running)
    }

    fn listeners(&self) -> Vec<String> {
        Vec::new()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        world().kill(self.0);
    }
}
