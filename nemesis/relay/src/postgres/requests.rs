//! The caller's messages, and the points before statements.

use std::collections::HashMap;

use super::naming::Statement;
use super::wire::{MALFORMED, Message};
use super::{Kind, Pending, Phase, Postgres};
use crate::link::{Link, Step, Stop};
use crate::point::Access;

/// Statements and portals can end without a Close message. Beyond this number, all are forgotten.
const MAX_PREPARED: usize = 10_000;
/// The server ignores the rest of a name.
const MAX_NAME_BYTES: usize = 63;

type Prepared = HashMap<Vec<u8>, Option<Statement>>;

impl Postgres {
    pub(super) fn frontend_message(&mut self, link: &mut Link) -> Step {
        let message = Message::peek(&link.requests.input, b"QPBEC")?;
        let Message { tag, length, .. } = message;
        self.is_skipping &= tag != b'S';
        self.is_copying &= b"dHS".contains(&tag);
        let pending = match tag {
            _ if self.is_skipping || self.is_copying => None,
            b'Q' => Some(self.statement(Kind::Query, Statement::parse(message.string(0)), link)?),
            b'E' => Some(self.statement(Kind::Execute, look_up(&self.portals, message.string(0)), link)?),
            b'P' | b'B' | b'D' | b'C' => {
                self.prepare(&message);
                Some(Pending::new(Kind::Preparation))
            }
            b'F' => Some(Pending::new(Kind::Query)),
            b'S' => Some(Pending::new(Kind::Sync)),
            b'c' | b'f' => Some(Pending::new(Kind::CopyEnd)),
            b'd' | b'H' | b'p' | b'X' => None,
            _ => return Err(Stop::Unreadable(MALFORMED)),
        };
        if pending.as_ref().is_some_and(|pending| pending.fails) {
            self.substitute = Some(tag);
            link.requests.is_discarding = true;
        }
        self.pending.extend(pending);
        link.requests.consume(length);
        Ok(())
    }

    fn prepare(&mut self, message: &Message) {
        match (message.tag, message.string(0)) {
            (b'P', name) => remember(&mut self.statements, name, Statement::parse(message.string(1))),
            (b'B', name) => remember(
                &mut self.portals,
                name,
                look_up(&self.statements, message.string(1)),
            ),
            (b'C', [kind, name @ ..]) => {
                let prepared = if *kind == b'S' {
                    &mut self.statements
                } else {
                    &mut self.portals
                };
                prepared.remove(significant(name));
            }
            _ => {}
        }
    }

    fn statement(&mut self, kind: Kind, statement: Option<Statement>, link: &mut Link) -> Step<Pending> {
        let Some(Statement {
            mut request,
            is_cancelable,
            leaves_block_open,
        }) = statement
        else {
            return Ok(Pending::new(kind));
        };
        let is_implicit = !self.is_in_block && leaves_block_open.is_none();
        if is_implicit && request.access == Access::Write {
            request.access = Access::Commit;
        }
        self.is_in_block = leaves_block_open.unwrap_or(self.is_in_block);
        let fails = link.before(&request, true)?;
        // If the session survived a failed BEGIN or SET, pipelined statements would run without it.
        if fails && !is_cancelable {
            self.phase = Phase::Terminating;
        }
        Ok(Pending {
            kind,
            request: Some(request),
            is_implicit,
            fails,
        })
    }
}

fn significant(name: &[u8]) -> &[u8] {
    &name[..name.len().min(MAX_NAME_BYTES)]
}

fn remember(prepared: &mut Prepared, name: &[u8], statement: Option<Statement>) {
    if prepared.len() >= MAX_PREPARED {
        prepared.clear();
    }
    prepared.insert(significant(name).to_vec(), statement);
}

fn look_up(prepared: &Prepared, name: &[u8]) -> Option<Statement> {
    prepared
        .get(significant(name))
        .cloned()
        .unwrap_or_else(|| Some(Statement::unknown()))
}
