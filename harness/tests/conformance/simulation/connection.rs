//! The built-in driver's connections in a simulation. The real ones need sockets, so these send the same requests and report the
//! same errors. They understand only what the test stores send.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::Duration;

use perjury_clients::protocol::{
    Connection, Destination, Exchange, Format, Reply, address_of, grpc, http, json,
};
use perjury_external::driver::built_in::Transport;
use perjury_runtime::Instant;
use serde_json::Value;

use super::network::Socket;

const MAX_REDIRECTS: usize = 5;

const REFUSED: &str = "connection-refused";

pub const TRANSPORT: Transport = Transport {
    protocol: |scheme| match scheme {
        "http" => Ok(|_| Ok(Box::new(Http::default()))),
        "text" => Ok(|_| Ok(Box::new(Lines { is_grpc: false }))),
        "grpc" => Ok(|_| Ok(Box::new(Lines { is_grpc: true }))),
        _ => Err(format!("a simulation has no {scheme}://")),
    },
    accepts: |address, _| {
        let socket = Socket::connect(&address.to_string());
        socket.map(drop).map_err(|error| error.to_string())
    },
};

/// Adds what arrives next. Returns false at the end of the connection.
fn receive(socket: &Socket, text: &mut String, deadline: Instant) -> Result<bool, String> {
    let (mut buffer, left) = ([0; 8192], deadline.saturating_duration_since(Instant::now()));
    let length = socket.read(&mut buffer, Some(left), false).map_err(describe)?;
    *text += str::from_utf8(&buffer[..length]).expect("ASCII");
    Ok(length > 0)
}

fn describe(error: io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock => "timeout",
        _ => "connection-reset",
    }
    .to_owned()
}

#[derive(Default)]
struct Http {
    idle: BTreeMap<String, Socket>,
    last_server: Option<String>,
}

impl Http {
    fn send(
        &mut self,
        socket: Socket,
        address: &str,
        message: &str,
        deadline: Instant,
    ) -> Result<Reply, String> {
        socket.write(message.as_bytes());
        let mut text = String::new();
        let (head, mut body) = loop {
            if let Some((head, body)) = text.split_once("\r\n\r\n") {
                break (head, body.to_owned());
            } else if !receive(&socket, &mut text, deadline)? {
                return Err("connection closed before message completed".to_owned());
            }
        };
        let status = head.split(' ').nth(1).and_then(|word| word.parse().ok());
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let headers =
            BTreeMap::from_iter(headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())));
        let length = headers.get("content-length").and_then(|text| text.parse().ok());
        while body.len() < length.unwrap_or(usize::MAX) && receive(&socket, &mut body, deadline)? {}
        match length {
            Some(length) if body.len() < length => {
                return Err("end of file before message length reached".to_owned());
            }
            Some(_) if !headers.contains_key("connection") => {
                drop(self.idle.insert(address.to_owned(), socket))
            }
            _ => {}
        }
        http::complete_reply(status.expect("a status"), headers, body, length.is_some())
    }
}

impl Connection for Http {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let deadline = Instant::now() + limit;
        let mut words = request.trim_start().splitn(3, char::is_whitespace);
        let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        let headers = String::from_iter(
            to.headers
                .iter()
                .map(|(name, value)| format!("{name}: {value}\r\n")),
        );
        let mut url = match perjury_system_file::syntax::is_url(target) {
            true => target.to_owned(),
            false => format!("http://{}{target}", to.address()),
        };
        for redirects in 0..=MAX_REDIRECTS {
            let address = address_of(&url);
            self.last_server = Some(address.to_owned());
            let is_open = |socket: &Socket| {
                let peeked = socket.read(&mut [0], Some(Duration::ZERO), true);
                peeked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            };
            let idle = self.idle.remove(address).filter(is_open);
            let Some(socket) = idle.or_else(|| Socket::connect(address).ok()) else {
                return match redirects {
                    0 => Exchange::NotDone(REFUSED.to_owned()),
                    _ => Exchange::Unknown(REFUSED.to_owned()),
                };
            };
            let path = &url["http://".len() + address.len()..];
            let message = format!(
                "{method} {path} HTTP/1.1\r\n{headers}content-length: {}\r\n\r\n{body}",
                body.len()
            );
            match self.send(socket, address, &message, deadline) {
                Ok(reply) if reply.status == 307 => url.clone_from(&reply.headers["location"]),
                Ok(reply) => return Exchange::Answered(reply),
                Err(why) => return Exchange::Unknown(why),
            }
        }
        Exchange::Unknown("redirected in circles".to_owned())
    }

    fn last_server(&self) -> Option<&str> {
        self.last_server.as_deref()
    }
}

/// One line for each request and response. For gRPC, the response is a message as JSON, or the string of a `NOT_FOUND`.
struct Lines {
    is_grpc: bool,
}

impl Connection for Lines {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        let (deadline, mut line) = (Instant::now() + limit, String::new());
        let Ok(socket) = Socket::connect(to.address()) else {
            return Exchange::NotDone(REFUSED.to_owned());
        };
        socket.write(format!("{}\n", request.trim()).as_bytes());
        while !line.ends_with('\n') {
            match receive(&socket, &mut line, deadline) {
                Ok(true) => {}
                Ok(false) => return Exchange::Unknown(describe(ErrorKind::UnexpectedEof.into())),
                Err(why) => return Exchange::Unknown(why),
            }
        }
        Exchange::Answered(match json::parse(line.trim()).unwrap_or_default() {
            Value::String(message) if self.is_grpc => grpc::error_reply("NOT_FOUND", &message),
            message if self.is_grpc => grpc::message_reply(message),
            json => Reply {
                json,
                text: line.trim().to_owned(),
                format: Format::Text,
                ..Reply::default()
            },
        })
    }
}
