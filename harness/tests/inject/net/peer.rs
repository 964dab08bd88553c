//! A stand-in for a node: it executes line-based commands over TCP, and reports what it observed.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::process::{Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

/// The first argument of a peer. Its mode follows: `serve ADDRESS`, `detach ADDRESS` or `clients`.
pub const PEER: &str = "peer";

#[derive(Default)]
struct State {
    /// The connections that it opened on request, by name.
    open: BTreeMap<String, BufReader<TcpStream>>,
    /// The messages that it received.
    notes: Vec<String>,
}

pub fn main(arguments: &[String]) -> ExitCode {
    let result = match arguments {
        [what, at] if what == "serve" => serve(at),
        // Daemonize: the parent exits immediately, which orphans the server.
        [what, at] if what == "detach" => start_detached("serve", at),
        _ => clients(),
    };
    result.map_or_else(
        |error| {
            eprintln!("{arguments:?}: {error}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

fn start_detached(what: &str, at: &str) -> io::Result<()> {
    use std::os::unix::process::CommandExt as _;
    let mut command = Command::new(std::env::current_exe()?);
    command.args([PEER, what, at]).env_clear().process_group(0);
    command.stdin(Stdio::null()).spawn().map(drop)
}

fn serve(at: &str) -> io::Result<()> {
    let state = Arc::new(Mutex::new(State::default()));
    let listener = TcpListener::bind(at)?;
    for stream in listener.incoming() {
        let (stream, state) = (stream?, Arc::clone(&state));
        std::thread::spawn(move || {
            let mut lines = BufReader::new(stream.try_clone()?).lines();
            while let Some(Ok(line)) = lines.next() {
                let answer = execute(&line, &state).unwrap_or_else(|error| format!("{:?}", error.kind()));
                writeln!(&stream, "{answer}")?;
            }
            io::Result::Ok(())
        });
    }
    Ok(())
}

fn execute(line: &str, state: &Mutex<State>) -> io::Result<String> {
    let words: Vec<&str> = line.split(' ').collect();
    let lock = || state.lock().expect("no panic");
    match words[..] {
        ["echo", text] => {
            lock().notes.push(text.to_owned());
            Ok(text.to_owned())
        }
        ["notes"] => Ok(lock().notes.join(" ")),
        // Milliseconds since 1970, by the wall clock.
        ["time"] => {
            let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
            Ok(since.expect("after 1970").as_millis().to_string())
        }
        ["pid"] => Ok(std::process::id().to_string()),
        ["open", name, at] => {
            let at: SocketAddr = at.parse().expect("an address");
            let stream = TcpStream::connect_timeout(&at, Duration::from_secs(1))?;
            stream.set_read_timeout(Some(Duration::from_millis(400)))?;
            lock().open.insert(name.to_owned(), BufReader::new(stream));
            Ok("open".to_owned())
        }
        ["send", name, text] => {
            writeln!(lock().open[name].get_ref(), "echo {text}")?;
            Ok("sent".to_owned())
        }
        ["read", name] => {
            let mut answer = String::new();
            let mut stream = lock().open.remove(name).expect("it is open");
            let result = stream.read_line(&mut answer);
            lock().open.insert(name.to_owned(), stream);
            match result {
                Ok(0) => Ok("end".to_owned()),
                Ok(_) => Ok(answer.trim().to_owned()),
                Err(error) => Err(error),
            }
        }
        ["detach", at] => {
            start_detached("detach", at)?;
            Ok("detached".to_owned())
        }
        ["listen-udp", at] => {
            let socket = UdpSocket::bind(at)?;
            std::thread::spawn(move || {
                let mut bytes = [0; 64];
                while let Ok((length, from)) = socket.recv_from(&mut bytes) {
                    let _ = socket.send_to(&bytes[..length], from);
                }
            });
            Ok("listening".to_owned())
        }
        // Sends `count` datagrams, and returns the number of replies.
        ["datagrams", count, at] => {
            let socket = UdpSocket::bind("0.0.0.0:0")?;
            socket.set_read_timeout(Some(Duration::from_millis(400)))?;
            for _ in 0..count.parse().expect("a number") {
                socket.send_to(b"x", at)?;
            }
            let answers = std::iter::from_fn(|| socket.recv(&mut [0; 8]).ok()).count();
            // On a shared localhost, a late reply crosses the link only if its port is still open.
            std::mem::forget(socket);
            Ok(answers.to_string())
        }
        _ => panic!("{line}"),
    }
}

/// Forwards lines from standard input (`ADDRESS LINE`), and prints the responses.
fn clients() -> io::Result<()> {
    let mut open: BTreeMap<String, BufReader<TcpStream>> = BTreeMap::new();
    for line in io::stdin().lines() {
        let line = line?;
        let (at, line) = line.split_once(' ').expect("an address and more");
        let mut ask = || -> io::Result<String> {
            let stream = match open.remove(at) {
                Some(stream) => stream,
                None => {
                    let at: SocketAddr = at.parse().expect("an address");
                    BufReader::new(TcpStream::connect_timeout(&at, Duration::from_secs(1))?)
                }
            };
            let stream = open.entry(at.to_owned()).or_insert(stream);
            writeln!(stream.get_ref(), "{line}")?;
            let mut answer = String::new();
            match stream.read_line(&mut answer)? {
                0 => Err(io::ErrorKind::UnexpectedEof.into()),
                _ => Ok(answer),
            }
        };
        let answer = ask();
        if answer.is_err() {
            open.remove(at);
        }
        println!(
            "{}",
            answer
                .unwrap_or_else(|error| format!("{:?}", error.kind()))
                .trim()
        );
    }
    Ok(())
}
