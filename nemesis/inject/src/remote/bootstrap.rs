//! Starts the agent on a host: the installed program if it has this version, otherwise a temporary copy of this one.

use std::fs::File;
use std::io;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::protocol::{GREETING, LEASE, read_lines};
use crate::host::{command, spawn};
use crate::subprocess::AGENT;

/// The prefix of the line with which a host requests an upload of the program; its platform follows.
const UPLOAD: &str = "perjury-upload ";

const LOGIN_LIMIT: Duration = Duration::from_secs(60);
const UPLOAD_LIMIT: Duration = Duration::from_secs(600);

/// No terminal, no invisible prompt, and no master connection that would outlive the test.
const SSH_OPTIONS: [&str; 4] = [
    "-T",
    "-oBatchMode=yes",
    "-oConnectTimeout=15",
    "-oControlMaster=no",
];

/// A way to run a command on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Launcher {
    /// The `ssh` command with its options, and a destination.
    Ssh(Vec<String>, String),
    /// A command prefix, such as `docker exec NAME`.
    Exec(Vec<String>),
}

impl Launcher {
    /// The command that runs a shell script, which must have no single quotes.
    fn wrap_script(&self, script: &str) -> Vec<String> {
        match self {
            Launcher::Ssh(ssh, destination) => {
                let rest = [
                    "--".to_owned(),
                    destination.clone(),
                    format!("exec sh -c '{script}'"),
                ];
                [&ssh[..], &SSH_OPTIONS.map(str::to_owned), &rest].concat()
            }
            Launcher::Exec(words) => {
                let mut words = words.clone();
                complete_exec(&mut words);
                words.extend(["sh", "-c", script].map(str::to_owned));
                words
            }
        }
    }
}

/// Adds what well-known tools need to pass standard input on, and to leave the command's options alone.
fn complete_exec(words: &mut Vec<String>) {
    let Some(exec) = words.iter().position(|word| word == "exec") else {
        return;
    };
    let uses = |tools: &[&str]| {
        words[..exec]
            .iter()
            .any(|word| tools.iter().any(|tool| Path::new(word).ends_with(tool)))
    };
    let is_pod = uses(&["kubectl", "oc"]);
    if uses(&["compose", "docker-compose", "podman-compose"]) {
        words.insert(exec + 1, "-T".to_owned());
    } else if is_pod || uses(&["docker", "podman", "nerdctl"]) {
        words.insert(exec + 1, "-i".to_owned());
    }
    if is_pod && !words.iter().any(|word| word == "--") {
        words.push("--".to_owned());
    }
}

/// The shell stays as the agent's parent, to remove the copy.
fn agent_script(bytes: u64) -> String {
    [
        &format!(r#"[ "$(perjury {AGENT} --version 2>/dev/null </dev/null)" = "{GREETING}" ] && exec perjury {AGENT}"#),
        r#"d=$(mktemp -d "${TMPDIR:-/tmp}/perjury-agent-XXXXXX") || exit"#,
        r#"clean() { rm -rf "$d"; }; trap clean EXIT; trap exit HUP INT PIPE TERM"#,
        &format!(r#"echo "{UPLOAD}$(uname -sm)"; head -c {bytes} >"$d/perjury" || exit"#),
        &format!(r#"[ $(wc -c <"$d/perjury") = {bytes} ] || {{ echo "standard input was not passed on" >&2; exit 1; }}"#),
        &format!(r#"chmod +x "$d/perjury" && "$d/perjury" {AGENT}"#),
    ]
    .join("; ")
}

/// The local process that carries a connection. Dropping it waits for the agent to clean up, so its input must be closed first.
pub struct Transport(Child);

impl Drop for Transport {
    fn drop(&mut self) {
        command::wait_or_kill(&mut self.0, LEASE);
    }
}

/// An agent that has sent its greeting.
pub struct StartedAgent {
    pub input: ChildStdin,
    pub lines: Receiver<String>,
    /// The standard error of the transport and the agent.
    pub errors: File,
    pub transport: Transport,
}

/// Starts an agent, with `folder` as the launcher's working directory.
pub fn start(launcher: &Launcher, folder: &Path) -> io::Result<StartedAgent> {
    let program = File::open(spawn::this_program(None)?.get_program())?;
    let words = launcher.wrap_script(&agent_script(program.metadata()?.len()));
    let errors = tempfile::tempfile()?;
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(errors.try_clone()?);
    let mut transport = Transport(
        spawn::spawn(command)
            .map_err(|error| io::Error::other(format!("cannot run {}: {error}", words[0])))?,
    );
    let (input, output) = transport
        .0
        .stdin
        .take()
        .zip(transport.0.stdout.take())
        .ok_or(io::ErrorKind::BrokenPipe)?;
    let (sender, lines) = mpsc::channel();
    std::thread::spawn(move || read_lines(output).try_for_each(|line| sender.send(line)));
    match shake_hands(input, &lines, program) {
        Ok(input) => Ok(StartedAgent {
            input,
            lines,
            errors,
            transport,
        }),
        Err(problem) => {
            drop(transport);
            Err(io::Error::other(with_errors(&problem, &errors)))
        }
    }
}

/// A problem, with what the transport has printed.
pub fn with_errors(problem: &str, errors: &File) -> String {
    match command::read_back(errors).trim() {
        "" => problem.to_owned(),
        printed => format!("{problem}: {printed}"),
    }
}

fn shake_hands(
    mut input: ChildStdin,
    lines: &Receiver<String>,
    mut program: File,
) -> Result<ChildStdin, String> {
    let first =
        await_marker(lines, LOGIN_LIMIT).map_err(|why| format!("cannot start a shell there ({why})"))?;
    let Some((_, machine)) = first.split_once(UPLOAD) else {
        return Ok(input);
    };
    if !machine.starts_with("Linux") {
        return Err(format!("it is {machine}, but hosts must run Linux"));
    }
    let install = format!("install perjury {} there", env!("CARGO_PKG_VERSION"));
    if !cfg!(target_os = "linux") || !machine.ends_with(std::env::consts::ARCH) {
        return Err(format!(
            "it is {machine}, where a copy of this program would not run; {install}"
        ));
    }
    let upload = std::thread::spawn(move || io::copy(&mut program, &mut input).map(|_| input));
    let failed =
        |why| format!("a copy of this program did not start ({why}; no copy is needed if you {install})");
    await_marker(lines, UPLOAD_LIMIT).map_err(failed)?;
    upload
        .join()
        .ok()
        .and_then(Result::ok)
        .ok_or_else(|| failed("the upload was interrupted"))
}

/// Waits for the next line of the script or the agent; login scripts may print others.
fn await_marker(lines: &Receiver<String>, limit: Duration) -> Result<String, &'static str> {
    let deadline = Instant::now() + limit;
    loop {
        match lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
            Ok(line) if !line.contains(UPLOAD) && !line.contains(GREETING) => {}
            Ok(line) if line.ends_with('\r') => return Err("the command allocates a terminal; leave out -t"),
            Ok(line) => return Ok(line),
            Err(RecvTimeoutError::Timeout) => return Err("no answer in time"),
            Err(RecvTimeoutError::Disconnected) => return Err("the command ended"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn container_tools_get_the_flag_that_forwards_standard_input() {
        for (given, completed) in [
            ("docker exec n1", "docker exec -i n1"),
            (
                "sudo /usr/bin/podman exec -u me n1",
                "sudo /usr/bin/podman exec -i -u me n1",
            ),
            ("docker compose exec n1", "docker compose exec -T n1"),
            ("kubectl -n test exec kv-0", "kubectl -n test exec -i kv-0 --"),
            ("kubectl exec kv-0 --", "kubectl exec -i kv-0 --"),
            ("ip netns exec docker", "ip netns exec docker"),
        ] {
            let launcher = Launcher::Exec(given.split(' ').map(str::to_owned).collect());
            assert_eq!(
                launcher.wrap_script("x").join(" "),
                format!("{completed} sh -c x")
            );
        }
    }
}
