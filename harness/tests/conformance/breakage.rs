//! The ways in which a store stops serving, for good or for a while: which requests, where, how, and from when.

use std::ops::Range;

use crate::conformance::case::Case;
use crate::conformance::random::{Random, Stream};
use crate::conformance::request::{Command, Request};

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
    /// 503.
    Unavailable,
    /// 429.
    Throttled,
    /// `200 {"error": …}`.
    ErrorBody,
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

/// A breakage that ends well within the recovery limit, and so is legal.
#[derive(Clone, Debug)]
pub struct Outage {
    pub breakage: Breakage,
    /// From the latest restart, or from the first operation.
    pub span_ms: Range<u64>,
    /// Whether the requests still take effect.
    pub has_effect: bool,
}

impl Breakage {
    fn choose(random: &mut Random, case: &Case) -> Self {
        use {Requests::*, Symptom::*};
        let function = Function(random.pick(case.workload.definition().1));
        #[rustfmt::skip]
        let symptoms = [
            ServerError, ServerError, ServerError, MostlyErrors, Unavailable, Throttled, ErrorBody, Rejection, Rejection,
            Hang, ClosedConnection,
        ];
        Breakage {
            requests: random.pick(&[All, Reads, Updates, function, function, function]),
            is_everywhere: random.percent(60),
            symptom: random.pick(&symptoms),
            needs_restart: random.percent(60),
        }
    }

    /// One that lasts.
    pub fn generate(case: &Case) -> Self {
        let mut breakage = Self::choose(&mut Random::new(case.seed, Stream::Breakage), case);
        if breakage.symptom == Symptom::MostlyErrors && !case.workload.can_repeat_requests() {
            // One success shows that such a request is served again.
            breakage.symptom = Symptom::ServerError;
        }
        breakage
    }

    /// Whether every request gets a server error, which nothing else explains.
    pub fn is_total(&self) -> bool {
        self.is_everywhere && self.requests == Requests::All && self.symptom == Symptom::ServerError
    }

    /// Whether it affects a command, once it has begun.
    pub fn affects(&self, command: &Command, case: &Case) -> bool {
        (self.is_everywhere || command.node == case.target)
            && (self.symptom != Symptom::MostlyErrors || !command.random.is_multiple_of(10))
            && self.requests.include(&command.request)
    }
}

impl Requests {
    fn include(self, request: &Request) -> bool {
        let step = request.argument["f"].as_str();
        let is_read = step.map_or(request.is_read(), |f| matches!(f, "get" | "scan"));
        match self {
            Self::All => true,
            Self::Reads => is_read && !request.is_probe(),
            Self::Updates => !is_read,
            // The last locks have keys like that of the probes.
            Self::Function(f) => {
                request.f == f
                    && (!request.is_probe() || matches!(f, "acquire" | "release") && request.key != "probe")
            }
        }
    }
}

impl Outage {
    pub fn generate(case: &Case) -> Option<Self> {
        let random = &mut Random::new(case.seed, Stream::Outage);
        let mut breakage = Breakage::choose(random, case);
        breakage.needs_restart &= case.restarts();
        // The steps after the main phase are short, so an outage has to begin before them.
        let (anytime, at_the_end) = (random.below(case.time_limit_ms), case.time_limit_ms - 250);
        let from_ms = match breakage.needs_restart {
            true => 0,
            false => random.pick(&[0, anytime, anytime, at_the_end]),
        };
        let outage = Outage {
            breakage,
            span_ms: from_ms..from_ms + random.pick(&[400, 1_200, 2_000]),
            has_effect: breakage.symptom != Symptom::Rejection && random.percent(40),
        };
        (random.percent(30) && !case.misses_messages()).then_some(outage)
    }
}
