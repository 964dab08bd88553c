use std::sync::mpsc;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::*;
use crate::protocol::validate;
use perjury_system_file::SystemFile;

const SERVICE: &str = r#"syntax = "proto3";
package kv;
import "api/types.proto";
import "google/protobuf/empty.proto";
import "google/api/annotations.proto";
service KV {
  rpc Echo(Entry) returns (Entry) { option (google.api.http) = { get: "/v/{key}" }; }
  rpc Upload(stream Entry) returns (Entry);
  rpc Put(Entry) returns (google.protobuf.Empty);
  rpc Watch(Entry) returns (stream Entry);
}
service Admin { rpc Put(Entry) returns (Entry); }"#;

const TYPES: &str = r#"syntax = "proto3";
package kv;
import "role.proto";
import "google/protobuf/duration.proto";
message Entry {
  string key = 1; bytes data = 2; int64 log_index = 3; Role role = 4; bool done = 5;
  repeated Entry older = 6; google.protobuf.Duration ttl = 7; optional bool success = 8;
}"#;

fn load(client: &str) -> Result<Services, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("api/kv.proto", SERVICE),
        ("api/types.proto", TYPES),
        (
            "lib/role.proto",
            "\u{feff}syntax = 'proto3';\r\nenum Role { FOLLOWER = 0; LEADER = 1; }",
        ),
    ] {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let text = format!(
        "[node]\nstart = 'x {{{{ c.listen }}}}'\n[client]\nurl = 'grpc://{{{{ c }}}}'\n\
         proto = ['api/kv.proto', './api/types.proto']\nproto_path = 'lib'\n{client}"
    );
    let system_file = SystemFile::parse_cluster("x.toml", folder.path(), &text, &Default::default()).unwrap();
    validate(&system_file).map_err(|problems| problems.to_string())?;
    Services::load(&system_file)
}

#[test]
fn mistakes_in_requests_and_expressions_are_named() {
    for (client, expected) in [
        (
            "delete = 'KV/ecko'",
            "x.toml:7: `delete`: unknown method \"KV/ecko\"; did you mean kv.KV/Echo?",
        ),
        ("delete = 'Put'", "write one of: kv.KV/Put, kv.Admin/Put"),
        ("delete = 'Watch'", "streaming"),
        ("read = ['Upload', 'json.key']", "streaming"),
        ("read = ['Watch', 'json.kye']", "did you mean `key`?"),
        ("delete = 'KV/Put {key: 1}'", "not valid JSON"),
        (
            r#"delete = 'KV.Put {"older": [{"kye": "{{ c }}"}]}'"#,
            "did you mean `key`?",
        ),
        (r#"delete = '/kv.KV/Put {"data": "{{ key }}"}'"#, "key|b64"),
        (r#"setup = 'KV/Put {"role": "BOSS"}'"#, "FOLLOWER, LEADER"),
        ("delete = 'Echo'", "`role` in Entry may report a rejection"),
        (
            "read = ['Echo', 'json.key']\nok = \"json.role == 'LEADER'\"",
            "`success` in Entry may report a rejection",
        ),
        (
            "delete = ['Echo', \"json.role != 'FOLLOWER'\"]",
            "`role` in Entry may report a rejection",
        ),
        ("read = 'Echo'", "an expression for the value"),
        (
            "read = ['Echo', 'json.older[0].logIndex']",
            "did you mean `log_index`?",
        ),
        ("read = ['Echo', 'json.data']", "add |unb64"),
        (
            "delete = 'KV/Put'\nfail = 'not json.done'",
            "would reject every response",
        ),
        (
            "read = ['Echo', 'json.key']\nfail = 'json.don'",
            "did you mean `done`?",
        ),
        ("fail = 'status == 9'", "use `code`"),
        (
            r#"fail = "code in ['ABORTED', 'NotFound']""#,
            "unknown status code NotFound",
        ),
    ] {
        let problem = load(client).expect_err(client);
        assert!(problem.contains(expected), "{problem}");
    }
    load("delete = 'KV/Put {\"logIndex\": {{ c.port }}}'\nfail = \"code == 'ABORTED'\"").unwrap();
}

#[test]
fn a_missing_import_is_an_error_only_if_a_message_needs_it() {
    let folder = tempfile::tempdir().unwrap();
    for (field, is_valid) in [
        ("string a = 1 [(rules).min = 1, deprecated = true];", true),
        ("Rules a = 1;", false),
    ] {
        let source = format!(
            "syntax = 'proto3'; import 'other.proto'; import 'rules.proto'; option (all) = true; service S {{ rpc M(A) returns (A); }} message A {{ {field} }}"
        );
        std::fs::write(folder.path().join("a.proto"), source).unwrap();
        let text = "[node]\nstart = 'x'\n[client]\nproto = 'a.proto'";
        let file = SystemFile::parse_cluster("x.toml", folder.path(), text, &Default::default()).unwrap();
        let problem = Services::load(&file).err();
        assert_eq!(
            problem
                .as_ref()
                .map(|why| why.contains("rules.proto") && why.contains("Rules")),
            (!is_valid).then_some(true),
            "{problem:?}"
        );
    }
}

#[test]
fn a_message_survives_its_encoding_and_a_cut_or_doubled_one_is_rejected() {
    let (services, mut rng) = (load("").unwrap(), ChaCha8Rng::seed_from_u64(1));
    let (method, _) = services.resolve("Echo").unwrap();
    let read = |body: &[u8]| {
        let headers = [("grpc-status".to_owned(), "0".to_owned())].into();
        to_reply(method, http::StatusCode::OK, headers, body)
            .ok()
            .map(|reply| reply.json)
    };
    for _ in 0..200 {
        let key: String = (0..rng.random_range(0..200))
            .map(|_| rng.random::<char>())
            .collect();
        let role = if rng.random() { "FOLLOWER" } else { "LEADER" };
        let entry = json!({"key": key, "data": "/wA=", "log_index": rng.random::<i64>(), "role": role,
            "done": rng.random::<bool>(), "older": [], "ttl": "2s"});
        let body = frame(&services::encode(method, &entry.to_string()).unwrap());
        assert_eq!(read(&body), Some(entry));
        assert_eq!(read(&body[..rng.random_range(0..body.len())]), None);
        assert_eq!(read(&body.repeat(2)), None);
    }
}

/// Responds as the metadata `act` says, and reports that of each call.
async fn serve(listener: tokio::net::TcpListener, calls: mpsc::Sender<String>) {
    loop {
        let mut connection = h2::server::handshake(listener.accept().await.unwrap().0)
            .await
            .unwrap();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            assert_eq!(request.uri().path(), "/kv.KV/Echo");
            let act = request.headers()["act"].to_str().unwrap();
            calls.send(act.to_owned()).unwrap();
            let head = http::Response::builder();
            match act {
                "exit" => return,
                "refuse" => respond.send_reset(h2::Reason::REFUSED_STREAM),
                "cancel" => respond.send_reset(h2::Reason::CANCEL),
                "ok" | "no-status" => {
                    // More than the initial window of HTTP/2.
                    let message = [&[0x0a, 0x80, 0x80, 0x08][..], &vec![b'k'; 1 << 17]].concat();
                    let mut stream = respond.send_response(head.body(()).unwrap(), false).unwrap();
                    stream.send_data(frame(&message), false).unwrap();
                    let mut trailers = http::HeaderMap::new();
                    trailers.insert(if act == "ok" { "grpc-status" } else { "other" }, 0.into());
                    stream.send_trailers(trailers).unwrap();
                }
                status => {
                    let head = head
                        .header("grpc-status", status)
                        .header("grpc-message", "no%20leader");
                    respond.send_response(head.body(()).unwrap(), true).unwrap();
                }
            }
        }
    }
}

#[test]
fn each_call_is_sent_once_and_only_a_refused_stream_definitely_failed() {
    let runtime = tcp::runtime().unwrap();
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let mut to = Destination {
        url: format!("grpc://{}", listener.local_addr().unwrap()),
        ..Destination::default()
    };
    let (sender, calls) = mpsc::channel();
    std::thread::spawn(move || runtime.block_on(serve(listener, sender)));
    let mut connection = open(&Settings {
        services: load("").unwrap(),
        ..Settings::default()
    })
    .unwrap();
    for (act, expected) in [
        ("ok", "131072"),
        ("14", "UNAVAILABLE no leader"),
        ("99", "UNKNOWN no leader"),
        ("0", "unknown"),
        ("no-status", "unknown"),
        ("cancel", "unknown"),
        ("refuse", "failed"),
        ("exit", "unknown"),
    ] {
        to.set_header("Act", act);
        let found = match connection.exchange(&to, "Echo", Duration::from_secs(60)) {
            Exchange::Answered(reply) if reply.error.is_some() => reply.summary_line(80),
            Exchange::Answered(reply) => reply.json["key"].as_str().unwrap().len().to_string(),
            Exchange::NotDone(_) => "failed".to_owned(),
            Exchange::Unknown(_) => "unknown".to_owned(),
        };
        assert_eq!(found, expected, "{act}");
        assert_eq!(Vec::from_iter(calls.try_iter()), [act]);
    }
}
