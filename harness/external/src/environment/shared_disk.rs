//! One disk for all nodes, mounted over `{{ shared }}`.
//!
//! Locks and mapped files work only within one mount, so a supervisor of its own serves it, and those of the nodes join its mount
//! namespace. It ends with each power failure, which also discards the kernel's cache.

use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use perjury_inject::host::failpoints::Instrumentation;
use perjury_inject::host::supervisor::{self, Report, SupervisorCommand, SupervisorHandle, Tail};
use perjury_inject::host::{Supervised as _, disk_users};
use perjury_inject::net::Net;
use perjury_nemesis::Node;
use perjury_runtime::mpsc::{self, Receiver, Sender};

use super::LoopEvent;
use super::disk_log::DiskLog;
use super::failpoints::Failpoints;

/// The program under whose index the disk's failpoints are armed and reported.
pub(super) const FIRST_PROGRAM: usize = 0;

/// Whose disk it is, in messages.
pub(super) const OWNER: &str = "the cluster";

/// A supervisor lives as long as its program.
const IDLE_PROGRAM: [&str; 2] = ["sleep", "2147483647"];

#[derive(Debug)]
pub(super) struct SharedDisk {
    /// While it exists, the end of the supervisor is a harness error. It is dropped first.
    in_use: Option<Arc<()>>,
    supervisor: SupervisorHandle,
    reports: Receiver<Report>,
    /// Once it is being unmounted: the programs that die with it, and the power failure, if any.
    ending: Option<(Vec<usize>, Option<Tail>)>,
    /// Where its reports go as those of a program.
    pub events: Sender<LoopEvent>,
}

impl SharedDisk {
    /// Returns once the disk is mounted.
    pub fn mount(
        (this, folder): (Option<&Path>, &Path),
        instrumentation: &Instrumentation,
        net: &mut dyn Net,
        failpoints: Failpoints,
        disk_log: DiskLog,
        events: &Sender<LoopEvent>,
    ) -> io::Result<Self> {
        let mut command = supervisor::command(this, Some(folder))?;
        let instrumentation = Instrumentation {
            functions: false,
            ..instrumentation.clone()
        };
        command
            .args(instrumentation.to_arguments())
            .args(IDLE_PROGRAM)
            .stderr(Stdio::null());
        disk_users::announce_mount(folder)?;
        let mut supervisor = SupervisorHandle::new(net.spawn(Node(1), command)?);
        let (in_use, (sender, reports)) = (Arc::new(()), mpsc::channel());
        let (user, failures) = (Arc::downgrade(&in_use), events.clone());
        supervisor.forward_reports(Box::new(move |report| {
            let report = disk_log.on_report(OWNER, report, &failures);
            match report.and_then(|report| failpoints.on_report(FIRST_PROGRAM, report)) {
                Some(Report::Failed(why)) if user.strong_count() > 0 => {
                    disk_log.add_error(OWNER, &why);
                    let _ = failures.send(LoopEvent::Call(Box::new(move |cluster| {
                        cluster.on_shared_disk_lost(&why)
                    })));
                }
                Some(report) => {
                    let is_last = user.strong_count() == 0;
                    if sender.send(report).is_ok() && is_last {
                        let _ = failures.send(LoopEvent::Call(Box::new(|cluster| {
                            cluster.programs.finish_unmount()
                        })));
                    }
                }
                None => {}
            }
        }));
        let mut disk = SharedDisk {
            in_use: Some(in_use),
            supervisor,
            reports,
            ending: None,
            events: events.clone(),
        };
        match disk.request(SupervisorCommand::SlowDisk { fsync_ms: 0 }) {
            Report::Slowed(_) => Ok(disk),
            other => Err(io::Error::other(format!("the shared disk: {other}"))),
        }
    }

    pub fn id(&self) -> u32 {
        self.supervisor.id()
    }

    pub fn send(&mut self, command: SupervisorCommand) {
        // The end of the supervisor is reported separately.
        let _ = self.supervisor.send_command(command);
    }

    pub fn request(&mut self, command: SupervisorCommand) -> Report {
        self.send(command);
        self.receive()
    }

    fn receive(&self) -> Report {
        self.reports
            .recv()
            .unwrap_or_else(|_| Report::Failed("the shared disk is gone".to_owned()))
    }

    /// Begins to kill these programs, given their supervisors. With a `tail`, that is a power failure. It does not wait,
    /// because clients have to keep sending requests while the disk stalls.
    pub fn begin_unmount(&mut self, programs: Vec<usize>, guests: Vec<u32>, tail: Option<Tail>) {
        self.in_use = None;
        self.ending = Some((programs, tail));
        self.send(SupervisorCommand::Guests(guests));
        if let Some(tail) = tail {
            self.send(SupervisorCommand::Crash(tail));
        }
    }

    pub fn is_ending(&self) -> bool {
        self.ending.is_some()
    }

    /// Returns the killed programs, and the report of a power failure.
    pub fn finish_unmount(mut self) -> (Vec<usize>, Option<Report>) {
        let (programs, tail) = self.ending.take().unwrap_or_default();
        let report = tail.map(|_| match self.receive() {
            Report::NotDone(why) => Report::Failed(why),
            report => report,
        });
        (programs, report)
    }
}
