//! Connections that several clients share. Each sends its command without waiting for the responses to the others.

use std::collections::HashMap;
use std::io::{self, ErrorKind, Write};
use std::net::{Shutdown, TcpStream, ToSocketAddrs};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use redis::{IntoConnectionInfo, Parser, Value};

use super::NoAnswer;
use super::commands::Command;
use crate::protocol::tcp;

type Slot = Arc<Mutex<Option<Pipeline>>>;

/// The shared connections of a driver, by number and URL.
#[derive(Clone, Debug, Default)]
pub struct Pipelines(Arc<Mutex<HashMap<(usize, String), Slot>>>);

impl Pipelines {
    /// Sends a command without retries, connecting first if necessary, and waits for its response.
    pub(super) fn exchange(
        &self,
        number: usize,
        url: &str,
        command: &Command,
        deadline: Instant,
    ) -> Result<Value, NoAnswer> {
        let lost = |sent| {
            move |error: io::Error| NoAnswer {
                sent,
                why: tcp::describe(&error),
            }
        };
        let slot = {
            let mut slots = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(slots.entry((number, url.to_owned())).or_default())
        };
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        time_left(deadline).map_err(lost(false))?;
        let request = match slot.as_ref().map(Pipeline::enqueue) {
            Some(Ok(request)) => request,
            _ => Pipeline::connect(url, deadline)
                .and_then(|pipeline| slot.insert(pipeline).enqueue())
                .map_err(lost(false))?,
        };
        // The lock keeps the commands in the order of the queue.
        request.send(command, deadline).map_err(lost(true))?;
        drop(slot);
        request.receive(deadline).map_err(lost(true))
    }
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    (!left.is_zero())
        .then_some(left)
        .ok_or(ErrorKind::TimedOut.into())
}

#[derive(Debug)]
struct Pipeline {
    stream: Arc<TcpStream>,
    /// The recipients of the outstanding responses, in order.
    queue: Sender<Sender<Value>>,
}

impl Pipeline {
    fn connect(url: &str, deadline: Instant) -> io::Result<Self> {
        let info = url.into_connection_info().map_err(io::Error::other)?;
        let mut stream = Err(ErrorKind::AddrNotAvailable.into());
        for address in info.addr().to_string().to_socket_addrs()? {
            stream =
                stream.or_else(|_: io::Error| TcpStream::connect_timeout(&address, time_left(deadline)?));
        }
        let stream = Arc::new(stream?);
        stream.set_nodelay(true)?;
        let ((queue, recipients), input) = (mpsc::channel(), Arc::clone(&stream));
        std::thread::Builder::new().spawn(move || deliver(&input, recipients))?;
        let (pipeline, settings) = (Pipeline { stream, queue }, info.redis_settings());
        let run = |words: &[&str]| {
            let request = pipeline.enqueue()?;
            request.send(&Command::of(words), deadline)?;
            request.receive(deadline)
        };
        if let Some(password) = settings.password() {
            // A server without a password rejects this, and serves the commands all the same.
            run(&Vec::from_iter(
                ["AUTH"].into_iter().chain(settings.username()).chain([password]),
            ))?;
        }
        if settings.db() != 0 {
            run(&["SELECT", &settings.db().to_string()])?
                .extract_error()
                .map_err(io::Error::other)?;
        }
        Ok(pipeline)
    }

    /// Takes the next position in the queue, unless the connection has ended.
    fn enqueue(&self) -> io::Result<Request> {
        let (recipient, response) = mpsc::channel();
        self.queue
            .send(recipient)
            .map_err(|_| ErrorKind::ConnectionReset)?;
        Ok(Request {
            stream: Arc::clone(&self.stream),
            response,
        })
    }
}

impl Drop for Pipeline {
    fn drop(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}

/// Passes each response on as it arrives. When the connection ends, so do all outstanding requests.
fn deliver(stream: &TcpStream, recipients: Receiver<Sender<Value>>) {
    let mut parser = Parser::new();
    while let Ok(value) = parser.parse_value(stream)
        && let Ok(recipient) = recipients.try_recv()
    {
        let _ = recipient.send(value);
    }
    drop(recipients);
    let _ = stream.shutdown(Shutdown::Both);
}

/// An outstanding request. Any error closes its connection, which may hang or hold half a command.
struct Request {
    stream: Arc<TcpStream>,
    response: Receiver<Value>,
}

impl Request {
    fn send(&self, command: &Command, deadline: Instant) -> io::Result<()> {
        let bytes = redis::cmd(&command.0[0])
            .arg(&command.0[1..])
            .get_packed_command();
        time_left(deadline)
            .and_then(|left| self.stream.set_write_timeout(Some(left)))
            .and_then(|()| (&*self.stream).write_all(&bytes))
            .map_err(|error| {
                self.close(matches!(
                    error.kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut
                ))
            })
    }

    fn receive(&self, deadline: Instant) -> io::Result<Value> {
        let response = self
            .response
            .recv_timeout(time_left(deadline).unwrap_or_default());
        response.map_err(|error| self.close(error == RecvTimeoutError::Timeout))
    }

    fn close(&self, is_timeout: bool) -> io::Error {
        let _ = self.stream.shutdown(Shutdown::Both);
        match is_timeout {
            true => ErrorKind::TimedOut.into(),
            false => ErrorKind::ConnectionReset.into(),
        }
    }
}
