//! The store. Each protocol carries a path such as `/write/KEY/VALUE`.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use perjury_runtime::Instant;
use serde_json::{Map, Value, json};

use super::{Bug, Case, Extra, Protocol, Rejections, Scope, Style, TIME_LIMIT};
use crate::conformance::node::{Message, read_request};
use crate::conformance::os::{self, Port};
use crate::conformance::random::{Random, Stream};

/// The store's own record of the wrong results that it has returned during the main phase. Later reads may not be in the history.
pub const WITNESSES: &str = "perjury-witnesses";

/// The numbers of the fields.
const FLAG: usize = 1;
const CODE: usize = 2;
const MESSAGE: usize = 3;
const VALUE: usize = 4;
const ID: usize = 5;
const VERSION: usize = 6;
const CREATED: usize = 7;
const TERM: usize = 8;

/// After this time, the client of a write has had its acknowledgement.
const DELIVERY: Duration = Duration::from_millis(200);

const LATE: Duration = Duration::from_millis(60);

enum Answer {
    Done { is_new: bool },
    Found(String),
    Missing,
    Mismatch,
    Rejected { is_read: bool },
}

#[derive(Default)]
struct Entry {
    value: String,
    version: u64,
    /// When it first got an acknowledged value.
    since: Option<Instant>,
    changed: Option<Instant>,
    /// When an acknowledged write was lost, unless the value has changed since or may be that of a rejected write.
    lost: Option<Instant>,
    is_uncertain: bool,
}

struct Store {
    case: Case,
    truth: PathBuf,
    is_follower: bool,
    began: Instant,
    random: Random,
    entries: BTreeMap<String, Entry>,
    late: Vec<(Instant, String)>,
}

impl Store {
    fn execute(&mut self, path: &str) -> Answer {
        for (_, path) in Vec::from_iter(self.late.extract_if(.., |(at, _)| at.elapsed() > LATE)) {
            self.apply(&path, false);
        }
        let is_rejected = match self.case.rejections {
            Rejections::Never => false,
            Rejections::Some(percent)
            | Rejections::Timeouts(percent)
            | Rejections::LostAcknowledgements(percent) => self.random.percent(percent),
            Rejections::Outage(second) => self.began.elapsed().as_secs() == second,
            Rejections::Followers => self.is_follower,
        };
        let is_read = path.starts_with("/read") || path.starts_with("/members");
        let is_new = self.entry_of(path).is_none_or(|entry| entry.value.is_empty());
        let is_in_scope = match self.case.scope {
            Scope::All => true,
            Scope::Reads => is_read,
            Scope::Updates => !is_read,
            Scope::NewKeys => !is_read && is_new,
            Scope::ExistingKeys => !is_new,
        };
        // Followers do not have the data.
        if !is_rejected || !is_in_scope && self.case.rejections != Rejections::Followers {
            return self.apply(path, true);
        }
        match (self.case.rejections, self.random.below(3)) {
            (Rejections::Timeouts(_), 0) | (Rejections::LostAcknowledgements(_), _) => {
                _ = self.apply(path, false)
            }
            (Rejections::Timeouts(_), 1) => self.late.push((Instant::now(), path.to_owned())),
            _ => {}
        }
        Answer::Rejected { is_read }
    }

    fn entry_of(&self, path: &str) -> Option<&Entry> {
        self.entries.get(path.split('/').nth(2)?)
    }

    fn apply(&mut self, path: &str, is_answered: bool) -> Answer {
        let [verb, key, value, old] =
            [1, 2, 3, 4].map(|index| path.split('/').nth(index).unwrap_or_default());
        let bug = self.case.bug.filter(|_| {
            is_answered && self.began.elapsed() > DELIVERY && self.random.percent(self.case.bug_percent)
        });
        let entry = self.entries.entry(key.to_owned()).or_default();
        let is_old =
            |time: Option<Instant>| is_answered && time.is_some_and(|time| time.elapsed() > DELIVERY);
        let new = match verb {
            "read" | "members" => {
                // A concurrent increment can hide a lost one from this read, and a rejected one from all later reads.
                let may_be_hidden = self.case.workload == "counter"
                    && matches!(
                        self.case.rejections,
                        Rejections::Timeouts(_) | Rejections::LostAcknowledgements(_)
                    )
                    && !is_old(entry.changed);
                let is_loss_visible = is_old(entry.lost) && !may_be_hidden;
                let (answer, is_wrong) = match bug {
                    _ if entry.value.is_empty() => (Answer::Missing, is_old(entry.lost)),
                    Some(Bug::MissingKey) => (Answer::Missing, is_old(entry.since)),
                    Some(Bug::Phantom) => (Answer::Found("987654321".to_owned()), true),
                    _ => (Answer::Found(entry.value.clone()), is_loss_visible),
                };
                if is_wrong && self.began.elapsed() < TIME_LIMIT {
                    std::fs::write(self.truth.join(WITNESSES), path).expect("a witness");
                }
                return answer;
            }
            "cas" if entry.value != old => return Answer::Mismatch,
            "add" if !entry.value.is_empty() => format!("{},{value}", entry.value),
            "increment" => [&entry.value, value]
                .map(|text| text.parse().unwrap_or(0))
                .iter()
                .sum::<u64>()
                .to_string(),
            _ => value.to_owned(),
        };
        let is_new = entry.value.is_empty();
        if bug == Some(Bug::LostWrite) {
            // To its client, it may precede a write that it overlaps.
            let may_be_overwritten = verb == "write" && entry.changed.is_some() && !is_old(entry.changed);
            entry.lost = entry
                .lost
                .or(Some(Instant::now()))
                .filter(|_| !entry.is_uncertain && !may_be_overwritten);
            return Answer::Done { is_new };
        }
        // A rejected increment that took effect makes up for a lost one.
        entry.is_uncertain = verb != "add" && (!is_answered || verb == "increment" && entry.is_uncertain);
        entry
            .lost
            .take_if(|_| matches!(verb, "write" | "cas") || entry.is_uncertain);
        entry.since = entry.since.or(is_answered.then(Instant::now));
        entry.changed = Some(Instant::now());
        (entry.value, entry.version) = (new, entry.version + 1);
        Answer::Done { is_new }
    }

    fn error(&mut self) -> (u64, String) {
        let index = self.random.below(self.case.errors.len() as u64);
        (index + 3, self.case.errors[index as usize].clone())
    }

    fn line(&mut self, path: &str) -> String {
        match self.execute(path) {
            Answer::Done { .. } => "YES".to_owned(),
            Answer::Found(value) => format!("IS {value}"),
            Answer::Missing => "IS".to_owned(),
            Answer::Mismatch => format!("NO {}", self.case.mismatch),
            Answer::Rejected { .. } => format!("NO {}", self.error().1),
        }
    }

    fn document(&self, fields: BTreeMap<usize, Value>) -> String {
        let named = fields
            .into_iter()
            .map(|(number, value)| (self.case.names[number - 1].clone(), value));
        Value::from(Map::from_iter(named)).to_string()
    }

    /// The response to a simulated gRPC request. Its unset fields have their defaults, as after decoding.
    fn message(&mut self, request: &str) -> String {
        let path = request.split('"').nth(3).unwrap_or_default();
        let defaults = [
            json!(false),
            json!(0),
            json!(""),
            json!(""),
            json!(""),
            json!(0),
            json!(false),
            json!(0),
        ];
        let mut all = BTreeMap::from_iter((1..).zip(defaults));
        match self.fields(path) {
            Ok(fields) => all.extend(fields.into_iter().filter(|(_, value)| !value.is_null())),
            Err(message) => return json!(message).to_string(),
        }
        all.retain(|number, _| request.starts_with("Get") || self.case.fields_of_done().contains(number));
        self.document(all)
    }

    /// The fields of a response, or the message of a "not found".
    fn fields(&mut self, path: &str) -> Result<BTreeMap<usize, Value>, String> {
        let (answer, (code, error), case) = (self.execute(path), self.error(), &self.case);
        let (is_cas, has) = (path.starts_with("/cas"), |extra| case.extras.contains(&extra));
        let mut fields = BTreeMap::from_iter(match case.style {
            Style::Code => Some((CODE, json!(0))),
            Style::Message => is_cas.then_some((FLAG, json!(true))),
            _ => Some((FLAG, json!(true))),
        });
        let failure = |message: String| match case.style {
            Style::NoFlag if !is_cas && case.protocol == Protocol::Http => BTreeMap::new(),
            Style::NoFlag | Style::Message => [(MESSAGE, json!(message))].into(),
            _ => [(FLAG, json!(false)), (MESSAGE, json!(message))].into(),
        };
        match answer {
            Answer::Rejected { is_read: true } if case.style == Style::NotFound => return Err(error),
            Answer::Rejected { .. } if case.style == Style::Code => return Ok([(CODE, json!(code))].into()),
            Answer::Rejected { .. } => return Ok(failure(error)),
            Answer::Missing if case.has_not_found => return Err(case.missing.clone()),
            Answer::Mismatch if case.style != Style::Code => fields = failure(case.mismatch.clone()),
            Answer::Missing | Answer::Mismatch => {}
            Answer::Found(value) => _ = fields.insert(VALUE, json!(value)),
            Answer::Done { is_new } => {
                fields.extend((is_cas && case.style == Style::Code).then_some((VALUE, json!("yes"))));
                fields.extend(has(Extra::Created).then_some((CREATED, json!(is_new))));
            }
        }
        let version = self.entry_of(path).map(|entry| entry.version);
        let (id, term) = (
            self.random.below(u64::MAX),
            2 + self.began.elapsed().as_secs() / 2,
        );
        fields.extend(has(Extra::Id).then(|| (ID, json!(format!("{id:x}")))));
        fields.extend(has(Extra::Version).then(|| (VERSION, json!(version))));
        fields.extend(has(Extra::Term).then(|| (TERM, json!(term))));
        Ok(fields)
    }
}

/// Runs a node until it is killed.
pub fn main(seed: u64, arguments: &[String]) -> io::Result<()> {
    let [truth, listen, index] = arguments else {
        return Err(io::Error::other("expected TRUTH LISTEN INDEX"));
    };
    let case = Case::generate(seed);
    let protocol = case.protocol;
    let store = Arc::new(Mutex::new(Store {
        truth: truth.into(),
        is_follower: index != &(seed / 6 % 3 + 1).to_string(),
        began: Instant::now(),
        random: Random::new(seed, Stream::Rejections),
        entries: BTreeMap::new(),
        late: Vec::new(),
        case,
    }));
    Port::bind(listen)?.serve(move |stream| {
        // An error only ends the connection.
        let _ = match (protocol, stream) {
            (Protocol::Http, stream) => serve_http(&store, &stream),
            (Protocol::Grpc, os::Stream::Real(stream)) => serve_grpc(&store, stream),
            (Protocol::Grpc, stream) => serve_lines(&store, &stream, Store::message),
            (Protocol::Text, stream) => serve_lines(&store, &stream, Store::line),
        };
    })
}

/// Locks the store for a request, at its speed.
fn serve<T>(store: &Mutex<Store>, respond: impl FnOnce(&mut Store) -> T) -> T {
    let speed = store.lock().expect("no panic").case.speed;
    speed.serve(|| respond(&mut store.lock().expect("no panic")))
}

fn serve_lines(
    store: &Mutex<Store>,
    mut stream: &os::Stream,
    respond: fn(&mut Store, &str) -> String,
) -> io::Result<()> {
    for line in BufReader::new(stream).lines() {
        let line = line?;
        stream.write_all((serve(store, |store| respond(store, &line)) + "\n").as_bytes())?;
    }
    Ok(())
}

fn serve_http(store: &Mutex<Store>, mut stream: &os::Stream) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    while let Some(Message { path, .. }) = read_request(&mut reader) {
        let (status, body) = serve(store, |store| match store.fields(&path) {
            Ok(fields) => (200, store.document(fields)),
            Err(message) => (404, store.document([(MESSAGE, json!(message))].into())),
        });
        stream.write_all(
            format!(
                "HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            )
            .as_bytes(),
        )?;
    }
    Ok(())
}

fn encode(fields: BTreeMap<usize, Value>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (number, value) in fields {
        let text = value.as_str();
        bytes.push((number as u8) << 3 | if text.is_some() { 2 } else { 0 });
        let mut varint = text
            .map(|text| text.len() as u64)
            .or(value.as_u64())
            .unwrap_or((value == true).into());
        while varint >= 0x80 {
            bytes.push(varint as u8 | 0x80);
            varint >>= 7;
        }
        bytes.push(varint as u8);
        bytes.extend(text.unwrap_or_default().bytes());
    }
    [&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat()
}

fn serve_grpc(store: &Arc<Mutex<Store>>, stream: TcpStream) -> io::Result<()> {
    /// The frame's header, and the tag and length of the only field.
    const BEFORE_PATH: usize = 7;
    stream.set_nonblocking(true)?;
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let mut connection = h2::server::handshake(tokio::net::TcpStream::from_std(stream)?)
                .await
                .map_err(io::Error::other)?;
            while let Some(Ok((mut request, mut respond))) = connection.accept().await {
                let store = Arc::clone(store);
                tokio::spawn(async move {
                    let data = request.body_mut().data().await?.ok()?;
                    request
                        .body_mut()
                        .flow_control()
                        .release_capacity(data.len())
                        .ok()?;
                    let fields = str::from_utf8(&data[BEFORE_PATH..])
                        .map(|path| serve(&store, |store| store.fields(path)))
                        .ok()?;
                    let mut response = respond.send_response(http::Response::new(()), false).ok()?;
                    let mut trailers = http::HeaderMap::new();
                    trailers.insert("grpc-status", if fields.is_ok() { 0 } else { 5 }.into());
                    match fields {
                        Ok(fields) => response.send_data(encode(fields).into(), false).ok()?,
                        Err(message) => _ = trailers.insert("grpc-message", message.parse().ok()?),
                    }
                    response.send_trailers(trailers).ok()
                });
            }
            Ok(())
        })
}
