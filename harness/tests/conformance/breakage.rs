//! The ways in which a store stops serving for good: which requests, where, how, and from when.

use crate::case::Workload;
use crate::random::{Random, Stream};
use crate::request::Request;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requests {
    All,
    Reads,
    Updates,
    Function(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    ServerError,
    /// The same for nine requests of ten.
    MostlyErrors,
    /// A definite failure.
    Rejection,
    Hang,
    ClosedConnection,
}

#[derive(Clone, Copy, Debug)]
pub struct Breakage {
    pub requests: Requests,
    /// Otherwise it is only at the case's target.
    pub is_everywhere: bool,
    pub symptom: Symptom,
    /// Otherwise it begins during the main phase.
    pub needs_restart: bool,
}

impl Breakage {
    pub fn generate(seed: u64, workload: Workload) -> Self {
        use {Requests::*, Symptom::*};
        let mut random = Random::new(seed, Stream::Breakage);
        let function = Function(random.pick(workload.definition().1));
        let mut breakage = Breakage {
            requests: random.pick(&[All, Reads, Updates, function, function, function]),
            is_everywhere: random.percent(60),
            symptom: random.pick(&[
                ServerError,
                ServerError,
                MostlyErrors,
                Rejection,
                Hang,
                ClosedConnection,
            ]),
            needs_restart: random.percent(60),
        };
        if breakage.symptom == MostlyErrors && !workload.can_repeat_requests() {
            // One success shows that such a request is served again.
            breakage.symptom = ServerError;
        }
        breakage
    }

    /// Whether every request gets a server error, which nothing else explains.
    pub fn is_total(&self) -> bool {
        self.is_everywhere && self.requests == Requests::All && self.symptom == Symptom::ServerError
    }

    pub fn affects(&self, request: &Request) -> bool {
        let step = request.argument["f"].as_str();
        let is_read = step.map_or(request.is_read(), |f| matches!(f, "get" | "scan"));
        match self.requests {
            Requests::All => true,
            Requests::Reads => is_read && !request.is_probe(),
            Requests::Updates => !is_read,
            Requests::Function(f) => request.f == f && !request.is_probe(),
        }
    }
}
