//! The server's messages, and the points after statements.

use super::wire::{self, MARKER, Message};
use super::{Kind, Phase, Postgres};
use crate::link::{Link, Request, Step, Stop};
use crate::point::Access;

impl Postgres {
    pub(super) fn backend_message(&mut self, link: &mut Link) -> Step {
        while self.front() == Some(Kind::CopyEnd) {
            self.pending.pop_front();
        }
        if link.responses.held.is_none() && self.completed.take().is_some() {
            // Too much followed the CommandComplete to hold it.
            self.cancel_point();
        }
        let Message { tag, length, body } = Message::peek(&link.responses.input, b"CEZ")?;
        match (tag, self.front()) {
            (b'E', _) => self.error(memchr::memmem::find(body, MARKER.as_bytes()).is_some(), link)?,
            (b'Z', Some(Kind::Query | Kind::Sync)) => self.ready(body != b"I", link)?,
            (b'1' | b'2' | b'3' | b'T' | b'n', Some(Kind::Preparation)) => {
                self.pending.pop_front();
            }
            (b'C' | b's' | b'I', Some(Kind::Query | Kind::Execute)) => {
                self.complete(body == b"ROLLBACK\0", link)?
            }
            // The rows of RETURNING would show the caller that its write was executed.
            (b'D', Some(Kind::Query | Kind::Execute)) => link.responses.hold(),
            (b'G', _) => {
                link.responses.release();
                self.begin_copy();
            }
            // A statement may report progress long before it ends.
            (b'N', _) if self.completed.is_none() => link.responses.release(),
            (b'W', _) => return Err(Stop::Unreadable("PostgreSQL replication")),
            _ if b"AcdHKNRStTvV".contains(&tag) => {}
            _ => return Err(Stop::Unreadable("an unexpected PostgreSQL message")),
        }
        link.responses.consume(length);
        // A replaced error has arrived in full.
        link.responses.is_discarding = false;
        Ok(())
    }

    fn front(&self) -> Option<Kind> {
        self.pending.front().map(|pending| pending.kind)
    }

    fn cancel_point(&mut self) {
        self.completed = None;
        if let Some(pending) = self.pending.front_mut() {
            pending.request = None;
        }
    }

    fn complete(&mut self, is_rollback: bool, link: &mut Link) -> Step {
        let pending = &self.pending[0];
        let (is_query, is_implicit) = (pending.kind == Kind::Query, pending.is_implicit);
        // In a failed transaction, COMMIT rolls back.
        let request = pending
            .request
            .clone()
            .filter(|request| !is_rollback || request.access == Access::Read);
        if !is_query {
            self.pending.pop_front();
            self.has_uncommitted_write &= is_implicit;
        }
        let mut kinds = self.pending.iter().map(|pending| pending.kind);
        let is_sync_next =
            kinds.find(|kind| !matches!(kind, Kind::Preparation | Kind::CopyEnd)) == Some(Kind::Sync);
        if is_query || is_sync_next {
            self.completed = request;
            link.responses.hold();
            return Ok(());
        }
        // The caller may wait for this result before it sends Sync.
        match request {
            Some(request) if is_implicit => self.has_uncommitted_write |= request.access != Access::Read,
            Some(request) => _ = link.after(&request, false)?,
            None => {}
        }
        link.responses.release();
        Ok(())
    }

    fn ready(&mut self, is_in_block: bool, link: &mut Link) -> Step {
        self.pending.pop_front();
        if self.pending.is_empty() {
            self.is_in_block = is_in_block;
        }
        if std::mem::take(&mut self.has_uncommitted_write) && !is_in_block {
            self.completed = Some(Request {
                name: "COMMIT".to_owned(),
                access: Access::Commit,
            });
        }
        if let Some(request) = self.completed.take() {
            link.after(&request, false)?;
        }
        link.responses.release();
        Ok(())
    }

    /// Only an error that quotes the marker is replaced, so an injected error cannot follow an executed statement.
    fn error(&mut self, has_marker: bool, link: &mut Link) -> Step {
        self.cancel_point();
        self.has_uncommitted_write = false;
        link.responses.release();
        if has_marker && self.pending.front().is_some_and(|pending| pending.fails) {
            if self.phase == Phase::Terminating && self.pending.len() == 1 {
                return terminate(link);
            }
            link.responses.insert(&wire::query_canceled());
            link.responses.is_discarding = true;
        } else if has_marker && self.pending.iter().any(|pending| pending.fails) {
            return Err(Stop::Reset);
        }
        if matches!(self.front(), Some(Kind::Preparation | Kind::Execute)) {
            let sync = self.pending.iter().position(|pending| pending.kind == Kind::Sync);
            self.pending.drain(..sync.unwrap_or(self.pending.len()));
            self.is_skipping = sync.is_none();
        }
        self.is_copying = false;
        Ok(())
    }

    /// Forgets the Sync messages that were sent before the end of the data.
    fn begin_copy(&mut self) {
        while self
            .pending
            .get(1)
            .is_some_and(|pending| pending.kind == Kind::Sync)
        {
            self.pending.remove(1);
        }
        self.is_copying = self.pending.len() == 1;
    }
}

pub(super) fn terminate(link: &mut Link) -> Step {
    link.responses.insert(&wire::admin_shutdown());
    Err(Stop::Finish)
}
