use std::io::{BufRead, Write};
use std::net::TcpListener;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::*;
use crate::protocol::validate;
use perjury_system_file::SystemFile;

fn parse(client: &str) -> Result<SystemFile, String> {
    let text =
        format!("[node]\nstart = 'x {{{{ c.listen }}}}'\n[client]\nurl = 'text://{{{{ c }}}}'\n{client}");
    let parsed = SystemFile::parse_cluster("x.toml", ".".as_ref(), &text, &Default::default());
    parsed
        .and_then(|file| validate(&file).map(|()| file))
        .map_err(|problems| problems.to_string())
}

#[test]
fn a_response_is_complete_or_an_error_however_it_is_split_or_cut() {
    let (runtime, mut rng) = (tcp::runtime().unwrap(), ChaCha8Rng::seed_from_u64(1));
    for (keys, sent, expected) in [
        ("", "VALUE 41\n", "VALUE 41"),
        ("", "\n", ""),
        (
            "response_end = 'END'",
            "VALUE é\nENDS\nEND\n",
            "VALUE é\nENDS\nEND",
        ),
        ("greeting = 'Type .*'", "OK\nType HELP\n41\n", "41"),
        ("prompt = 'kv> '", "Hello\nkv> kv\na kv> b\nkv> ", "kv\na kv> b"),
        (
            "prompt = '> '\ngreeting = 'hi'\nresponse_end = 'B'",
            "> x\nhi\n> A\n> B\n",
            "A\nB",
        ),
    ] {
        let framing = parse(keys).unwrap().clients.protocol.framing;
        for _ in 0..200 {
            let sent = sent.replace('\n', if rng.random() { "\r\n" } else { "\n" });
            let bytes = format!("{sent}EXTRA\n").into_bytes();
            let length = rng.random_range(0..=bytes.len());
            let mut reader = Reader {
                stream: BufReader::with_capacity(rng.random_range(1..12), &bytes[..length]),
                received: Vec::new(),
            };
            let text = runtime.block_on(async {
                reader.skip_greeting(&framing).await.ok()?;
                Some(reader.response(&framing).await.ok()?.text)
            });
            assert_eq!(
                text.as_deref(),
                (length >= sent.len()).then_some(expected),
                "{length} bytes of {sent:?}"
            );
        }
    }
}

fn connect(keys: &str) -> (TcpListener, impl FnMut(&str) -> Exchange) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let to = Destination {
        url: format!("text://{}", listener.local_addr().unwrap()),
        ..Destination::default()
    };
    let framing = parse(keys).unwrap().clients.protocol.framing;
    let mut connection = open(&Settings {
        framing,
        ..Settings::default()
    })
    .unwrap();
    (listener, move |request: &str| {
        connection.exchange(&to, request, Duration::from_secs(60))
    })
}

#[test]
fn a_late_line_is_not_the_next_response() {
    let (listener, mut exchange) = connect(r#"newline = "\r\n""#);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten().take(2) {
            let lines = io::BufReader::new(stream.try_clone().unwrap()).split(b'\n');
            for (line, late) in lines.map_while(Result::ok).zip(["", "OK\n"]) {
                writeln!(stream, "{late}{}", line.escape_ascii()).unwrap();
            }
        }
    });
    for request in ["a", "b"] {
        assert!(
            matches!(exchange(request), Exchange::Answered(reply) if reply.text == format!("{request}\\r"))
        );
    }
}

#[test]
fn a_response_that_ends_with_the_connection_is_marked_as_unframed() {
    let (listener, mut exchange) = connect("response_end = 'close'");
    std::thread::spawn(move || {
        for (response, mut stream) in ["a\nb", ""].into_iter().zip(listener.incoming().flatten()) {
            assert_eq!(io::read_to_string(&stream).unwrap(), "GET\n");
            stream.write_all(response.as_bytes()).unwrap();
        }
    });
    assert!(matches!(exchange("GET"), Exchange::Answered(reply) if reply.text == "a\nb" && reply.unframed));
    assert_eq!(exchange("GET"), Exchange::Unknown("connection-reset".to_owned()));
}

#[test]
fn no_connection_is_reset_at_any_rate_even_if_the_server_sends_more() {
    let (listener, mut exchange) = connect("");
    let server = std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten().take(400) {
            let mut reader = io::BufReader::new(stream.try_clone().unwrap());
            reader.read_line(&mut String::new()).unwrap();
            stream.write_all(b"OK\n").unwrap();
            assert_eq!(io::read_to_string(reader).unwrap(), "");
            stream.write_all(b"BYE\n").unwrap();
            assert!(stream.take_error().unwrap().is_none());
        }
    });
    for _ in 0..400 {
        assert!(matches!(exchange("SET"), Exchange::Answered(_)));
    }
    server.join().unwrap();
}

#[test]
fn only_a_whole_match_is_recognized() {
    for (pattern, text, expected) in [
        ("OK|DONE", "NOT OK", None),
        ("OK|DONE", "OK\nERR", None),
        (r"A (\d+)|B (\d+)|NIL", "B 7", Some(json!("7"))),
        (r"-1|(\d+)", "-1", Some(json!(null))),
        (r"(?<v>\d+)( (?<n>\d+))?", "7", Some(json!({"v": "7", "n": null}))),
        (r"\[.*\]", "[7]", Some(json!([7]))),
    ] {
        let file = parse(&format!("delete = {{ request = 'DEL', response = '{pattern}' }}")).unwrap();
        let reply = Reply {
            text: text.to_owned(),
            json: json::parse(text).unwrap_or_default(),
            ..Reply::default()
        };
        let got = recognize(
            file.clients.operations["delete"].response.as_ref(),
            Exchange::Answered(reply),
        );
        let Exchange::Answered(reply) = got else {
            panic!("{got:?}")
        };
        assert_eq!(reply.error.is_none().then_some(reply.json), expected, "{text}");
    }
}

#[test]
fn a_file_that_could_take_an_error_for_a_success_is_rejected() {
    for (client, expected) in [
        ("write = 'SET {{ value }}'", "needs `response`"),
        (
            r"read = { request = 'GET', response = '(\S+)' }",
            "also match an error",
        ),
        (
            r"read = { request = 'GET', response = 'V \d+' }",
            "captures the value",
        ),
        (
            "read = { request = 'GET', response = '{{ key }}' }",
            "not a template",
        ),
        (
            "cas = { request = '{{ old }} {{ new }}', response = 'OK|NO' }",
            "needs `result`",
        ),
        ("setup = 'INIT'", "needs `ok`"),
        ("greeting = '('", "unclosed group"),
        (r"newline = '\r\n'", "in double quotes"),
        ("proto = 'kv.proto'", "begins with grpc://"),
    ] {
        let problem = parse(client).expect_err(client);
        assert!(problem.contains(expected), "{problem}");
    }
}
