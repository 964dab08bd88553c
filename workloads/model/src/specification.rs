//! A model as the linearizability checker takes it.

use std::sync::{Arc, OnceLock};

use perjury_checker::models::{self, Unsupported};
use perjury_checker::words::{describe_call, sanitize};
use perjury_checker::{Operation, Outcome, Value};

use crate::model::{CREATE, Failure, Invocation, Model, State};
use crate::values;

/// The function of an operation that is legal in every state but [`Specification::excluded`]. No model can have this name.
pub(crate) const OTHER_STATE: &str = "other state";

pub(crate) struct Specification {
    pub model: Arc<Model>,
    pub initial: State,
    pub excluded: Option<State>,
    /// A step that could not be evaluated counts as illegal, so after one a violation is not proven.
    pub failure: OnceLock<Failure>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Action {
    /// With the checked parts of its result, unless it is indeterminate.
    Accepted(Invocation, Vec<Value>),
    Refused(Invocation),
    OtherState,
}

impl Specification {
    pub fn new(model: &Arc<Model>) -> Self {
        Specification {
            model: Arc::clone(model),
            initial: model.initial.clone(),
            excluded: None,
            failure: OnceLock::new(),
        }
    }

    fn try_step(&self, state: &State, action: &Action) -> Result<Option<State>, Failure> {
        match action {
            Action::Accepted(call, result) => {
                let step = self.model.step(state, call);
                let is_legal = step.is_accepted()? && (result.is_empty() || step.returns(result)?);
                is_legal.then(|| step.next_state()).transpose()
            }
            Action::Refused(call) => {
                Ok((!self.model.step(state, call).is_accepted()?).then(|| state.clone()))
            }
            Action::OtherState => Ok((self.excluded.as_ref() != Some(state)).then(|| state.clone())),
        }
    }
}

impl models::Model for Specification {
    type State = State;
    type Action = Action;

    fn name(&self) -> &str {
        &self.model.name
    }

    fn init(&self) -> State {
        self.initial.clone()
    }

    fn action(&self, operation: &Operation) -> Result<Option<Action>, Unsupported> {
        let (model, f) = (&self.model, operation.f.name());
        let Some(call) = model.invocation_of(operation) else {
            let reason = match model.index_of(&operation.f) {
                None if f == CREATE && operation.argument == Value::Nil => return Ok(None),
                None if f == OTHER_STATE && self.excluded.is_some() => return Ok(Some(Action::OtherState)),
                None => format!("the model {} has no operation `{}`", model.name, sanitize(f, 40)),
                Some(_) => format!(
                    "`{}` does not have the arguments of the model {}",
                    describe_call(operation, 60),
                    model.name
                ),
            };
            return Err(Unsupported {
                operation: operation.id,
                reason,
            });
        };
        Ok(match operation.completion.outcome {
            Outcome::Ok => {
                let result = model.operations[call.operation].checked_parts(&operation.completion.value);
                Some(Action::Accepted(call, result))
            }
            Outcome::Info => Some(Action::Accepted(call, Vec::new())),
            Outcome::Fail
                if operation.precondition_failed() && !model.operations[call.operation].has_condition() =>
            {
                return Err(Unsupported {
                    operation: operation.id,
                    reason: format!(
                        "`{}` was refused, but has no `when` in the model",
                        sanitize(f, 40)
                    ),
                });
            }
            Outcome::Fail => operation.precondition_failed().then_some(Action::Refused(call)),
        })
    }

    fn step(&self, state: &State, action: &Action) -> Option<State> {
        self.try_step(state, action)
            .map_err(|failure| self.failure.set(failure))
            .ok()?
    }

    fn describe(&self, state: &State) -> Value {
        Value::List(state.iter().map(values::to_history).collect())
    }

    fn pure(&self, action: &Action) -> bool {
        match action {
            Action::Accepted(call, _) => self.model.operations[call.operation].then.is_empty(),
            Action::Refused(_) | Action::OtherState => true,
        }
    }

    fn bytes(&self, state: &State) -> usize {
        size_of::<State>() + state.iter().map(values::bytes).sum::<usize>()
    }
}
