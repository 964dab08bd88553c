//! The state of the simulation on this thread: its scheduler, network, processes and random numbers.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use perjury_inject::host::supervisor::Report;
use perjury_inject::net::CLIENTS;
use perjury_nemesis::Node;
use perjury_runtime::Scheduler as _;

use super::network::Network;
use super::scheduler::{ProcessId, Scheduler, State};
use crate::conformance::os::Stdio;
use crate::conformance::random::{Random, Stream};

/// Runs the programs of a system file, given the words after the program's name. Returns the exit code.
pub type Programs = Rc<dyn Fn(&[String], Stdio) -> io::Result<u8>>;

struct Process {
    node: Node,
    log: Option<File>,
    on_end: Box<dyn FnOnce(Report)>,
    on_sigterm: Option<Box<dyn FnOnce()>>,
}

pub struct World {
    pub scheduler: Rc<Scheduler>,
    pub network: RefCell<Network>,
    pub folder: PathBuf,
    /// The data of each cluster so far.
    pub roots: RefCell<Vec<PathBuf>>,
    programs: Programs,
    /// Those that are running or paused, except the control node.
    processes: RefCell<BTreeMap<ProcessId, Process>>,
    random: RefCell<Random>,
}

thread_local! {
    static WORLD: RefCell<Option<Rc<World>>> = const { RefCell::new(None) };
}

pub fn world() -> Rc<World> {
    WORLD.with_borrow(Clone::clone).expect("a simulation is running")
}

/// Ends all tasks, also after a panic, while they can still close their sockets.
struct Cleanup;

impl Drop for Cleanup {
    fn drop(&mut self) {
        let world = world();
        world.scheduler.shut_down();
        drop(world.processes.take());
        WORLD.set(None);
    }
}

impl World {
    /// Runs a function as the control node.
    pub fn run<T>(folder: &Path, seed: u64, slowdown: u32, programs: Programs, run: impl FnOnce() -> T) -> T {
        let scheduler = Rc::new(Scheduler::new(slowdown));
        WORLD.set(Some(Rc::new(World {
            scheduler: Rc::clone(&scheduler),
            network: RefCell::default(),
            folder: folder.to_owned(),
            roots: RefCell::default(),
            programs,
            processes: RefCell::default(),
            random: RefCell::new(Random::new(seed, Stream::Simulation)),
        })));
        perjury_runtime::simulate(scheduler, || {
            let _cleanup = Cleanup;
            run()
        })
    }

    pub fn random(&self) -> u64 {
        self.random.borrow_mut().below(u64::MAX)
    }

    pub fn current_node(&self) -> Node {
        let process = self.scheduler.current_process();
        self.processes
            .borrow()
            .get(&process)
            .map_or(CLIENTS, |process| process.node)
    }

    /// Starts a program. `on_end` is not called if it is [killed](Self::kill).
    pub fn start(
        &self,
        node: Node,
        arguments: Vec<String>,
        (stdio, log): (Stdio, Option<File>),
        on_end: Box<dyn FnOnce(Report)>,
    ) -> ProcessId {
        let (id, programs) = (self.scheduler.add_process(), Rc::clone(&self.programs));
        self.processes.borrow_mut().insert(
            id,
            Process {
                node,
                log,
                on_end,
                on_sigterm: None,
            },
        );
        let main = move || {
            let code = programs(&arguments, stdio).unwrap_or_else(|error| {
                world().log(&format!("Error: {error}"));
                1
            });
            world().exit(Some(code.into()), None)
        };
        self.scheduler.spawn_in(id, Box::new(main));
        id
    }

    /// The current process runs this on SIGTERM, instead of ending.
    pub fn handle_sigterm(&self, handler: impl FnOnce() + 'static) {
        let mut processes = self.processes.borrow_mut();
        let process = processes.get_mut(&self.scheduler.current_process());
        process.expect("a running process").on_sigterm = Some(Box::new(handler));
    }

    pub fn take_sigterm_handler(&self, process: ProcessId) -> Option<Box<dyn FnOnce()>> {
        self.processes.borrow_mut().get_mut(&process)?.on_sigterm.take()
    }

    pub fn kill(&self, process: ProcessId) {
        self.scheduler.set_state(process, State::Dead);
        let ended = self.processes.borrow_mut().remove(&process);
        drop(ended);
    }

    /// Ends the current process.
    pub fn exit(&self, code: Option<i32>, signal: Option<i32>) -> ! {
        let id = self.scheduler.current_process();
        let process = self
            .processes
            .borrow_mut()
            .remove(&id)
            .expect("a running process");
        self.kill(id);
        drop(process.log);
        (process.on_end)(Report::Ended {
            code,
            signal,
            left: 0,
        });
        loop {
            self.scheduler.park(None);
        }
    }

    /// Writes a line to the standard error of the current process.
    pub fn log(&self, line: &str) {
        let processes = self.processes.borrow();
        let process = processes.get(&self.scheduler.current_process());
        if let Some(mut log) = process.and_then(|process| process.log.as_ref()) {
            log.write_all(format!("{line}\n").as_bytes())
                .expect("the log is writable");
        }
    }
}
