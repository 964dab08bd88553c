//! Fault plans: which fault is injected or healed when.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::faults::enums::Fault;
use crate::faults::failpoint::During;
use crate::faults::partition;
use crate::target::{Node, Target, check_target};

/// The most faults in a plan: several days at the default interval. A generator stops as soon as it has more.
pub(crate) const MAX_FAULTS: usize = 200_000;

/// Rejects a plan with this many faults if they are too many.
pub(crate) fn check_size(faults: usize) -> Result<(), String> {
    if faults <= MAX_FAULTS {
        return Ok(());
    }
    Err(format!(
        "the plan has more than {MAX_FAULTS} faults\nhint: use a shorter --time-limit with several --runs, or a longer --interval"
    ))
}

/// A fault schedule. It is generated from a seed and stored with the run, and `--plan` reads it back.
///
/// ```json
/// {"steps": [
///   {"at_ms": 1200, "id": 1, "inject": {"kind": "kill", "target": {"leader": {"otherwise": "n3"}}, "crash": "kill"}},
///   {"at_ms": 2900, "id": 1, "heal": true}
/// ]}
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The steps, sorted by `at_ms`.
    pub steps: Vec<PlanStep>,
}

/// One step of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "RawStep", into = "RawStep")]
pub struct PlanStep {
    /// The time, in milliseconds since the main phase began.
    pub at_ms: u64,
    /// The fault's id. A heal has the id of the fault that it heals.
    pub id: u32,
    /// Whether the step injects or heals.
    pub what: StepKind,
    /// What the step waits for once its time has come. Later steps are postponed with it.
    pub after: Option<Condition>,
    /// For how long after the step the clients only read, so that no write can repair a node.
    pub quiet_ms: u32,
}

impl PlanStep {
    /// A step that depends only on its time.
    pub fn new(at_ms: u64, id: u32, what: StepKind) -> Self {
        PlanStep {
            at_ms,
            id,
            what,
            after: None,
            quiet_ms: 0,
        }
    }
}

/// What has to happen while the active faults isolate or stop a minority. It holds at once if they do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// The other nodes have acknowledged a write on their own.
    Takeover,
    /// They have acknowledged this many writes. Until then, the clients write as fast as they can.
    Writes(u32),
}

/// The action of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// Inject the fault.
    Inject(Fault),
    /// Heal the fault with this step's id.
    Heal,
}

/// A step as it stands in JSON.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawStep {
    at_ms: u64,
    id: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    inject: Option<Fault>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    heal: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    after: Option<Condition>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    quiet_ms: Option<u32>,
}

impl From<PlanStep> for RawStep {
    fn from(step: PlanStep) -> Self {
        let (inject, heal) = match step.what {
            StepKind::Inject(fault) => (Some(fault), false),
            StepKind::Heal => (None, true),
        };
        RawStep {
            at_ms: step.at_ms,
            id: step.id,
            inject,
            heal,
            after: step.after,
            quiet_ms: Some(step.quiet_ms).filter(|ms| *ms > 0),
        }
    }
}

impl TryFrom<RawStep> for PlanStep {
    type Error = &'static str;

    fn try_from(raw: RawStep) -> Result<Self, Self::Error> {
        let what = match (raw.inject, raw.heal) {
            (Some(fault), false) => StepKind::Inject(fault),
            (None, true) => StepKind::Heal,
            (Some(_), true) => return Err("a step cannot both inject and heal; split it into two steps"),
            (None, false) => {
                return Err("a step needs either \"inject\" with a fault, or \"heal\": true");
            }
        };
        Ok(PlanStep {
            at_ms: raw.at_ms,
            id: raw.id,
            what,
            after: raw.after,
            quiet_ms: raw.quiet_ms.unwrap_or(0),
        })
    }
}

/// An error in a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlanError {
    /// The step, counted from 1; `None` if the error concerns the whole plan.
    pub step: Option<usize>,
    /// The problem, and how to fix it.
    pub problem: String,
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.step {
            Some(step) => write!(f, "step {step} of the plan: {}", self.problem),
            None => write!(f, "invalid plan: {}", self.problem),
        }
    }
}

impl std::error::Error for PlanError {}

impl Plan {
    /// Reads a plan from JSON and [validates](Plan::validate) it.
    ///
    /// # Errors
    /// If the JSON is not a valid plan for a cluster of `nodes` nodes.
    pub fn parse(json: &str, nodes: u16) -> Result<Plan, PlanError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Steps {
            steps: Vec<serde_json::Value>,
        }
        let raw: Steps = serde_json::from_str(json).map_err(|error| PlanError {
            step: None,
            problem: error.to_string(),
        })?;
        let mut plan = Plan::default();
        for (position, step) in raw.steps.into_iter().enumerate() {
            let step = serde_json::from_value(step).map_err(|error| PlanError {
                step: Some(position + 1),
                problem: error.to_string(),
            })?;
            plan.steps.push(step);
        }
        plan.validate(nodes)?;
        Ok(plan)
    }

    /// Checks that the plan is valid for a cluster of `nodes` nodes. A fault need not have a heal step: it is then healed at
    /// the end of the main phase.
    ///
    /// # Errors
    /// The first invalid step.
    pub fn validate(&self, nodes: u16) -> Result<(), PlanError> {
        check_size(self.faults().count()).map_err(|problem| PlanError { step: None, problem })?;
        let mut last_ms = 0;
        let mut healed: BTreeMap<u32, bool> = BTreeMap::new();
        for (position, step) in self.steps.iter().enumerate() {
            let wrong = |problem: String| {
                Err(PlanError {
                    step: Some(position + 1),
                    problem,
                })
            };
            let PlanStep { at_ms, id, what, .. } = step;
            if *at_ms < last_ms {
                return wrong(format!(
                    "its time, {at_ms} ms, is earlier than that of the previous step; sort the steps by \"at_ms\""
                ));
            }
            last_ms = *at_ms;
            match (what, healed.get(id)) {
                (StepKind::Inject(_), Some(_)) => {
                    return wrong(format!("fault {id} was already injected; use a unique \"id\""));
                }
                (StepKind::Inject(fault), None) => {
                    healed.insert(*id, false);
                    if let Err(problem) = check(fault, nodes) {
                        return wrong(problem);
                    }
                }
                (StepKind::Heal, Some(false)) => {
                    healed.insert(*id, true);
                }
                (StepKind::Heal, Some(true)) => {
                    return wrong(format!("fault {id} was already healed; remove this step"));
                }
                (StepKind::Heal, None) => {
                    return wrong(format!(
                        "no earlier step injects fault {id}; inject it first, or remove this step"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Checks that the plan has nothing that only the cluster of a system file supports.
    ///
    /// # Errors
    /// The first step that does.
    pub fn validate_without_system_file(&self) -> Result<(), PlanError> {
        for (position, step) in self.steps.iter().enumerate() {
            let holds = matches!(step.what, StepKind::Inject(Fault::Partition { hold: true, .. }));
            let fields = [
                ("after", step.after.is_some()),
                ("quiet_ms", step.quiet_ms > 0),
                ("hold", holds),
            ];
            if let Some((field, _)) = fields.into_iter().find(|(_, is_set)| *is_set) {
                return Err(PlanError {
                    step: Some(position + 1),
                    problem: format!("\"{field}\" needs a system file"),
                });
            }
        }
        Ok(())
    }

    /// Whether the fault with this id impairs packets until the end, so that nothing waits for its heal.
    pub fn is_background(&self, id: u32) -> bool {
        let mut steps = self.steps.iter().filter(|step| step.id == id);
        steps.all(|step| matches!(step.what, StepKind::Inject(Fault::Packets { .. })))
    }

    /// The kinds of the faults that it injects, as coverage counts them.
    pub fn kinds(&self) -> BTreeSet<&'static str> {
        self.faults().map(|(_, fault)| fault.kind()).collect()
    }

    /// Widens targets until kills, power failures and pauses each hit every role. A short plan could otherwise miss a role.
    pub fn reach_roles(&mut self, roles: &[Vec<Node>]) {
        let mut by_kind = BTreeMap::<_, Vec<&mut Target>>::new();
        for step in &mut self.steps {
            if let StepKind::Inject(fault @ (Fault::Kill { .. } | Fault::Pause { .. })) = &mut step.what {
                by_kind
                    .entry(fault.kind())
                    .or_default()
                    .extend(fault.target_mut());
            }
        }
        for mut targets in by_kind.into_values() {
            for (role, turn) in roles.iter().zip((0..targets.len()).cycle()) {
                let hits = |target: &&mut Target| matches!(target, Target::Nodes(nodes) if role.iter().any(|node| nodes.contains(node)));
                if !targets.iter().any(hits) {
                    match &mut *targets[turn] {
                        Target::Nodes(nodes) => nodes.extend(role.first()),
                        other => *other = Target::Nodes(role.iter().take(1).copied().collect()),
                    }
                }
            }
        }
    }

    /// Fixes the failpoints of the fault with this id.
    pub fn set_points(&mut self, id: u32, points: &[String]) {
        for step in self.steps.iter_mut().filter(|step| step.id == id) {
            if let StepKind::Inject(fault) = &mut step.what {
                fault.set_points(points);
            }
        }
    }

    /// The faults that it injects, with their ids, in order.
    pub fn faults(&self) -> impl Iterator<Item = (u32, &Fault)> {
        self.steps.iter().filter_map(|step| match &step.what {
            StepKind::Inject(fault) => Some((step.id, fault)),
            StepKind::Heal => None,
        })
    }
}

/// Checks one fault.
fn check(fault: &Fault, nodes: u16) -> Result<(), String> {
    match fault {
        Fault::Partition { shape, .. } => partition::validate(shape, nodes),
        Fault::Kill { target, .. } | Fault::Pause { target } | Fault::Leave { target } => {
            check_target(target, nodes)
        }
        Fault::External { target, .. }
            if fault
                .failpoint()
                .is_some_and(|fault| fault.during == During::Election)
                && !matches!(target, Target::Nodes(nodes) if nodes.len() >= 3) =>
        {
            Err("an election needs a target of at least three nodes".to_owned())
        }
        Fault::External { target, action } => check_target(target, nodes).and(action.validate()),
        Fault::Clock { target, skew } => check_target(target, nodes).and(skew.validate()),
        Fault::Disk { target, defect } => check_target(target, nodes).and(defect.validate()),
        Fault::Packets { target, packets } => check_target(target, nodes).and(packets.validate()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KILL: &str = r#"{"at_ms": 1200, "id": 1, "inject": {"kind": "kill", "target": {"leader": {"otherwise": "n3"}}, "crash": "kill"}}"#;

    fn parse(steps: &str) -> Result<Plan, String> {
        Plan::parse(&format!("{{\"steps\": [{steps}]}}"), 5).map_err(|error| error.to_string())
    }

    #[test]
    fn a_short_plan_can_be_widened_to_every_role() {
        let (roles, mut widened) = ([vec![Node(1)], vec![Node(2), Node(3), Node(4)]], 0);
        for seed in 0..50 {
            let options = crate::Options::new(4, 10_000);
            let original =
                crate::plan(&"kill".parse().unwrap(), &options, &mut crate::stream(seed, "")).unwrap();
            let mut plan = original.clone();
            plan.reach_roles(&roles);
            widened += u32::from(plan != original);
            let hit = plan
                .faults()
                .flat_map(|(_, fault)| crate::Situation::external(4).resolve(fault).nodes().cloned());
            let hit = BTreeSet::from_iter(hit.flatten());
            assert!(hit.contains(&Node(1)) && hit.len() > 1, "{plan:?}");
        }
        assert!((1..50).contains(&widened));
    }

    #[test]
    fn a_plan_survives_a_json_round_trip() {
        let plan = parse(&format!(r#"{KILL}, {{"at_ms": 2900, "id": 1, "heal": true}}"#)).expect("valid");
        let json = serde_json::to_string(&plan).expect("JSON");
        assert_eq!(
            json,
            r#"{"steps":[{"at_ms":1200,"id":1,"inject":{"kind":"kill","target":{"leader":{"otherwise":"n3"}},"crash":"kill"}},{"at_ms":2900,"id":1,"heal":true}]}"#
        );
        assert_eq!(Plan::parse(&json, 5), Ok(plan));
    }

    #[test]
    fn an_error_names_the_step_and_the_fix() {
        let inject = |fault: &str| format!(r#"{{"at_ms": 0, "id": 1, "inject": {fault}}}"#);
        let cases = [
            (
                r#"{"at_ms": 5, "id": 1, "heal": true}"#.to_owned(),
                "step 1",
                "no earlier step injects fault 1",
            ),
            (format!("{KILL}, {KILL}"), "step 2", "a unique \"id\""),
            (
                format!(r#"{KILL}, {{"at_ms": 5, "id": 1, "heal": true}}"#),
                "step 2",
                "sort the steps",
            ),
            (r#"{"at_ms": 5, "id": 1}"#.to_owned(), "step 1", "\"heal\": true"),
            (
                inject(r#"{"kind": "pause", "target": {"nodes": ["n6"]}}"#),
                "step 1",
                "n1 to n5",
            ),
            (
                inject(r#"{"kind": "pause", "target": {"nodes": ["x"]}}"#),
                "step 1",
                "nodes are named n1",
            ),
            (
                inject(r#"{"kind": "pause", "target": {"nodes": []}}"#),
                "step 1",
                "at least one node",
            ),
            (
                inject(r#"{"kind": "pauze", "target": {"nodes": ["n1"]}}"#),
                "step 1",
                "`pause`",
            ),
            (
                inject(r#"{"kind": "partition", "shape": {"groups": [["n1"], ["n1", "n2"]]}}"#),
                "step 1",
                "n1 is in two groups",
            ),
            (
                inject(r#"{"kind": "partition", "shape": {"groups": [["n1"]]}}"#),
                "step 1",
                "two groups",
            ),
            (
                inject(
                    r#"{"kind": "clock", "target": {"nodes": ["n1"]}, "bend": {"strobe": {"offset_ms": 5, "every_ms": 0}}}"#,
                ),
                "step 1",
                "at least 1",
            ),
        ];
        for (steps, position, hint) in cases {
            let error = parse(&steps).expect_err(&steps);
            assert!(
                error.contains(position) && error.contains(hint),
                "{steps}\n{error}"
            );
        }
        assert!(Plan::parse("[]", 5).is_err());
    }
}
