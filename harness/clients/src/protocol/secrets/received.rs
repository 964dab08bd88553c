//! The credentials that clients receive during a run, and their way from the clients' process to the control node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use perjury_system_file::{OBJECT, SystemFile, Template};
use serde_json::Value as Json;

use super::literals::offset_in;
use super::positions::header_values;
use super::{Credential, Secrets, Source, headers};
use crate::protocol::json;

#[derive(Debug, Default)]
pub(super) struct Received {
    /// The variables that are kept from a response and sent in a header.
    in_headers: BTreeSet<String>,
    /// Those that the control node may not have yet, by a serial number.
    unreported: Mutex<BTreeMap<usize, Credential>>,
    count: AtomicUsize,
}

impl Received {
    pub fn new(system_file: &SystemFile) -> Self {
        let is_sent = |name: &str| headers(system_file).any(|(_, text)| text.template.uses(name));
        let kept = system_file.clients.requests().flat_map(|request| &request.keeps);
        let names = kept.map(String::as_str).chain([OBJECT]);
        let sent = names.filter(|name| is_sent(name) || is_sent(OBJECT));
        Received {
            in_headers: sent.map(str::to_owned).collect(),
            ..Received::default()
        }
    }

    fn unreported(&self) -> MutexGuard<'_, BTreeMap<usize, Credential>> {
        self.unreported.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Secrets {
    /// Adds a value that a client has received under this name.
    pub fn receive(&self, source: Source, label: &str, value: &str) {
        // Another client that has the same value must find it queued.
        let mut unreported = self.received.unreported();
        if self.values.add(source, label, value) {
            let (label, value) = (label.to_owned(), value.to_owned());
            let serial = self.received.count.fetch_add(1, Ordering::Relaxed);
            unreported.insert(serial, Credential { source, label, value });
        }
    }

    /// Whether a value that is kept under this name is a credential.
    pub(crate) fn hides_kept(&self, source: Source, name: &str) -> bool {
        source == Source::Session || self.received.in_headers.contains(name)
    }

    /// Adds a kept value, or each of its parts.
    pub(crate) fn receive_kept(&self, source: Source, name: &str, value: &Json) {
        match value {
            Json::Null => {}
            Json::Array(items) => items
                .iter()
                .for_each(|item| self.receive_kept(source, name, item)),
            Json::Object(fields) => fields
                .iter()
                .for_each(|(name, value)| self.receive_kept(source, name, value)),
            _ => self.receive(source, name, &json::text_of(value)),
        }
    }

    /// Adds the value of a header if it is computed from kept values, which it may encode in any way.
    pub(crate) fn note_header(&self, name: &str, template: &Template, value: &str) {
        if self.received.in_headers.iter().any(|kept| template.uses(kept)) {
            for word in header_values(value) {
                self.receive(
                    Source::Step,
                    &format!("{name} {}", &value[..offset_in(value, word)]),
                    word,
                );
            }
        }
    }

    /// Lets `send` pass the new credentials to the control node. Until it has, other clients send them too, so that none arrives
    /// after a response that quotes it.
    pub fn report(&self, send: impl FnOnce(Vec<Credential>)) {
        let new = self.received.unreported().clone();
        let last = new.keys().next_back().copied();
        send(new.into_values().collect());
        self.received
            .unreported()
            .retain(|serial, _| Some(*serial) > last);
    }

    /// Adds a credential that the clients have reported.
    pub fn add_reported(&self, credential: &Credential) {
        self.values
            .add(credential.source, &credential.label, &credential.value);
    }

    /// It grows whenever a credential is received, and is 0 until then.
    pub fn count_received(&self) -> usize {
        self.values.count() - self.count_in_file + self.learned().count()
    }
}
