//! PostgreSQL: pairs responses with the messages of the simple and the extended protocol.
//!
//! To fail a statement, the relay sends one that the server rejects, and replaces the error. The server itself then aborts the
//! transaction and skips the rest of the pipeline.
//!
//! The errors are those of PostgreSQL's `ProcessInterrupts`. There is none after a statement: as `SyncRepWaitForLSN` explains, it
//! would imply that the transaction aborted.

mod lexer;
mod naming;
mod requests;
mod responses;
mod wire;

use std::collections::{HashMap, VecDeque};

use crate::link::{Link, Request, Session, Step, Stop, unreadable};
use naming::Statement;

const CANCEL_REQUEST: u32 = 80_877_102;
const SSL_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Startup,
    /// The caller has asked for this encryption.
    Negotiating(&'static str),
    Running,
    /// A fatal error follows the pending responses. No further request reaches the server.
    Terminating,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Parse, Bind, Describe or Close.
    Preparation,
    Execute,
    /// Query or FunctionCall.
    Query,
    /// Sync or the startup message.
    Sync,
    /// CopyDone or CopyFail, which have no response of their own.
    CopyEnd,
}

/// A message whose response is not complete.
struct Pending {
    kind: Kind,
    /// Set if a point follows the response.
    request: Option<Request>,
    /// Whether it runs outside a transaction block, and so commits at the next Sync.
    is_implicit: bool,
    fails: bool,
}

impl Pending {
    fn new(kind: Kind) -> Self {
        Self {
            kind,
            request: None,
            is_implicit: false,
            fails: false,
        }
    }
}

#[derive(Default)]
pub(crate) struct Postgres {
    phase: Phase,
    pending: VecDeque<Pending>,
    /// By name. An empty statement is `None`.
    statements: HashMap<Vec<u8>, Option<Statement>>,
    portals: HashMap<Vec<u8>, Option<Statement>>,
    /// Replaces the current message, which has this tag, once that has arrived.
    substitute: Option<u8>,
    /// Predicted from the statements, and corrected whenever the server is idle.
    is_in_block: bool,
    /// After an error in the extended protocol, the server ignores everything until Sync.
    is_skipping: bool,
    /// While it receives COPY data, the server ignores Sync.
    is_copying: bool,
    /// The request whose point comes with the next ReadyForQuery. Its CommandComplete is held.
    completed: Option<Request>,
    /// Whether the caller has seen a result of a write that the next Sync commits.
    has_uncommitted_write: bool,
}

impl Postgres {
    fn startup(&mut self, link: &mut Link) -> Step {
        let input = &link.requests.input;
        if input.first().is_some_and(|byte| *byte != 0) {
            return Err(unreadable(input, wire::MALFORMED));
        }
        let header = u64::from_be_bytes(*input.first_chunk().ok_or(Stop::Incomplete)?);
        let (length, code) = (header >> 32, header as u32);
        self.phase = match (length, code) {
            (_, CANCEL_REQUEST) => return Err(Stop::Pass),
            (8, SSL_REQUEST) => Phase::Negotiating("TLS"),
            (8, GSS_REQUEST) => Phase::Negotiating("GSSAPI encryption"),
            (8.., _) if code >> 16 == 3 => {
                self.pending.push_back(Pending::new(Kind::Sync));
                Phase::Running
            }
            _ => return Err(Stop::Unreadable(wire::MALFORMED)),
        };
        link.requests.consume(length);
        Ok(())
    }
}

impl Session for Postgres {
    fn request(&mut self, link: &mut Link) -> Step {
        if let Some(tag) = self.substitute.take() {
            link.requests.insert(&wire::rejected(tag));
            link.requests.is_discarding = self.phase == Phase::Terminating;
        }
        match self.phase {
            Phase::Startup => self.startup(link),
            Phase::Negotiating(_) => Err(Stop::Incomplete),
            Phase::Running => self.frontend_message(link),
            Phase::Terminating => {
                link.requests.consume_input();
                Err(Stop::Incomplete)
            }
        }
    }

    fn response(&mut self, link: &mut Link) -> Step {
        match self.phase {
            Phase::Negotiating(encryption) => match link.responses.input.first() {
                None => Err(Stop::Incomplete),
                Some(b'N') => {
                    self.phase = Phase::Startup;
                    link.responses.consume(1);
                    Ok(())
                }
                Some(b'E') => Err(Stop::Pass),
                Some(_) => Err(Stop::Unreadable(encryption)),
            },
            // After an earlier error, the server skips the substitute.
            Phase::Terminating if self.pending.is_empty() => responses::terminate(link),
            _ => self.backend_message(link),
        }
    }

    fn pending(&self) -> usize {
        self.pending.len()
    }

    fn is_failing(&self) -> bool {
        self.phase == Phase::Terminating
            || self.substitute.is_some()
            || self.pending.iter().any(|pending| pending.fails)
    }
}
