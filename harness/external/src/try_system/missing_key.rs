//! The part of `perjury try` that reads a key that was never written.

use serde_json::Value as Json;

use super::{Answer, LAG_LIMIT, Result, Trial, UNAVAILABLE};
use perjury_clients::meaning::{Outcome, Rules};
use perjury_clients::protocol::{Exchange, Format, Reply, http};
use perjury_system_file::SystemFile;

/// How systems say that a key is missing.
const PHRASES: [&str; 10] = [
    "key not found",
    "no such key",
    "unknown key",
    "nokey",
    "no key",
    "not exist",
    "not found",
    "not_found",
    "notfound",
    "no value",
];

impl Trial<'_, '_> {
    pub(super) fn try_missing_key(&mut self) -> Result<()> {
        let hides =
            |status: &i64| means_missing(self.system_file, http::reply(*status as u16, String::new()));
        if let Some(status) = UNAVAILABLE
            .into_iter()
            .find(hides)
            .filter(|_| self.key_suffix.is_empty())
        {
            self.report.mistake(&format!(
                "`ok` accepts any {status}, so a read at an unavailable node would count as a missing key\n\
                 hint: remove {status} from `ok`"
            ))?;
        }
        let answer = self.invoke_anywhere("read", "try-nothing", &Json::Null, LAG_LIMIT)?;
        self.show_exchange("a read of a key that was never written", &answer)?;
        match answer {
            Answer::Ok(Json::Null) => Ok(()),
            // Only a register has to begin as null. A counter may begin as 0, and a list as [].
            Answer::Ok(_) if !self.has_operation("write") => Ok(()),
            Answer::Ok(value) => self.report_response(
                &format!("`read` of a key that was never written returned {value}"),
                "add an expression that extracts the value from the response, such as read = [\"GET /kv/{{ key }}\", \
                 \"json.value\"]",
            ),
            Answer::Failed(_) | Answer::Unknown(_) => {
                let hint = match self.last.raw.last().map(|raw| &raw.got) {
                    Some(Exchange::Answered(reply)) if reply.format == Format::Text => "if only a missing key gets this response, add it to `response` as an alternative".to_owned(),
Some(Exchange::Answered(reply)) => suggest_rule(reply),
                    _ => "a driver returns null for a missing key".to_owned(),
                };
                self.report_response("`read` of a key that was never written did not succeed, so a test cannot start", &self.hint_at_flag().unwrap_or(hint))
            }
        }
    }

    /// The hint if a field of the last read's gRPC message was taken for a rejection. In `ok`, it would also accept rejected writes.
    pub(super) fn hint_at_flag(&self) -> Option<String> {
        let Exchange::Answered(reply) = &self.last.raw.last()?.got else {
            return None;
        };
        let field = perjury_clients::meaning::rejection(&reply.json, &|_| false)
            .filter(|field| reply.format == Format::Message && reply.json[field] == false)?;
        let result = self
            .system_file
            .clients
            .operations
            .get("read")?
            .meaning
            .as_ref()?
            .source();
        Some(format!(
            "if reads leave `{field}` false although they succeed, make the expression of `read`: \"({result}) if json.{field} is defined\""
        ))
    }
}

/// Whether a `read` takes this error response for a missing key.
fn means_missing(system_file: &SystemFile, reply: Reply) -> bool {
    let rules = Rules::of_operation(
        system_file,
        "read",
        "",
        system_file.clients.operations.get("read"),
    );
    rules.interpret(&Exchange::Answered(reply)).outcome == Outcome::Ok(Json::Null)
}

/// A status alone is never suggested: if the system also returns it during a fault, a correct store seems to lose keys.
fn suggest_rule(reply: &Reply) -> String {
    let (status, text) = (reply.status, reply.text.to_ascii_lowercase());
    let phrase = PHRASES
        .iter()
        .find_map(|phrase| text.find(phrase).map(|at| &reply.text[at..at + phrase.len()]));
    match phrase {
        _ if UNAVAILABLE.contains(&status) || text.contains("leader") && phrase.is_none() => {
            "the node seems unavailable. If the cluster needs longer to form, add a `ready` check under [node]".to_owned()
        }
        Some(phrase) if status >= 400 && !text.contains("leader") => format!(
            "if only a missing key gets this response, add under [client]: ok = \"status < 300 or status == {status} and '{phrase}' in text\""
        ),
        _ => "if only a missing key gets this response, accept it in `ok` under [client], with a condition that no other error meets".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(status: u16, text: &str) -> Reply {
        http::reply(status, text.to_owned())
    }

    #[test]
    fn a_suggested_rule_accepts_a_missing_key_and_no_outage() {
        for (status, text) in [
            (503, "no leader yet"),
            (503, "not found"),
            (500, "leader not found"),
            (400, ""),
        ] {
            assert!(
                !suggest_rule(&reply(status, text)).contains("ok ="),
                "{status} {text}"
            );
        }
        let hint = suggest_rule(&reply(500, "Key Not Found: try-nothing"));
        let text = format!(
            "[node]\nstart = 'x'\n[client]\n{}",
            hint.split_once("[client]: ").unwrap().1
        );
        let file = SystemFile::parse_cluster("x.toml", ".".as_ref(), &text, &Default::default()).unwrap();
        assert!(means_missing(&file, reply(500, "Key Not Found: k0")));
        assert!(!means_missing(&file, reply(500, "leader Not Found")));
    }
}
