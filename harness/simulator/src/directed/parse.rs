//! The parser for schedule files.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use perjury_systems::replica::NodeId;

use super::{Directive, Schedule};

const MAX_NODES: u16 = 15;

/// A parse error in a schedule, with the line number and the expected syntax.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleError(pub String);

impl fmt::Display for ScheduleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ScheduleError {}

/// A `repeat` whose `end` has not been parsed yet.
struct OpenRepetition {
    line: usize,
    times: usize,
    steps: Vec<(usize, Directive)>,
}

impl FromStr for Schedule {
    type Err = ScheduleError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut schedule = Schedule {
            about: String::new(),
            system: "raft".to_owned(),
            nodes: 0,
            members: 0,
            settings: BTreeMap::new(),
            convicts: Vec::new(),
            steps: Vec::new(),
        };
        let mut open: Vec<OpenRepetition> = Vec::new();
        for (line, text) in (1..).zip(text.lines()) {
            let wrong = |problem: String| ScheduleError(format!("line {line}: {problem}"));
            let text = text.trim();
            if let Some(comment) = text.strip_prefix('#') {
                if schedule.nodes == 0 {
                    let gap = if schedule.about.is_empty() { "" } else { " " };
                    schedule.about += gap;
                    schedule.about += comment.trim();
                }
                continue;
            }
            let words: Vec<&str> = text.split_whitespace().collect();
            let Some((verb, rest)) = words.split_first() else {
                continue;
            };
            match (*verb, rest) {
                ("repeat", [times]) => open.push(OpenRepetition {
                    line,
                    times: parse_number(times).map_err(wrong)?,
                    steps: Vec::new(),
                }),
                ("end", []) => {
                    let Some(OpenRepetition {
                        line: began,
                        times,
                        steps,
                    }) = open.pop()
                    else {
                        return Err(wrong("`end` without a `repeat` before it".to_owned()));
                    };
                    let place = open
                        .last_mut()
                        .map_or(&mut schedule.steps, |open| &mut open.steps);
                    place.push((began, Directive::Repeat(times, steps)));
                }
                _ if parse_header(&mut schedule, verb, rest).map_err(wrong)? => {}
                _ => {
                    if schedule.nodes == 0 {
                        return Err(wrong("`nodes N` must come before the first step".to_owned()));
                    }
                    let step = step(verb, rest, schedule.nodes).map_err(wrong)?;
                    let place = open
                        .last_mut()
                        .map_or(&mut schedule.steps, |open| &mut open.steps);
                    place.push((line, step));
                }
            }
        }
        if let Some(OpenRepetition { line, .. }) = open.pop() {
            return Err(ScheduleError(format!("line {line}: `repeat` without an `end`")));
        }
        if schedule.steps.is_empty() {
            return Err(ScheduleError("the schedule has no steps".to_owned()));
        }
        Ok(schedule)
    }
}

/// Parses a header line. Returns false for any other line.
fn parse_header(schedule: &mut Schedule, verb: &str, rest: &[&str]) -> Result<bool, String> {
    match (verb, rest) {
        ("system", [name]) => schedule.system = (*name).to_owned(),
        ("nodes", [count]) => {
            schedule.nodes = parse_number(count)?;
            if !(1..=MAX_NODES).contains(&schedule.nodes) {
                return Err(format!("a schedule must have 1 to {MAX_NODES} nodes"));
            }
            schedule.members = schedule.nodes;
        }
        ("members", [count]) => {
            schedule.members = parse_number(count)?;
            if !(1..=schedule.nodes).contains(&schedule.members) {
                return Err("`members` must follow `nodes N` and must not exceed N".to_owned());
            }
        }
        ("set", [setting]) => {
            let (name, value) = setting
                .split_once('=')
                .ok_or_else(|| format!("{setting:?} is not NAME=VALUE"))?;
            schedule.settings.insert(name.to_owned(), value.to_owned());
        }
        ("convicts", [mutant]) => schedule.convicts.push((*mutant).to_owned()),
        _ => return Ok(false),
    }
    Ok(true)
}

fn parse_number<T: FromStr>(word: &str) -> Result<T, String> {
    word.parse()
        .map_err(|_| format!("{word:?} is not a number, or is too large"))
}

fn step(verb: &str, rest: &[&str], nodes: u16) -> Result<Directive, String> {
    let node = |word: &str| -> Result<NodeId, String> {
        word.strip_prefix('n')
            .and_then(|digits| digits.parse().ok())
            .filter(|id| (1..=nodes).contains(id))
            .map(NodeId)
            .ok_or_else(|| format!("unknown node {word:?}; expected n1 to n{nodes}"))
    };
    let some = |words: &[&str]| words.iter().map(|word| node(word)).collect::<Result<Vec<_>, _>>();
    Ok(match (verb, rest) {
        ("timer", [who, name]) => Directive::Timer(node(who)?, (*name).to_owned()),
        ("elect", [who, voters @ ..]) => Directive::Elect(node(who)?, some(voters)?),
        ("beat", [who, others @ ..]) => Directive::Beat(node(who)?, some(others)?),
        ("deliver", [from, to]) => Directive::Deliver(node(from)?, node(to)?, None),
        ("deliver", [from, to, count]) => {
            Directive::Deliver(node(from)?, node(to)?, Some(parse_number(count)?))
        }
        ("hold", [from, to]) => Directive::Hold(node(from)?, node(to)?),
        ("release", [from, to]) => Directive::Release(node(from)?, node(to)?),
        ("lose", []) => Directive::Lose(None),
        ("lose", [from, to]) => Directive::Lose(Some((node(from)?, node(to)?))),
        ("write", [at, key, value]) => Directive::Write(node(at)?, (*key).to_owned(), parse_number(value)?),
        ("read", [at, key]) => Directive::Read(node(at)?, (*key).to_owned()),
        ("join", [at, who]) => Directive::Join(node(at)?, node(who)?),
        ("leave", [at, who]) => Directive::Leave(node(at)?, node(who)?),
        ("replace", [at, leaves, joins]) => Directive::Replace(node(at)?, node(leaves)?, node(joins)?),
        ("kill", [who]) => Directive::Kill(node(who)?, 0),
        ("kill", [who, keeps]) => Directive::Kill(node(who)?, parse_number(keeps)?),
        ("start", [who]) => Directive::Start(node(who)?),
        ("wipe", [who]) => Directive::Wipe(node(who)?),
        ("hold-disk", [who]) => Directive::HoldDisk(node(who)?),
        ("sync", [who]) => Directive::Sync(node(who)?),
        ("expect", [who, "leads"]) => Directive::ExpectLeader(node(who)?),
        ("serve", [first, others @ ..]) => {
            let mut majority = vec![node(first)?];
            majority.extend(some(others)?);
            Directive::Serve(majority)
        }
        _ => return Err(format!("invalid step `{verb} {}`; {STEPS}", rest.join(" "))),
    })
}

const STEPS: &str = "steps are `timer N NAME`, `elect N VOTER…`, `beat N OTHER…`, `deliver FROM TO [COUNT]`, \
                     `hold FROM TO`, `release FROM TO`, `lose [FROM TO]`, `write N KEY VALUE`, `read N KEY`, \
                     `join N WHO`, `leave N WHO`, `replace N LEAVES JOINS`, `kill N [KEEPS]`, `start N`, `wipe N`, \
                     `hold-disk N`, `sync N`, `expect N leads`, `serve N…`, `repeat TIMES` … `end`";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_errors_give_the_line_and_the_expected_syntax() {
        for (text, problem) in [
            ("", "the schedule has no steps"),
            ("elect n1 n2", "line 1: `nodes N` must come before the first step"),
            ("nodes 99", "line 1: a schedule must have 1 to 15 nodes"),
            (
                "nodes 3\n\nelect n4",
                "line 3: unknown node \"n4\"; expected n1 to n3",
            ),
            (
                "nodes 3\nwrite n1 x y",
                "line 2: \"y\" is not a number, or is too large",
            ),
            ("nodes 3\nset prevote", "line 2: \"prevote\" is not NAME=VALUE"),
            ("nodes 3\nrepeat 2\nlose", "line 2: `repeat` without an `end`"),
            ("nodes 3\nend", "line 2: `end` without a `repeat` before it"),
        ] {
            let parsed = text.parse::<Schedule>();
            assert_eq!(parsed, Err(ScheduleError(problem.to_owned())), "{text}");
        }
        let error = "nodes 3\ndance n1".parse::<Schedule>().expect_err("no step");
        assert!(
            error
                .0
                .starts_with("line 2: invalid step `dance n1`; steps are `timer N NAME`")
        );
    }
}
