//! Preprocesses a driver's responses before anything else uses them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use crate::foreign::driver::message::Response;
use crate::foreign::protocol::secrets::Secrets;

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

    pub fn begin(&self, place: usize) {
        self.times().under_way.insert(place);
    }

    pub fn finish(&self, place: usize) {
        let mut times = self.times();
        if times.under_way.remove(&place) {
            times.last_finished = Some(SystemTime::now());
        }
    }

    fn any_since(&self, since: SystemTime) -> bool {
        let times = self.times();
        !times.under_way.is_empty() || times.last_finished >= Some(since)
    }
}

/// Removes credentials from its error, and makes it unknown if a kill may have cut its body short. Any node's kill counts, since
/// the node that answered may have relayed the body.
pub(super) fn screen(mut response: Response, secrets: &Secrets, kills: &Kills) -> Response {
    if response
        .unframed_since
        .is_some_and(|since| kills.any_since(since))
    {
        response = Response {
            id: response.id,
            node: response.node,
            raw: response.raw,
            info: Some("a kill may have truncated the body, which had no length".to_owned()),
            ..Response::default()
        };
    }
    for error in [&mut response.fail, &mut response.info].into_iter().flatten() {
        *error = secrets.redact(error);
    }
    response
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_body_without_a_length_counts_unless_a_kill_overlaps_its_request() {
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
}
