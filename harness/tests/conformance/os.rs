//! What the stores need of an operating system. They run unchanged as processes and in a [simulation](crate::conformance::simulation).

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use nix::sys::signal::{Signal, raise};
use nix::time::{ClockId, clock_gettime};
use perjury_external::driver::built_in::WriteLine;
use perjury_runtime::{is_simulated, thread, wall_clock};

use crate::conformance::simulation::network::{Listener, Socket};
use crate::conformance::simulation::world::world;

/// The lines of a program's standard input and output.
pub struct Stdio {
    pub input: Box<dyn Iterator<Item = String>>,
    pub write: WriteLine,
}

impl Stdio {
    pub fn of_this_process() -> Self {
        Stdio {
            input: Box::new(io::stdin().lock().lines().map_while(Result::ok)),
            // The reader may be gone.
            write: Arc::new(|line| drop(writeln!(io::stdout().lock(), "{line}"))),
        }
    }
}

pub fn random() -> u64 {
    match is_simulated() {
        true => world().random(),
        false => RandomState::new().hash_one(()),
    }
}

/// A monotonic clock that all processes share.
pub fn uptime() -> Duration {
    match is_simulated() {
        true => wall_clock()
            .duration_since(SystemTime::UNIX_EPOCH)
            .expect("a later time"),
        false => clock_gettime(ClockId::CLOCK_MONOTONIC).expect("a clock").into(),
    }
}

/// Writes a line to standard error.
pub fn log(line: &str) {
    match is_simulated() {
        true => world().log(line),
        false => eprintln!("{line}"),
    }
}

pub fn exit(code: i32) -> ! {
    match is_simulated() {
        true => world().exit(Some(code), None),
        false => std::process::exit(code),
    }
}

/// Ends this process as the OOM killer would.
pub fn die() -> ! {
    if is_simulated() {
        world().exit(None, Some(Signal::SIGKILL as i32));
    }
    raise(Signal::SIGKILL).expect("a valid signal");
    unreachable!("the process is dead")
}

/// A simulation has no power failures.
pub fn sync(file: &File) -> io::Result<()> {
    if is_simulated() { Ok(()) } else { file.sync_all() }
}

/// A TCP connection.
pub enum Stream {
    Real(TcpStream),
    Simulated(Socket, Mutex<Option<Duration>>),
}

/// A TCP port.
pub enum Port {
    Real(TcpListener),
    Simulated(Listener),
}

impl Port {
    pub fn bind(address: &str) -> io::Result<Self> {
        Ok(match is_simulated() {
            true => Port::Simulated(Listener::bind(address)?),
            false => Port::Real(TcpListener::bind(address)?),
        })
    }

    /// Handles each connection on a thread of its own.
    pub fn serve(self, handle: impl Fn(Stream) + Send + Sync + 'static) -> ! {
        let handle = Arc::new(handle);
        loop {
            let stream = match &self {
                Port::Real(listener) => listener.accept().and_then(|(stream, _)| Stream::real(stream)),
                Port::Simulated(listener) => listener.accept().map(Stream::simulated),
            };
            let handle = Arc::clone(&handle);
            thread::spawn(move || stream.map(&*handle));
        }
    }
}

impl Stream {
    fn real(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Stream::Real(stream))
    }

    fn simulated(socket: Socket) -> Self {
        Stream::Simulated(socket, Mutex::default())
    }

    pub fn connect(address: &str) -> io::Result<Self> {
        match is_simulated() {
            true => Socket::connect(address).map(Self::simulated),
            false => Self::real(TcpStream::connect(address)?),
        }
    }

    /// A number that no other open connection to this port has.
    pub fn id(&self) -> io::Result<usize> {
        match self {
            Stream::Real(stream) => Ok(stream.peer_addr()?.port().into()),
            Stream::Simulated(socket, _) => Ok(socket.id()),
        }
    }

    pub fn set_read_timeout(&self, limit: Option<Duration>) -> io::Result<()> {
        match self {
            Stream::Real(stream) => return stream.set_read_timeout(limit),
            Stream::Simulated(_, timeout) => *timeout.lock().expect("no panic") = limit,
        }
        Ok(())
    }

    /// Waits for this long, and returns whether the peer has neither sent more nor closed the connection.
    pub fn stays_quiet(&self, time: Duration) -> bool {
        let peeked = match self {
            Stream::Real(stream) => {
                let peeked = stream
                    .set_read_timeout(Some(time))
                    .and_then(|()| stream.peek(&mut [0]));
                stream.set_read_timeout(None).and(peeked)
            }
            Stream::Simulated(socket, _) => socket.read(&mut [0], Some(time), true),
        };
        peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }
}

impl Read for &Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match *self {
            Stream::Real(stream) => (&*stream).read(buffer),
            Stream::Simulated(socket, timeout) => {
                let limit = *timeout.lock().expect("no panic");
                socket.read(buffer, limit, false)
            }
        }
    }
}

impl Write for &Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match *self {
            Stream::Real(stream) => return (&*stream).write(bytes),
            Stream::Simulated(socket, _) => socket.write(bytes),
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
