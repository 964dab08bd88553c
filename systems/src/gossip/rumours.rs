//! Rumour mongering: a node sends an update to random peers until enough of them already have it (feedback and counter,
//! Demers et al. §1.4).

use std::sync::Arc;

use super::marks::Place;
use super::types::{Entry, Message, Trace};
use super::{Cx, Gossip, choose_unvisited};
use crate::api::Tag;
use crate::replica::NodeId;

/// An update that is still being spread.
#[derive(Clone, Debug)]
pub(super) struct Rumour {
    tag: Tag,
    /// The peer that sent it, to which it is not sent back.
    from: Option<NodeId>,
    /// The number of responses that said it was already known.
    knew: u32,
    /// The number of responses that counted towards ending it.
    counted: u32,
}

impl Gossip {
    pub(super) fn begin_rumour(&mut self, key: &Arc<str>, tag: Tag, from: Option<NodeId>) {
        // A tombstone that was purged immediately leaves nothing to spread.
        if self.settings.rumours && self.entries.contains_key(key) {
            let rumour = Rumour {
                tag,
                from,
                knew: 0,
                counted: 0,
            };
            self.rumours.insert(Arc::clone(key), rumour);
        }
    }

    /// Sends one round of rumours.
    pub(super) fn spread_rumours(&mut self, cx: &mut Cx) {
        self.spreading = false;
        if self.rumours.is_empty() {
            return;
        }
        let mut messages = 0;
        for peer in self.choose_rumour_peers(cx) {
            let (mut entries, mut theirs) = (Vec::new(), Vec::new());
            for (key, rumour) in self.rumours.iter().take(self.settings.batch) {
                if rumour.from == Some(peer) {
                    theirs.push((Arc::clone(key), rumour.tag, true));
                } else if let Some(entry) = self.entry(key) {
                    entries.push((Arc::clone(key), entry.clone()));
                }
            }
            // Count a rumour's source as already knowing it, or a rumour would never end in a two-node cluster.
            self.on_heard(theirs, cx);
            if !entries.is_empty() {
                messages += 1;
                cx.send(peer, Message::Rumours { entries });
            }
        }
        cx.trace(Trace::Spread { messages });
    }

    fn choose_rumour_peers(&mut self, cx: &mut Cx) -> Vec<NodeId> {
        let count = self.settings.fanout.min(self.others.len());
        if !self.settings.prefers_untold {
            return self.sample_peers(count, cx);
        }
        let mut peers = Vec::with_capacity(count);
        while peers.len() < count {
            let peer = choose_unvisited(&mut self.next_rumour_peers, &self.others, cx);
            peers.extend(peer.filter(|peer| !peers.contains(peer)));
        }
        peers
    }

    pub(super) fn on_rumours(&mut self, from: NodeId, entries: Vec<(Arc<str>, Entry)>, cx: &mut Cx) {
        let mut rumours = Vec::with_capacity(entries.len());
        for (key, entry) in entries {
            let tag = entry.tag;
            let new = self.merge_entry(from, &key, entry, cx);
            if new {
                self.begin_rumour(&key, tag, Some(from));
            }
            rumours.push((key, tag, !new));
        }
        cx.send(from, Message::Heard { rumours });
    }

    /// Handles feedback, and ends the rumours that enough peers already knew.
    pub(super) fn on_heard(&mut self, rumours: Vec<(Arc<str>, Tag, bool)>, cx: &mut Cx) {
        let enough = self.settings.enough;
        for (key, tag, knew) in rumours {
            let counts = self.rules.tires(knew);
            let Some(rumour) = self.rumours.get_mut(&key).filter(|rumour| rumour.tag == tag) else {
                continue;
            };
            rumour.knew += u32::from(knew);
            rumour.counted += u32::from(counts);
            if rumour.counted < enough {
                continue;
            }
            let knew = rumour.knew;
            self.rumours.remove(&key);
            self.rules.reach(Place::Cooled as u8);
            if let Some(held) = self.entries.get_mut(&key) {
                held.cooled = true;
                self.digest_is_stale = true;
            }
            cx.trace(Trace::Cooled { key, tag, knew });
        }
    }
}
