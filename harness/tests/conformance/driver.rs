//! The store's driver, and the checker of the workload `rows`.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::time::Duration;

use perjury_runtime::thread::{self, sleep};
use serde_json::{Value, json};

use crate::conformance::case::{Case, Workload};
use crate::conformance::dialect::Timeouts;
use crate::conformance::habit::Habit;
use crate::conformance::os::{Stdio, Stream, random};
use crate::conformance::truth::History;

/// A driver that hangs or exits does so at this request, not counting probes.
const FATAL_REQUEST: usize = 60;

/// During an election, nodes may redirect to each other.
const MAX_REDIRECTS: u32 = 5;

/// Runs the driver until its input ends.
pub fn main(
    case: Case,
    Stdio {
        input: mut lines,
        write,
    }: Stdio,
) -> io::Result<()> {
    let case = Arc::new(case);
    let hello: Value = serde_json::from_str(&lines.next().unwrap_or_default())?;
    if case.has(Habit::SlowDriver) {
        sleep(Duration::from_secs(1));
    }
    let operations = case.operations().into_iter();
    let operations: Vec<_> = operations
        .map(|f| if f == "members" { "read" } else { f })
        .collect();
    write(json!({"hello": 1, "ops": operations}).to_string());
    let mut count = 0;
    for line in lines {
        count += usize::from(!line.contains("probe"));
        if count == FATAL_REQUEST && case.has(Habit::DriverHangs) {
            sleep(Duration::from_secs(3_600));
        }
        if count == FATAL_REQUEST && case.has(Habit::DriverExits) {
            return Err(io::Error::other("the client library crashed"));
        }
        let request: Value = serde_json::from_str(&line)?;
        let node = &hello["nodes"][request["node"].as_str().unwrap_or_default()];
        let (case, address) = (case.clone(), node["http"].as_str().unwrap_or_default().to_owned());
        let write = Arc::clone(&write);
        thread::spawn(move || {
            let mut response = match case.has(Habit::DriverContradictsItself) && random().is_multiple_of(15) {
                true => json!({"ok": true, "info": "the request was not sent"}),
                false => perform(&case, &address, &request, MAX_REDIRECTS)
                    .unwrap_or_else(|| case.dialect.broken_connection()),
            };
            if case.has(Habit::SlowDriver) {
                sleep(Duration::from_millis(random() % 120));
            }
            response["id"] = request["id"].clone();
            write(response.to_string());
        });
    }
    Ok(())
}

/// Returns `None` if the connection broke, or the redirects did not end.
fn perform(case: &Case, address: &str, request: &Value, redirects: u32) -> Option<Value> {
    let f = match request["f"].as_str()? {
        "read" if matches!(case.workload, Workload::Append | Workload::Set) => "members",
        f => f,
    };
    let key = request["key"].as_str().unwrap_or_default();
    let (mut path, body) = match f {
        "cas" => (
            format!("/cas/{key}/{}/{}", request["old"], request["new"]),
            String::new(),
        ),
        "txn" | "table" => (format!("/{f}"), request["value"].to_string()),
        _ if request["value"].is_array() => (format!("/{f}/{key}"), request["value"].to_string()),
        _ => (format!("/{f}/{key}/{}", request["value"]), String::new()),
    };
    path.extend(request["request_id"].as_str().map(|id| format!("?id={id}")));
    let Ok(stream) = Stream::connect(address) else {
        return Some(case.dialect.refused());
    };
    if case.dialect.timeouts != Timeouts::Unreported {
        // The report has to arrive before Perjury's own timeout.
        let timeout_ms = (request["timeout_ms"].as_u64()? * 3 / 4).max(1);
        stream
            .set_read_timeout(Some(Duration::from_millis(timeout_ms)))
            .ok()?;
    }
    let message = format!(
        "POST {path} HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    (&stream).write_all(message.as_bytes()).ok()?;
    // Every body is one JSON object, which also shows where the response ends.
    let (mut received, mut buffer) = (String::new(), [0; 4096]);
    let (head, body) = loop {
        let length = match (&stream).read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                return Some(case.dialect.timed_out(request["f"] == "read"));
            }
            result => result.ok().filter(|length| *length > 0)?,
        };
        received += str::from_utf8(&buffer[..length]).ok()?;
        if let Some((head, body)) = received.split_once("\r\n\r\n")
            && let Ok(body) = serde_json::from_str::<Value>(body)
        {
            break (head, body);
        }
    };
    Some(match head.split(' ').nth(1)? {
        "200" if body.get("error").is_none() => json!({"ok": true, "value": body["value"]}),
        "307" => perform(
            case,
            head.split_once("http://")?.1.split('/').next()?,
            request,
            redirects.checked_sub(1)?,
        )?,
        "410" => case.dialect.error("fail", "compacted", true),
        "412" => case.dialect.error("fail", "precondition", true),
        "421" => case.dialect.rejected("fail", body["error"].as_str()?),
        _ => case.dialect.rejected("info", body["error"].as_str()?),
    })
}

/// Checks that every acknowledged row is in a scan. Like a user's checker, it relies on the final reads.
pub fn check_rows(case: &Case, history: &str) -> io::Result<u8> {
    if case.has(Habit::CheckerCrashes) {
        eprintln!("TypeError: Cannot read properties of undefined\n    at check (check.js:7:3)");
        return Ok(1);
    }
    let history = History::parse(&std::fs::read_to_string(history)?);
    let succeeded = |f| {
        let operations = history.operations.iter();
        operations.filter(move |it| it.f == f && it.outcome == "ok")
    };
    let text = |row: &Value| row.to_string().replace('"', "");
    let rows = succeeded("scan").filter_map(|scan| scan.result.as_array());
    let scanned: BTreeSet<_> = rows.flatten().map(text).collect();
    let lost = succeeded("insert").filter(|insert| !scanned.contains(&text(&insert.argument)));
    let lost = lost.count();
    println!("{lost} acknowledged rows are in no scan");
    Ok(u8::from(lost > 0))
}
