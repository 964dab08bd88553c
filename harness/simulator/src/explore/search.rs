//! The breadth-first search. The first violation that it finds has a shortest path.

use perjury_systems::replica::ConfigError;

use super::bounds::{Counters, DiskModel, Resource};
use super::event::NodeEvent;
use super::machine::ExploreConfig;
use super::symmetry::Symmetry;
use super::system::Explored;
use super::tables::{Asymmetric, MAX_NODES, TransitionTables};
use super::visited::VisitedStates;
use super::{BrokenProperty, Exploration, Limits};

const MAX_STATE_WORDS: usize = 2 * MAX_NODES + 2;

/// A cluster state as interned IDs: each node, each inbox, the cluster history, and then the `Counters`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct GlobalState {
    words: [u32; MAX_STATE_WORDS],
}

impl GlobalState {
    fn inbox(nodes: usize, node: usize) -> usize {
        nodes + node
    }

    fn shared_index(nodes: usize) -> usize {
        2 * nodes
    }

    fn counters_index(nodes: usize) -> usize {
        2 * nodes + 1
    }
}

/// One step from a state.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transition {
    /// The node that handles the event.
    pub(super) node: usize,
    /// The event.
    pub(super) what: NodeEvent,
    /// The message stays in flight as a duplicate.
    pub(super) redeliver: bool,
    pub(super) outcome: u32,
    /// The successor state, before canonicalisation.
    pub(super) next: GlobalState,
    hash: u64,
    /// The broken property.
    pub(super) broken: Option<BrokenProperty>,
}

/// Why the search ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SearchEnd {
    /// All states within the bounds were visited.
    Exhausted,
    /// The search reached its state or memory limit, or was interrupted.
    Stopped,
    /// A step from this state causes a violation.
    Broken(u32),
}

/// A search in progress.
pub(super) struct StateSearch<R: Explored> {
    pub(super) tables: TransitionTables<R>,
    pub(super) visited: VisitedStates,
    /// Transitions taken, including those to visited states.
    pub(super) steps: u64,
    /// The number of the first state of each depth.
    pub(super) depths: Vec<u32>,
    /// Ignore invariant violations.
    black_box: bool,
    /// A reused buffer for the transitions of the state being expanded.
    found: Vec<Transition>,
}

impl<R: Explored> StateSearch<R> {
    pub(super) fn new(world: ExploreConfig, exploration: &Exploration) -> Self {
        let tables = TransitionTables::new(world, exploration.symmetry, exploration.memo);
        StateSearch {
            visited: VisitedStates::new(2 * tables.nodes + 2),
            tables,
            steps: 0,
            depths: Vec::new(),
            black_box: exploration.black_box,
            found: Vec::new(),
        }
    }

    fn words(&self) -> usize {
        2 * self.tables.nodes + 2
    }

    /// The state in which all nodes have just started.
    fn initial_state(&mut self) -> Result<Result<GlobalState, u32>, Asymmetric> {
        let nodes = self.tables.nodes;
        let boots = self.tables.boot_all()?;
        let mut words = [0; MAX_STATE_WORDS];
        for (node, boot) in boots.iter().enumerate() {
            let outcome = *self.tables.outcome(*boot);
            words[node] = outcome.next;
            if outcome.invariant_violation > 0 {
                return Ok(Err(outcome.invariant_violation - 1));
            }
            for to in 0..nodes {
                let inbox = &mut words[GlobalState::inbox(nodes, to)];
                *inbox = self.tables.inbox_with(*inbox, outcome.sent[to]);
            }
        }
        match self.tables.initial_shared()? {
            Ok(shared) => words[GlobalState::shared_index(nodes)] = shared,
            Err(invariant_violation) => return Ok(Err(invariant_violation)),
        }
        Ok(Ok(GlobalState { words }))
    }

    /// Searches until it runs out of states, finds a violation or reaches a limit. Polls `stop` periodically.
    pub(super) fn walk(
        &mut self,
        limits: Limits,
        stop: &mut dyn FnMut(&Self) -> bool,
    ) -> Result<SearchEnd, Asymmetric> {
        let first = match self.initial_state()? {
            Ok(first) => self.canonical_state(&first),
            Err(_) => {
                return Err(Asymmetric(
                    "a node violates an invariant at its first start".into(),
                ));
            }
        };
        let words = self.words();
        let hash = VisitedStates::hash(&first.words[..words]);
        self.visited.insert(&first.words[..words], hash, 0);
        self.depths.push(0);
        let (mut number, mut deeper) = (0_u32, 1_usize);
        while (number as usize) < self.visited.len() {
            if number as usize == deeper {
                self.depths.push(number);
                deeper = self.visited.len();
            }
            if number.is_multiple_of(1 << 12)
                && (stop(self)
                    || self.visited.len() as u64 >= limits.states
                    || self.bytes() as u64 >= limits.bytes)
            {
                return Ok(SearchEnd::Stopped);
            }
            if self.expand(number)? {
                return Ok(SearchEnd::Broken(number));
            }
            number += 1;
        }
        Ok(SearchEnd::Exhausted)
    }

    /// Adds all successors of a state. Returns whether a transition causes a violation.
    fn expand(&mut self, number: u32) -> Result<bool, Asymmetric> {
        let state = self.state(number);
        let mut found = std::mem::take(&mut self.found);
        self.steps_from(&state, &mut found)?;
        self.steps += found.len() as u64;
        let words = self.words();
        let mut broken = false;
        for step in &mut found {
            broken |= step.broken.is_some();
            step.next = self.canonical_state(&step.next);
            step.hash = VisitedStates::hash(&step.next.words[..words]);
        }
        // Touch all slots first, so that their cache misses overlap.
        let near = found
            .iter()
            .fold(0, |near, step| near ^ self.visited.prefetch(step.hash));
        std::hint::black_box(near);
        let near = found
            .iter()
            .fold(0, |near, step| near ^ self.visited.touch_known(step.hash));
        std::hint::black_box(near);
        for step in &found {
            self.visited.insert(&step.next.words[..words], step.hash, number);
        }
        self.found = found;
        Ok(broken)
    }

    pub(super) fn state(&self, number: u32) -> GlobalState {
        let mut words = [0; MAX_STATE_WORDS];
        let known = self.visited.state(number);
        words[..known.len()].copy_from_slice(known);
        GlobalState { words }
    }

    /// Collects the transitions from a state, except no-ops.
    pub(super) fn steps_from(
        &mut self,
        state: &GlobalState,
        found: &mut Vec<Transition>,
    ) -> Result<(), Asymmetric> {
        found.clear();
        let nodes = self.tables.nodes;
        let counted = Counters(state.words[GlobalState::counters_index(nodes)]);
        for node in 0..nodes {
            let local = state.words[node];
            let inbox = state.words[GlobalState::inbox(nodes, node)];
            let mut last = None;
            for place in 0..self.tables.inboxes.get(inbox).len() {
                let message = self.tables.inboxes.get(inbox)[place];
                if last.replace(message) == Some(message) {
                    continue;
                }
                let rest = self.tables.inbox_without(inbox, place);
                let what = NodeEvent::Message(message);
                self.try_step(state, node, (what, rest), None, found)?;
                self.try_step(state, node, (what, inbox), Some(Resource::Duplicates), found)?;
            }
            for place in 0..self.tables.enabled_timers(local).len() {
                let (timer, spent) = self.tables.enabled_timers(local)[place];
                self.try_step(state, node, (NodeEvent::Timer(timer), inbox), Some(spent), found)?;
            }
            let unsynced = u32::from(self.tables.locals[local as usize].unsynced);
            if unsynced > 0 && self.tables.world.bounds.disk == DiskModel::Later {
                self.try_step(state, node, (NodeEvent::Sync, inbox), None, found)?;
            }
            if self.has_remaining(counted, Resource::Crashes) {
                for kept in 0..=unsynced {
                    self.try_step(
                        state,
                        node,
                        (NodeEvent::Crash(kept), inbox),
                        Some(Resource::Crashes),
                        found,
                    )?;
                }
            }
            for operation in 0..self.tables.clients.operations() {
                if let Some(attempts) = self.tables.clients.count_attempts(counted.clients(), operation) {
                    let again = (attempts > 0).then_some(Resource::Resends);
                    let what = NodeEvent::Request(operation as u32, attempts);
                    self.try_step(state, node, (what, inbox), again, found)?;
                }
            }
        }
        Ok(())
    }

    fn has_remaining(&self, counted: Counters, spent: Resource) -> bool {
        counted.spent(spent) < self.tables.world.bounds.limit_of(spent)
    }

    /// Adds a transition unless it exceeds the bounds or is a no-op. `inbox` is the node's remaining inbox.
    #[inline]
    fn try_step(
        &mut self,
        state: &GlobalState,
        node: usize,
        (what, inbox): (NodeEvent, u32),
        spent: Option<Resource>,
        found: &mut Vec<Transition>,
    ) -> Result<(), Asymmetric> {
        let nodes = self.tables.nodes;
        let mut counted = Counters(state.words[GlobalState::counters_index(nodes)]);
        if let Some(spent) = spent {
            if !self.has_remaining(counted, spent) {
                return Ok(());
            }
            counted = counted.spend(spent);
        }
        let number = self.tables.successor_of(state.words[node], what)?;
        let outcome = *self.tables.outcome(number);
        // A message without effect is equivalent to a lost one.
        if outcome.is_noop {
            return Ok(());
        }
        let mut next = *state;
        next.words[node] = outcome.next;
        next.words[GlobalState::inbox(nodes, node)] = inbox;
        for to in 0..nodes {
            let inbox = &mut next.words[GlobalState::inbox(nodes, to)];
            *inbox = self.tables.inbox_with(*inbox, outcome.sent[to]);
        }
        let invariant_violation = outcome
            .invariant_violation
            .checked_sub(1)
            .filter(|_| !self.black_box);
        let mut broken = invariant_violation.map(BrokenProperty::Invariant);
        if outcome.shared && !self.black_box {
            let shared = &mut next.words[GlobalState::shared_index(nodes)];
            match self.tables.shared_after(*shared, number, &state.words[..nodes])? {
                Ok(after) => *shared = after,
                Err(invariant_violation) => {
                    broken = broken.or(Some(BrokenProperty::Invariant(invariant_violation)))
                }
            }
        }
        if outcome.seen > 0 {
            let clients = self.tables.clients_after(counted.clients(), outcome.seen);
            if self.tables.clients.find_violation(clients).is_some() {
                broken = broken.or(Some(BrokenProperty::History(clients)));
            }
            counted = counted.with_clients(clients);
        }
        next.words[GlobalState::counters_index(nodes)] = counted.0;
        found.push(Transition {
            node,
            what,
            redeliver: spent == Some(Resource::Duplicates),
            outcome: number,
            next,
            hash: 0,
            broken,
        });
        Ok(())
    }

    /// The representative of a state's orbit: the smallest image whose nodes are sorted by their own orbits.
    #[inline]
    pub(super) fn canonical_state(&mut self, state: &GlobalState) -> GlobalState {
        let nodes = self.tables.nodes;
        if self.tables.symmetry.len() == 1 {
            return *state;
        }
        let mut orbits = [0; MAX_NODES];
        for (orbit, word) in orbits[..nodes].iter_mut().zip(&state.words) {
            *orbit = self.tables.locals[*word as usize].orbit;
        }
        let mut best: Option<GlobalState> = None;
        for permutation in 0..self.tables.symmetry.len() {
            if !is_sorted_by(&self.tables.symmetry, permutation, &orbits[..nodes]) {
                continue;
            }
            let image = self.image(state, permutation);
            if best.is_none_or(|best| image < best) {
                best = Some(image);
            }
        }
        best.unwrap_or(*state)
    }

    fn image(&mut self, state: &GlobalState, permutation: usize) -> GlobalState {
        let nodes = self.tables.nodes;
        let mut image = *state;
        for node in 0..nodes {
            let to = self.tables.symmetry.image(permutation, node);
            image.words[to] = self.tables.local_image(state.words[node], permutation);
            image.words[GlobalState::inbox(nodes, to)] = self
                .tables
                .inbox_image(state.words[GlobalState::inbox(nodes, node)], permutation);
        }
        image.words[GlobalState::shared_index(nodes)] = self
            .tables
            .shared_image(state.words[GlobalState::shared_index(nodes)], permutation);
        image
    }

    /// The number of distinct images of a state.
    pub(super) fn orbit_size(&mut self, number: u32) -> usize {
        let group = self.tables.symmetry.len();
        if group == 1 {
            return 1;
        }
        let state = self.state(number);
        let nodes = self.tables.nodes;
        // Stored states are canonical, so their nodes are sorted by orbit.
        let orbit = |place: usize| self.tables.locals[state.words[place] as usize].orbit;
        // Only a permutation of equivalent nodes can map a state to itself.
        if (1..nodes).all(|place| orbit(place - 1) != orbit(place)) {
            return group;
        }
        let same = (0..group).filter(|permutation| self.image(&state, *permutation) == state);
        group / same.count()
    }

    /// Bytes allocated for states and tables.
    pub(super) fn bytes(&self) -> usize {
        self.visited.bytes() + self.tables.bytes()
    }

    /// The path from the initial state to the violation after state `last`. It is replayed without canonicalisation, so
    /// that node names stay consistent.
    pub(super) fn path_to(&mut self, last: u32) -> Result<Vec<Transition>, Asymmetric> {
        let mut way = vec![last];
        while let Some(number) = way.last().filter(|number| **number > 0) {
            way.push(self.visited.parent(*number));
        }
        way.reverse();
        let mut state = self
            .initial_state()?
            .map_err(|_| Asymmetric("a node violates an invariant at its first start".into()))?;
        let mut path = Vec::new();
        let mut found = Vec::new();
        for number in &way[1..] {
            let wanted = self.state(*number);
            self.steps_from(&state, &mut found)?;
            let step = found
                .iter()
                .copied()
                .find(|step| self.canonical_state(&step.next) == wanted);
            let step = step.ok_or_else(|| Asymmetric("a path cannot be replayed".into()))?;
            state = step.next;
            path.push(step);
        }
        self.steps_from(&state, &mut found)?;
        let broken = found.iter().find(|step| step.broken.is_some());
        path.push(*broken.ok_or_else(|| Asymmetric("the last step cannot be replayed".into()))?);
        Ok(path)
    }
}

/// Whether a permutation puts the nodes into the order of their orbits.
#[inline]
fn is_sorted_by(symmetry: &Symmetry, permutation: usize, orbits: &[u32]) -> bool {
    let mut placed = [0; MAX_NODES];
    for (image, orbit) in symmetry.images(permutation).iter().zip(orbits) {
        placed[usize::from(*image)] = *orbit;
    }
    placed[..orbits.len()].is_sorted()
}

impl From<Asymmetric> for ConfigError {
    fn from(Asymmetric(what): Asymmetric) -> Self {
        ConfigError(format!(
            "the system's nodes are not symmetric ({what}); explore it without symmetry reduction"
        ))
    }
}
