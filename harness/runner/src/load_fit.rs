//! Lowers a default load that the store cannot serve before any fault. Timeouts would otherwise fill the history, and hide its bugs.

use std::collections::BTreeSet;

use perjury_nemesis::Node;
use perjury_verdict::requests::{Contact, Exchange};
use perjury_workloads::ReducedLoad;

use crate::options::{DefaultLoad, MS, Options};

/// With fewer clients, no calls would contend.
const MIN_CLIENTS: usize = 2;
const MIN_RATE: f64 = 5.0;

/// A window lasts one and a half request timeouts, and at least this long.
const MIN_WINDOW_MS: u64 = 1_500;

/// One bad window may be an election, so it takes this many in a row.
const BAD_WINDOWS: u32 = 2;

/// A store that slows down after this many windows has another problem than the load.
const WATCHED_WINDOWS: u32 = 6;

/// The requests of one window.
#[derive(Debug, Default)]
struct Tally {
    served: usize,
    timeouts: usize,
    /// Those with an error that the protocol defines as temporary.
    throttled: usize,
    /// Timeouts at nodes that never served such a request, as followers may do.
    unexplained: usize,
}

impl Tally {
    fn timeouts(&self) -> usize {
        self.timeouts + if self.served == 0 { self.unexplained } else { 0 }
    }

    /// Whether a third of the requests, and at least `least`, were lost. A store that only rejects requests is unavailable.
    fn is_bad(&self, least: usize) -> bool {
        let lost = self.timeouts() + if self.served > 0 { self.throttled } else { 0 };
        lost >= least && 2 * lost > self.served
    }
}

#[derive(Debug)]
pub(crate) struct LoadFit {
    default: DefaultLoad,
    given: (usize, f64),
    timeout_ns: u64,
    reduced: ReducedLoad,
    /// When the current window began or begins; `None` once the load is final.
    window_start_ns: Option<u64>,
    /// No request is sent before this time, so that the store can work off its backlog.
    pub resume_ns: u64,
    tally: Tally,
    windows: u32,
    bad_windows: u32,
    /// The nodes that have served a read, or a write.
    serving: BTreeSet<(Node, bool)>,
    /// From when a reduced load was served.
    pub fits_since_ns: Option<u64>,
    /// The reduction that has yet to be reported.
    pub note: Option<String>,
}

impl LoadFit {
    pub fn new(options: &Options) -> Self {
        let external = options.external.as_ref().filter(|one| !one.keeps_checkpoints);
        LoadFit {
            default: external.map(|one| one.default_load).unwrap_or_default(),
            given: (options.concurrency, options.rate),
            timeout_ns: options.request_timeout_ms * MS,
            reduced: ReducedLoad::default(),
            window_start_ns: None,
            resume_ns: 0,
            tally: Tally::default(),
            windows: 0,
            bad_windows: 0,
            serving: BTreeSet::new(),
            fits_since_ns: None,
            note: None,
        }
    }

    pub fn start_at(&mut self, now_ns: u64) {
        self.window_start_ns = (!self.default.is_none()).then_some(now_ns);
    }

    pub fn reduced(&self) -> Option<ReducedLoad> {
        Some(self.reduced).filter(|reduced| *reduced != ReducedLoad::default())
    }

    pub fn clients(&self) -> usize {
        self.reduced
            .concurrency
            .map_or(self.given.0, |clients| clients as usize)
    }

    pub fn rate(&self) -> f64 {
        self.reduced.rate.map_or(self.given.1, f64::from)
    }

    /// Whether the first fault has to wait, because the load may yet change.
    pub fn holds_faults(&self) -> bool {
        self.window_start_ns.is_some() && (self.bad_windows > 0 || self.tally.is_bad(2))
    }

    /// Counts the response to a request that was sent at this time.
    pub fn count(&mut self, exchange: &Exchange, sent_ns: u64, writes: bool) {
        // These may wait for another client by design.
        let may_block = matches!(
            exchange.f.as_deref(),
            Some("dequeue" | "acquire" | "poll" | "watch")
        );
        if self.window_start_ns.is_none() || sent_ns < self.resume_ns || may_block && !exchange.is_served() {
            return;
        }
        let has_served = self.serving.contains(&(exchange.node, writes));
        let is_timeout = !exchange.has_response() && exchange.fastest_ns >= self.timeout_ns * 9 / 10;
        if exchange.is_served() {
            self.serving.insert((exchange.node, writes));
            self.tally.served += 1;
        } else if has_served {
            self.tally.timeouts += usize::from(is_timeout);
            self.tally.throttled += usize::from(exchange.contact == Contact::Busy);
        } else {
            self.tally.unexplained += usize::from(is_timeout);
        }
    }

    /// Ends the window if it is due. Returns whether the load has changed.
    pub fn advance(&mut self, now_ns: u64, has_faults: bool) -> bool {
        self.window_start_ns.take_if(|_| has_faults);
        let window_ns = (self.timeout_ns * 3 / 2).max(MIN_WINDOW_MS * MS);
        let Some(start_ns) = self
            .window_start_ns
            .take_if(|start_ns| now_ns >= *start_ns + window_ns)
        else {
            return false;
        };
        let (tally, before) = (std::mem::take(&mut self.tally), self.reduced);
        self.windows += 1;
        if !tally.is_bad(self.clients().min(5)) {
            self.fits_since_ns = self.reduced().map(|_| self.resume_ns);
            self.bad_windows = 0;
            self.window_start_ns =
                (self.reduced().is_none() && self.windows < WATCHED_WINDOWS).then_some(now_ns);
            return false;
        }
        self.bad_windows += 1;
        if self.bad_windows < BAD_WINDOWS {
            self.window_start_ns = Some(now_ns);
        } else if self.reduce(&tally, (now_ns - start_ns) as f64 / 1e9) {
            self.resume_ns = now_ns + self.timeout_ns;
            self.window_start_ns = Some(self.resume_ns);
        } else if tally.throttled > tally.timeouts() {
            // The errors do not depend on the rate.
            self.reduced.rate = None;
        }
        if self.reduced != before {
            let restored = "a lower rate did not help, so the test goes on with the default";
            self.note = Some(
                self.reduced()
                    .map_or(restored.to_owned(), |load| load.to_string()),
            );
        }
        self.reduced != before
    }

    /// Returns whether there was anything left to lower.
    fn reduce(&mut self, tally: &Tally, seconds: f64) -> bool {
        let (served_per_second, is_slow) =
            (tally.served as f64 / seconds, tally.timeouts() >= tally.throttled);
        if is_slow && self.default.concurrency && self.clients() > MIN_CLIENTS {
            // With this many, a request takes half of its timeout (Little's law).
            let clients = (served_per_second * self.timeout_ns as f64 / 2e9) as usize;
            self.reduced.concurrency = Some(clients.min(self.clients() / 2).max(MIN_CLIENTS) as u32);
            return true;
        }
        let may_help = match is_slow {
            true => self.reduced.concurrency.is_none(),
            false => self.reduced.rate.is_none(),
        };
        let lowers_rate = may_help && self.default.rate && self.rate() > MIN_RATE;
        if lowers_rate {
            self.reduced.rate = Some((0.7 * served_per_second).min(self.rate() / 2.0).max(MIN_RATE) as u32);
        }
        lowers_rate
    }
}
