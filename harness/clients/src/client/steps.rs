//! Sends requests that keep values for the next ones: the `steps` of an operation, `create` and `login`.

use perjury_runtime::Instant;
use perjury_system_file::{CREATE, LOGIN, RequestTemplate};

use super::{Role, TemplateClient, Transcript, covers_earlier_requests};
use crate::meaning::{MAX_QUOTED_CHARS, Outcome, answer_context};
use crate::message::{RawExchange, Request};
use crate::protocol::secrets::Source;
use crate::protocol::{Connection, Exchange, Reply};

impl TemplateClient<'_> {
    /// Creates an object or a session. The result is a table of the values that were kept.
    pub(super) fn prepare(
        &self,
        request: &Request,
        steps: &[RequestTemplate],
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> Outcome {
        log.is_preparation = true;
        let mut request = request.clone();
        let mut steps = steps.iter();
        match steps.try_for_each(|step| self.keep(&mut request, step, connection, deadline, log)) {
            Ok(()) => Outcome::Ok(request.object),
            Err(outcome) => outcome,
        }
    }

    /// Performs an operation that has `steps`.
    pub(super) fn run_steps(
        &self,
        request: &Request,
        last: &RequestTemplate,
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> Outcome {
        let mut request = request.clone();
        for (index, step) in last.earlier.iter().enumerate() {
            let sent = log.raws.len();
            match self.keep(&mut request, step, connection, deadline, log) {
                Ok(()) => {}
                Err(outcome) if index == 0 => return outcome,
                Err(outcome) => return after_steps(outcome, step, &log.raws[sent..]),
            }
        }
        let sent = log.raws.len();
        let outcome = self.run_last(&request, last, connection, deadline, log);
        after_steps(outcome, last, &log.raws[sent..])
    }

    /// Sends a step, and adds the values that it keeps to the request.
    fn keep(
        &self,
        request: &mut Request,
        step: &RequestTemplate,
        connection: &mut dyn Connection,
        deadline: Instant,
        log: &mut Transcript,
    ) -> Result<(), Outcome> {
        let values = match self.run_sequence(request, (step, Role::Earlier), connection, deadline, log) {
            Outcome::Ok(values) => values,
            other => return Err(other),
        };
        for name in &step.keeps {
            if values[name].is_null() || values[name] == "" {
                let got = log.raws.last().map(|raw| raw.got.describe(MAX_QUOTED_CHARS));
                let why = format!("`keep` found no value for {name} in {}", got.unwrap_or_default());
                return Err(Outcome::Unreadable(why));
            }
            request.object[name] = values[name].clone();
        }
        Ok(())
    }

    /// Notes the credentials among the values that a step keeps, before anything quotes its response.
    pub(super) fn hide_kept(&self, f: &str, step: &RequestTemplate, reply: &Reply, outcome: &Outcome) {
        let source = match f {
            LOGIN => Source::Session,
            CREATE => Source::Object,
            _ => Source::Step,
        };
        for name in step
            .keeps
            .iter()
            .filter(|name| self.secrets.hides_kept(source, name))
        {
            match (outcome, &step.meaning) {
                (Outcome::Ok(values), _) => self.secrets.receive_kept(source, name, &values[name]),
                // A wrong `ok` rejects a response that has them.
                (_, Some(keep)) if reply.error.is_none() => {
                    let values = keep.evaluate(&answer_context(reply)).unwrap_or_default();
                    let values = serde_json::to_value(&values).unwrap_or_default();
                    self.secrets.receive_kept(source, name, &values[name]);
                }
                _ => {}
            }
        }
    }
}

/// The outcome of an operation that ends at a later step. An earlier one may have had an effect, unless the file rules that out.
fn after_steps(outcome: Outcome, step: &RequestTemplate, exchanges: &[RawExchange]) -> Outcome {
    let is_declared = step.fail.is_some()
        && matches!(
            exchanges,
            [RawExchange {
                got: Exchange::Answered(_),
                ..
            }]
        );
    match outcome {
        Outcome::Failed(why) if !covers_earlier_requests(&why) && !is_declared => Outcome::Indeterminate(why),
        other => other,
    }
}
