//! The part of the cluster's history that invariants need. Each distinct pair of history and step is checked once.

use std::rc::Rc;

use perjury_systems::invariants::InvariantViolation;

use super::event::NodeEvent;
use super::machine::{ExploredNode, ReplicaSnapshot};
use super::system::{Explored, ObservedStep};
use super::tables::{Asymmetric, MAX_NODES, NONE, TransitionTables, node_id, pair};

/// The ID of the cluster history after a step, or the index of an invariant violation.
pub(super) type Checked = Result<u32, u32>;

/// The capacity of the step cache. An entry takes a few kilobytes.
const MAX_RECENT_STEPS: usize = 1 << 11;

impl<R: Explored> TransitionTables<R> {
    /// The initial cluster history.
    pub(super) fn initial_shared(&mut self) -> Result<Checked, Asymmetric> {
        let count = self.symmetry.len();
        let mut numbers = Vec::with_capacity(count);
        for permutation in 0..count {
            let mut shared = R::shared(&self.world.cluster);
            for node in self.symmetry.images(permutation).to_vec() {
                let boot = ExploredNode::boot(&self.world, node_id(usize::from(node)));
                if let Err(invariant_violation) =
                    self.check(&mut shared, &[], usize::from(node), &boot.snapshots)
                {
                    self.invariant_violations.push(invariant_violation);
                    return Ok(Err(self.invariant_violations.len() as u32 - 1));
                }
            }
            numbers.push(self.shared_number(shared));
        }
        self.link_images(&numbers, |tables| &mut tables.shared_images, "the cluster's past")?;
        Ok(Ok(numbers[0]))
    }

    /// The cluster history after a step. `locals` are the nodes' states before it.
    #[inline]
    pub(super) fn shared_after(
        &mut self,
        shared: u32,
        outcome: u32,
        locals: &[u32],
    ) -> Result<Checked, Asymmetric> {
        if !self.outcomes[outcome as usize].around {
            let key = pair(shared, outcome);
            if let Some(known) = self.shared_after.get(&key) {
                return Ok(*known);
            }
            let checked = self.check_all(shared, outcome, locals)?;
            if self.memo {
                self.shared_after.insert(key, checked);
            }
            return Ok(checked);
        }
        let mut seen = [0; MAX_NODES];
        for (seen, local) in seen.iter_mut().zip(locals) {
            *seen = self.locals[*local as usize].seen;
        }
        let key = (shared, outcome, seen);
        if let Some(known) = self.shared_around.get(&key) {
            return Ok(*known);
        }
        let checked = self.check_all(shared, outcome, locals)?;
        if self.memo {
            self.shared_around.insert(key, checked);
        }
        Ok(checked)
    }

    /// Checks a step and its images under all permutations.
    fn check_all(&mut self, shared: u32, outcome: u32, locals: &[u32]) -> Result<Checked, Asymmetric> {
        let one = &self.outcomes[outcome as usize];
        let (local, what) = (one.local, NodeEvent::of(one.what));
        let count = self.symmetry.len();
        let mut numbers = Vec::with_capacity(count);
        for permutation in 0..count {
            let image = self.local_image(local, permutation);
            let snapshots = self.observed_steps(image, self.image_of(what, permutation));
            let mut past = self.shared[self.shared_image(shared, permutation) as usize].clone();
            let mut images = [0; MAX_NODES];
            for (node, local) in locals.iter().enumerate() {
                images[self.symmetry.image(permutation, node)] = self.local_image(*local, permutation);
            }
            let node = usize::from(self.locals[image as usize].node);
            match self.check(&mut past, &images[..self.nodes], node, &snapshots) {
                Ok(()) => numbers.push(self.shared_number(past)),
                Err(invariant_violation) => {
                    self.invariant_violations.push(invariant_violation);
                    return Ok(Err(self.invariant_violations.len() as u32 - 1));
                }
            }
        }
        self.link_images(&numbers, |tables| &mut tables.shared_images, "the cluster's past")?;
        Ok(Ok(numbers[0]))
    }

    /// The replica snapshots of a step. Cached, because one step is checked against many cluster histories.
    fn observed_steps(&mut self, local: u32, what: NodeEvent) -> Rc<[ReplicaSnapshot<R>]> {
        let key = pair(local, what.number());
        if let Some(known) = self.recent.get(&key) {
            return Rc::clone(known);
        }
        let snapshots: Rc<[ReplicaSnapshot<R>]> = self.step(local, what).snapshots.into();
        if self.memo {
            if self.recent.len() == MAX_RECENT_STEPS {
                self.recent.clear();
            }
            self.recent.insert(key, Rc::clone(&snapshots));
        }
        snapshots
    }

    fn check(
        &self,
        shared: &mut R::Shared,
        locals: &[u32],
        node: usize,
        snapshots: &[ReplicaSnapshot<R>],
    ) -> Result<(), InvariantViolation> {
        let me = node_id(node);
        for snapshot in snapshots {
            if snapshot.restarted {
                R::stop_shared(shared, me);
            }
            // At the first start, `locals` is empty: the other nodes have no history yet.
            let owns: Vec<&R::Own> = (0..self.nodes)
                .map(|other| match locals.get(other) {
                    Some(local) if other != node => &self.machines[*local as usize].own,
                    _ => &snapshot.before,
                })
                .collect();
            let observed = ObservedStep {
                node: me,
                replica: &snapshot.replica,
                traces: &snapshot.traces,
                durable: snapshot.durable,
            };
            R::check_shared(shared, observed, &owns)?;
        }
        Ok(())
    }

    fn shared_number(&mut self, shared: R::Shared) -> u32 {
        let next = self.shared.len() as u32;
        let number = self.shared_numbers.number_of(next, &shared);
        if number == next {
            self.shared.push(shared);
            self.shared_images.extend((0..self.symmetry.len()).map(|_| NONE));
        }
        number
    }
}
