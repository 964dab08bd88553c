//! Faults at a function, a file operation or a request to a store. The run chooses the point, and records it in the plan.

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};

use super::catalogue::{FaultSort, NamedNemesis};
use super::enums::{Fault, kinds};
use super::file_options::FileOptions;
use super::generator::FaultGenerator;
pub use super::name::Names;
use super::{Definition, ExternalFault, ExternalSort, Properties};
use crate::target::{Node, Target, TargetClass};

/// The longest hold in a plan.
const MAX_HOLD_MS: u64 = 5_000;

/// The same for a request, which may have to outlast its caller's timeout.
const MAX_REQUEST_HOLD_MS: u64 = 120_000;

/// The start of an entry in a list of points that stands for traffic which the relay cannot read.
pub const UNREADABLE: &str = "unreadable: ";

/// What a failpoint's name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointKind {
    /// Such as `kv::wal::sync`.
    Function,
    /// Such as `after fsync wal`.
    File,
    /// Such as `after COMMIT`.
    Request,
    /// Such as `unreadable: TLS`. No fault applies to it.
    Unreadable,
}

impl PointKind {
    /// The kind of the point with this name.
    pub fn of(name: &str) -> Self {
        match name.strip_prefix("before ").or(name.strip_prefix("after ")) {
            Some(rest) if rest.starts_with(|c: char| c.is_ascii_uppercase()) => PointKind::Request,
            Some(_) => PointKind::File,
            None if name.starts_with(UNREADABLE) => PointKind::Unreadable,
            None => PointKind::Function,
        }
    }

    /// The noun with which reports count such points.
    pub fn noun(self) -> &'static str {
        match self {
            PointKind::Function => "function",
            PointKind::File => "file point",
            PointKind::Request => "request point",
            PointKind::Unreadable => "unreadable protocol",
        }
    }
}

/// What happens at a failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "each is described by its nemesis")]
pub enum Effect {
    Hold,
    HoldKill,
    FileDelay,
    FileKill,
    FilePowerFailure,
    FileError,
    DiskFsyncError,
    RequestError,
    RequestClose,
    RequestKill,
    // Plans follow this order, and a long delay may use up the time limit.
    RequestDelay,
}

impl Effect {
    /// The kind of its points.
    pub fn point_kind(self) -> PointKind {
        use Effect::*;
        match self {
            Hold | HoldKill => PointKind::Function,
            FileDelay | FileKill | FilePowerFailure | FileError | DiskFsyncError => PointKind::File,
            RequestError | RequestClose | RequestDelay | RequestKill => PointKind::Request,
        }
    }

    /// Whether its points are functions.
    pub fn is_at_function(self) -> bool {
        self.point_kind() == PointKind::Function
    }

    /// Whether its points are file operations.
    pub fn is_at_file(self) -> bool {
        self.point_kind() == PointKind::File
    }

    /// The nodes that have its points; empty for those of any other fault.
    fn nodes(self, file: &FileOptions) -> &[Node] {
        match self.point_kind() {
            PointKind::Request => &file.callers,
            PointKind::File => &file.with_data,
            PointKind::Function | PointKind::Unreadable => &[],
        }
    }

    /// Whether its points are requests to a store.
    pub fn is_at_request(self) -> bool {
        self.point_kind() == PointKind::Request
    }

    /// Whether it acts at one point after another, until it is healed.
    pub fn is_series(self) -> bool {
        self.is_delay() || matches!(self, Effect::RequestError | Effect::RequestClose)
    }

    fn is_delay(self) -> bool {
        matches!(self, Effect::Hold | Effect::FileDelay | Effect::RequestDelay)
    }

    /// Whether the node gets an I/O error, after which it may exit.
    pub fn is_error(self) -> bool {
        matches!(self, Effect::FileError | Effect::DiskFsyncError)
    }

    fn is_crash(self) -> bool {
        !self.is_series() && !self.is_error()
    }
}

/// The state in which a node meets the failpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum During {
    /// It is running.
    #[default]
    Service,
    /// It was down for the length of the fault, and now recovers and catches up.
    Rejoin,
    /// One of the targets rejoins while half of them are down. It then has to form a majority with that half.
    Election,
}

/// A fault at a failpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failpoint {
    /// What happens there.
    pub effect: Effect,
    /// The points. A series uses them all, and any other effect the first that is reached. If empty, the run chooses.
    #[serde(default, skip_serializing_if = "Names::is_empty")]
    pub at: Names,
    /// Regular expressions, of which a chosen point has to match one.
    #[serde(default, skip_serializing_if = "Names::is_empty")]
    pub matching: Names,
    /// How long the thread is held.
    #[serde(default)]
    pub hold_ms: u64,
    /// The state of the node.
    #[serde(default)]
    pub during: During,
    /// Seeds the run's choices.
    #[serde(default)]
    pub seed: u32,
}

impl Fault {
    /// Its parameters, if it is a fault at a failpoint.
    pub fn failpoint(&self) -> Option<Failpoint> {
        match self {
            Fault::External {
                action: ExternalFault::Failpoint(fault),
                ..
            } => Some(*fault),
            _ => None,
        }
    }

    /// Fixes the points of a fault at a failpoint.
    pub fn set_points(&mut self, points: &[String]) {
        if let Fault::External {
            action: ExternalFault::Failpoint(fault),
            ..
        } = self
        {
            (fault.at, fault.matching) = (Names::new(points), Names::default());
        }
    }
}

impl FaultSort {
    /// Its effect, if it is a fault at a failpoint.
    pub fn failpoint(self) -> Option<Effect> {
        match self {
            FaultSort::External(ExternalSort::Failpoint(effect)) => Some(effect),
            _ => None,
        }
    }
}

/// A short phrase for the points of a fault, such as ` at mvcc.(*store).Put`; empty if it had none.
pub fn describe_points(points: &[String]) -> String {
    match points {
        [] => String::new(),
        [point] if PointKind::of(point) != PointKind::Function => format!(" {point}"),
        [function] => {
            let package = function.split(['(', '[', '<', ':']).next().unwrap_or_default();
            // The last part of a Go import path may be only a version.
            let is_version = |part: &str| {
                part.starts_with('v')
                    && part[1..]
                        .trim_start_matches(|c: char| c.is_ascii_digit())
                        .starts_with('.')
            };
            let mut starts = package.rmatch_indices('/').map(|(slash, _)| slash + 1);
            let start = starts.find(|start| !is_version(&function[*start..]));
            format!(" at {}", &function[start.unwrap_or(0)..])
        }
        [first, ..] => format!(" at {} {}s", points.len(), PointKind::of(first).noun()),
    }
}

pub(super) const fn sort(effect: Effect) -> FaultSort {
    FaultSort::External(ExternalSort::Failpoint(effect))
}

const DELAY_TARGETS: &[(TargetClass, u32)] = &[
    (TargetClass::One, 40),
    (TargetClass::Leader, 40),
    (TargetClass::All, 20),
];

impl Definition for Failpoint {
    type Sort = Effect;
    // Each effect is a kind of its own.
    const KIND: &str = "hold";
    const COLOUR: &str = kinds::PAUSE;
    const NEMESES: &[NamedNemesis] = &[
        NamedNemesis {
            name: "hold",
            about: "briefly hold one thread at one function after another (system files only)",
            parts: &[sort(Effect::Hold)],
        },
        NamedNemesis {
            name: "hold-kill",
            about: "hold one thread at a function, then kill the node (system files only)",
            parts: &[sort(Effect::HoldKill)],
        },
        NamedNemesis {
            name: "file-delay",
            about: "delay one file operation after another (system files only)",
            parts: &[sort(Effect::FileDelay)],
        },
        NamedNemesis {
            name: "file-kill",
            about: "kill the node just before or after a file operation (system files only)",
            parts: &[sort(Effect::FileKill)],
        },
        NamedNemesis {
            name: "file-power-failure",
            about: "the same, and lose unsynced writes (system files only)",
            parts: &[sort(Effect::FilePowerFailure)],
        },
        NamedNemesis {
            name: "file-error",
            about: "fail one file operation with EIO, then restart the node (system files only)",
            parts: &[sort(Effect::FileError)],
        },
        NamedNemesis {
            name: "disk-fsync-error",
            about: "fail one fsync and drop its pages, then restart the node (system files only)",
            parts: &[sort(Effect::DiskFsyncError)],
        },
        NamedNemesis {
            name: "request-error",
            about: "return a store's error before or after a request takes effect (system files only)",
            parts: &[sort(Effect::RequestError)],
        },
        NamedNemesis {
            name: "request-close",
            about: "close the connection to a store before or after a request (system files only)",
            parts: &[sort(Effect::RequestClose)],
        },
        NamedNemesis {
            name: "request-delay",
            about: "hold a request to a store, or its response (system files only)",
            parts: &[sort(Effect::RequestDelay)],
        },
        NamedNemesis {
            name: "request-kill",
            about: "kill the node just before or after a request to a store (system files only)",
            parts: &[sort(Effect::RequestKill)],
        },
        NamedNemesis {
            name: "requests",
            about: "all four faults at requests to a store (system files only)",
            parts: &[
                sort(Effect::RequestError),
                sort(Effect::RequestClose),
                sort(Effect::RequestDelay),
                sort(Effect::RequestKill),
            ],
        },
    ];

    fn kind_of(effect: Effect) -> &'static str {
        let nemesis = Self::NEMESES
            .iter()
            .find(|nemesis| nemesis.parts == [sort(effect)]);
        nemesis.expect("every effect has a nemesis").name
    }

    fn kind(self) -> &'static str {
        Self::kind_of(self.effect)
    }

    fn colour_of(effect: Effect) -> &'static str {
        match effect {
            Effect::Hold | Effect::FileDelay | Effect::RequestDelay => kinds::PAUSE,
            Effect::RequestError | Effect::RequestClose => kinds::PACKETS,
            Effect::HoldKill | Effect::FileKill | Effect::RequestKill => kinds::KILL,
            _ => kinds::DISK,
        }
    }

    fn generate(effect: Effect, generator: &mut FaultGenerator) -> (Target, Self) {
        // A running node has hundreds of functions, but most of its file points are in recovery.
        let (elections, rejoins) = match effect {
            Effect::HoldKill => (1, 5),
            Effect::RequestKill => (0, 0),
            _ if effect.is_crash() => (45, 20),
            _ => (0, 0),
        };
        let may_elect = generator.pool.len() >= 3 && generator.classes.is_empty() && !generator.shares_disk();
        let during = match generator.rng.random_range(0..100) {
            percent if percent < elections && may_elect => During::Election,
            percent if percent < elections + rejoins => During::Rejoin,
            _ => During::Service,
        };
        let nodes = generator.file.map_or(&[][..], |file| effect.nodes(file));
        let target = match during {
            During::Election => generator.draw_target_of_class(TargetClass::All),
            _ => generator.among(nodes, |generator| match effect.is_at_request() {
                true => {
                    let all = if effect.is_series() { 2 } else { 0 };
                    generator.draw_target(&[(TargetClass::One, 1), (TargetClass::All, all)])
                }
                false if effect.is_delay() => generator.draw_target(DELAY_TARGETS),
                false => generator.draw_target(&[(TargetClass::One, 1)]),
            }),
        };
        // Before a kill, 20 ms let responses leave, and 250 ms also outlast a typical background flush. Short delays reach more functions.
        let holds_ms: &[u64] = match effect {
            Effect::Hold => &[10, 25, 25, 25, 25, 200],
            Effect::HoldKill => &[20, 250, 250, 250],
            Effect::FileDelay => &[25, 250, 1_500],
            Effect::FileKill | Effect::FilePowerFailure => &[0, 20, 250],
            Effect::FileError | Effect::DiskFsyncError => &[0],
            // Other nodes work during a hold. The longest ones outlast common timeouts and leases.
            Effect::RequestError | Effect::RequestClose | Effect::RequestKill => &[0, 0, 50, 700],
            Effect::RequestDelay => &[
                50, 50, 50, 300, 300, 700, 700, 700, 1_500, 1_500, 6_000, 6_000, 12_000, 35_000,
            ],
        };
        let fault = Failpoint {
            effect,
            at: Names::default(),
            matching: generator.file.map(|file| file.failpoints).unwrap_or_default(),
            hold_ms: holds_ms.choose(generator.rng).copied().unwrap_or_default(),
            during,
            seed: generator.rng.random(),
        };
        (target, fault)
    }

    fn spare_targets(self, file: &FileOptions) -> Option<&[Node]> {
        Some(self.effect.nodes(file))
    }

    fn validate(self) -> Result<(), String> {
        if self.effect.is_error() && self.hold_ms > 0 {
            return Err(format!("\"hold_ms\" does not apply to {}", self.kind()));
        }
        let least_ms = u64::from(self.effect.is_delay());
        let most_ms = if self.effect.is_at_request() {
            MAX_REQUEST_HOLD_MS
        } else {
            MAX_HOLD_MS
        };
        if !(least_ms..=most_ms).contains(&self.hold_ms) {
            return Err(format!("\"hold_ms\" must be from {least_ms} to {most_ms}"));
        }
        if !self.at.is_empty() && !self.matching.is_empty() {
            return Err("use either \"at\" or \"matching\"".to_owned());
        }
        if self.during != During::Service && (!self.effect.is_crash() || self.effect.is_at_request()) {
            return Err(format!("\"during\" of {} must be \"service\"", self.kind()));
        }
        match self.at.to_vec().into_iter().find(|point| !self.applies_to(point)) {
            Some(point) => Err(format!(
                "{} cannot be injected at {point:?}; see failpoints.json of a run for the names",
                self.kind()
            )),
            None => Ok(()),
        }
    }

    fn properties(self) -> Properties {
        Properties {
            stops_node: !self.effect.is_series(),
            is_action: true,
            uses_disk: self.effect.is_at_file(),
            ..Properties::NONE
        }
    }

    fn describe(self, nodes: &str) -> String {
        let nodes = match self.during {
            During::Service => nodes.to_owned(),
            During::Rejoin => format!("{nodes} while rejoining"),
            During::Election => "a lagging node in an election".to_owned(),
        };
        match self.effect {
            Effect::RequestDelay => format!("delay {nodes} by up to {} ms", self.hold_ms),
            Effect::FileDelay => format!("delay {nodes} by {} ms", self.hold_ms),
            Effect::Hold => format!("hold {nodes} for {} ms", self.hold_ms),
            Effect::HoldKill => format!("hold and kill {nodes}"),
            Effect::FileKill | Effect::RequestKill => format!("kill {nodes}"),
            Effect::RequestError => format!("return errors to {nodes}"),
            Effect::RequestClose => format!("close connections of {nodes}"),
            Effect::FilePowerFailure => format!("cut the power of {nodes}"),
            Effect::FileError => format!("return EIO to {nodes}"),
            Effect::DiskFsyncError => format!("return EIO to {nodes} and drop pages"),
        }
    }
}

impl Failpoint {
    /// Whether its effect is possible at a point.
    pub fn applies_to(self, point: &str) -> bool {
        match self.effect {
            effect if effect.point_kind() != PointKind::of(point) => false,
            Effect::DiskFsyncError => point.starts_with("before fsync "),
            // A change to a directory that reports an error has not happened.
            Effect::FileError => ["before ", "after write ", "after fsync "]
                .iter()
                .any(|start| point.starts_with(start)),
            _ => true,
        }
    }

    /// How long a plan of failpoints keeps it active.
    pub(crate) fn duration_ms(self) -> u64 {
        match self.during {
            _ if self.effect.is_at_request() && self.effect.is_series() => 3_000 + self.hold_ms,
            _ if self.effect.is_delay() => 4_000,
            During::Service if self.effect.is_crash() => 500,
            _ => 1_500,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::file_options::{DefinedFault, FileOptions};
    use crate::paced::{Pace, paced_plan};
    use crate::{FaultName, Nemesis, Options, Plan, stream};

    fn plan(nemesis: &str, file: FileOptions) -> Plan {
        let nemesis = Nemesis::parse(nemesis, Some(&file)).unwrap();
        let options = Options {
            file: Some(file),
            ..Options::new(3, 60_000)
        };
        paced_plan(&nemesis, &options, Pace::default(), &mut stream(1, ""))
            .unwrap()
            .plan
    }

    #[test]
    fn a_plan_keeps_its_points_and_rejects_impossible_ones() {
        for nemesis in Failpoint::NEMESES.iter().filter(|one| one.parts.len() == 1) {
            let mut plan = plan(nemesis.name, FileOptions::default());
            assert_eq!(plan.kinds(), [nemesis.name].into());
            let own = match nemesis.name.split('-').next() {
                Some("hold") => "main.run",
                Some("request") => "before COMMIT",
                _ => "before fsync log",
            };
            for point in ["main.run", "before fsync log", "before COMMIT", "unreadable: TLS"] {
                plan.set_points(1, &[point.to_owned()]);
                let parsed = Plan::parse(&serde_json::to_string(&plan).unwrap(), 3).ok();
                assert_eq!(parsed.as_ref(), (point == own).then_some(&plan));
            }
        }
    }

    #[test]
    fn custom_fault_may_shadow_a_newer_built_in_name() {
        let name = FaultName::new("hold-kill").unwrap();
        let defined = vec![DefinedFault {
            name,
            stopped: false,
            class: None,
            nodes: Vec::new(),
        }];
        let plan = plan(
            "hold-kill",
            FileOptions {
                defined,
                ..FileOptions::default()
            },
        );
        assert_eq!(plan.kinds(), ["hold-kill"].into());
        assert!(plan.faults().all(|(_, fault)| fault.failpoint().is_none()));
        assert!(
            ["kill", "corruption", "upgrade"]
                .iter()
                .all(|name| FaultName::new(name).is_err())
        );
    }

    #[test]
    fn a_label_omits_the_import_path() {
        for (point, expected) in [
            (
                "example.org/kv/v2store.(*Store[a/b]).Put",
                " at v2store.(*Store[a/b]).Put",
            ),
            ("example.org/raft/v3.step", " at raft/v3.step"),
            ("after rename snap/db", " after rename snap/db"),
        ] {
            assert_eq!(describe_points(&[point.to_owned()]), expected);
        }
    }
}
