//! Anti-entropy: two nodes compare their entries (Demers et al. §1.3).
//!
//! ```text
//!  push        A ── entries ──▶ B                                          B knows what A does
//!  pull        A ── digest ───▶ B ── newer ──▶ A                           A knows what B does
//!  push-pull   A ── digest ───▶ B ── newer, wanted ──▶ A ── entries ──▶ B  both know the same
//! ```
//!
//! If the keys do not fit in one message, they are split into ranges, each with its own exchange.

use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::Arc;

use super::marks::Place;
use super::settings::Exchange;
use super::types::{Entry, KeyRange, Message, Timer, Trace, Versions};
use super::{Cx, Gossip, StoredEntry};
use crate::api::Tag;
use crate::replica::NodeId;

impl Gossip {
    /// Runs one round of anti-entropy with random peers.
    pub(super) fn compare(&mut self, cx: &mut Cx) {
        self.purge_tombstones(cx);
        cx.arm(Timer::Compare, self.settings.anti_entropy);
        let exchange = self.settings.exchange;
        if exchange == Exchange::Off || self.others.is_empty() {
            return;
        }
        for peer in self.sample_peers(self.settings.partners, cx) {
            if exchange == Exchange::Push {
                let all = self
                    .entries_within(&KeyRange::default())
                    .map(|(key, held)| (Arc::clone(key), held.entry.clone()));
                self.send_entries(peer, all.collect(), cx);
                continue;
            }
            if self.digest.is_empty() || self.rules.rebuilds_digest(self.digest_is_stale) {
                (self.digest, self.digest_is_stale) = (self.build_digest(), false);
            }
            cx.trace(Trace::Compared);
            let pull = exchange == Exchange::Pull;
            for (span, known) in self.digest.iter().cloned() {
                cx.send(peer, Message::Digest { span, known, pull });
            }
        }
    }

    /// The versions of all keys, in spans that fit into a message.
    fn build_digest(&self) -> Vec<(KeyRange, Versions)> {
        let all = self
            .entries_within(&KeyRange::default())
            .map(|(key, held)| (Arc::clone(key), held.entry.tag));
        let (mut all, mut digest, mut after) = (all.peekable(), Vec::new(), None);
        loop {
            let known: Versions = all.by_ref().take(self.settings.batch).collect();
            let until = all.peek().and(known.last()).map(|(key, _)| Arc::clone(key));
            digest.push((
                KeyRange {
                    after,
                    until: until.clone(),
                },
                known,
            ));
            if until.is_none() {
                return digest;
            }
            self.rules.reach(Place::Divided as u8);
            after = until;
        }
    }

    /// The entries in a range that take part in anti-entropy.
    fn entries_within<'g>(
        &'g self,
        span: &KeyRange,
    ) -> impl Iterator<Item = (&'g Arc<str>, &'g StoredEntry)> + use<'g> {
        let after = span.after.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let until = span.until.clone();
        self.entries
            .range::<Arc<str>, _>((after, Bound::Unbounded))
            .take_while(move |(key, _)| until.as_ref().is_none_or(|until| *key <= until))
            .filter(|(_, held)| self.rules.is_compared(held.cooled))
    }

    fn send_entries(&self, to: NodeId, mut entries: Vec<(Arc<str>, Entry)>, cx: &mut Cx) {
        while !entries.is_empty() {
            let entries = entries.split_off(entries.len().saturating_sub(self.settings.batch));
            cx.send(to, Message::Entries { entries });
        }
    }

    pub(super) fn on_digest(
        &self,
        from: NodeId,
        span: &KeyRange,
        known: &[(Arc<str>, Tag)],
        pull: bool,
        cx: &mut Cx,
    ) {
        let (mut entries, mut wanted) = (Vec::new(), Vec::new());
        let mut known = known.iter().peekable();
        for (key, held) in self.entries_within(span) {
            while let Some((missing, _)) = known.next_if(|(other, _)| other < key) {
                wanted.push(Arc::clone(missing));
            }
            let theirs = known.next_if(|(other, _)| other == key).map(|(_, tag)| *tag);
            match theirs.cmp(&Some(held.entry.tag)) {
                Ordering::Less => entries.push((Arc::clone(key), held.entry.clone())),
                Ordering::Greater => wanted.push(Arc::clone(key)),
                Ordering::Equal => {}
            }
        }
        wanted.extend(known.map(|(missing, _)| Arc::clone(missing)));
        if pull {
            wanted.clear();
        }
        let surplus = entries.split_off(entries.len().min(self.settings.batch));
        if !entries.is_empty() || !wanted.is_empty() {
            cx.send(from, Message::Newer { entries, wanted });
        }
        self.send_entries(from, surplus, cx);
    }

    /// Sends the entries that a peer requested.
    pub(super) fn on_wanted(&mut self, from: NodeId, wanted: Vec<Arc<str>>, cx: &mut Cx) {
        if wanted.is_empty() {
            return;
        }
        self.rules.reach(Place::Asked as u8);
        let held = wanted
            .iter()
            .filter_map(|key| Some((Arc::clone(key), self.entry(key)?.clone())));
        let held: Vec<(Arc<str>, Entry)> = held.collect();
        let asked = held.len() as u64;
        let entries = if self.rules.answers_wants() {
            held
        } else {
            Vec::new()
        };
        cx.trace(Trace::Asked {
            peer: from,
            wanted: asked,
            sent: entries.len() as u64,
        });
        self.send_entries(from, entries, cx);
    }
}
