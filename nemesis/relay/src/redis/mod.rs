//! Redis: pairs replies with commands.
//!
//! To fail a command, the relay sends one that changes the session as a rejection does, and replaces the reply.
//!
//! The errors follow Redis's `processCommand`, `rejectCommand` and `execCommandAbort`. A busy server rejects a command only before
//! running it, and still accepts `MULTI`, `DISCARD`, `WATCH` and `UNWATCH`.

mod naming;
mod resp;
mod subscriptions;

use std::collections::VecDeque;

use crate::link::{Link, Request, Session, Step, Stop};
use crate::names::is_one_of;
use subscriptions::{Change, Incoming, Subscriptions};

const BUSY: &str = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
/// Like any rejected command, an unknown one makes a later EXEC fail.
const UNKNOWN: &[u8] = b"*1\r\n$22\r\nperjury_injected_error\r\n";
const DISCARD: &[u8] = b"*1\r\n$7\r\nDISCARD\r\n";

enum Pending {
    Reply(Option<Request>),
    /// A count of zero means all subscriptions.
    Confirmations {
        change: Change,
        count: u64,
    },
    Reset,
    Failure {
        is_exec: bool,
    },
}

/// The setting of CLIENT REPLY.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Replies {
    #[default]
    On,
    Off,
    Skip,
}

#[derive(Default)]
pub(crate) struct Redis {
    pending: VecDeque<Pending>,
    /// The values that the current command and the current reply still lack.
    missing_arguments: u64,
    missing_elements: u64,
    /// Replaces the current command once that has arrived.
    substitute: Option<&'static [u8]>,
    is_in_multi: bool,
    replies: Replies,
    /// Redis does not confirm that it suppresses replies, so an error might replace the wrong one.
    has_suppressed_replies: bool,
    has_subscribed: bool,
    subscriptions: Subscriptions,
}

impl Redis {
    fn command(&mut self, link: &mut Link) -> Step {
        let resp::Command {
            words,
            word_count,
            length,
            children,
        } = resp::command(&link.requests.input)?;
        let word = |index: usize| {
            let word = words.get(index).filter(|word| word.len() <= 32);
            String::from_utf8_lossy(word.copied().unwrap_or_default()).to_ascii_uppercase()
        };
        let command = word(0);
        let change = Change::parse(command.as_bytes());
        let reply_mode = (command == "CLIENT" && word(1) == "REPLY" && word_count == 3).then(|| word(2));
        if is_one_of(&command, "MONITOR SYNC PSYNC REPLCONF") || command == "SCRIPT" && word(1) == "DEBUG" {
            return Err(Stop::Unreadable("Redis replication, MONITOR or SCRIPT DEBUG"));
        }
        self.has_subscribed |= change.is_some();
        let has_reply = self.follow_reply_mode(&command, reply_mode.as_deref()) && word_count > 0;
        if self.is_in_multi && (change.is_some() || reply_mode.is_some())
            || self.has_subscribed && (self.has_suppressed_replies || command == "HELLO")
        {
            return Err(Stop::Unreadable("a combination of Redis connection modes"));
        }
        let is_exec = command == "EXEC";
        let pending = if let Some(change) = change {
            Pending::Confirmations {
                change,
                count: word_count - 1,
            }
        } else if command == "RESET" {
            Pending::Reset
        } else if word_count > 0
            && let Some(request) = naming::request(&command, &words, self.is_in_multi && !is_exec)
        {
            let can_fail = !is_one_of(&command, naming::NEVER_BUSY) && !self.has_suppressed_replies;
            if link.before(&request, can_fail)? {
                self.substitute = Some(if is_exec { DISCARD } else { UNKNOWN });
                link.requests.is_discarding = true;
                Pending::Failure { is_exec }
            } else {
                Pending::Reply(Some(request))
            }
        } else {
            Pending::Reply(None)
        };
        if is_one_of(&command, "MULTI EXEC DISCARD RESET") {
            self.is_in_multi = command == "MULTI";
        }
        self.pending.extend(has_reply.then_some(pending));
        self.missing_arguments = children;
        link.requests.consume(length);
        Ok(())
    }

    /// Returns whether `command` gets a reply.
    fn follow_reply_mode(&mut self, command: &str, mode: Option<&str>) -> bool {
        let previous = self.replies;
        self.replies = match mode {
            Some("ON") => Replies::On,
            Some("OFF") => Replies::Off,
            _ if previous == Replies::Off && command != "RESET" => Replies::Off,
            Some("SKIP") => Replies::Skip,
            _ => Replies::On,
        };
        self.has_suppressed_replies |= self.replies != Replies::On;
        self.replies == Replies::On && (previous != Replies::Skip || mode == Some("ON"))
    }

    fn reply(&mut self, link: &mut Link) -> Step {
        let resp::Token { kind, text, .. } = resp::token(&link.responses.input)?;
        let is_error = b"-!".contains(&kind);
        let is_null = kind == b'_' || kind == b'*' && text == b"-1";
        let is_status = |status: &[u8]| kind == b'+' && text == status;
        match self.pending.pop_front() {
            Some(Pending::Failure { is_exec }) => {
                if !(kind == b'-' || is_exec && is_status(b"OK")) {
                    return Err(Stop::Reset);
                }
                let prefix = if is_exec {
                    "EXECABORT Transaction discarded because of: "
                } else {
                    ""
                };
                link.responses.insert(format!("-{prefix}{BUSY}\r\n").as_bytes());
                link.responses.is_discarding = true;
            }
            Some(_) if is_error => {}
            Some(Pending::Reply(Some(request))) => {
                if !(is_status(b"QUEUED") || is_null && request.name == "EXEC") {
                    link.after(&request, false)?;
                }
            }
            Some(Pending::Reply(None)) => {}
            Some(Pending::Reset) => self.subscriptions = Subscriptions::default(),
            Some(Pending::Confirmations { .. }) | None => {
                return Err(Stop::Unreadable("an unexpected Redis reply"));
            }
        }
        Ok(())
    }
}

impl Session for Redis {
    fn request(&mut self, link: &mut Link) -> Step {
        if self.missing_arguments > 0 {
            self.missing_arguments = resp::advance(&mut link.requests, self.missing_arguments)?;
            return Ok(());
        }
        if let Some(substitute) = self.substitute.take() {
            link.requests.is_discarding = false;
            link.requests.insert(substitute);
        }
        self.command(link)
    }

    fn response(&mut self, link: &mut Link) -> Step {
        if self.missing_elements > 0 {
            self.missing_elements = resp::advance(&mut link.responses, self.missing_elements)?;
            return Ok(());
        }
        let resp::Token { length, children, .. } = resp::token(&link.responses.input)?;
        let expects_confirmation = matches!(self.pending.front(), Some(Pending::Confirmations { .. }));
        match self
            .subscriptions
            .receive(&link.responses.input, expects_confirmation)?
        {
            Incoming::Reply => self.reply(link)?,
            Incoming::Unsolicited => {}
            Incoming::Confirmation {
                change: confirmed,
                left,
            } => {
                if let Some(Pending::Confirmations { change, count }) = self.pending.front_mut()
                    && *change == confirmed
                {
                    if *count == 1 || *count == 0 && left == 0 {
                        self.pending.pop_front();
                    } else {
                        *count = count.saturating_sub(1);
                    }
                }
            }
        }
        self.missing_elements = children;
        link.responses.consume(length);
        // A replaced reply is a single line.
        link.responses.is_discarding = false;
        Ok(())
    }

    fn pending(&self) -> usize {
        self.pending.len()
    }

    fn is_failing(&self) -> bool {
        self.pending
            .iter()
            .any(|pending| matches!(pending, Pending::Failure { .. }))
    }
}
