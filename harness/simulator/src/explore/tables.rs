//! The interned components of states, and the memoised transitions between them.
//!
//! **Symmetry without renaming.** Permuting the nodes maps a run of a symmetric system to another run. The image of a
//! node's state is therefore not built by replacing node names: it is the state that the permuted node reaches by the
//! permuted events, and is computed along with the original. Symmetry is verified, not assumed: for every computed
//! step, the step of the image is compared with the image of the step. A system that treats nodes differently is
//! reported as [`Asymmetric`].

use std::fmt::Write;
use std::rc::Rc;

use perjury_systems::invariants::InvariantViolation;
use perjury_systems::replica::NodeId;
use perjury_systems::vec_map::VecMap;
use rustc_hash::FxHashMap;

use super::bounds::Resource;
use super::checks::Checked;
use super::clients::{ClientEvent, ClientResult, ClientStates};
use super::event::NodeEvent;
use super::interner::TextInterner;
use super::machine::{ExploreConfig, ExploredNode, MachineInput, ReplicaSnapshot, StepResult};
use super::slices::SliceInterner;
use super::symmetry::Symmetry;
use super::system::{Explored, TimerPurpose};

pub(super) const MAX_NODES: usize = 5;
pub(super) const NONE: u32 = u32::MAX;

/// The system does not treat its nodes alike.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Asymmetric(pub(super) String);

/// The part of a node's state that every step looks at.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeSummary {
    /// The smallest ID among its images, which identifies its orbit.
    pub(super) orbit: u32,
    /// The ID of the part of its history that checks of other nodes use.
    pub(super) seen: u32,
    /// The ID of its list of enabled timers.
    timers: u32,
    /// Writes that are not durable.
    pub(super) unsynced: u16,
    pub(super) node: u16,
}

/// A message in flight.
#[derive(Debug)]
pub(super) struct SentMessage<M> {
    pub(super) from: u8,
    pub(super) message: M,
}

/// The outcome of an event at a node in a state.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeTransition {
    pub(super) local: u32,
    pub(super) what: u32,
    pub(super) next: u32,
    /// Per receiver: the ID of the list of sent messages.
    pub(super) sent: [u32; MAX_NODES],
    /// The ID of the list of client events.
    pub(super) seen: u32,
    /// The index of a per-node invariant violation plus one, or 0 for none.
    pub(super) invariant_violation: u32,
    /// The event has no effect.
    pub(super) is_noop: bool,
    /// The step must be checked against the cluster history.
    pub(super) shared: bool,
    /// That check also needs the other nodes' histories.
    pub(super) around: bool,
}

pub(super) struct TransitionTables<R: Explored> {
    pub(super) world: ExploreConfig,
    pub(super) nodes: usize,
    pub(super) symmetry: Symmetry,
    pub(super) clients: ClientStates,
    /// Whether transitions are memoised.
    pub(super) memo: bool,

    pub(super) locals: Vec<NodeSummary>,
    pub(super) machines: Vec<ExploredNode<R>>,
    local_numbers: TextInterner,
    local_images: Vec<u32>,
    seen_numbers: TextInterner,

    pub(super) messages: Vec<SentMessage<R::Message>>,
    message_numbers: TextInterner,
    message_images: Vec<u32>,

    timers: VecMap<R::Timer, u32>,
    timer_lists: Vec<Vec<(u32, Resource)>>,
    pub(super) inboxes: SliceInterner,
    inbox_images: Vec<u32>,
    lists: SliceInterner,

    pub(super) outcomes: Vec<NodeTransition>,
    outcome_of: FxHashMap<u64, u32>,
    inbox_after: FxHashMap<u64, u32>,
    seen: Vec<Vec<ClientEvent>>,
    clients_after: FxHashMap<u64, u32>,

    pub(super) shared: Vec<R::Shared>,
    pub(super) shared_numbers: TextInterner,
    pub(super) shared_images: Vec<u32>,
    /// Check results by cluster history and transition. `shared_around` is also keyed by the nodes' histories.
    pub(super) shared_after: FxHashMap<u64, Checked>,
    pub(super) shared_around: FxHashMap<(u32, u32, [u32; MAX_NODES]), Checked>,
    /// The snapshots of recently checked steps.
    pub(super) recent: FxHashMap<u64, Rc<[ReplicaSnapshot<R>]>>,
    pub(super) invariant_violations: Vec<InvariantViolation>,
}

pub(super) fn pair(one: u32, other: u32) -> u64 {
    u64::from(one) << 32 | u64::from(other)
}

pub(super) fn node_id(node: usize) -> NodeId {
    NodeId(node as u16 + 1)
}

impl<R: Explored> TransitionTables<R> {
    pub(super) fn new(world: ExploreConfig, symmetry: bool, memo: bool) -> Self {
        let nodes = usize::from(world.bounds.nodes);
        let symmetry = Symmetry::new(nodes, symmetry);
        TransitionTables {
            nodes,
            clients: ClientStates::new(&world.bounds.operations),
            memo,
            locals: Vec::new(),
            machines: Vec::new(),
            local_numbers: TextInterner::default(),
            local_images: Vec::new(),
            seen_numbers: TextInterner::default(),
            messages: Vec::new(),
            message_numbers: TextInterner::default(),
            message_images: Vec::new(),
            timers: VecMap::new(),
            timer_lists: Vec::new(),
            inboxes: SliceInterner::new(),
            inbox_images: vec![NONE; symmetry.len()],
            lists: SliceInterner::new(),
            outcomes: Vec::new(),
            outcome_of: FxHashMap::default(),
            inbox_after: FxHashMap::default(),
            seen: vec![Vec::new()],
            clients_after: FxHashMap::default(),
            shared: Vec::new(),
            shared_numbers: TextInterner::default(),
            shared_images: Vec::new(),
            shared_after: FxHashMap::default(),
            shared_around: FxHashMap::default(),
            recent: FxHashMap::default(),
            invariant_violations: Vec::new(),
            symmetry,
            world,
        }
    }

    /// The image of a node's state.
    #[inline]
    pub(super) fn local_image(&self, local: u32, permutation: usize) -> u32 {
        self.local_images[local as usize * self.symmetry.len() + permutation]
    }

    /// A node's enabled timers, each with the bound that it consumes.
    #[inline]
    pub(super) fn enabled_timers(&self, local: u32) -> &[(u32, Resource)] {
        &self.timer_lists[self.locals[local as usize].timers as usize]
    }

    /// The image of an inbox.
    #[inline]
    pub(super) fn inbox_image(&mut self, inbox: u32, permutation: usize) -> u32 {
        let at = inbox as usize * self.symmetry.len() + permutation;
        if permutation == 0 || inbox == 0 {
            return inbox;
        }
        if self.inbox_images[at] == NONE {
            let count = self.symmetry.len();
            let image = |message: &u32| self.message_images[*message as usize * count + permutation];
            let images = self.inboxes.get(inbox).iter().map(image).collect();
            self.inbox_images[at] = self.inbox_number(images);
        }
        self.inbox_images[at]
    }

    /// The image of a cluster history.
    #[inline]
    pub(super) fn shared_image(&self, shared: u32, permutation: usize) -> u32 {
        self.shared_images[shared as usize * self.symmetry.len() + permutation]
    }

    /// An outcome by its number.
    #[inline]
    pub(super) fn outcome(&self, number: u32) -> &NodeTransition {
        &self.outcomes[number as usize]
    }

    /// Starts all nodes and returns the ID of each one's transition.
    pub(super) fn boot_all(&mut self) -> Result<Vec<u32>, Asymmetric> {
        let mut boots = vec![NONE; self.nodes];
        for node in 0..self.nodes {
            if boots[node] != NONE {
                continue;
            }
            let images: Vec<usize> = (0..self.symmetry.len())
                .map(|one| self.symmetry.image(one, node))
                .collect();
            let steps = images
                .iter()
                .map(|image| ExploredNode::boot(&self.world, node_id(*image)))
                .collect();
            let first = self.admit_step((NONE, NodeEvent::Sync), &images, steps)?;
            for (permutation, image) in images.into_iter().enumerate() {
                boots[image] = first + permutation as u32;
            }
        }
        Ok(boots)
    }

    /// The ID of the transition that an event causes in a node state.
    #[inline]
    pub(super) fn successor_of(&mut self, local: u32, what: NodeEvent) -> Result<u32, Asymmetric> {
        if self.memo
            && let Some(known) = self.outcome_of.get(&pair(local, what.number()))
        {
            return Ok(*known);
        }
        self.compute(local, what)
    }

    fn compute(&mut self, local: u32, what: NodeEvent) -> Result<u32, Asymmetric> {
        let node = usize::from(self.locals[local as usize].node);
        let mut images = Vec::with_capacity(self.symmetry.len());
        let mut steps = Vec::with_capacity(self.symmetry.len());
        for permutation in 0..self.symmetry.len() {
            let image = self.local_image(local, permutation);
            let what = self.image_of(what, permutation);
            images.push(self.symmetry.image(permutation, node));
            steps.push(self.step(image, what));
        }
        self.admit_step((local, what), &images, steps)
    }

    pub(super) fn image_of(&self, what: NodeEvent, permutation: usize) -> NodeEvent {
        match what {
            NodeEvent::Message(message) => {
                NodeEvent::Message(self.message_images[message as usize * self.symmetry.len() + permutation])
            }
            other => other,
        }
    }

    pub(super) fn to_input(&self, what: NodeEvent) -> MachineInput<R> {
        match what {
            NodeEvent::Message(message) => {
                let sent = &self.messages[message as usize];
                MachineInput::Message(node_id(usize::from(sent.from)), sent.message.clone())
            }
            NodeEvent::Timer(timer) => {
                let found = self.timers.iter().find(|(_, number)| **number == timer);
                MachineInput::Timer(*found.expect("it was numbered").0)
            }
            NodeEvent::Request(operation, attempt) => {
                let (id, request) = self.clients.build_request(operation as usize, attempt);
                MachineInput::Request(id, request)
            }
            NodeEvent::Sync => MachineInput::Sync,
            NodeEvent::Crash(kept) => MachineInput::Crash(kept as usize),
        }
    }

    /// Runs the replica code for an event.
    pub(super) fn step(&self, local: u32, what: NodeEvent) -> StepResult<R> {
        let me = node_id(usize::from(self.locals[local as usize].node));
        self.machines[local as usize].step(&self.world, me, self.to_input(what))
    }

    /// Interns a step and its images, and verifies their symmetry. `nodes` has the node of each image. Returns the ID
    /// of the first transition; its images have the following IDs.
    fn admit_step(
        &mut self,
        (local, what): (u32, NodeEvent),
        nodes: &[usize],
        steps: Vec<StepResult<R>>,
    ) -> Result<u32, Asymmetric> {
        let mut seen = Vec::new();
        if let NodeEvent::Request(operation, _) = what {
            seen.push(ClientEvent::Sent(operation as usize));
        }
        let answers = |step: &StepResult<R>| -> Vec<ClientEvent> {
            let responses = step.answers.iter().cloned();
            responses
                .filter_map(|(id, response)| self.clients.result_of(id, response))
                .collect()
        };
        let answered = answers(&steps[0]);
        if steps.iter().any(|step| answers(step) != answered) {
            return Err(Asymmetric("nodes respond differently to the same request".into()));
        }
        let refused =
            matches!(answered[..], [ClientEvent::Answered(_, ClientResult::Refused)]) && !seen.is_empty();
        seen.extend(answered);
        let seen = self.seen_number(seen);
        let sent = self.admit_messages(nodes, &steps)?;
        let first = self.outcomes.len() as u32;
        let mut nexts = Vec::with_capacity(steps.len());
        for (permutation, step) in steps.into_iter().enumerate() {
            let silent = step.snapshots.is_empty();
            let around = step
                .snapshots
                .iter()
                .any(|snapshot| R::looks_around(&snapshot.traces));
            let invariant_violation = step.invariant_violation.map_or(0, |invariant_violation| {
                self.invariant_violations.push(invariant_violation);
                self.invariant_violations.len() as u32
            });
            let next = self.local_number(nodes[permutation], step.machine);
            nexts.push(next);
            let (local, what) = match local {
                NONE => (NONE, what),
                local => (
                    self.local_image(local, permutation),
                    self.image_of(what, permutation),
                ),
            };
            let unchanged =
                next == local && sent[permutation].iter().all(|list| *list == 0) && invariant_violation == 0;
            if self.memo && local != NONE {
                let number = self.outcomes.len() as u32;
                self.outcome_of.insert(pair(local, what.number()), number);
            }
            self.outcomes.push(NodeTransition {
                local,
                what: what.number(),
                next,
                sent: sent[permutation],
                seen,
                invariant_violation,
                is_noop: unchanged && (refused || silent && seen == 0),
                shared: !silent,
                around,
            });
        }
        self.link_images(&nexts, |tables| &mut tables.local_images, "a node's state")?;
        for next in &nexts {
            let images = (0..self.symmetry.len()).map(|one| self.local_image(*next, one));
            self.locals[*next as usize].orbit = images.min().unwrap_or(*next);
        }
        Ok(first)
    }

    /// Interns the sent messages. Returns a list ID per image and receiver.
    fn admit_messages(
        &mut self,
        nodes: &[usize],
        steps: &[StepResult<R>],
    ) -> Result<Vec<[u32; MAX_NODES]>, Asymmetric> {
        let mut lists = vec![[0; MAX_NODES]; steps.len()];
        for to in 0..self.nodes {
            let mut numbers: Vec<Vec<u32>> = Vec::with_capacity(steps.len());
            for (permutation, step) in steps.iter().enumerate() {
                let image = self.symmetry.image(permutation, to);
                let to_it = step.sent.iter().filter(|(to, _)| *to == node_id(image));
                let sent: Vec<R::Message> = to_it.map(|(_, message)| message.clone()).collect();
                let from = nodes[permutation];
                numbers.push(
                    sent.into_iter()
                        .map(|message| self.message_number(from, image, message))
                        .collect(),
                );
            }
            if numbers.iter().any(|list| list.len() != numbers[0].len()) {
                return Err(Asymmetric("nodes send different numbers of messages".into()));
            }
            for place in 0..numbers[0].len() {
                let images: Vec<u32> = numbers.iter().map(|list| list[place]).collect();
                self.link_images(&images, |tables| &mut tables.message_images, "a message")?;
            }
            for (permutation, mut list) in numbers.into_iter().enumerate() {
                list.sort_unstable();
                let image = self.symmetry.image(permutation, to);
                lists[permutation][image] = self.lists.intern(&list);
            }
        }
        Ok(lists)
    }

    /// Records that `ids[p]` is the image of `ids[0]` under permutation `p`, and derives the other images by
    /// composition.
    pub(super) fn link_images(
        &mut self,
        ids: &[u32],
        images: impl Fn(&mut Self) -> &mut Vec<u32>,
        name: &str,
    ) -> Result<(), Asymmetric> {
        let count = self.symmetry.len();
        for (before, original) in ids.iter().enumerate() {
            for after in 0..count {
                let image = ids[self.symmetry.compose(after, before)];
                let known = &mut images(self)[*original as usize * count + after];
                if *known != NONE && *known != image {
                    return Err(Asymmetric(format!(
                        "{name} has two images under one renaming of the nodes"
                    )));
                }
                *known = image;
            }
        }
        Ok(())
    }

    fn local_number(&mut self, node: usize, machine: ExploredNode<R>) -> u32 {
        let next = self.locals.len() as u32;
        let bounds = &self.world.bounds;
        let number = self
            .local_numbers
            .intern(next, |out| machine.write_state(bounds, out));
        if number != next {
            return number;
        }
        let mut timers = Vec::new();
        for (timer, pace) in machine.timers() {
            let fresh = self.timers.len() as u32;
            let spent = match pace {
                TimerPurpose::Election => Resource::Elections,
                TimerPurpose::Heartbeat => Resource::Heartbeats,
            };
            timers.push((*self.timers.entry(timer).or_insert(fresh), spent));
        }
        let list = self.timer_lists.iter().position(|list| *list == timers);
        let list = list.unwrap_or_else(|| {
            self.timer_lists.push(timers);
            self.timer_lists.len() - 1
        });
        let seen = self.seen_numbers.len() as u32;
        let seen = self
            .seen_numbers
            .intern(seen, |out| R::write_seen(&machine.own, out));
        self.locals.push(NodeSummary {
            node: node as u16,
            unsynced: machine.count_unsynced() as u16,
            timers: list as u32,
            orbit: next,
            seen,
        });
        self.machines.push(machine);
        self.local_images.extend((0..self.symmetry.len()).map(|_| NONE));
        next
    }

    fn message_number(&mut self, from: usize, to: usize, message: R::Message) -> u32 {
        let next = self.messages.len() as u32;
        let write = |out: &mut String| write!(out, "{from} {to} {message:?}");
        let number = self.message_numbers.intern(next, write);
        if number == next {
            self.messages.push(SentMessage {
                from: from as u8,
                message,
            });
            self.message_images.extend((0..self.symmetry.len()).map(|_| NONE));
        }
        number
    }

    fn seen_number(&mut self, seen: Vec<ClientEvent>) -> u32 {
        let known = self.seen.iter().position(|one| *one == seen);
        known.unwrap_or_else(|| {
            self.seen.push(seen);
            self.seen.len() - 1
        }) as u32
    }

    /// An inbox with one message removed.
    #[inline]
    pub(super) fn inbox_without(&mut self, inbox: u32, place: usize) -> u32 {
        let after = self.inboxes.without(inbox, place);
        self.room_for_images();
        after
    }

    /// An inbox with a list of messages added.
    #[inline]
    pub(super) fn inbox_with(&mut self, inbox: u32, list: u32) -> u32 {
        if list == 0 {
            return inbox;
        }
        let key = pair(inbox, list);
        if let Some(known) = self.inbox_after.get(&key) {
            return *known;
        }
        let mut all = self.inboxes.get(inbox).to_vec();
        all.extend_from_slice(self.lists.get(list));
        let after = self.inbox_number(all);
        self.inbox_after.insert(key, after);
        after
    }

    fn inbox_number(&mut self, mut list: Vec<u32>) -> u32 {
        list.sort_unstable();
        let number = self.inboxes.intern(&list);
        self.room_for_images();
        number
    }

    #[inline]
    fn room_for_images(&mut self) {
        let wanted = self.inboxes.len() * self.symmetry.len();
        if self.inbox_images.len() < wanted {
            self.inbox_images.resize(wanted, NONE);
        }
    }

    /// The clients' state after a list of client events.
    pub(super) fn clients_after(&mut self, clients: u32, seen: u32) -> u32 {
        if seen == 0 {
            return clients;
        }
        let key = pair(clients, seen);
        if let Some(known) = self.clients_after.get(&key) {
            return *known;
        }
        let after = self.clients.step(clients, &self.seen[seen as usize]);
        self.clients_after.insert(key, after);
        after
    }

    /// Computes an outcome again, to see what the node did.
    pub(super) fn recompute_step(&self, outcome: u32) -> StepResult<R> {
        let NodeTransition { local, what, .. } = self.outcomes[outcome as usize];
        self.step(local, NodeEvent::of(what))
    }

    /// A timer's name, in words.
    pub(super) fn timer_name(&self, what: NodeEvent) -> String {
        match self.to_input(what) {
            MachineInput::Timer(timer) => format!("the {timer:?} timer fires").replace("Timer::", ""),
            _ => String::new(),
        }
    }

    /// The number of distinct components of each kind.
    pub(super) fn counts(&self) -> super::DistinctCounts {
        super::DistinctCounts {
            nodes: self.locals.len(),
            messages: self.messages.len(),
            inboxes: self.inboxes.len(),
            steps: self.outcomes.len(),
            pasts: self.shared.len(),
            histories: self.clients.len(),
        }
    }

    /// Bytes allocated for the tables, without the heap data of node states, messages and histories.
    pub(super) fn bytes(&self) -> usize {
        let map = |capacity: usize, entry: usize| capacity * (entry + 1) * 8 / 7;
        self.inboxes.bytes()
            + self.lists.bytes()
            + 4 * (self.local_images.capacity()
                + self.message_images.capacity()
                + self.inbox_images.capacity()
                + self.shared_images.capacity())
            + self.local_numbers.bytes()
            + self.message_numbers.bytes()
            + self.shared_numbers.bytes()
            + self.locals.capacity() * size_of::<NodeSummary>()
            + self.machines.capacity() * size_of::<ExploredNode<R>>()
            + self.messages.capacity() * size_of::<SentMessage<R::Message>>()
            + self.shared.capacity() * size_of::<R::Shared>()
            + self.outcomes.capacity() * size_of::<NodeTransition>()
            + map(
                self.outcome_of.capacity() + self.inbox_after.capacity() + self.clients_after.capacity(),
                12,
            )
            + map(self.shared_after.capacity(), 12)
            + map(self.shared_around.capacity(), 40)
    }
}
