//! The requests that show whether a cluster works, before and after the faults.
//!
//! The text of an error is never interpreted. It is only compared with the errors of the healthy cluster.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::Node;
use serde::{Deserialize, Serialize};

const MS: u64 = 1_000_000;

/// An error that arrives sooner is not the end of a wait.
const PROMPT_NS: u64 = 250 * MS;

/// The words at the start of a response that identify its error. The rest may name a leader or a request.
const IDENTIFYING_WORDS: usize = 3;

/// Parts of the names of the JSON fields that hold an error's message.
const MESSAGE_FIELDS: [&str; 6] = ["err", "message", "msg", "reason", "code", "detail"];

const REQUEST_TIMEOUT: u16 = 408;

/// Beyond this many entries in one stage, errors that differ only in their text share an entry.
const MAX_ENTRIES: usize = 500;

/// When a request was sent, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// While the cluster started.
    Start,
    /// In the trial of fresh keys.
    Trial,
    /// In the first moments of the main phase, before any fault.
    Healthy,
    /// In the rest of the main phase.
    Main,
    /// After all faults were healed, until the nodes had recovered.
    Recovery,
    /// As a final read.
    FinalRead,
    /// As a probe while final reads failed, to see whether the node serves anything else.
    Control,
    /// As the write that follows the final reads.
    LastWrite,
    /// After that write, to see whether each node serves as well as it did.
    Comparison,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ending {
    /// It succeeded.
    Ok,
    /// Its precondition failed.
    Mismatch,
    /// It definitely failed.
    Fail,
    /// Its outcome is indeterminate.
    Info,
    /// The node reported no error, but its response could not be interpreted.
    Unreadable,
}

/// Whether a node responded to a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Contact {
    /// It did.
    Responded,
    /// It did, with an error that the protocol defines as temporary, such as HTTP's 503.
    Busy,
    /// The request timed out, or the connection was refused or lost.
    NoResponse,
    /// The driver did not report on the request.
    DriverSilent,
    /// The driver did not say.
    #[default]
    #[serde(other)]
    NotStated,
}

/// One or more requests to a node that ended in the same way. Times are in nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange {
    /// When they were sent, and why.
    pub stage: Stage,
    /// The node that they were sent to.
    pub node: Node,
    /// The node that handled them, if it is another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub responder: Option<Node>,
    /// The operation's function; `None` for a probe that is not in the history.
    pub f: Option<String>,
    /// The index among the operation's equivalent requests.
    pub variant: usize,
    /// For a final read: whether its result can be no larger than one that was served before.
    pub is_known_size: bool,
    /// Whether the node denied the client's login, or throttled it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_refused: bool,
    /// Whether the node rejected it without blaming itself, in a protocol without status codes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_declined: bool,
    /// Whether the protocol is known to have no status codes like HTTP's, so that a number in the error is none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_status: bool,
    /// How they ended.
    pub ending: Ending,
    /// Whether the node responded.
    pub contact: Contact,
    /// The error of the last one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// How many there were.
    pub count: u64,
    /// When the first one ended.
    pub first_at: u64,
    /// When the last one ended.
    pub last_at: u64,
    /// The lowest latency.
    pub fastest_ns: u64,
}

impl Exchange {
    /// Whether the node is known to have responded.
    pub fn has_response(&self) -> bool {
        matches!(self.contact, Contact::Responded | Contact::Busy)
    }

    /// When the last one was sent, at the latest.
    pub fn sent_at(&self) -> u64 {
        self.last_at - self.fastest_ns
    }

    /// Whether it ended too soon to be a timeout.
    pub fn is_prompt(&self) -> bool {
        self.fastest_ns < PROMPT_NS
    }

    /// Whether it is an error that the node may have sent.
    pub fn may_be_rejection(&self) -> bool {
        self.ending != Ending::Ok && (self.has_response() || self.contact == Contact::NotStated)
    }

    /// Whether it is an error that the node probably sent.
    pub fn is_likely_rejection(&self) -> bool {
        self.may_be_rejection() && (self.has_response() || self.is_prompt())
    }

    /// Whether it has the same function and equivalent request as `other`.
    pub fn is_same_request(&self, other: &Exchange) -> bool {
        self.variant == other.variant && self.f == other.f
    }

    /// Whether it took about as long as `other`, or less.
    fn is_as_fast_as(&self, other: &Exchange) -> bool {
        self.fastest_ns.saturating_sub(50 * MS) / 3 <= other.fastest_ns
    }

    /// The part of the error that identifies it. A client library may begin all its errors alike, so the whole text counts
    /// unless it is known to be a response.
    fn error_start(&self) -> Vec<&str> {
        let words = self.error.split_whitespace();
        if !self.has_response() {
            return words.collect();
        }
        // A JSON body may have been truncated, so it is not parsed.
        let parts = Vec::from_iter(self.error.split('"'));
        let messages = parts.windows(3).filter(|field| {
            field[1].trim() == ":"
                && MESSAGE_FIELDS
                    .iter()
                    .any(|name| field[0].to_lowercase().contains(name))
        });
        let starts = Vec::from_iter(
            messages.flat_map(|field| field[2].split_whitespace().take(IDENTIFYING_WORDS - 1)),
        );
        match starts.is_empty() {
            true => words.take(IDENTIFYING_WORDS).collect(),
            false => parts[0].split_whitespace().chain(starts).collect(),
        }
    }

    /// The status code that its error begins with.
    pub fn status(&self) -> Option<u16> {
        let status = self.error_words().find_map(|word| word.parse().ok());
        status.filter(|_| !self.lacks_status)
    }

    /// Whether the node responded with an error whose status or code does not blame the server.
    pub fn has_rejection_status(&self) -> bool {
        let is_rejection = |status| (200..500).contains(&status) && status != REQUEST_TIMEOUT;
        self.has_response() && (self.is_declined || self.status().is_some_and(is_rejection))
    }

    /// Whether the node reported an error of its own that is neither temporary nor classified by the file, such as HTTP's 500.
    pub fn is_server_error(&self) -> bool {
        self.may_be_server_error() && self.status().is_some() && !self.is_declined
    }

    /// The same, or such an error without a status code.
    pub fn may_be_server_error(&self) -> bool {
        self.ending == Ending::Info
            && self.contact == Contact::Responded
            && self.status().is_none_or(|status| status >= 500)
    }

    /// Whether it is an error that is neither declared nor temporary.
    pub fn is_unexplained_error(&self) -> bool {
        self.ending == Ending::Info && self.contact != Contact::Busy && !self.is_refused
    }

    /// Whether the node served it. A failed precondition is a result too.
    pub fn is_served(&self) -> bool {
        matches!(self.ending, Ending::Ok | Ending::Mismatch)
    }

    /// Its words, with a leading status code but without names, addresses and other numbers.
    fn error_words(&self) -> impl Iterator<Item = &str> {
        let words = self.error_start().into_iter().enumerate();
        words.flat_map(|(index, word)| {
            let word = word.trim_matches(|letter: char| !letter.is_alphanumeric());
            let is_status = index < IDENTIFYING_WORDS && word.len() == 3 && word.parse::<u16>().is_ok();
            let parts = word.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
            parts.filter(move |part| is_status || !part.is_empty() && !part.contains(char::is_numeric))
        })
    }

    /// Whether it has the error of `other`. One of two definite failures may add a hint, such as the leader's name.
    fn has_error_of(&self, other: &Exchange) -> bool {
        let mut pairs = self.error_words().zip(other.error_words()).peekable();
        self.error_words().eq(other.error_words())
            || self.ending == Ending::Fail && pairs.peek().is_some() && pairs.all(|(a, b)| a == b)
    }

    /// Whether it ended like `other`, apart from its message and its latency.
    pub fn has_status_of(&self, other: &Exchange) -> bool {
        (self.ending, self.contact, self.status()) == (other.ending, other.contact, other.status())
    }

    /// Whether it is a rejection that differs from `other` at most in its message.
    fn has_form_of(&self, other: &Exchange) -> bool {
        self.may_be_rejection()
            && self.has_status_of(other)
            && (self.has_response() || self.is_as_fast_as(other))
    }

    /// The same, where the first word stands for a missing status code.
    pub fn has_code_of(&self, other: &Exchange) -> bool {
        self.has_form_of(other)
            && (self.status().is_some() || self.error_words().next() == other.error_words().next())
    }

    /// Whether it is the same rejection as `other`.
    pub fn repeats(&self, other: &Exchange) -> bool {
        self.has_form_of(other) && self.has_error_of(other)
    }
}

/// The requests of a run. Of a system without a system file, only the last write is recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Requests {
    /// Every request, with equal ones counted together.
    pub exchanges: Vec<Exchange>,
    /// Whether some nodes rejected the probe at the start, and all never served it at the same time.
    pub followers_reject: bool,
    /// The functions that all nodes served at the same time, each with the index of its request. Reads of absent keys do not count.
    pub served_everywhere: BTreeSet<(String, usize)>,
    /// The rejections that a node gave before any fault, and before it had served such a request. One of each form.
    pub early_rejections: Vec<Exchange>,
    /// The final reads that last failed at a node, and not as at a healthy follower, each with the time of its first failure.
    pub failing_reads: BTreeMap<Node, BTreeMap<String, u64>>,
    /// The nodes that kept responding to writes at the end with a server error that no healthy follower gave, with that error.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failing_writes: BTreeMap<Node, String>,
    /// The nodes that kept failing a function which other nodes serve, and did not serve it again, with it and the error.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stopped_serving: BTreeMap<Node, (String, String)>,
    /// The functions that got an unreadable response which no fault explains.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unreadable_without_fault: BTreeSet<String>,
    /// By function and node: how many requests were served before any fault, and how many there were.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub before_faults: BTreeMap<String, BTreeMap<Node, (u64, u64)>>,
}

impl Requests {
    /// Records one request.
    pub fn record(&mut self, new: Exchange) {
        let key = |one: &Exchange| {
            (
                one.node,
                one.responder,
                one.ending,
                one.contact,
                one.is_known_size,
                one.is_refused,
                one.is_declined,
            )
        };
        // The history has the errors of the main phase.
        let ignores_text = new.stage == Stage::Main || self.of(new.stage).count() >= MAX_ENTRIES;
        let known = self.exchanges.iter_mut().find(|old| {
            old.stage == new.stage
                && key(old) == key(&new)
                && old.is_same_request(&new)
                && (ignores_text || old.error_words().eq(new.error_words()))
        });
        let Some(old) = known else {
            return self.exchanges.push(new);
        };
        old.count += new.count;
        old.fastest_ns = old.fastest_ns.min(new.fastest_ns);
        (old.last_at, old.error) = (new.last_at, new.error);
    }

    /// Whether a node rejects a request at once, has done so only since it was down, and no node has served it since.
    /// A quota would be reached at another time.
    pub(crate) fn stopped_at_restart(&self, error: &Exchange) -> bool {
        let same = self.exchanges.iter().filter(|one| one.is_same_request(error));
        let served_at = same
            .clone()
            .filter(|one| one.is_served())
            .map(|one| one.last_at)
            .max();
        let mut failed = same.filter(|one| one.node == error.node && !one.is_served() && one.is_prompt());
        let rejected_at = failed
            .clone()
            .filter(|one| one.contact == Contact::Responded)
            .map(|one| one.first_at)
            .min();
        error.contact == Contact::Responded
            && error.is_prompt()
            && failed.any(|one| {
                one.contact == Contact::NoResponse
                    && served_at < Some(one.last_at)
                    && Some(one.last_at) < rejected_at
            })
    }

    /// The requests of a stage.
    pub fn of(&self, stage: Stage) -> impl Iterator<Item = &Exchange> + Clone {
        self.exchanges.iter().filter(move |one| one.stage == stage)
    }

    /// The requests of a stage that succeeded.
    pub fn successes(&self, stage: Stage) -> impl Iterator<Item = &Exchange> + Clone {
        self.of(stage).filter(|one| one.ending == Ending::Ok)
    }

    /// The requests of the main phase.
    pub(crate) fn earlier(&self) -> impl Iterator<Item = &Exchange> + Clone {
        self.of(Stage::Healthy).chain(self.of(Stage::Main))
    }

    /// The requests that succeeded in the main phase.
    pub fn earlier_successes(&self) -> impl Iterator<Item = &Exchange> {
        self.successes(Stage::Healthy).chain(self.successes(Stage::Main))
    }

    /// The last request of a stage at a node.
    pub fn last(&self, stage: Stage, node: Node) -> Option<&Exchange> {
        self.of(stage)
            .filter(|one| one.node == node)
            .max_by_key(|one| one.last_at)
    }

    /// The share of a function's requests that the best node served, before the faults or in the whole main phase.
    pub fn earlier_share(&self, f: &str) -> f64 {
        let nodes = BTreeSet::from_iter(self.earlier().map(|one| one.node));
        let shares = nodes.into_iter().map(|node| self.earlier_share_at(f, node));
        shares.fold(0.0, f64::max)
    }

    /// The same for one node. It errs on the low side if there were few requests.
    fn earlier_share_at(&self, f: &str, node: Node) -> f64 {
        let own = self
            .earlier()
            .filter(|one| one.node == node && one.f.as_deref() == Some(f));
        let in_main = own.fold((0, 0), |(served, all), one| {
            (served + one.count * u64::from(one.is_served()), all + one.count)
        });
        let before_faults = self.before_faults.get(f).and_then(|nodes| nodes.get(&node));
        let counts = before_faults.into_iter().chain([&in_main]);
        let shares = counts.map(|(served, all)| *served as f64 / (*all + 2) as f64);
        shares.fold(0.0, f64::max)
    }

    /// The share that a node has to keep. It may always have failed more often than the other `nodes`. If it served nothing in the
    /// main phase and they all serve such requests, it needs their lowest share.
    pub fn expected_share_at(&self, f: &str, node: Node, nodes: &[Node]) -> f64 {
        let mut others = nodes.iter().copied().filter(|other| *other != node);
        let shares = others.clone().map(|other| self.earlier_share_at(f, other));
        let lowest = shares.filter(|share| *share > 0.0).reduce(f64::min);
        match self.earlier_share_at(f, node) {
            0.0 if others.all(|other| self.has_served(f, other)) => lowest.unwrap_or(0.0),
            share => share,
        }
    }

    fn has_served(&self, f: &str, node: Node) -> bool {
        let mut served = self
            .exchanges
            .iter()
            .filter(|one| one.f.as_deref() == Some(f) && one.is_served());
        served.any(|one| one.node == node || one.responder == Some(node))
    }

    /// Whether the file describes this rejection, and its node has never served such a request.
    pub fn is_declared_role(&self, error: &Exchange) -> bool {
        error.ending == Ending::Fail
            && error.may_be_rejection()
            && error.f.as_ref().is_some_and(|f| !self.has_served(f, error.node))
    }

    /// Counts a request from before any fault.
    pub fn count_early(&mut self, new: &Exchange) {
        if let Some(f) = &new.f {
            let nodes = self.before_faults.entry(f.clone()).or_default();
            let (served, all) = nodes.entry(new.node).or_default();
            (*served, *all) = (*served + u64::from(new.is_served()), *all + 1);
        }
    }

    /// Adds a request from before any fault to the early rejections, if it is one.
    pub fn note_early(&mut self, new: &Exchange) {
        let is_new = matches!(new.ending, Ending::Fail | Ending::Info)
            && new.is_likely_rejection()
            && !self
                .earlier_successes()
                .any(|old| old.node == new.node && old.is_same_request(new))
            && !self.is_early_rejection(new);
        self.early_rejections.extend(is_new.then(|| new.clone()));
    }

    fn is_early_rejection(&self, request: &Exchange) -> bool {
        self.early_rejections
            .iter()
            .any(|early| request.is_same_request(early) && request.has_form_of(early))
    }

    /// Whether the main phase got such a response to the same request, and it is no server error.
    pub fn was_rejected_before(&self, rejection: &Exchange) -> bool {
        let mut same = self.earlier().filter(|one| one.is_same_request(rejection));
        rejection.contact == Contact::Responded
            && !rejection.may_be_server_error()
            && same.any(|one| rejection.has_code_of(one))
    }

    /// The probes that a healthy cluster rejected, if its followers do that.
    pub fn rejections_of_followers(&self) -> impl Iterator<Item = &Exchange> + Clone {
        self.of(Stage::Healthy)
            .filter(|one| self.followers_reject && one.f.is_none() && !one.is_served())
    }

    /// Whether the file classifies this rejection, and a healthy follower gave it.
    pub(crate) fn is_followers(&self, rejection: &Exchange) -> bool {
        let early = self.early_rejections.iter().filter(|early| {
            let mut successes = self.earlier_successes();
            successes.any(|one| {
                one.node != early.node && one.is_same_request(early) && one.last_at > early.last_at
            })
        });
        let mut healthy = self.rejections_of_followers().chain(early);
        rejection.ending == Ending::Fail && healthy.any(|one| rejection.repeats(one))
    }

    /// Whether a final read failed as it would at a healthy follower.
    pub fn is_rejected_when_healthy(&self, read: &Exchange) -> bool {
        let probe = self
            .last(Stage::Control, read.node)
            .filter(|_| self.followers_reject);
        let is_familiar = self
            .of(Stage::Healthy)
            .chain(probe)
            .any(|other| read.repeats(other));
        if !self.was_served_everywhere(read) {
            // The node's probes show its current rejection. Without them, the message may have changed with the leader.
            let rejects_probes = self
                .last(Stage::Recovery, read.node)
                .is_some_and(|one| one.f.is_none() && one.may_be_rejection());
            return is_familiar || !rejects_probes && self.is_early_rejection(read);
        }
        // Its followers serve some keys only. This one has to show that it still does.
        self.followers_reject
            && is_familiar
            && self.successes(Stage::FinalRead).any(|one| one.node == read.node)
    }

    /// Whether all nodes served this request at the same time.
    pub fn was_served_everywhere(&self, request: &Exchange) -> bool {
        let mut served = self.served_everywhere.iter();
        served.any(|(f, variant)| request.f.as_ref() == Some(f) && request.variant == *variant)
    }

    /// Whether all nodes served some request of this function at the same time, in a cluster without rejecting followers.
    pub fn needs_no_leader(&self, f: &str) -> bool {
        !self.followers_reject && self.served_everywhere.iter().any(|(other, _)| other == f)
    }

    /// Whether a node rejected its last probe while another one served, in a cluster whose followers do that.
    pub fn may_be_follower(&self, node: Node) -> bool {
        self.followers_reject
            && self.successes(Stage::Recovery).next().is_some()
            && self
                .last(Stage::Recovery, node)
                .is_some_and(Exchange::may_be_rejection)
    }

    /// Whether that rejection shows that the node works. An error that is not known to be a response needs two signs.
    pub fn is_healthy_follower(&self, node: Node, passed_ready_check: bool) -> bool {
        let Some(probe) = self
            .last(Stage::Recovery, node)
            .filter(|_| self.may_be_follower(node))
        else {
            return false;
        };
        let is_familiar = self.of(Stage::Healthy).any(|healthy| probe.repeats(healthy));
        if probe.has_response() {
            // The file's own rule says that both are rejections.
            let is_declared = probe.ending == Ending::Fail
                && self.of(Stage::Healthy).any(|healthy| probe.has_form_of(healthy));
            return is_familiar || is_declared || passed_ready_check && self.may_name_new_leader(probe);
        }
        let successes = self.exchanges.iter().filter(|one| one.ending == Ending::Ok);
        let is_quick = successes
            .min_by_key(|one| one.fastest_ns)
            .is_some_and(|best| probe.is_as_fast_as(best));
        // A refused connection is quick too, and `ready` may use another port.
        (is_familiar || self.has_new_hint(probe)) && (passed_ready_check || is_quick)
    }

    /// Whether a rejection differs from a healthy one only in its message, the leader has changed, and all followers agree on it.
    fn may_name_new_leader(&self, probe: &Exchange) -> bool {
        let healthy = || self.of(Stage::Healthy).filter(|one| one.f.is_none());
        let was_follower =
            |leader: &Exchange| healthy().any(|one| one.node == leader.node && !one.is_served());
        let others = self
            .of(Stage::Recovery)
            .filter_map(|one| self.last(Stage::Recovery, one.node));
        healthy().any(|other| probe.has_form_of(other))
            && self.successes(Stage::Recovery).any(was_follower)
            && others
                .filter(|other| other.has_form_of(probe))
                .all(|other| probe.repeats(other))
    }

    /// Whether a definite failure begins like a healthy rejection, and another node gives it too, as after a change of leader.
    fn has_new_hint(&self, probe: &Exchange) -> bool {
        let begins_like = |other: &Exchange| {
            probe.has_form_of(other)
                && probe
                    .error_words()
                    .take(IDENTIFYING_WORDS)
                    .eq(other.error_words().take(IDENTIFYING_WORDS))
        };
        let others = self.of(Stage::Recovery).filter(|other| other.node != probe.node);
        probe.ending == Ending::Fail
            && self.of(Stage::Healthy).any(begins_like)
            && others
                .filter_map(|other| self.last(Stage::Recovery, other.node))
                .any(|other| probe.repeats(other))
    }
}
