//! Preprocesses a driver's responses before anything else uses them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use perjury_clients::meaning::is_compacted;
use perjury_clients::message::{CONNECTION_REFUSED, NO_LEADER, PRECONDITION, Response};
use perjury_clients::protocol::secrets::Secrets;
use perjury_runtime::{Instant, wall_clock};
use perjury_verdict::responses::SeenForm;

/// When programs were killed, for the threads that read responses.
#[derive(Clone, Debug, Default)]
pub(super) struct Kills(Arc<Mutex<KillTimes>>);

#[derive(Debug, Default)]
struct KillTimes {
    under_way: BTreeSet<usize>,
    last_finished: Option<SystemTime>,
}

impl Kills {
    fn times(&self) -> MutexGuard<'_, KillTimes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn begin(&self, index: usize) {
        self.times().under_way.insert(index);
    }

    pub fn finish(&self, index: usize) {
        let mut times = self.times();
        if times.under_way.remove(&index) {
            times.last_finished = Some(wall_clock());
        }
    }

    fn any_since(&self, since: SystemTime) -> bool {
        let times = self.times();
        !times.under_way.is_empty() || times.last_finished >= Some(since)
    }
}

/// The forms of the responses by their numbers, for the threads that read responses. Only one of them describes each form.
#[derive(Clone, Debug, Default)]
pub(super) struct FormLog(Arc<Mutex<Vec<SeenForm>>>);

impl FormLog {
    fn update(&self, response: &Response, change: impl FnOnce(&mut SeenForm)) {
        let Some(number) = response
            .details
            .as_ref()
            .and_then(|details| details.form)
            .map(usize::from)
        else {
            return;
        };
        let mut forms = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if forms.len() <= number {
            forms.resize_with(number + 1, SeenForm::default);
        }
        change(&mut forms[number]);
    }

    pub fn record(&self, response: &mut Response) {
        let new = response
            .details
            .as_mut()
            .and_then(|details| details.new_form.take());
        self.update(response, |seen| {
            seen.count += 1;
            if let Some(form) = new {
                seen.form = *form;
            }
        });
    }

    pub fn count_probe(&self, response: &Response) {
        self.update(response, |seen| seen.probes += 1);
    }

    pub fn all(&self) -> Vec<SeenForm> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// How long the report of an exit may follow the end of the connections that it closed.
const EXIT_REPORT_DELAY: Duration = Duration::from_millis(200);

/// Responses without a length, while a fault allows a program to exit by itself. Such an exit is not known in advance.
#[derive(Debug, Default)]
pub(super) struct HeldResponses(VecDeque<(Instant, Response)>);

impl HeldResponses {
    pub fn hold(&mut self, response: Response) {
        self.0.push_back((Instant::now() + EXIT_REPORT_DELAY, response));
    }

    pub fn next(&self) -> Option<Instant> {
        self.0.front().map(|(due, _)| *due)
    }

    pub fn release(&mut self, now: Instant, kills: &Kills) -> Option<Response> {
        self.next().filter(|due| *due <= now)?;
        self.0
            .pop_front()
            .map(|(_, response)| discard_if_truncated(response, kills))
    }
}

/// Makes a response indeterminate if a process exit may have truncated its body. An exit on any node counts, since the node that
/// responded may have relayed the body.
fn discard_if_truncated(response: Response, kills: &Kills) -> Response {
    if !response
        .unframed_since
        .is_some_and(|since| kills.any_since(since))
    {
        return response;
    }
    Response {
        id: response.id,
        node: response.node,
        raw: response.raw,
        info: Some("the end of a process may have truncated the body, which had no length".to_owned()),
        ..Response::default()
    }
}

/// Removes credentials from a response's error, and discards a body that may be truncated.
pub(super) fn screen(response: Response, secrets: &Secrets, kills: &Kills) -> Response {
    let mut response = discard_if_truncated(response, kills);
    for error in [&mut response.fail, &mut response.info].into_iter().flatten() {
        // The protocol's own errors classify a response, even if a password happens to be one of their words.
        if ![PRECONDITION, CONNECTION_REFUSED, NO_LEADER].contains(&error.as_str()) && !is_compacted(error) {
            *error = secrets.redact(error);
        }
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unframed_response_is_trusted_unless_a_kill_overlaps_its_request() {
        let kills = Kills::default();
        let (before, after) = (SystemTime::now(), SystemTime::now() + Duration::from_secs(3600));
        let counts = |unframed_since| {
            let response = Response {
                ok: true,
                unframed_since,
                ..Response::default()
            };
            screen(response, &Secrets::default(), &kills).ok
        };
        assert!(counts(Some(before)));
        kills.begin(0);
        assert!(!counts(Some(after)) && counts(None));
        kills.finish(0);
        assert!(!counts(Some(before)) && counts(Some(after)));
    }

    #[test]
    fn held_response_is_distrusted_if_an_exit_is_reported_later() {
        for exits in [false, true] {
            let (kills, mut held) = (Kills::default(), HeldResponses::default());
            let arrived = Instant::now();
            held.hold(Response {
                ok: true,
                unframed_since: Some(SystemTime::now()),
                ..Response::default()
            });
            assert_eq!(held.release(arrived, &kills), None);
            if exits {
                kills.begin(0);
                kills.finish(0);
            }
            let released = held.release(Instant::now() + EXIT_REPORT_DELAY, &kills);
            assert_eq!(released.map(|response| response.ok), Some(!exits));
        }
    }
}
