//! The drivers of a cluster: the built-in one, which also sends queries, and the user's if there is one.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use perjury_clients::message::{LEADER, Request};
use perjury_clients::protocol::secrets::Secrets;
use perjury_core::words::sanitize;
use perjury_engine::{Events, StartError};
use perjury_inject::host::guard::Guard;
use perjury_inject::net::Net;
use perjury_inject::subprocess;
use perjury_nemesis::Node;
use perjury_runner::HarnessErrorKind;
use perjury_runtime::mpsc::Sender;
use perjury_system_file::{SystemFile, split_command};

use super::addresses::OwnAddresses;
use super::inspection::OutputState;
use super::logs::Log;
use super::responses::{self, FormLog, Kills};
use super::{LoopEvent, addresses_by_node};
use crate::driver::{Driver, DriverConfig, DriverOutput, EmbeddedDriver, Hello, SendRequest};
use crate::layout::Layout;

/// What starting them needs.
pub(super) struct DriverLaunch<'a> {
    pub system_file: &'a SystemFile,
    /// With the addresses at which clients reach the nodes.
    pub layout: &'a Layout,
    pub workload: &'a str,
    pub program: Option<&'a Path>,
    pub client: Option<Arc<dyn EmbeddedDriver>>,
    /// Where their logs go.
    pub folder: &'a Path,
    pub secrets: &'a Arc<Secrets>,
    pub kills: &'a Kills,
    pub events: &'a Sender<LoopEvent>,
    pub own_addresses: OwnAddresses,
    pub progress: &'a Events,
}

pub(super) struct Drivers {
    embedded: Option<SendRequest>,
    pub user: Option<Driver>,
    pub built_in: Driver,
    /// Those of the built-in driver and of the user's.
    logs: [Log; 2],
    pub forms: FormLog,
    pub own_addresses: OwnAddresses,
}

impl Drivers {
    pub fn start(
        launch: DriverLaunch<'_>,
        net: &mut dyn Net,
        guard: Option<&mut Guard>,
        output: &mut OutputState,
    ) -> Result<Self, StartError> {
        let DriverLaunch {
            system_file,
            layout,
            workload,
            program,
            client,
            folder,
            secrets,
            kills,
            events,
            own_addresses,
            progress,
        } = launch;
        let cannot = |what: &str, error: std::io::Error| StartError::new(format!("{what}: {error}"));
        let failed = |why: String| StartError::new(secrets.redact(&why));
        let hello = Hello {
            hello: 1,
            nodes: addresses_by_node(layout, |address| address.direct.to_string()),
            workload: workload.to_owned(),
            system_file: None,
        };
        let forms = responses::FormLog::default();
        let on_output = |what: &'static str| {
            let forms = forms.clone();
            let (events, secrets, kills) = (events.clone(), Arc::clone(secrets), kills.clone());
            move |output| {
                let event = match output {
                    DriverOutput::Answer(mut response) => {
                        forms.record(&mut response);
                        for secret in response.details.iter().flat_map(|details| &details.secrets) {
                            secrets.add_reported(secret);
                        }
                        LoopEvent::Answered(responses::screen(response, &secrets, &kills))
                    }
                    DriverOutput::Silent(why) => LoopEvent::Silent {
                        what,
                        kind: HarnessErrorKind::DriverFailed,
                        why: secrets.redact(&why),
                    },
                    DriverOutput::OverLimit(why) => LoopEvent::Silent {
                        what,
                        kind: HarnessErrorKind::OverLimit,
                        why,
                    },
                };
                // Sending fails only if the run is over.
                let _ = events.send(event);
            }
        };
        let mut built_in = perjury_inject::host::spawn::this_program(program)
            .map_err(|error| cannot("cannot start the clients", error))?;
        built_in.arg(subprocess::CLIENTS);
        let mut logs = ["clients", "driver"].map(|name| Log::new(folder, name, secrets));
        let built_in_hello = Hello {
            system_file: Some(Box::new(DriverConfig {
                file: system_file.file.clone(),
                folder: system_file.folder.clone(),
                text: system_file.text.clone(),
                settings: system_file.settings.clone(),
                layout: layout.clone(),
            })),
            ..hello.clone()
        };
        let built_in = start_driver(
            net,
            built_in,
            &built_in_hello,
            &mut logs[0],
            progress,
            None,
            on_output("the built-in driver"),
        )
        .map_err(|error| error.reword(|why| secrets.redact(&format!("the built-in driver: {why}"))))?;
        let embedded = client.map(|client| client.start(&hello, Arc::new(on_output("the client"))));
        let mut user = match system_file.clients.driver.as_ref().filter(|_| embedded.is_none()) {
            Some(text) => {
                let context =
                    layout.client_context(system_file, layout.client_node(system_file, Node(1)), None);
                let words =
                    split_command(&system_file.render(text, &context).map_err(failed)?).map_err(failed)?;
                let mut command = Command::new(&words[0]);
                command.args(&words[1..]).current_dir(&system_file.folder);
                command.envs(system_file.aws_environment(&context).unwrap_or_default());
                output
                    .prepare_driver(&mut command, system_file, layout.root())
                    .map_err(|error| cannot("cannot start the driver", error))?;
                let driver = start_driver(
                    net,
                    command,
                    &hello,
                    &mut logs[1],
                    progress,
                    guard,
                    on_output("the driver"),
                );
                let driver = driver
                    .map_err(|error| error.reword(|why| secrets.redact(&format!("the driver: {why}"))))?;
                Some(driver)
            }
            None => None,
        };
        take_leader_query(system_file, user.as_mut())?;
        Ok(Drivers {
            embedded,
            user,
            built_in,
            logs,
            forms,
            own_addresses,
        })
    }

    /// The process that performs operations, unless a client in Rust does.
    pub fn for_operations(&mut self) -> &mut Driver {
        self.user.as_mut().unwrap_or(&mut self.built_in)
    }

    /// The operations that it supports.
    pub fn operations(&self) -> &[String] {
        &self.user.as_ref().unwrap_or(&self.built_in).operations
    }

    pub fn user_log(&self) -> &Log {
        &self.logs[1]
    }

    /// The end of its log.
    pub fn last_lines(&self) -> String {
        self.logs[usize::from(self.user.is_some())].last_lines()
    }

    pub fn send(&mut self, request: Request) {
        if self.own_addresses.check().is_err() {
            return;
        }
        // If the driver does not accept the request, the operation times out and is indeterminate.
        let _ = match &mut self.embedded {
            Some(send) => send(request),
            None => self.for_operations().send(&request),
        };
    }

    /// Sends a further attempt of an operation.
    pub fn resend(&mut self, request: Request, reason: &str) {
        // The history has one operation, so only this log can explain a duplicate.
        let Request { f, key, node, .. } = &request;
        let value = if request.new.is_null() {
            &request.value
        } else {
            &request.new
        };
        let (value, reason) = (sanitize(&value.to_string(), 60), sanitize(reason, 120));
        self.logs[0].add_line(&format!("sending {f} {key} {value} again, to {node}: {reason}"));
        self.send(request);
    }

    pub fn stop_user(&mut self, guard: Option<&mut Guard>) {
        if let Some((driver, guard)) = self.user.take().and_then(|driver| driver.id()).zip(guard) {
            guard.forget(driver);
        }
    }
}

/// Starts a driver. If it does not come up, the error has the end of its log.
fn start_driver(
    net: &mut dyn Net,
    mut command: Command,
    hello: &Hello,
    log: &mut Log,
    progress: &Events,
    mut guard: Option<&mut Guard>,
    on_output: impl Fn(DriverOutput) + Send + 'static,
) -> Result<Driver, StartError> {
    command.stderr(
        log.open()
            .map_err(|error| StartError::new(format!("cannot open its log: {error}")))?,
    );
    // The control node may exit while it waits for the hello.
    let mut watched = None;
    let started = Driver::start(
        net,
        command,
        hello,
        progress,
        &mut |id| {
            watched = Some(id);
            guard.iter_mut().for_each(|guard| guard.watch(id));
        },
        on_output,
    );
    if let (Err(_), Some(id), Some(guard)) = (&started, watched, guard) {
        guard.forget(id);
    }
    started.map_err(|error| match log.last_lines() {
        last if last.is_empty() => error,
        last => error.reword(|why| format!("{why}\nits last output:\n{last}")),
    })
}

/// If the file sends `leader` to the driver, removes it from the driver's operations.
///
/// # Errors
/// If the driver does not list it. It might take an unknown request for a write.
fn take_leader_query(system_file: &SystemFile, driver: Option<&mut Driver>) -> Result<(), StartError> {
    let mut queries = system_file
        .groups
        .iter()
        .filter_map(|group| group.leader.as_ref());
    let Some(query) = queries.find(|query| query.is_for_driver()) else {
        return Ok(());
    };
    let what = match driver {
        Some(driver) if driver.operations.iter().any(|f| f == LEADER) => {
            driver.operations.retain(|f| f != LEADER);
            return Ok(());
        }
        Some(_) => "`leader` goes to the driver, whose hello does not list \"leader\" in `ops`",
        None => {
            "`leader` goes to the driver, which a client in Rust replaces\nhint: use a command or a request"
        }
    };
    Err(StartError::new(
        system_file
            .problem_at(Some(query.text.line), what.to_owned())
            .to_string(),
    ))
}
