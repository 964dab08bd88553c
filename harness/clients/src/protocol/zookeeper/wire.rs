//! ZooKeeper's wire format: integers are big-endian, and strings and lists are length-prefixed.

use std::fmt;

/// A client's command.
#[derive(Clone, Copy, Debug)]
pub enum Command<'a> {
    Create {
        path: &'a str,
        data: &'a [u8],
    },
    Delete {
        path: &'a str,
        version: i32,
    },
    Get {
        path: &'a str,
    },
    Set {
        path: &'a str,
        data: &'a [u8],
        version: i32,
    },
    List {
        path: &'a str,
    },
    Sync {
        path: &'a str,
    },
}

/// A server's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Nothing,
    Version(i32),
    Data(Vec<u8>, i32),
    Children(Vec<String>),
}

/// A server's error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorCode(pub i32);

impl ErrorCode {
    pub const NO_NODE: ErrorCode = ErrorCode(-101);
    pub const NODE_EXISTS: ErrorCode = ErrorCode(-110);

    /// Whether the error means that the command had no effect. All other errors are indeterminate.
    pub fn is_refusal(self) -> bool {
        // A command that was in flight when its session expired or moved may have been applied.
        self.name().is_some() && !matches!(self.0, -112 | -118)
    }

    fn name(self) -> Option<&'static str> {
        Some(match self.0 {
            -6 => "Unimplemented",
            -8 => "BadArguments",
            -101 => "NoNode",
            -102 => "NoAuth",
            -103 => "BadVersion",
            -108 => "NoChildrenForEphemerals",
            -110 => "NodeExists",
            -111 => "NotEmpty",
            -112 => "SessionExpired",
            -114 => "InvalidACL",
            -118 => "SessionMoved",
            -119 => "NotReadOnly",
            -125 => "QuotaExceeded",
            -127 => "Throttled",
            _ => return None,
        })
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => f.write_str(name),
            None => write!(f, "error {}", self.0),
        }
    }
}

/// The credentials that a client sends first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    /// 0 for a new session.
    pub session: i64,
    pub password: Vec<u8>,
    /// The newest transaction that the client has seen.
    pub seen: i64,
}

const PASSWORD_BYTES: usize = 16;

/// The first message of a connection.
pub fn encode_hello(identity: &Credentials, session_timeout_ms: i32) -> Vec<u8> {
    let mut out = Message::new();
    out.write_int(0);
    out.write_long(identity.seen);
    out.write_int(session_timeout_ms);
    out.write_long(identity.session);
    if identity.password.is_empty() {
        out.bytes(&[0; PASSWORD_BYTES]);
    } else {
        out.bytes(&identity.password);
    }
    out.0.push(0);
    out.finish()
}

/// Parses the response to [`encode_hello`]: the session and its password, or none if the requested session has expired.
pub fn parse_welcome(message: &[u8]) -> Option<Option<(i64, Vec<u8>)>> {
    let mut from = WireReader(message);
    let _version = from.read_int()?;
    let timeout_ms = from.read_int()?;
    let session = from.read_long()?;
    let password = from.bytes()?.to_vec();
    Some((timeout_ms > 0 && session != 0).then_some((session, password)))
}

/// A numbered command.
pub fn encode_request(number: i32, command: &Command<'_>) -> Vec<u8> {
    let mut out = Message::new();
    out.write_int(number);
    match *command {
        Command::Create { path, data } => {
            out.write_int(1);
            out.bytes(path.as_bytes());
            out.bytes(data);
            // One ACL entry, with all permissions for `world:anyone`.
            out.write_int(1);
            out.write_int(31);
            out.bytes(b"world");
            out.bytes(b"anyone");
            // Flags: a persistent znode.
            out.write_int(0);
        }
        Command::Delete { path, version } => {
            out.write_int(2);
            out.bytes(path.as_bytes());
            out.write_int(version);
        }
        Command::Get { path } => {
            out.write_int(4);
            out.bytes(path.as_bytes());
            out.0.push(0);
        }
        Command::Set { path, data, version } => {
            out.write_int(5);
            out.bytes(path.as_bytes());
            out.bytes(data);
            out.write_int(version);
        }
        Command::List { path } => {
            out.write_int(8);
            out.bytes(path.as_bytes());
            out.0.push(0);
        }
        Command::Sync { path } => {
            out.write_int(9);
            out.bytes(path.as_bytes());
        }
    }
    out.finish()
}

/// A server's message after the first.
#[derive(Debug, PartialEq, Eq)]
pub struct Response {
    /// The number of the command that it responds to.
    pub number: i32,
    /// The newest transaction that the server has applied.
    pub seen: i64,
    pub answer: Result<Answer, ErrorCode>,
}

/// Parses the response to a command; `None` if it is malformed.
pub fn parse_response(message: &[u8], command: &Command<'_>) -> Option<Response> {
    let mut from = WireReader(message);
    let number = from.read_int()?;
    let seen = from.read_long()?;
    let code = from.read_int()?;
    let answer = match command {
        _ if code != 0 => Err(ErrorCode(code)),
        Command::Create { .. } | Command::Delete { .. } | Command::Sync { .. } => Ok(Answer::Nothing),
        Command::Set { .. } => Ok(Answer::Version(from.parse_version()?)),
        Command::Get { .. } => {
            let data = from.bytes()?.to_vec();
            Ok(Answer::Data(data, from.parse_version()?))
        }
        Command::List { .. } => {
            let count = from.read_int()?;
            let name = |_| Some(String::from_utf8_lossy(from.bytes()?).into_owned());
            Ok(Answer::Children((0..count).map(name).collect::<Option<_>>()?))
        }
    };
    Some(Response { number, seen, answer })
}

/// A length-prefixed message.
struct Message(Vec<u8>);

impl Message {
    fn new() -> Self {
        Message(vec![0; 4])
    }

    fn write_int(&mut self, value: i32) {
        self.0.extend(value.to_be_bytes());
    }

    fn write_long(&mut self, value: i64) {
        self.0.extend(value.to_be_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.write_int(i32::try_from(bytes.len()).unwrap_or(i32::MAX));
        self.0.extend(bytes);
    }

    fn finish(mut self) -> Vec<u8> {
        let length = u32::try_from(self.0.len() - 4).unwrap_or(u32::MAX);
        self.0[..4].copy_from_slice(&length.to_be_bytes());
        self.0
    }
}

struct WireReader<'a>(&'a [u8]);

impl<'a> WireReader<'a> {
    fn read_int(&mut self) -> Option<i32> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(i32::from_be_bytes(*bytes))
    }

    fn read_long(&mut self) -> Option<i64> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(i64::from_be_bytes(*bytes))
    }

    /// Reads a length-prefixed buffer. A length of -1 means null, which is read as empty.
    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.read_int()?.max(0)).ok()?;
        let (bytes, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(bytes)
    }

    /// Reads the version of a `Stat`, which follows four longs.
    fn parse_version(&mut self) -> Option<i32> {
        for _ in 0..4 {
            self.read_long()?;
        }
        self.read_int()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_match_the_zookeeper_wire_format() {
        let get = Command::Get { path: "/k0" };
        assert_eq!(
            encode_request(7, &get),
            [
                &[0, 0, 0, 16, 0, 0, 0, 7, 0, 0, 0, 4, 0, 0, 0, 3][..],
                b"/k0",
                &[0]
            ]
            .concat()
        );
        let hello = encode_hello(&Credentials::default(), 4_000);
        assert_eq!(hello.len(), 4 + 45);
        let mut stat = vec![0; 68];
        stat[35] = 9;
        let header = [0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0];
        let message = [&header[..], &[0, 0, 0, 2], b"41", &stat].concat();
        let expected = Response {
            number: 7,
            seen: 256,
            answer: Ok(Answer::Data(b"41".to_vec(), 9)),
        };
        assert_eq!(parse_response(&message, &get), Some(expected));
        for end in 0..message.len() - 32 {
            assert_eq!(
                parse_response(&message[..end], &get),
                None,
                "cut after {end} bytes"
            );
        }
    }

    #[test]
    fn a_list_with_an_impossible_length_is_malformed() {
        let header = [0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0];
        let message = [&header[..], &[127, 255, 255, 255]].concat();
        assert_eq!(parse_response(&message, &Command::List { path: "/" }), None);
    }

    #[test]
    fn only_rejections_are_definite_failures() {
        assert!(ErrorCode::NODE_EXISTS.is_refusal());
        // ConnectionLoss, OperationTimeout, SystemError.
        for code in [-4, -7, -1] {
            assert!(!ErrorCode(code).is_refusal(), "{code}");
        }
    }
}
