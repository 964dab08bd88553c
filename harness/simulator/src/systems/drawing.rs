//! The types with which a system declares its campaign parameters and cost budgets.

use crate::world::TriggeredFault;

/// The parts of a run that are randomised, besides the fault plan. The others come from the base setup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Draws {
    /// The number of nodes.
    pub nodes: bool,
    /// The workload, with its parameters, concurrency and rate.
    pub workload: bool,
    /// The length of the main phase, and the fault rate.
    pub pace: bool,
    /// The system's settings, except those that the base setup sets.
    pub settings: bool,
    /// The network and disk profile.
    pub network_profile: bool,
    /// Event-triggered faults.
    pub triggers: bool,
    /// Whether a majority must be available on its own at the end.
    pub trial: bool,
    /// The slowness factor. Applies only if workload, pace, settings and profile are randomised too.
    pub slowness: bool,
}

impl Draws {
    /// Randomise everything.
    pub const ALL: Draws = Draws {
        nodes: true,
        workload: true,
        pace: true,
        settings: true,
        network_profile: true,
        triggers: true,
        trial: true,
        slowness: true,
    };
    /// Randomise only the fault plan.
    pub const NONE: Draws = Draws {
        nodes: false,
        workload: false,
        pace: false,
        settings: false,
        network_profile: false,
        triggers: false,
        trial: false,
        slowness: false,
    };
}

/// The event that a trigger waits for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    /// A node records a step of this name.
    Step(&'static str),
    /// A node sends a message of this name.
    Message(&'static str),
}

/// A kind of trigger point: events at which a protocol makes or relies on a guarantee.
#[derive(Debug)]
pub(crate) struct Moment {
    /// The name that mutant hints use.
    pub(crate) name: &'static str,
    /// The events, each with the fault that it triggers.
    pub(crate) strikes: &'static [(Event, TriggeredFault)],
    /// The choices for a fault's duration.
    pub(crate) heal_ms: &'static [u64],
    /// The choices for the mean time between triggers.
    pub(crate) every_ms: &'static [u64],
    /// The preferred cluster sizes, or empty for any.
    pub(crate) nodes: &'static [u16],
    /// Whether it needs rapid elections.
    pub(crate) hectic: bool,
    /// The settings that it requires.
    pub(crate) settings: &'static [(&'static str, &'static str)],
    /// A nemesis that causes it or does not interfere with it. `None` for any.
    pub(crate) nemesis: Option<&'static str>,
}

/// A table of [`Moment`]s: the name and the timing, and then each event with its fault.
macro_rules! moments {
    ($($name:literal $pace:ident, heal $heal:tt, every $every:expr $(, nodes [$($nodes:literal),+])?
        $(, with $setting:literal = $value:literal)? $(, under $nemesis:literal)?;
        $($event:ident($of:literal) => $strike:ident),+;
    )*) => {
        &[$(Moment {
            name: $name,
            strikes: &[$(($crate::systems::drawing::Event::$event($of), $crate::world::TriggeredFault::$strike)),+],
            heal_ms: &$heal,
            every_ms: &$every,
            nodes: &[$($($nodes),+)?],
            hectic: moments!(@$pace),
            settings: &[$(($setting, $value))?],
            nemesis: [$(Some($nemesis),)? None][0],
        }),*]
    };
    (@hectic) => { true };
    (@calm) => { false };
}
pub(crate) use moments;

/// Trigger intervals for faults in quick succession, in milliseconds.
pub(crate) const OFTEN: [u64; 3] = [60, 150, 400];

/// A cost, and its limit in the median run.
pub type Budget = (Cost, f64);

/// A measure of the work or time that a run spent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cost {
    /// Messages between nodes, per operation.
    Messages,
    /// Fsyncs per operation.
    Fsyncs,
    /// Recorded steps of this name, per operation.
    Steps(&'static str),
    /// Milliseconds without a leader after everything was healed, in runs that had to elect one.
    Leaderless,
    /// Recorded steps of the first name, if the run never reached the mark that shows their effect.
    Futile(&'static str, &'static str),
}
