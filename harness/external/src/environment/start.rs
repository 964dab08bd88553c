//! Starts a cluster: writes files, starts programs, runs `setup`, and waits until the nodes are ready.

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::directories::{self, Modes};
use super::mistakes::Mistakes;
use super::queries::{QueryPurpose, result_of};
use super::setup::SetupTime;
use super::{ExternalCluster, LoopEvent};
use perjury_clients::meaning::{Purpose, Rules};
use perjury_clients::message::Response;
use perjury_engine::{Event, StartError};
use perjury_runner::Input;
use perjury_runtime::mpsc::RecvTimeoutError;
use perjury_runtime::{Instant, thread};
use perjury_system_file::{DEFAULT_START_TIMEOUT, LocatedTemplate, unprotect};

/// The pause before a retry.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How long to wait before printing a `waiting:` message.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// A script that moves the content of `$0` to `$1`.
const INSTALL_FILE: &str = r#"mkdir -p "${1%/*}" && cat "$0" > "$1" && rm "$0""#;

fn cannot(path: &Path, error: std::io::Error) -> StartError {
    StartError::new(format!("{}: {error}", path.display()))
}

impl ExternalCluster {
    /// Starts one kind of process after the other, and waits until all are ready.
    ///
    /// # Errors
    /// If the system does not start. The message names the likely error in the system file.
    pub fn bring_up(&mut self) -> Result<(), StartError> {
        self.progress.send(Event::Running(&self.interrupter()));
        let started = self.start_groups();
        self.require_working_disks()?;
        started.map_err(|error| error.reword(|message| self.secrets.redact(message)))
    }

    fn require_working_disks(&self) -> Result<(), StartError> {
        self.disk_error()
            .map_or(Ok(()), |error| Err(StartError::new(error.message)))
    }

    fn start_groups(&mut self) -> Result<(), StartError> {
        let system_file = std::sync::Arc::clone(&self.system_file);
        let timeout = system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
        for (group, kind) in system_file.groups.iter().enumerate() {
            let indexes = self.programs.indexes_of_group(group);
            let mut deadline = Instant::now() + timeout;
            for index in &indexes {
                self.write_files(*index)?;
                if let Some(init) = &kind.init {
                    let line = self.fill_text(*index, init)?;
                    if let Err(why) = self.run_startup_line(*index, &line, "init")? {
                        let name = &self.programs.get(*index).process.name;
                        return Err(self.error_at(init.line, &format!("`init` of {name}: {line}: {why}")));
                    }
                }
            }
            for index in &indexes {
                self.programs
                    .start(*index, &mut *self.net, &self.event_sender)
                    .map_err(StartError::new)?;
            }
            for index in &indexes {
                self.await_listener(*index, deadline)?;
            }
            if let Some(setup) = &kind.setup {
                let mut time = SetupTime::new(deadline, timeout);
                self.set_up_nodes(setup, &indexes, &mut time)?;
                deadline = time.deadline;
            }
            for index in &indexes {
                let Some(ready) = &kind.ready else { continue };
                loop {
                    let id = self
                        .querier()
                        .send_check(*index, ready, Duration::from_secs(2), QueryPurpose::Waited)
                        .map_err(|why| self.error_at(ready.text.line, &format!("`ready`: {why}")))?;
                    let response = self.wait_for(id)?;
                    match result_of(Purpose::Ready, ready, &response) {
                        Ok(_) => break,
                        Err(why) => {
                            self.wait_on(*index, deadline, |_| {
                                format!(
                                    "is not ready: the check `{}` failed: {why}",
                                    ready.text.template.source()
                                )
                            })?;
                        }
                    }
                }
            }
        }
        let deadline = Instant::now() + timeout;
        while let Some(address) = self.drivers.own_addresses.awaited() {
            // No query has this id. It notices a program that has exited.
            self.wait_at_most(0, Duration::ZERO)?;
            self.wait_on(0, deadline, |_| format!("is not listening yet ({address})"))?;
        }
        self.drivers.own_addresses.check().map_err(StartError::new)?;
        self.set_up_clients(SetupTime::new(Instant::now() + timeout, timeout))?;
        self.require_setup_values()?;
        self.log_in_clients(Instant::now() + timeout)?;
        self.confirm_ownership(Instant::now() + timeout)?;
        if system_file.durable_setup {
            self.programs.write_back();
        }
        Ok(())
    }

    pub(super) fn error_at(&self, line: usize, what: &str) -> StartError {
        StartError::new(format!("{}:{line}: {what}", self.system_file.file))
    }

    /// Renders a template in a program's context.
    pub(super) fn fill_text(&self, index: usize, text: &LocatedTemplate) -> Result<String, StartError> {
        text.template
            .fill(&self.programs.get(index).context)
            .map_err(|why| {
                let hint = if why.contains("undefined") {
                    "\nhint: a port that occurs only in a loop has to be declared: ports.NAME = \"auto\""
                } else {
                    ""
                };
                self.error_at(text.line, &format!("`{}`: {why}{hint}", text.key))
            })
    }

    fn write_files(&mut self, index: usize) -> Result<(), StartError> {
        let process = self.programs.get(index).process.clone();
        let host = self.net.remote_host(process.node);
        let created = match &host {
            Some(host) => host.create_dir(&process.data),
            None => directories::create(&process.data, Modes::of(&self.system_file).data),
        };
        created.map_err(|error| cannot(&process.data, error))?;
        if host.is_some() {
            let data = process.data.to_string_lossy();
            let mode = Modes::of(&self.system_file).data;
            let line = format!("chmod {mode:o} {}", shlex::try_quote(&data).unwrap_or_default());
            let restricted = self
                .run_startup_line(index, &line, "data")
                .map_err(|error| error.message)
                .and_then(|result| result);
            // A minimal container has no `chmod`, which matters only if the directory will hold a password.
            if let Err(why) = restricted
                && self.system_file.uses_password()
            {
                return Err(StartError::new(format!("{}: {line}: {why}", process.name)));
            }
        }
        for line in self.write_configuration(index)? {
            self.run_startup_line(index, &line, "file")?
                .map_err(|why| StartError::new(format!("`file` of {}: {why}", process.name)))?;
        }
        Ok(())
    }

    /// Writes a program's `file` entries. Those on a mounted disk are only prepared, and the returned commands put them there.
    pub(super) fn write_configuration(&self, index: usize) -> Result<Vec<String>, StartError> {
        let host = self.net.remote_host(self.programs.get(index).process.node);
        let create_dir = |path: &Path| match &host {
            Some(host) => host.create_dir(path),
            None => std::fs::create_dir_all(path),
        };
        let mut commands = Vec::new();
        for (file, content) in self.fill_files(index)? {
            if self.programs.is_on_disk(&self.system_file, index, &file) {
                let data = &self.programs.get(index).process.data;
                let copy = data.with_extension(format!("file-{}", commands.len()));
                let written = match &host {
                    Some(host) => host.write_file(&copy, content.as_bytes(), 0o600),
                    // An earlier attempt may have left it.
                    None => {
                        let _ = std::fs::remove_file(&copy);
                        directories::write_private(&copy, &content)
                    }
                };
                written.map_err(|error| cannot(&copy, error))?;
                let words = [
                    "sh",
                    "-c",
                    INSTALL_FILE,
                    &copy.to_string_lossy(),
                    &file.to_string_lossy(),
                ];
                commands.push(shlex::try_join(words).unwrap_or_default());
                continue;
            }
            if let Some(folder) = file.parent() {
                create_dir(folder).map_err(|error| cannot(folder, error))?;
            }
            let written = match &host {
                Some(host) => host.write_file(&file, content.as_bytes(), 0o666),
                None => std::fs::write(&file, content),
            };
            written.map_err(|error| cannot(&file, error))?;
        }
        Ok(commands)
    }

    /// The rendered paths and contents of a program's files.
    fn fill_files(&self, index: usize) -> Result<Vec<(PathBuf, String)>, StartError> {
        let process = &self.programs.get(index).process;
        let files = self.system_file.groups[process.group].files.iter();
        files
            .map(|(path, content)| {
                // A relative path is in the process's data directory.
                let file = process.data.join(self.fill_text(index, path)?);
                Ok((file, unprotect(&self.fill_text(index, content)?)))
            })
            .collect()
    }

    /// The files that are written on the first node, for display.
    ///
    /// # Errors
    /// If a template cannot be rendered.
    pub fn first_files(&self) -> Result<Vec<(PathBuf, String)>, StartError> {
        let indexes = self.programs.indexes_of_node(perjury_nemesis::Node(1));
        let files: Result<Vec<_>, StartError> =
            indexes.into_iter().map(|index| self.fill_files(index)).collect();
        let files = files?.into_iter().flatten();
        Ok(files
            .map(|(path, content)| (path, self.secrets.redact(&content)))
            .collect())
    }

    /// Waits until a restarted program listens.
    pub(super) fn await_again(&mut self, index: usize) -> Result<(), StartError> {
        let timeout = self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
        self.await_listener(index, Instant::now() + timeout)
    }

    /// Waits until a program listens on any of its ports. Some ports open only after `setup`.
    fn await_listener(&mut self, index: usize, deadline: Instant) -> Result<(), StartError> {
        let ports: Vec<String> = self.programs.get(index).process.ports.keys().cloned().collect();
        if ports.is_empty() {
            return Ok(());
        }
        loop {
            for port in &ports {
                let id = self.querier().probe_port(index, port, QueryPurpose::Waited);
                if self.wait_for(id)?.ok {
                    return Ok(());
                }
            }
            self.wait_on(index, deadline, |cluster| cluster.explain_not_listening(index))?;
        }
    }

    /// Explains why a running program does not listen on its assigned ports.
    fn explain_not_listening(&self, index: usize) -> String {
        let program = self.programs.get(index);
        let given: Vec<String> = program
            .process
            .ports
            .iter()
            .map(|(name, address)| format!("{name} = {}", address.listen))
            .collect();
        let real = program.listeners();
        let given = given.join(", ");
        if real.is_empty() {
            return format!("is not listening yet ({given})");
        }
        let is_on_localhost =
            |at: SocketAddrV4| !at.ip().is_loopback() && real.contains(&format!("127.0.0.1:{}", at.port()));
        let fix = match program
            .process
            .ports
            .values()
            .any(|port| is_on_localhost(port.listen))
        {
            true => "If it can listen only on localhost, add under [node]: localhost = true",
            false => {
                "If it ignores its port, check how `start` passes the port to it, or name a fixed one in `ports` under [node]"
            }
        };
        format!(
            "is not listening yet ({given}); its open ports are {}. {fix}",
            real.join(", ")
        )
    }

    /// Pauses before a retry, or fails after the deadline. Prints `why` once if the wait is long.
    pub(super) fn wait_on(
        &mut self,
        index: usize,
        deadline: Instant,
        why: impl FnOnce(&Self) -> String,
    ) -> Result<(), StartError> {
        self.require_working_disks()?;
        let timeout = self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            let name = &self.programs.get(index).process.name;
            let last = Some(self.programs.get(index).last_output()).filter(|lines| !lines.is_empty());
            let output = last
                .map(|lines| format!("\nits last output:\n{lines}"))
                .unwrap_or_default();
            return Err(StartError::timeout(format!(
                "{name} exceeded its start timeout of {1} s: it {0}\n\
                 hint: if it needs more time, set start_timeout = \"2m\" under [node]{output}",
                why(self),
                timeout.as_secs()
            )));
        }
        if left + QUIET_PERIOD < timeout && self.readiness.is_first_long_wait(index) {
            self.progress.note(format_args!(
                "waiting: {} {}",
                self.programs.get(index).process.name,
                self.secrets.redact(&why(self))
            ));
        }
        thread::sleep(RETRY_PAUSE);
        Ok(())
    }

    /// The same, but a lasting rejection is the reason for a failure, and has been shown already.
    pub(super) fn wait_unless_rejected(
        &mut self,
        index: usize,
        deadline: Instant,
        mistakes: &Mistakes,
        why: impl FnOnce(&Self) -> String,
    ) -> Result<(), StartError> {
        let Some(mistake) = mistakes.lasting(&self.system_file) else {
            return self.wait_on(index, deadline, why);
        };
        self.readiness.is_first_long_wait(index);
        self.wait_on(index, deadline, why)
            .map_err(|error| match error.is_timeout {
                true => StartError::new(mistake),
                false => error,
            })
    }

    /// Runs a startup command or request for a program. The inner error is the reason why it failed.
    pub(super) fn run_startup_line(
        &mut self,
        index: usize,
        line: &str,
        key: &str,
    ) -> Result<Result<(), String>, StartError> {
        let limit = self.system_file.start_timeout.unwrap_or(DEFAULT_START_TIMEOUT);
        let response = self.send_startup_line(index, line, key, limit)?;
        let rules = Rules::of_line(&self.system_file, Purpose::Setup, false);
        Ok(rules
            .interpret(&response.exchange())
            .outcome
            .into_result()
            .map(drop))
    }

    /// Sends one, and waits for its response.
    pub(super) fn send_startup_line(
        &mut self,
        index: usize,
        line: &str,
        key: &str,
        limit: Duration,
    ) -> Result<Response, StartError> {
        let id = self
            .querier()
            .send_line(index, line, limit, QueryPurpose::Waited)
            .map_err(|why| StartError::new(format!("`{key}`: {why}")))?;
        self.wait_for(id)
    }

    /// Waits for the response to a query. Fails if a program exits unexpectedly meanwhile.
    pub(super) fn wait_for(&mut self, id: u64) -> Result<Response, StartError> {
        Ok(self.wait_at_most(id, Duration::MAX)?.unwrap_or_default())
    }

    /// The same, but returns `None` after the limit.
    pub(super) fn wait_at_most(&mut self, id: u64, limit: Duration) -> Result<Option<Response>, StartError> {
        let began = Instant::now();
        loop {
            match self.events.recv_timeout(limit.saturating_sub(began.elapsed())) {
                Ok(LoopEvent::Answered(response)) if response.id == id => {
                    self.queries.close(id);
                    return Ok(Some(response));
                }
                Err(RecvTimeoutError::Timeout) => {
                    self.queries.close(id);
                    return Ok(None);
                }
                Ok(LoopEvent::Answered(_)) => {}
                Ok(LoopEvent::Call(call)) => call(self),
                Ok(LoopEvent::Reported { index, start, report }) => {
                    if self.programs.is_current(index, start) && self.programs.get(index).is_damaged {
                        self.programs.kill(index);
                    } else if self.programs.is_current(index, start)
                        && report.is_end()
                        && self.may_have_lost_store(index)
                    {
                        if let Some(
                            Input::NodeDied { node, reason } | Input::NodeRestarted { node, reason },
                        ) = self.on_exit(index, &report)
                        {
                            return Err(StartError::new(format!("{node} failed: {reason}")));
                        }
                    } else if self.programs.is_current(index, start) {
                        let program = self.programs.get(index);
                        let (name, panic) = (&program.process.name, program.first_panic());
                        let how = self.programs.describe_exit(index, &report);
                        return Err(StartError::new(format!("{name} failed: {how}{panic}")));
                    }
                }
                Ok(LoopEvent::Silent { what, why, .. }) => {
                    return Err(StartError::new(format!("{what}: {why}")));
                }
                Ok(LoopEvent::AddressTaken(why)) => return Err(StartError::new(why)),
                Ok(LoopEvent::Interrupted) => return Err(StartError::interrupted()),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(StartError::new(
                        "lost contact with the nodes and the driver".to_owned(),
                    ));
                }
            }
        }
    }
}
