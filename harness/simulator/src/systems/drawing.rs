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

/// Moments of one kind: at which promises are made, or relied upon.
#[derive(Debug)]
pub(crate) struct Moment {
    /// The name by which planted bugs ask for it.
    pub(crate) name: &'static str,
    /// When to strike, and how.
    pub(crate) strikes: &'static [(Event, TriggeredFault)],
    /// How long it lasts: one of these.
    pub(crate) heal_ms: &'static [u64],
    /// The mean time from one strike to the next: one of these.
    pub(crate) every_ms: &'static [u64],
    /// Clusters of these sizes are best for it; empty for any.
    pub(crate) nodes: &'static [u16],
    /// It comes up only where elections follow each other quickly.
    pub(crate) hectic: bool,
    /// The settings without which it does not occur.
    pub(crate) settings: &'static [(&'static str, &'static str)],
    /// The faults that bring it about, or that do not disturb it. `None` for any.
    pub(crate) nemesis: Option<&'static str>,
}

/// A table of [`Moment`]s: the name and the timing, and then each event with its strike.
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

/// One strike on the heels of the other.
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
