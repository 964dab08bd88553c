//! Surveys the failpoints of one node, and arms triggers there.

use std::time::Duration;

use perjury_inject::host::failpoints::{Action, Trigger};
use perjury_inject::host::supervisor::SupervisorCommand;
use perjury_nemesis::faults::failpoint::{Effect, Failpoint};
use perjury_nemesis::{Node, stream};
use perjury_runtime::mpsc::Receiver;
use perjury_runtime::{Instant, thread};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use regex::RegexSet;

use super::Steps;
use crate::environment::ExternalCluster;
use crate::environment::failpoints::{Candidates, Failpoints, take};

const SURVEY_LIMIT: Duration = Duration::from_secs(1);

/// How long a point that a survey has found is waited for.
const FREQUENT_WAIT: Duration = Duration::from_millis(200);

/// How long a running node is searched for a point.
const SEARCH_LIMIT: Duration = Duration::from_secs(3);

/// The share of faults that first wait for a rare point, and for how long.
const RARE_SHARE: f64 = 0.1;
const RARE_WAIT: Duration = Duration::from_secs(1);

/// How many rare points are armed at once.
const RARE_POINTS: usize = 32;

/// The same inside a custom fault, at most.
const ACTION_POINTS: usize = 4;

/// How long a series of delays relies on one survey.
const SURVEY_LIFETIME: Duration = Duration::from_secs(4);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long a request is waited for. With less, frequent reads would take the faults of a slow service's commits.
const REQUEST_WAIT: Duration = Duration::from_secs(1);

/// The pause between two faults at requests, in which the caller can retry.
const REQUEST_GAP: Duration = Duration::from_millis(100);

pub(super) struct Site {
    steps: Steps,
    fault: Failpoint,
    programs: Vec<usize>,
    failpoints: Failpoints,
    patterns: RegexSet,
    rng: ChaCha8Rng,
}

/// An armed trigger. Dropping it disarms it, and releases the thread that it holds.
pub(super) struct Armed {
    id: u64,
    reached: Receiver<String>,
    pub points: Vec<String>,
    /// The one at which it has fired.
    pub point: Option<String>,
    pub on_release: Action,
    effect: Effect,
    steps: Steps,
    programs: Vec<usize>,
}

impl Armed {
    /// Returns whether it fires within `limit`, and before the main phase ends.
    pub fn fires_within(&mut self, limit: Duration) -> bool {
        let began = Instant::now();
        while self.point.is_none() {
            let left = limit.saturating_sub(began.elapsed());
            self.point = self.reached.recv_timeout(left.min(POLL_INTERVAL)).ok();
            if self.point.is_none() && (left <= POLL_INTERVAL || self.steps.is_ending()) {
                return false;
            }
        }
        true
    }
}

impl Drop for Armed {
    fn drop(&mut self) {
        let (id, action, programs) = (self.id, self.on_release, std::mem::take(&mut self.programs));
        let effect = self.effect;
        // This fails if the cluster is gone.
        let _ = self.steps.call(move |cluster| {
            cluster.programs.failpoints.forget(id);
            for index in programs {
                cluster
                    .programs
                    .get_mut(index)
                    .start_trigger
                    .take_if(|trigger| trigger.id == id);
                deliver(cluster, effect, index, SupervisorCommand::Release(id, action));
            }
        });
    }
}

/// Sends a command to the process that has a program's points of this effect.
fn deliver(cluster: &mut ExternalCluster, effect: Effect, index: usize, command: SupervisorCommand) {
    if effect.is_at_request() {
        cluster.store_relays.send(index, command);
    } else {
        cluster.programs.command_supervisor(index, command);
    }
}

impl Site {
    pub fn new(steps: &Steps, node: Node, fault: Failpoint) -> Result<Self, String> {
        Ok(Site {
            steps: steps.clone(),
            fault,
            programs: steps.programs_of(node)?,
            failpoints: steps.call(|cluster| cluster.programs.failpoints.clone())?,
            patterns: RegexSet::new(fault.matching.to_vec()).map_err(|error| error.to_string())?,
            rng: stream(fault.seed.into(), &format!("failpoints/{node}")),
        })
    }

    fn send(&self, command: SupervisorCommand) -> Result<(), String> {
        let (programs, effect) = (self.programs.clone(), self.fault.effect);
        self.steps.call(move |cluster| {
            for index in programs {
                deliver(cluster, effect, index, command.clone());
            }
        })
    }

    fn survey(&self) -> Result<Candidates, String> {
        let since = Instant::now();
        self.failpoints.note_survey(&self.programs);
        self.send(SupervisorCommand::Survey)?;
        // It ends when few new points arrive, which takes longer on a busy machine.
        let mut before = 0;
        while since.elapsed() < SURVEY_LIMIT {
            thread::sleep(POLL_INTERVAL);
            let count = self.failpoints.count_passed(&self.programs, since);
            if count * 10 < before * 11 {
                break;
            }
            before = count;
        }
        Ok(self
            .failpoints
            .in_service(self.fault, &self.patterns, &self.programs, since))
    }

    /// The first point counts as attempted.
    fn prepare(&self, points: Vec<String>) -> (Trigger, Armed) {
        if let Some(point) = points.first() {
            self.failpoints.note_attempt(self.fault, point);
        }
        let (trigger, reached) = self.failpoints.trigger(points);
        let armed = Armed {
            id: trigger.id,
            reached,
            points: trigger.points.clone(),
            point: None,
            on_release: Action::Continue,
            effect: self.fault.effect,
            steps: self.steps.clone(),
            programs: self.programs.clone(),
        };
        (trigger, armed)
    }

    fn await_any(&self, points: Vec<String>, limit: Duration) -> Result<Option<Armed>, String> {
        if points.is_empty() {
            return Ok(None);
        }
        let (trigger, mut armed) = self.prepare(points);
        self.send(SupervisorCommand::Arm(trigger))?;
        Ok(armed.fires_within(limit).then_some(armed))
    }

    /// Waits at rare points if a custom fault has just begun. A survey would take longer than most of those.
    fn reach_in_action(&mut self) -> Result<Option<Armed>, String> {
        let Some(mut rare) = self
            .failpoints
            .in_action(self.fault, &self.patterns, FREQUENT_WAIT)
        else {
            return Ok(None);
        };
        // The first point that is reached fires, so arming many would miss the late ones.
        let count = rare.len().div_ceil(RARE_POINTS).min(ACTION_POINTS);
        let points = take(&mut rare, count, &mut self.rng);
        if points.is_empty() {
            // This run of it only shows its points.
            self.survey()?;
            thread::sleep(RARE_WAIT);
        }
        self.await_any(points, RARE_WAIT)
    }

    /// Chooses a point of the running node, and waits until a thread reaches it.
    pub fn reach(&mut self) -> Result<Option<Armed>, String> {
        if !self.fault.at.is_empty() {
            return self.await_any(self.fault.at.to_vec(), SEARCH_LIMIT);
        }
        if self.fault.effect.is_at_request() {
            self.survey()?;
            let began = Instant::now();
            return self.reach_request(|_| Ok(began.elapsed() > SEARCH_LIMIT));
        }
        if let Some(armed) = self.reach_in_action()? {
            return Ok(Some(armed));
        }
        let began = Instant::now();
        while began.elapsed() < SEARCH_LIMIT && !self.steps.is_ending() {
            let Candidates {
                mut frequent,
                mut rare,
            } = self.survey()?;
            let (points, limit) = match frequent.is_empty() || self.rng.random_bool(RARE_SHARE) {
                true => (take(&mut rare, RARE_POINTS, &mut self.rng), RARE_WAIT),
                false => (take(&mut frequent, 1, &mut self.rng), FREQUENT_WAIT),
            };
            if let Some(armed) = self.await_any(points, limit)? {
                return Ok(Some(armed));
            }
        }
        Ok(None)
    }

    /// Waits at a request. A service may send few, so every wait in vain adds another point.
    fn reach_request(
        &mut self,
        gives_up: impl Fn(&Steps) -> Result<bool, String>,
    ) -> Result<Option<Armed>, String> {
        let mut points = Vec::new();
        while !gives_up(&self.steps)? && !self.steps.is_ending() {
            let mut candidates = self
                .failpoints
                .requests(self.fault, &self.patterns, &self.programs);
            points.splice(..0, take(&mut candidates, 1, &mut self.rng));
            if points.is_empty() {
                points = self.fault.at.to_vec();
            }
            if points.is_empty() {
                thread::sleep(POLL_INTERVAL);
            } else if let Some(armed) = self.await_any(points.clone(), REQUEST_WAIT)? {
                return Ok(Some(armed));
            }
        }
        Ok(None)
    }

    /// Injects the fault at one request after another until it is healed, and returns the point of each.
    pub fn sweep_requests(&mut self) -> Result<Vec<String>, String> {
        let mut hit = Vec::new();
        self.survey()?;
        while let Some(mut armed) = self.reach_request(Steps::is_healing)? {
            self.steps
                .sleep_until_healing(Duration::from_millis(self.fault.hold_ms))?;
            armed.on_release = match self.fault.effect {
                Effect::RequestError => Action::Fail,
                Effect::RequestClose => Action::Close,
                _ => Action::Continue,
            };
            hit.extend(armed.point.take());
            drop(armed);
            thread::sleep(REQUEST_GAP);
        }
        Ok(hit)
    }

    /// Chooses a point, and arms it for the node's next start.
    pub fn arm_for_start(&mut self) -> Result<Armed, String> {
        let points = match self.fault.at.is_empty() {
            true => take(
                &mut self.failpoints.in_recovery(self.fault, &self.patterns),
                1,
                &mut self.rng,
            ),
            false => self.fault.at.to_vec(),
        };
        let ((trigger, armed), programs) = (self.prepare(points), self.programs.clone());
        self.steps.call(move |cluster| {
            for index in programs {
                cluster.programs.get_mut(index).start_trigger = Some(trigger.clone());
            }
        })?;
        Ok(armed)
    }

    /// Holds threads at one point after another until the fault is healed, and returns the point of each hold.
    pub fn sweep(&mut self) -> Result<Vec<String>, String> {
        let mut planned = self.fault.at.to_vec().into_iter().cycle();
        let (mut held, mut frequent, mut rare, mut surveyed_at) =
            (Vec::new(), Vec::new(), Vec::new(), Instant::now());
        while !self.steps.is_healing()? {
            if self.fault.at.is_empty() && (frequent.is_empty() || surveyed_at.elapsed() > SURVEY_LIFETIME) {
                let mut found = self.survey()?;
                (frequent, rare) = (found.frequent, take(&mut found.rare, RARE_POINTS, &mut self.rng));
                surveyed_at = Instant::now();
            }
            let next = planned
                .next()
                .into_iter()
                .chain(take(&mut frequent, 1, &mut self.rng));
            if let Some(mut armed) = self.await_any(next.chain(rare.clone()).collect(), FREQUENT_WAIT)? {
                thread::sleep(Duration::from_millis(self.fault.hold_ms));
                rare.retain(|point| Some(point) != armed.point.as_ref());
                held.extend(armed.point.take());
            }
        }
        Ok(held)
    }
}
