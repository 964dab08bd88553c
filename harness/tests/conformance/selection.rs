//! Chooses the cases of a campaign. `.ci/conformance` sets the variables.

use libtest_mimic::Failed;

use crate::conformance::campaign::{Campaign, Cases};
use crate::conformance::folder::Mode;
use crate::conformance::outcome::Scenario;
use crate::conformance::{case, crashes, responses, services, sweep};
use crate::framework::Test;

/// A store that runs in both modes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    Store,
    Responses,
    Sweep,
}

impl Family {
    /// Each with the interval of its seeds in a simulated campaign.
    const ALL: [(Self, u64); 3] = [(Self::Store, 1), (Self::Responses, 5), (Self::Sweep, 37)];

    pub fn case(self, seed: u64) -> Box<dyn Scenario> {
        match self {
            Self::Store => Box::new(case::Case::generate(seed)),
            Self::Responses => Box::new(responses::Case::generate(seed)),
            Self::Sweep => Box::new(sweep::Case::of_test(seed)),
        }
    }

    pub fn simulated_cases(seeds: impl Iterator<Item = u64>) -> Cases {
        let cases = seeds.flat_map(|seed| {
            let families = Self::ALL
                .into_iter()
                .filter(move |(_, interval)| seed % interval == 0);
            families.map(move |(family, _)| family.case(seed))
        });
        cases.filter(|case| !case.needs_processes()).collect()
    }
}

/// Runs a campaign, and checks its verdicts and their shares.
pub fn check(cases: &Cases, mode: Mode) -> Result<(), Failed> {
    let campaign = Campaign::run(cases, mode)?;
    let shares = campaign.check_shares();
    campaign.check_verdicts().and(shares)
}

fn compare_modes(cases: &Cases) -> Result<(), Failed> {
    let (simulated, real) = (
        Campaign::run(cases, Mode::Simulated)?,
        Campaign::run(cases, Mode::Processes)?,
    );
    let agreement = simulated.check_agreement(&real);
    simulated
        .check_verdicts()
        .and(real.check_verdicts())
        .and(agreement)
}

fn setting(name: &str, default: u64) -> Result<u64, Failed> {
    let value = std::env::var(name).map_or(Ok(default), |text| text.parse());
    value.map_err(|error| format!("{name}: {error}").into())
}

pub fn tests() -> Result<Vec<Test>, Failed> {
    let first = setting("CONFORMANCE_FIRST_SEED", 1)?;
    let count = setting("CONFORMANCE_COUNT", 0)?;
    let seeds = first..first + count;
    let pattern = regex::Regex::new(&std::env::var("CONFORMANCE_MATCH").unwrap_or_default())?;
    let mode = std::env::var("CONFORMANCE_MODE").unwrap_or_default();
    let (mut tests, mut cases) = (Vec::new(), Family::simulated_cases(seeds.clone()));
    if mode.is_empty() {
        tests.extend(
            seeds
                .clone()
                .map(|seed| crashes::Case::generate(seed).into_test()),
        );
        // There are few kinds of services.
        tests.extend(seeds.clone().step_by(7).map(services::test));
        cases = seeds.clone().map(|seed| Family::Store.case(seed)).collect();
        // These have parts of their own in `.ci/long`.
        if !pattern.as_str().is_empty() {
            tests.extend(seeds.clone().map(|seed| sweep::Case::generate(seed).into_test()));
            cases.extend(seeds.map(|seed| Family::Responses.case(seed)));
        }
    }
    tests.retain(|test| pattern.is_match(test.name.rsplit("::").next().unwrap_or_default()));
    cases.retain(|case| pattern.is_match(&case.to_string()));
    if !cases.is_empty() {
        tests.push(test!("campaign", move || match &*mode {
            "simulated" => check(&cases, Mode::Simulated),
            "both" => compare_modes(&cases),
            _ => check(&cases, Mode::Processes),
        }));
    }
    if tests.is_empty() {
        return Err("no case is selected".into());
    }
    Ok(tests)
}
