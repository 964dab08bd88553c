//! Runs many agreements, over the possible sets of traitors and their strategies, and shrinks any counterexample.

use std::collections::{BTreeMap, BTreeSet};

use perjury_nemesis::{Node, stream};
use rand::RngExt;

use crate::agreement::{Agreement, AgreementOutcome, Condition, MessageKind, TraitorMessages};
use crate::exhaustive::Exhaustive;
use crate::order::Order;
use crate::rounds::MessageSlot;
use crate::rules::{Mistake, Rules, too_few};
use crate::traitors::Strategy;

/// The parameters of a campaign.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// How the generals speak.
    pub messages: MessageKind,
    /// How many there are.
    pub generals: u16,
    /// How many traitors the protocol is set up to bear, and how many there are at most.
    pub traitors: usize,
    /// Whether every general commands once, beside the same traitors, who lie in the same way: if each of these agreements
    /// holds, all loyal generals know the same vector, with what each loyal one ordered (interactive consistency: Pease,
    /// Shostak and Lamport, 1980).
    pub vector: bool,
    /// The strategies to follow; empty for all.
    pub strategies: Vec<Strategy>,
    /// How many agreements at least: what there is to enumerate comes first, and is tried whole.
    pub agreements: u64,
    /// A planted mistake.
    pub mistake: Option<Mistake>,
    /// The seed of all draws.
    pub seed: u64,
}

/// A promise that was broken, with the smallest agreement that shows it.
#[derive(Clone, Debug)]
pub struct Counterexample {
    /// The broken condition.
    pub condition: Condition,
    /// In how many agreements.
    pub times: u64,
    /// The agreement.
    pub agreement: Agreement,
    /// How the traitors lied before what was not needed was taken out; none if all they could say was tried.
    pub strategy: Option<Strategy>,
    /// The outcome.
    pub outcome: AgreementOutcome,
}

/// The results of a campaign.
#[derive(Clone, Debug, Default)]
pub struct AgreementTally {
    /// Agreements that were tried.
    pub agreements: u64,
    /// Of these, how many had all that traitors can say tried, one after the other.
    pub exhausted: u64,
    /// In how many of those loyal generals decided wrongly or not at all.
    pub exhausted_failed: u64,
    /// How many broke any promise.
    pub failed: u64,
    /// Messages of loyal generals in all of them.
    pub messages: u64,
    /// Messages that were lies, or silence in place of a message.
    pub lies: u64,
    /// How many agreements each strategy was tried in.
    pub strategies: BTreeMap<Strategy, u64>,
    /// The broken conditions, the gravest first.
    pub broken: Vec<Counterexample>,
    /// One that held though its commander was a traitor who told half of the others to attack, if there was such.
    pub example: Option<CleanAgreement>,
}

/// An agreement that kept its promises.
#[derive(Clone, Debug)]
pub struct CleanAgreement {
    /// The agreement.
    pub agreement: Agreement,
    /// How the traitors lied; none if all they could say was tried.
    pub strategy: Option<Strategy>,
    /// The outcome.
    pub outcome: AgreementOutcome,
}

impl Campaign {
    /// Why the protocol cannot keep its promises with so many traitors; none if it can.
    pub fn too_few(&self) -> Option<String> {
        too_few(self.messages == MessageKind::Signed, self.generals, self.traitors)
    }

    /// Tries everything that is to be tried, unless `stop` says that it is enough.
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
            let drawn = [Node(rng.random_range(1..=self.generals))];
            let strategy = strategies[rng.random_range(0..strategies.len())];
            let seed = rng.random();
            for &commander in if self.vector { &commanders[..] } else { &drawn } {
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
                mistake: self.mistake,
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
        let tells_more = match &self.example {
            None => true,
            Some(held) => divides && held.strategy != strategy,
        };
        if outcome.broken.is_empty() && tells_more {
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
    /// Fewer traitors are a smaller story than fewer lies.
    fn size(&self) -> (usize, u64) {
        (self.agreement.traitors.len(), count_lies(&self.outcome))
    }

    /// Lets the traitors be honest wherever the promise is broken all the same.
    fn shrink(&mut self) {
        let Some(mut speech) = self.traitor_messages() else {
            return;
        };
        loop {
            let slots: Vec<MessageSlot> = match &speech {
                TraitorMessages::Oral(script) => script.keys().copied().collect(),
                TraitorMessages::Signed(script) => script.keys().copied().collect(),
            };
            let before = count_lies(&self.outcome);
            for slot in slots {
                let mut fewer = speech.clone();
                match &mut fewer {
                    TraitorMessages::Oral(script) => drop(script.remove(&slot)),
                    TraitorMessages::Signed(script) => drop(script.remove(&slot)),
                }
                let (outcome, _) = self.agreement.replay_lies(&fewer);
                if outcome.broken.contains(&self.condition)
                    && count_lies(&outcome) <= count_lies(&self.outcome)
                {
                    self.outcome = outcome;
                    speech = fewer;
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
                    let (outcome, speech) = self.agreement.run_enumerated(&mut traitors);
                    if outcome.told == self.outcome.told {
                        return Some(speech);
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
