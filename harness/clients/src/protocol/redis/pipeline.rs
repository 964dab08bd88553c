//! Connections that several clients share. Each sends its command without waiting for the responses to the others.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use redis::Value;

use super::NoAnswer;
use super::commands::Command;
use super::link::{self, Link, time_left};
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

#[derive(Debug)]
struct Pipeline {
    stream: Arc<TcpStream>,
    /// The recipients of the outstanding responses, in order.
    queue: Sender<Sender<Value>>,
}

impl Pipeline {
    fn connect(url: &str, deadline: Instant) -> io::Result<Self> {
        let link = Link::connect(url, deadline).map_err(|error| match error {
            _ if error.is_timeout() => ErrorKind::TimedOut.into(),
            _ if error.is_connection_refusal() => ErrorKind::ConnectionRefused.into(),
            _ if error.is_connection_dropped() => ErrorKind::ConnectionReset.into(),
            error => io::Error::other(error),
        })?;
        let ((queue, recipients), stream) = (mpsc::channel(), Arc::clone(&link.stream));
        std::thread::Builder::new().spawn(move || deliver(link, recipients))?;
        Ok(Pipeline { stream, queue })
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
fn deliver(mut link: Link, recipients: Receiver<Sender<Value>>) {
    while let Ok(value) = link.receive(None)
        && let Ok(recipient) = recipients.try_recv()
    {
        let _ = recipient.send(value);
    }
    drop(recipients);
    let _ = link.stream.shutdown(Shutdown::Both);
}

/// An outstanding request. Any error closes its connection, which may hang or hold half a command.
struct Request {
    stream: Arc<TcpStream>,
    response: Receiver<Value>,
}

impl Request {
    fn send(&self, command: &Command, deadline: Instant) -> io::Result<()> {
        link::send(&self.stream, command, deadline).map_err(|error| {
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
