//! The meaning of a response, for every purpose and protocol.
//!
//! [`Rules::interpret`] finds the row of `table.rs` that applies, and gives an [`Outcome`]. A driver or a Rust client reports the
//! outcome of an operation itself. [`Outcome::of_response`] and [`history_result`] check what any of them reports, and give each
//! result one spelling.

mod fields;
mod forms;
mod offsets;
mod results;
mod table;

use minijinja::value::Serde;
use minijinja::{Value, context};
use perjury_system_file::{Expression, RequestTemplate, SystemFile, is_true};
use serde_json::Value as Json;

use crate::message::Response;
use crate::protocol::{Exchange, Reply, conventions};

pub use crate::protocol::conventions::rejection;
pub use crate::purpose::Purpose;
pub use forms::Forms;
pub(crate) use forms::{Sample, credentials_in, is_nothing};
pub use offsets::Offsets;
pub use results::{
    history_result, is_compacted, is_false, is_progress, is_read, oldest_revision, without_objects,
};
pub(super) use results::{normalize, with_reads};
pub use table::describe_table;

/// How much of a response an error quotes.
pub(super) const MAX_QUOTED_CHARS: usize = 160;

/// The outcome of one request.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It took effect, with this result.
    Ok(Json),
    /// It definitely had no effect.
    Failed(String),
    /// It may have taken effect.
    Indeterminate(String),
    /// Indeterminate too, but the system reported no error: the system file or the driver cannot interpret the response.
    Unreadable(String),
}

impl Outcome {
    /// The result of a success.
    ///
    /// # Errors
    /// Why any other outcome is none.
    pub fn into_result(self) -> Result<Json, String> {
        match self {
            Outcome::Ok(result) => Ok(result),
            Outcome::Failed(why) | Outcome::Indeterminate(why) | Outcome::Unreadable(why) => Err(why),
        }
    }

    /// The outcome that a driver reports.
    pub fn of_response(response: Response) -> Self {
        match (response.fail, response.info) {
            (_, Some(why)) if response.unreadable => Outcome::Unreadable(why),
            (_, Some(why)) => Outcome::Indeterminate(why),
            (Some(why), None) => Outcome::Failed(why),
            (None, None) if response.ok => Outcome::Ok(response.value),
            (None, None) => Outcome::Indeterminate("no-answer".to_owned()),
        }
    }

    /// The built-in driver's response with this outcome.
    pub fn into_response(self) -> Response {
        let mut response = Response::default();
        match self {
            Outcome::Ok(value) => (response.ok, response.value) = (true, value),
            Outcome::Failed(why) => response.fail = Some(why),
            Outcome::Indeterminate(why) => response.info = Some(why),
            Outcome::Unreadable(why) => (response.info, response.unreadable) = (Some(why), true),
        }
        response
    }
}

/// An outcome, and the name of the rule that gave it.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// The outcome.
    pub outcome: Outcome,
    /// The rule, as in the manual's table.
    pub rule: &'static str,
}

/// What a system file says about the responses to one request.
#[derive(Clone, Copy)]
pub struct Rules<'a> {
    purpose: Purpose,
    /// The name and the key of the operation, which expressions can use.
    f: &'a str,
    key: &'a str,
    /// Whether the request uses the clients' protocol. Otherwise `ok` only names harmless values of the `error` field.
    is_client: bool,
    ok: Option<&'a Expression>,
    fail: Option<&'a Expression>,
    refused: Option<&'a Expression>,
    /// Whether a model checks the outcome.
    is_modelled: bool,
    /// Whether the result uses a value of an earlier step, so that a response without content is not an empty result.
    has_kept_result: bool,
    /// Whether a failed condition may be about what an earlier step saw. A version also changes if a value is written again.
    may_conflict: bool,
    /// The arguments and the kept values, which expressions can use too.
    pub(crate) variables: Option<&'a Value>,
    /// The expression that gives the result.
    pub(crate) result: Option<&'a Expression>,
}

impl<'a> Rules<'a> {
    /// The rules of a purpose that has at most an expression of its own.
    pub fn of_query(purpose: Purpose, result: Option<&'a Expression>) -> Self {
        Rules {
            purpose,
            f: "",
            key: "",
            is_client: false,
            ok: None,
            fail: None,
            refused: None,
            is_modelled: false,
            has_kept_result: false,
            may_conflict: false,
            variables: None,
            result,
        }
    }

    /// The rules for a line of `setup` or of a fault.
    pub fn of_line(system_file: &'a SystemFile, purpose: Purpose, is_client: bool) -> Self {
        let clients = &system_file.clients;
        Rules {
            f: "setup",
            is_client,
            ok: clients.ok.as_ref(),
            fail: clients.fail.as_ref(),
            ..Self::of_query(purpose, None)
        }
    }

    /// The rules for one of an operation's equivalent requests.
    pub fn of_operation(
        system_file: &'a SystemFile,
        f: &'a str,
        key: &'a str,
        request: Option<&'a RequestTemplate>,
    ) -> Self {
        let shared = Self::of_line(system_file, Purpose::of_operation(system_file, f), true);
        let result = request.and_then(|request| request.meaning.as_ref());
        Rules {
            f,
            key,
            ok: request.and_then(|request| request.ok.as_ref()).or(shared.ok),
            fail: request.and_then(|request| request.fail.as_ref()).or(shared.fail),
            refused: request.and_then(|request| request.refused.as_ref()),
            is_modelled: system_file.modelled(f).is_some(),
            has_kept_result: request
                .zip(result)
                .is_some_and(|(request, result)| request.kept_earlier().any(|name| result.uses(name))),
            may_conflict: request
                .is_some_and(|request| !request.earlier.is_empty() && !request.uses("version")),
            result,
            ..shared
        }
    }

    /// The rules for a step that keeps values, or only has to succeed.
    pub(crate) fn for_step(self) -> Self {
        Rules {
            purpose: Purpose::Call,
            ..self
        }
    }

    /// The rules for a request that precedes the operation's last one. It only has to succeed.
    pub(crate) fn for_earlier_request(self) -> Self {
        Rules {
            purpose: Purpose::Write,
            refused: None,
            result: None,
            ..self
        }
    }

    /// Decides what became of a request.
    pub fn interpret(&self, exchange: &Exchange) -> Decision {
        table::decide(self, exchange)
    }

    fn accepts(&self, rule: &Expression, reply: &Reply) -> bool {
        rule.evaluate(&self.context(reply))
            .is_ok_and(|value| is_true(&value))
    }

    /// Whether `refused` holds. Of an error that may be a failure, it also has to name the status or the text: `not json.success`
    /// holds for a timeout too.
    fn refuses(&self, reply: &Reply) -> bool {
        let may_be_failure = reply.error.is_some()
            && (!(200..500).contains(&reply.status) || matches!(reply.status, 401 | 408 | 429));
        self.refused.is_some_and(|rule| {
            self.accepts(rule, reply) && !(may_be_failure && self.accepts(rule, &table::other_error(reply)))
        })
    }

    fn context(&self, reply: &Reply) -> Value {
        let variables = self.variables.cloned().unwrap_or_else(|| context! {});
        context! { key => self.key, operation => self.f, ..context_with(reply, variables) }
    }
}

/// The variables of a response, for expressions.
pub fn answer_context(reply: &Reply) -> Value {
    context_with(reply, context! {})
}

/// The same with a file's own variables, which may be named `cookies` or `fields`.
fn context_with(reply: &Reply, variables: Value) -> Value {
    let text = Value::from(reply.text.as_str());
    let page = context! { cookies => Value::from(Serde(&reply.cookies)), fields => fields::Fields::of(text.clone()) };
    context! {
        status => reply.status,
        text,
        json => Value::from(Serde(&reply.json)),
        headers => Value::from(Serde(&reply.headers)),
        code => Value::from(Serde(&reply.code)),
        error => reply.error.as_deref(),
        ..context! { ..variables, ..page }
    }
}
