//! Reports a violation while the test still runs. It has a thread of its own, so that it cannot delay the clients.

use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};

use perjury_checker::linearizability::{Proven, Watch};
use perjury_checker::{Event, Process};
use perjury_runner::{Notice, Phase};
use perjury_workloads::prefix::permits_loss;

use crate::events::Events;

/// It gives up if it falls behind by this many events.
const BACKLOG: usize = 20_000;

#[derive(Default)]
pub(crate) struct EarlyWarning {
    sender: Option<SyncSender<Event>>,
    found: Arc<OnceLock<Proven>>,
}

impl EarlyWarning {
    pub fn start(mut checker: Box<dyn Watch>) -> Self {
        let ((sender, events), found) = (sync_channel::<Event>(BACKLOG), Arc::new(OnceLock::new()));
        let result = Arc::downgrade(&found);
        std::thread::spawn(move || {
            for event in events {
                let Some(result) = result.upgrade() else { return };
                if let Some(proven) = checker.feed(&event) {
                    result.get_or_init(|| proven.clone());
                }
            }
        });
        EarlyWarning {
            sender: Some(sender),
            found,
        }
    }

    pub fn on_notice(&mut self, notice: &Notice, events: &Events) {
        let Some(sender) = &self.sender else { return };
        let goes_on = match (self.found.get(), notice) {
            (Some(Proven { key, at }), _) => {
                let on = key.as_ref().map(|key| format!(" on {key}")).unwrap_or_default();
                // The verdict may still excuse it.
                events.note(format_args!(
                    "{:>7.2} s  anomaly seen{on}; --stop-on-violation would end the test here",
                    at.time as f64 / 1e9
                ));
                false
            }
            (_, Notice::Event(event)) if matches!(event.process, Process::Client(_)) => {
                sender.try_send(event.clone()).is_ok()
            }
            (_, Notice::Event(event)) => !permits_loss(event),
            (_, Notice::Phase { phase, .. }) => !matches!(phase, Phase::Heal | Phase::Done),
            _ => true,
        };
        if !goes_on {
            *self = EarlyWarning::default();
        }
    }
}
