//! Recovery from durable state, and log compaction.

use super::doubts::Doubt;
use super::saga::RunningSaga;
use super::settings::{Scheme, Settings};
use super::types::{DecisionReason, Record, Trace, Tx};
use super::{Commit, Cx, DurableState, mutants};
use crate::replica::{Cluster, Durable, Lsn, NodeId};

impl Commit {
    pub(super) fn start(cluster: &Cluster, me: NodeId, durable: Durable<Record>, cx: &mut Cx) -> Self {
        let settings = Settings::parse(&cluster.settings).expect("the settings were validated");
        let (state, halted) = match replay(durable) {
            Ok(state) => (state, None),
            Err(reason) => (DurableState::default(), Some(reason)),
        };
        let mut node = Commit {
            me,
            coordinator: cluster.nodes[0],
            participants: cluster.nodes[1..].into(),
            rules: mutants::rules(settings.scheme, cluster.mutant.as_deref()),
            settings: settings.into(),
            state,
            number: 0,
            open: Default::default(),
            runs: Default::default(),
            later: Vec::new(),
            queue: Default::default(),
            announcements: Default::default(),
            retell_at: None,
            doubts: Default::default(),
            orders: Default::default(),
            last_published: 0,
            republish_at: None,
            books: None,
            closed: None,
            readers: Vec::new(),
            timer_at: None,
            records: 0,
        };
        cx.trace(Trace::Recovered {
            in_doubt: node.state.open_branches().map(|(tx, _)| tx).collect(),
            unfinished: node
                .state
                .log
                .keys()
                .chain(node.state.sagas.keys())
                .copied()
                .collect(),
        });
        if let Some(reason) = halted {
            cx.halt(reason);
            let reason = reason.to_owned();
            cx.trace(Trace::Halted { reason });
            return node;
        }
        if node.settings.isolates() {
            let open = node.state.open_branches();
            node.doubts = open.map(|(tx, _)| (tx, Doubt::after_restart(cx.now))).collect();
        }
        if me == node.coordinator {
            node.resume(cx);
        } else if node.has_broker() {
            // A new incarnation avoids reusing the IDs of orders lost in the crash.
            node.write(Record::Life(node.state.life + 1), cx);
            node.relay_next_event(false, cx);
        }
        node.plan(cx);
        node
    }

    /// Coordinator recovery: resends logged decisions and aborts undecided transactions. In 3PC it asks instead of
    /// aborting, because the participants may have decided without it.
    fn resume(&mut self, cx: &mut Cx) {
        let life = self.state.life + 1;
        self.write(Record::Life(life), cx);
        let logged: Vec<(Tx, _)> = self.state.log.clone().into_iter().collect();
        for (tx, logged) in logged {
            match logged.commit {
                Some(commit) => self.start_announcement(tx, commit, &logged.branches, cx.now),
                None if self.settings.scheme == Scheme::ThreePhase => {
                    self.doubts.insert(tx, Doubt::after_restart(cx.now));
                }
                None => {
                    cx.trace(Trace::Decided {
                        tx,
                        commit: false,
                        because: DecisionReason::Restart,
                    });
                    self.log_decision(tx, false, &logged.branches, cx);
                }
            }
        }
        if self.has_broker() {
            let halves = self.state.halves.keys();
            self.doubts = halves.map(|tx| (*tx, Doubt::after_restart(cx.now))).collect();
            return self.deliver(cx);
        }
        let sagas = self.state.sagas.keys();
        self.runs = sagas
            .map(|tx| (*tx, RunningSaga::after_restart(cx.now)))
            .collect();
    }

    /// Applies a record to the durable state and appends it to the log.
    pub(super) fn write(&mut self, record: Record, cx: &mut Cx) {
        self.state.apply(&record);
        cx.append(record);
        self.records += 1;
    }

    /// Takes a snapshot every `snapshot_every` records.
    pub(super) fn snapshot_when_due(&mut self, cx: &mut Cx) {
        let every = self.settings.snapshot_every;
        if every == 0 || self.records < every {
            return;
        }
        let Ok(bytes) = postcard::to_allocvec(&self.state) else {
            return;
        };
        self.records = 0;
        let at = cx.snapshot(bytes);
        cx.release(at, at);
    }
}

fn replay(durable: Durable<Record>) -> Result<DurableState, &'static str> {
    let (taken, mut state) = match durable.snapshot {
        Some((taken, bytes)) => {
            let state = postcard::from_bytes(&bytes).map_err(|_| "the snapshot cannot be read")?;
            (taken, state)
        }
        None => (Lsn(0), DurableState::default()),
    };
    // Skip records that the snapshot covers; they may not have been deleted yet.
    for (_, record) in durable.records.iter().filter(|(at, _)| *at > taken) {
        state.apply(record);
    }
    Ok(state)
}
