//! The table of mutants.
//!
//! A row gives the mutant's name, the [`Mutation`] that replaces one rule, a source, the numbers of generals and
//! traitors that expose it, and the expected finding.

use perjury_systems::replica::{Difficulty, MutantInfo};

use crate::agreement::MessageKind;
use crate::rules::Mutation::{self, *};

/// A mutant, with the configuration that exposes it.
#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    /// The description that `list mutants` shows.
    pub info: MutantInfo,
    /// Whether messages are oral or signed.
    pub messages: MessageKind,
    /// The mutation.
    pub mutation: Mutation,
    /// The number of generals needed.
    pub generals: u16,
    /// The number of traitors needed.
    pub traitors: usize,
}

const LSP: &str = "Lamport, Shostak and Pease 1982";

/// id, name, mistake, generals, traitors, change, source, finding, difficulty, whether it belongs to the core set.
type Row = (
    &'static str,
    &'static str,
    Mutation,
    (u16, usize),
    &'static str,
    &'static str,
    &'static str,
    Difficulty,
    bool,
);

use Difficulty::{Easy, Hard, Medium};

#[rustfmt::skip]
const ROWS: [Row; 20] = [
    ("B01", "om/one-round-less", OmOneRoundLess, (4, 1), "ends after m rounds", LSP, "agreement (IC1)", Easy, true),
    ("B02", "om/trusts-commander-at-last-level", TrustsCommander, (4, 1), "uses the commander's order in the innermost instances instead of a majority", LSP, "agreement (IC1)", Easy, true),
    ("B03", "om/own-value-excluded", OwnValueExcluded, (4, 1), "counts only relayed values, not the one that it received directly", LSP, "agreement (IC1), obedience (IC2)", Easy, true),
    ("B04", "om/flat-majority", FlatMajority, (7, 2), "takes one majority over all messages instead of one per instance", LSP, "agreement (IC1), obedience (IC2)", Medium, true),
    ("B05", "om/tie-keeps-own", TieKeepsOwn, (5, 1), "breaks a tie with the value that it received directly instead of the default", LSP, "agreement (IC1)", Medium, true),
    ("B06", "om/relays-own-opinion", RelaysOwnOpinion, (4, 1), "relays its own decision instead of the value that it received", LSP, "obedience (IC2)", Easy, true),
    ("B07", "om/no-default-blocks", NoDefault, (4, 1), "waits for a message that never arrives", "assumption A3 of Lamport, Shostak and Pease 1982", "termination", Easy, true),
    ("B08", "om/path-not-checked", PathNotChecked, (4, 1), "accepts a relayed value without checking the sender against its path", "assumption A2 of Lamport, Shostak and Pease 1982", "obedience (IC2)", Easy, true),
    ("B09", "om/last-value-wins", LastValueWins, (4, 1), "lets a second value replace the one that it relayed", LSP, "agreement (IC1)", Medium, false),
    ("B10", "om/late-values-accepted", OmLateAccepted, (4, 1), "counts a value that arrives in a later round", "assumption A3 of Lamport, Shostak and Pease 1982", "agreement (IC1)", Medium, false),
    ("B11", "om/guard-3m-missing", GuardMissing, (3, 1), "accepts three generals for one traitor", LSP, "obedience (IC2)", Easy, true),
    ("B13", "sm/signatures-not-verified", SignaturesNotVerified, (4, 1), "does not verify signatures", LSP, "obedience (IC2)", Easy, true),
    ("B14", "sm/chain-not-from-commander", ChainNotFromCommander, (5, 2), "follows orders that the commander did not sign first", LSP, "obedience (IC2)", Medium, true),
    ("B15", "sm/duplicate-signers", DuplicateSigners, (4, 1), "counts one general's signature twice", LSP, "agreement (IC1)", Hard, true),
    ("B16", "sm/any-round-accepted", AnyRoundAccepted, (4, 1), "does not compare the number of signatures with the round", LSP, "agreement (IC1)", Medium, true),
    ("B17", "sm/late-accept", SmLateAccepted, (4, 1), "counts messages that arrive after the last round", LSP, "agreement (IC1)", Medium, false),
    ("B18", "sm/one-round-less", SmOneRoundLess, (4, 1), "ends after m rounds", LSP, "agreement (IC1)", Medium, true),
    ("B19", "sm/relays-only-first-value", RelaysOnlyFirst, (4, 1), "relays only the first order", LSP, "agreement (IC1)", Easy, true),
    ("B20", "sm/choice-depends-on-order", ChoiceDependsOnOrder, (4, 1), "follows the first of several orders", LSP, "agreement (IC1)", Easy, true),
    ("B21", "sm/signature-not-bound-to-instance", NotBoundToInstance, (4, 1), "accepts signatures of an earlier agreement", "Lamport, Shostak and Pease 1982; replay attacks", "obedience (IC2)", Easy, false),
];

const fn from_row(row: &Row) -> Mutant {
    let (id, name, mutation, (generals, traitors), change, source, finding, difficulty, core) = *row;
    let messages = if name.as_bytes()[0] == b'o' {
        MessageKind::Oral
    } else {
        MessageKind::Signed
    };
    Mutant {
        info: MutantInfo {
            name,
            id,
            core,
            change,
            source,
            workload: "order",
            nemesis: "traitors",
            moment: "",
            settings: &[],
            finding,
            difficulty,
        },
        messages,
        mutation,
        generals,
        traitors,
    }
}

/// All mutants.
pub const MUTANTS: [Mutant; ROWS.len()] = {
    let mut all = [from_row(&ROWS[0]); ROWS.len()];
    let mut place = 0;
    while place < ROWS.len() {
        all[place] = from_row(&ROWS[place]);
        place += 1;
    }
    all
};
