//! Calls a protocol's rules, and lets a mutant replace one.
//!
//! A mutant replaces exactly one rule. The correct rule is still evaluated, to count how often the mutant changed a decision.

use std::cell::Cell;

use crate::marks::Marks;
use crate::replica::{ConfigError, MutantCounts, MutantInfo};

/// When a message may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// Once everything that the node has written is durable.
    Durable,
    /// Immediately.
    Open,
}

/// The rules of one protocol as one node follows them. `S` is the type of the protocol's mutations.
#[derive(Clone, Debug)]
pub struct Rules<S> {
    swap: Option<S>,
    counts: Cell<MutantCounts>,
    marks: Cell<Marks>,
}

impl<S> Default for Rules<S> {
    fn default() -> Self {
        Rules {
            swap: None,
            counts: Cell::default(),
            marks: Cell::default(),
        }
    }
}

impl<S: Copy> Rules<S> {
    /// The rules with one of them mutated.
    pub fn with(swap: S) -> Self {
        Rules {
            swap: Some(swap),
            counts: Cell::default(),
            marks: Cell::default(),
        }
    }

    /// How often the mutated rule was reached and changed a decision.
    pub fn counts(&self) -> MutantCounts {
        self.counts.get()
    }

    /// The marks that were reached.
    pub fn marks(&self) -> Marks {
        self.marks.get()
    }

    /// Records that a mark was reached, by its index in the system's list.
    pub(crate) fn reach(&self, place: u8) {
        self.marks.set(self.marks.get().with(place));
    }

    /// Asserts a guarantee of the correct protocol. The assertion is skipped if a mutant is active.
    pub(crate) fn ensure(&self, holds: bool, what: &str) {
        debug_assert!(holds || self.swap.is_some(), "{what}");
    }

    pub(crate) fn swap(&self) -> Option<S> {
        self.swap
    }

    pub(crate) fn choose<T: PartialEq>(&self, right: T, wrong: T) -> T {
        let mut counts = self.counts.get();
        counts.reached += 1;
        counts.differed += u64::from(right != wrong);
        self.counts.set(counts);
        wrong
    }
}

/// A mutant: its description for `list mutants`, and its mutation.
#[derive(Clone, Copy, Debug)]
pub struct Mutant<S> {
    /// Its description.
    pub info: MutantInfo,
    /// The mutation.
    pub swap: S,
}

/// The number of mutants in these files.
pub(crate) const fn count<S>(files: &[&[Mutant<S>]]) -> usize {
    let (mut file, mut count) = (0, 0);
    while file < files.len() {
        count += files[file].len();
        file += 1;
    }
    count
}

/// The descriptions of all of these files, in order.
pub(crate) const fn infos<S, const N: usize>(files: &[&[Mutant<S>]]) -> [MutantInfo; N] {
    let mut infos = [files[0][0].info; N];
    let (mut file, mut count) = (0, 0);
    while file < files.len() {
        let mut place = 0;
        while place < files[file].len() {
            infos[count] = files[file][place].info;
            count += 1;
            place += 1;
        }
        file += 1;
    }
    infos
}

/// Looks up a mutant of `system` by name, with or without the system prefix. Returns `None` if no name is given.
///
/// # Errors
/// If the system has no such mutant.
pub(crate) fn find<S: Copy>(
    system: &str,
    files: &[&[Mutant<S>]],
    name: Option<&str>,
) -> Result<Option<S>, ConfigError> {
    let Some(name) = name else {
        return Ok(None);
    };
    let short = |name| match str::split_once(name, '/') {
        Some((of, short)) if of == system => short,
        _ => name,
    };
    let mut all = files.iter().copied().flatten();
    match all.find(|mutant| short(mutant.info.name) == short(name)) {
        Some(mutant) => Ok(Some(mutant.swap)),
        None => Err(ConfigError(format!(
            "unknown {system} mutant `{}`; see `perjury list mutants`",
            short(name)
        ))),
    }
}

/// Declares a protocol's rules: for each, its function, the `Swap` variant that replaces it, and its signature.
macro_rules! rules {
    ($($file:ident :: $name:ident = $swap:ident ($($arg:ident: $type:ty),*) -> $out:ty;)*) => {
        /// The rules as one node follows them.
        pub type Rules = $crate::skeleton::rules::Rules<Swap>;

        /// A mutation: the rule that it replaces, and the replacement function.
        #[derive(Clone, Copy, Debug)]
        pub enum Swap {
            $(
                #[doc = concat!("Replaces [`", stringify!($file), "::", stringify!($name), "`].")]
                $swap(fn($($type),*) -> $out),
            )*
        }

        impl Swap {
            /// The rule's name, qualified by its module: `elections::may_vote_for`.
            pub fn rule(&self) -> &'static str {
                match self {
                    $(Swap::$swap(_) => concat!(stringify!($file), "::", stringify!($name)),)*
                }
            }
        }

        impl $crate::skeleton::rules::Rules<Swap> {
            $(
                #[doc = concat!("See [`", stringify!($file), "::", stringify!($name), "`].")]
                #[inline]
                pub(crate) fn $name(&self, $($arg: $type),*) -> $out {
                    let right = $file::$name($($arg),*);
                    match self.swap() {
                        Some(Swap::$swap(wrong)) => self.choose(right, wrong($($arg),*)),
                        _ => right,
                    }
                }
            )*
        }
    };
}
pub(crate) use rules;

/// Collects a system's mutants from the files that declare them, each of which has its own `MUTANTS`.
macro_rules! mutants {
    ($system:literal: $($file:ident),+ $(,)?) => {
        use super::rules::{Rules, Swap};

        type Mutant = $crate::skeleton::rules::Mutant<Swap>;

        const FILES: &[&[Mutant]] = &[$($file::MUTANTS),+];

        /// All mutants, as `list mutants` shows them.
        pub const MUTANTS: &[$crate::replica::MutantInfo] =
            &$crate::skeleton::rules::infos::<Swap, { $crate::skeleton::rules::count(FILES) }>(FILES);

        #[doc = concat!("Looks up a mutant by name, with or without `", $system, "/`; returns `None` if no name is given.")]
        ///
        /// # Errors
        /// If there is no such mutant.
        pub(crate) fn find(name: Option<&str>) -> Result<Option<Swap>, $crate::replica::ConfigError> {
            $crate::skeleton::rules::find($system, FILES, name)
        }

        /// The rules for one node, with the named mutant if there is one.
        pub(crate) fn rules(name: Option<&str>) -> Rules {
            find(name).ok().flatten().map_or_else(Rules::default, Rules::with)
        }
    };
}
pub(crate) use mutants;

/// Declares the mutants of one file: for each, the description that `list mutants` shows, and the mutation.
///
/// ```text
/// declare_mutants! { "raft":
///     R46 core Hard "hardstate-fsync-skipped": "sends a vote before it is durable",
///         source: "raft-rs #372; paper figure 2",
///         test: "append" under "kill,disk-crash" at "vote" with "prevote=off", "snapshot-every=20",
///         finding: "a vote counted twice (R-I7), two leaders in one term (R-I1)",
///         mutation: VoteGate(|| Gate::Open);
/// }
/// ```
///
/// The first line has the mutant's ID, `core` or `more` (whether any harness should detect it), how hard it is to detect
/// ([`Difficulty`](crate::replica::Difficulty)), its name, and the change. `test` is the test that exposes it: a workload,
/// the faults and, if they matter, the trigger point and the system's settings. `mutation` is a variant of the system's
/// `Swap`, which names the rule and holds the function that replaces it.
/// [`MutantInfo`](crate::replica::MutantInfo) describes the parts.
macro_rules! declare_mutants {
    ($system:literal: $(
        $id:ident $set:ident $difficulty:ident $name:literal: $change:literal,
        source: $source:literal,
        test: $workload:literal under $nemesis:literal $(at $moment:literal)? $(with $($setting:literal),+)?,
        finding: $finding:literal,
        mutation: $rule:ident($mutation:expr);
    )*) => {
        pub(super) const MUTANTS: &[super::Mutant] = &[$(super::Mutant {
            info: $crate::replica::MutantInfo {
                name: concat!($system, "/", $name),
                id: stringify!($id),
                core: $crate::skeleton::rules::declare_mutants!(@is_core $set),
                change: $change,
                source: $source,
                workload: $workload,
                nemesis: $nemesis,
                moment: concat!($($moment)?),
                settings: &[$($($setting),+)?],
                finding: $finding,
                difficulty: $crate::replica::Difficulty::$difficulty,
            },
            swap: super::Swap::$rule($mutation),
        }),*];
    };
    (@is_core core) => { true };
    (@is_core more) => { false };
}
pub(crate) use declare_mutants;
