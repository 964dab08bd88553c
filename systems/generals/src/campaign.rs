//! Runs many agreements, over the possible sets of traitors and their strategies, and shrinks any counterexample.
//!
//! With one traitor among at most five generals, it tries every combination of orders and omissions. For all sizes, it tries every set
//! of traitors with every strategy, then random ones.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::{Node, stream};
use rand::RngExt;

use crate::agreement::{Agreement, AgreementOutcome, Condition, MessageKind, TraitorMessages};
use crate::exhaustive::Exhaustive;
use crate::order::Order;
use crate::rounds::MessageSlot;
use crate::rules::{Mutation, Rules, too_few};
use crate::traitors::Strategy;

/// The parameters of a campaign.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// Whether messages are oral or signed.
    pub messages: MessageKind,
    /// The number of generals.
    pub generals: u16,
    /// The number of traitors that the protocol is configured to tolerate, which is also their maximum number.
    pub traitors: usize,
    /// Whether every general commands once, with the same traitors and strategy. If all these agreements hold, the
    /// loyal generals have the same vector, which contains each loyal general's order (interactive consistency: Pease,
    /// Shostak and Lamport, 1980).
    pub vector: bool,
    /// The strategies to follow; empty for all.
    pub strategies: Vec<Strategy>,
    /// The minimum number of agreements. The enumerated cases come first and are always run in full.
    pub agreements: u64,
    /// The mutant, if any.
    pub mutation: Option<Mutation>,
    /// The seed of all random choices.
    pub seed: u64,
}

/// A violated condition, with the smallest agreement that shows it.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The violated condition.
    pub condition: Condition,
    /// The number of agreements that violated it.
    pub times: u64,
    /// The agreement.
    pub agreement: Agreement,
    /// The traitors' strategy before shrinking, or `None` for exhaustive search.
    pub strategy: Option<Strategy>,
    /// The outcome.
    pub outcome: AgreementOutcome,
}

/// The results of a campaign.
#[derive(Clone, Debug, Default)]
pub struct AgreementTally {
    /// Agreements that were tried.
    pub agreements: u64,
    /// The number of those that came from exhaustive search.
    pub exhausted: u64,
    /// The number of exhaustive agreements in which loyal generals decided wrongly or not at all.
    pub exhausted_failed: u64,
    /// The number of agreements that violated any condition.
    pub failed: u64,
    /// Messages of loyal generals in all of them.
    pub messages: u64,
    /// The number of false or withheld messages.
    pub lies: u64,
    /// How many agreements each strategy was tried in.
    pub strategies: BTreeMap<Strategy, u64>,
    /// The violated conditions, the most serious first.
    pub broken: Vec<Counterexample>,
    /// An example that held although its commander was a traitor who ordered half of the others to attack, if there was one.
    pub example: Option<CleanAgreement>,
}

/// An agreement that satisfied all conditions.
#[derive(Clone, Debug)]
pub struct CleanAgreement {
    /// The agreement.
    pub agreement: Agreement,
    /// The traitors' strategy, or `None` for exhaustive search.
    pub strategy: Option<Strategy>,
    /// The outcome.
    pub outcome: AgreementOutcome,
}

impl Campaign {
    /// The reason why the protocol cannot tolerate this many traitors, or `None` if it can.
    pub fn too_few(&self) -> Option<String> {
        too_few(self.messages == MessageKind::Signed, self.generals, self.traitors)
    }

    /// Runs the campaign until it is complete or `stop` returns true.
    pub fn run(&self, stop: &dyn Fn() -> bool) -> AgreementTally {
        let mut tally = AgreementTally::default();
        let sets = subsets(self.generals, self.traitors);
        let everybody = if self.vector { self.generals } else { 1 };
        let commanders: Vec<Node> = (1..=everybody).map(Node).collect();
        if self.generals <= 5 && self.traitors == 1 && self.strategies.is_empty() {
            for (traitors, order) in pairs(&sets) {
                for &commander in &commanders {
                    self.try_all_lies(
                        &self.build_agreement(commander, order, traitors, self.seed),
                        &mut tally,
                    );
                }
            }
        }
        let strategies = match &self.strategies[..] {
            [] => Strategy::applicable_to(self.messages == MessageKind::Signed).collect(),
            chosen => chosen.to_vec(),
        };
        for (traitors, order) in pairs(&sets) {
            for &strategy in &strategies {
                if stop() {
                    break;
                }
                for &commander in &commanders {
                    let agreement = self.build_agreement(commander, order, traitors, self.seed);
                    tally.try_strategy(agreement, strategy);
                }
            }
        }
        let mut rng = stream(self.seed, "campaign");
        while tally.agreements < self.agreements && !stop() {
            let traitors = &sets[rng.random_range(0..sets.len())];
            let order = Order::BOTH[rng.random_range(0..2)];
            let random_commander = [Node(rng.random_range(1..=self.generals))];
            let strategy = strategies[rng.random_range(0..strategies.len())];
            let seed = rng.random();
            for &commander in if self.vector {
                &commanders[..]
            } else {
                &random_commander
            } {
                // In a vector each general has an opinion of his own.
                let order = if self.vector {
                    Order::BOTH[rng.random_range(0..2)]
                } else {
                    order
                };
                let agreement = self.build_agreement(commander, order, traitors, seed);
                tally.try_strategy(agreement, strategy);
            }
        }
        tally.broken.sort_by_key(|broken| broken.condition);
        for broken in &mut tally.broken {
            broken.shrink();
        }
        tally
    }

    fn build_agreement(
        &self,
        commander: Node,
        order: Order,
        traitors: &BTreeSet<Node>,
        seed: u64,
    ) -> Agreement {
        Agreement {
            messages: self.messages,
            generals: self.generals,
            bears: self.traitors,
            commander,
            order,
            traitors: traitors.clone(),
            rules: Rules {
                mutation: self.mutation,
            },
            seed,
        }
    }

    /// Tries everything that the traitors can say.
    fn try_all_lies(&self, agreement: &Agreement, tally: &mut AgreementTally) {
        let mut next = Some(Exhaustive::default());
        while let Some(mut traitors) = next {
            let (outcome, _) = agreement.run_enumerated(&mut traitors);
            tally.exhausted += 1;
            tally.exhausted_failed +=
                u64::from(outcome.broken.iter().any(|broken| *broken != Condition::Economy));
            tally.count(agreement, None, outcome);
            next = traitors.advance();
        }
    }
}

impl AgreementTally {
    fn try_strategy(&mut self, agreement: Agreement, strategy: Strategy) {
        let (outcome, _) = agreement.run(strategy);
        *self.strategies.entry(strategy).or_default() += 1;
        self.count(&agreement, Some(strategy), outcome);
    }

    fn count(&mut self, agreement: &Agreement, strategy: Option<Strategy>, outcome: AgreementOutcome) {
        self.agreements += 1;
        self.messages += outcome.messages;
        self.lies += count_lies(&outcome);
        self.failed += u64::from(!outcome.broken.is_empty());
        let divides =
            strategy == Some(Strategy::SplitHalf) && agreement.traitors.contains(&agreement.commander);
        let is_better_example = match &self.example {
            None => true,
            Some(held) => divides && held.strategy != strategy,
        };
        if outcome.broken.is_empty() && is_better_example {
            self.example = Some(CleanAgreement {
                agreement: agreement.clone(),
                strategy,
                outcome: outcome.clone(),
            });
        }
        for &condition in &outcome.broken {
            let found = Counterexample {
                condition,
                times: 1,
                agreement: agreement.clone(),
                strategy,
                outcome: outcome.clone(),
            };
            match self
                .broken
                .iter_mut()
                .find(|broken| broken.condition == condition)
            {
                None => self.broken.push(found),
                Some(broken) => {
                    let times = broken.times + 1;
                    if found.size() < broken.size() {
                        *broken = found;
                    }
                    broken.times = times;
                }
            }
        }
    }
}

fn count_lies(outcome: &AgreementOutcome) -> u64 {
    outcome.told.iter().filter(|told| told.lie).count() as u64
}

impl Counterexample {
    /// Ranks counterexamples by their number of traitors, then of false messages.
    fn size(&self) -> (usize, u64) {
        (self.agreement.traitors.len(), count_lies(&self.outcome))
    }

    /// Replaces false messages by honest ones as long as the condition is still violated.
    fn shrink(&mut self) {
        let Some(mut recorded) = self.traitor_messages() else {
            return;
        };
        loop {
            let slots: Vec<MessageSlot> = match &recorded {
                TraitorMessages::Oral(script) => script.keys().copied().collect(),
                TraitorMessages::Signed(script) => script.keys().copied().collect(),
            };
            let before = count_lies(&self.outcome);
            for slot in slots {
                let mut fewer = recorded.clone();
                match &mut fewer {
                    TraitorMessages::Oral(script) => drop(script.remove(&slot)),
                    TraitorMessages::Signed(script) => drop(script.remove(&slot)),
                }
                let (outcome, _) = self.agreement.replay_lies(&fewer);
                if outcome.broken.contains(&self.condition)
                    && count_lies(&outcome) <= count_lies(&self.outcome)
                {
                    self.outcome = outcome;
                    recorded = fewer;
                }
            }
            if count_lies(&self.outcome) == before {
                return;
            }
        }
    }

    /// The traitors' messages.
    fn traitor_messages(&self) -> Option<TraitorMessages> {
        match self.strategy {
            Some(strategy) => Some(self.agreement.run(strategy).1),
            None => {
                let mut next = Some(Exhaustive::default());
                while let Some(mut traitors) = next {
                    let (outcome, recorded) = self.agreement.run_enumerated(&mut traitors);
                    if outcome.told == self.outcome.told {
                        return Some(recorded);
                    }
                    next = traitors.advance();
                }
                None
            }
        }
    }
}

fn pairs(sets: &[BTreeSet<Node>]) -> impl Iterator<Item = (&BTreeSet<Node>, Order)> {
    sets.iter()
        .flat_map(|traitors| Order::BOTH.map(|order| (traitors, order)))
}

/// Every set of one to `most` generals.
fn subsets(generals: u16, most: usize) -> Vec<BTreeSet<Node>> {
    let mut sets = vec![BTreeSet::new()];
    for node in (1..=generals).map(Node) {
        let with: Vec<BTreeSet<Node>> = sets
            .iter()
            .filter(|set| set.len() < most)
            .map(|set| set.iter().copied().chain([node]).collect())
            .collect();
        sets.extend(with);
    }
    if most > 0 {
        sets.retain(|set| !set.is_empty());
    }
    sets.sort_by_key(BTreeSet::len);
    sets
}
