//! The Redis client against scripted servers.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, channel};

use super::*;

/// Reads a command in RESP: an array of length-prefixed strings.
fn command(from: &mut BufReader<TcpStream>) -> Option<String> {
    let mut number = || {
        let mut line = String::new();
        from.read_line(&mut line).ok()?;
        let number = line.trim_end().get(1..)?.parse::<usize>().ok()?;
        Some(number)
    };
    let count = number()?;
    let mut words = Vec::new();
    for _ in 0..count {
        let mut line = String::new();
        from.read_line(&mut line).ok()?;
        let mut word = vec![0; line.trim_end().get(1..)?.parse::<usize>().ok()? + 2];
        from.read_exact(&mut word).ok()?;
        words.push(String::from_utf8_lossy(&word).trim_end().to_owned());
    }
    Some(words.join(" "))
}

/// A server that sends these responses in order, and reports the commands that it receives. An empty response closes the
/// connection, and `-` sends nothing.
fn server(answers: &'static [&str]) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let (asked, received) = channel();
    std::thread::spawn(move || {
        let mut answers = answers.iter();
        for stream in listener.incoming() {
            let mut from = BufReader::new(stream.expect("a connection"));
            while let Some(command) = command(&mut from) {
                if command.starts_with("CLIENT SETINFO") {
                    from.get_mut().write_all(b"+OK\r\n").expect("an answer");
                    continue;
                }
                let _ = asked.send(command);
                match answers.next() {
                    None | Some(&"") => break,
                    Some(&"-") => {}
                    Some(answer) => from.get_mut().write_all(answer.as_bytes()).expect("an answer"),
                }
            }
        }
    });
    (address, received)
}

fn ask(client: &mut dyn Connection, url: String, request: &str) -> Exchange {
    let node = "n1".to_owned();
    client.exchange(
        &Destination {
            node,
            url,
            ..Destination::default()
        },
        request,
        Duration::from_secs(2),
    )
}

fn client() -> Box<dyn Connection> {
    open(&Settings::default()).expect("a client")
}

#[test]
fn responses_rejections_and_disconnects_are_distinguished() {
    let (address, _) = server(&[
        "$1\r\n7\r\n",
        "*2\r\n:1\r\n$-1\r\n",
        "-READONLY You can't write against a read only replica.\r\n",
        "-NOREPLICAS Not enough good replicas to write.\r\n",
        "-WRONGTYPE Operation against a key\r\n",
        "",
    ]);
    let mut client = client();
    let mut ask = || ask(&mut *client, format!("redis://{address}"), "SET k0 'a b'");
    let Exchange::Answered(reply) = ask() else {
        panic!("an answer")
    };
    assert_eq!((reply.text.as_str(), reply.json), ("7", json!("7")));
    let Exchange::Answered(reply) = ask() else {
        panic!("an answer")
    };
    assert_eq!(reply.json, json!([1, null]));
    for code in ["READONLY", "NOREPLICAS"] {
        assert!(
            matches!(ask(), Exchange::NotDone(why) if why.starts_with(code)),
            "{code}"
        );
    }
    let Exchange::Answered(reply) = ask() else {
        panic!("an answer")
    };
    assert_eq!(reply.code, json!("WRONGTYPE"));
    assert!(reply.error.is_some());
    assert!(matches!(ask(), Exchange::Unknown(_)));
}

#[test]
fn a_timed_out_command_is_not_retried_and_the_next_gets_its_own_response() {
    let (address, received) = server(&["-", "$5\r\nfresh\r\n"]);
    let mut client = client();
    let mut ask = |request| ask(&mut *client, format!("redis://{address}"), request);
    assert_eq!(ask("SET k0 7"), Exchange::Unknown("timeout".to_owned()));
    assert!(matches!(ask("GET k0"), Exchange::Answered(reply) if reply.text == "fresh"));
    assert_eq!(received.try_iter().collect::<Vec<_>>(), ["SET k0 7", "GET k0"]);
}

#[test]
fn a_refused_connection_is_a_definite_failure() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    drop(listener);
    let answer = ask(&mut *client(), format!("redis://{address}"), "SET k0 7");
    assert!(matches!(answer, Exchange::NotDone(_)), "{answer:?}");
}

#[test]
fn redirects_and_sentinels_map_announced_addresses_to_real_ones() {
    let (new, received) = server(&["+OK\r\n", "*1\r\n$6\r\nmaster\r\n", "+OK\r\n"]);
    let (old, _) = server(&["-MOVED 7 10.0.0.1:6379\r\n"]);
    let (sentinel, asked) = server(&["*2\r\n$8\r\n10.0.0.1\r\n$4\r\n6379\r\n", "*-1\r\n"]);
    let mut client = open(&Settings {
        announced: [("10.0.0.1:6379".to_owned(), new.to_string())].into(),
        ..Settings::default()
    })
    .expect("a client");
    let moved = ask(&mut *client, format!("redis://{old}"), "SET k0 7");
    assert!(matches!(moved, Exchange::Answered(_)), "{moved:?}");
    let url = format!("redis+sentinel://{sentinel}/main");
    let via_sentinel = ask(&mut *client, url.clone(), "SET k0 8");
    assert!(matches!(via_sentinel, Exchange::Answered(_)), "{via_sentinel:?}");
    assert_eq!(
        received.try_iter().collect::<Vec<_>>(),
        ["SET k0 7", "ROLE", "SET k0 8"]
    );
    assert_eq!(
        asked.recv().as_deref(),
        Ok("SENTINEL get-master-addr-by-name main")
    );
    assert!(matches!(ask(&mut *client, url, "SET k0 9"), Exchange::NotDone(_)));
}

#[test]
fn a_key_that_is_being_migrated_is_requested_from_its_new_node() {
    let (new, received) = server(&["+OK\r\n", "+OK\r\n"]);
    let (old, _) = server(&["-ASK 7 10.0.0.1:6379\r\n"]);
    let mut client = open(&Settings {
        announced: [("10.0.0.1:6379".to_owned(), new.to_string())].into(),
        ..Settings::default()
    })
    .expect("a client");
    let asked = ask(&mut *client, format!("redis://{old}"), "SET k0 7");
    assert!(matches!(asked, Exchange::Answered(_)), "{asked:?}");
    assert_eq!(received.try_iter().collect::<Vec<_>>(), ["ASKING", "SET k0 7"]);
}

#[test]
fn a_running_service_cannot_redirect_to_another_host() {
    let (old, _) = server(&["-MOVED 7 other.invalid:6379\r\n"]);
    let text = format!("[client]\nurl = 'redis://{old}'\nread = 'GET {{{{ key }}}}'");
    let file = perjury_system_file::SystemFile::parse("x.toml", ".".as_ref(), &text, &Default::default());
    let consent = crate::protocol::Consent::of(&file.expect("valid"));
    let mut client = open(&Settings {
        consent,
        ..Settings::default()
    })
    .expect("a client");
    let moved = ask(&mut *client, format!("redis://{old}"), "SET k0 7");
    assert!(
        matches!(&moved, Exchange::NotDone(why) if why.contains("ALLOW_HOST")),
        "{moved:?}"
    );
}

#[test]
fn a_request_of_several_commands_fails_only_if_none_had_an_effect() {
    const OK: &str = "+OK\r\n";
    const QUEUED: &str = "+QUEUED\r\n";
    const READONLY: &str = "-READONLY replica\r\n";
    const MULTI: &str = "MULTI\nSET k 1\nINCR n\nEXEC";
    let cases: [(&str, &'static [&str], &str); 12] = [
        ("INCR k\n  WAIT 1 100\n", &[":7\r\n", ":1\r\n"], "7"),
        ("EVAL 'a\nb'\n  1 k", &[":7\r\n"], "7"),
        ("SET k 1\nWAIT 2 100", &[OK, ":1\r\n"], "unknown"),
        ("SET k 1\nWAITAOF 1 1 100", &[OK, "*2\r\n:1\r\n:0\r\n"], "unknown"),
        ("SET k 1\nWAIT 1 100", &[READONLY], "failed"),
        ("SET k 1\nSET j 1", &[OK, READONLY], "unknown"),
        ("SET k 1\nSET j 1", &[OK, "-MOVED 7 127.0.0.1:1\r\n"], "unknown"),
        (MULTI, &[OK, QUEUED, QUEUED, "*2\r\n+OK\r\n:1\r\n"], r#"["OK",1]"#),
        (MULTI, &[OK, QUEUED, ""], "failed"),
        (MULTI, &[OK, QUEUED, QUEUED, "*-1\r\n"], "failed"),
        (
            MULTI,
            &[OK, QUEUED, QUEUED, "*2\r\n+OK\r\n-READONLY replica\r\n"],
            "unknown",
        ),
        ("MULTI\nSET k 1", &[OK, QUEUED], "failed"),
    ];
    for (request, answers, expected) in cases {
        let (address, received) = server(answers);
        let found = match ask(&mut *client(), format!("redis://{address}"), request) {
            Exchange::Answered(reply) => reply.text,
            Exchange::NotDone(_) => "failed".to_owned(),
            Exchange::Unknown(_) => "unknown".to_owned(),
        };
        assert_eq!(
            (&*found, received.try_iter().count()),
            (expected, answers.len()),
            "{request} {answers:?}"
        );
    }
}

#[test]
fn a_redirect_keeps_the_database_and_within_the_cluster_the_password() {
    for in_cluster in [true, false] {
        let (new, received) = server(&["+OK\r\n"; 3]);
        let (old, _) = server(&["+OK\r\n", "+OK\r\n", "-MOVED 7 10.0.0.1:6379\r\n"]);
        let port = (new.to_string(), ("n2".to_owned(), "tcp".to_owned()));
        let mut client = open(&Settings {
            announced: [("10.0.0.1:6379".to_owned(), new.to_string())].into(),
            ports: in_cluster.then_some(port).into_iter().collect(),
            ..Settings::default()
        })
        .expect("a client");
        ask(&mut *client, format!("redis://:pw@{old}/2"), "SET k 1");
        let expected = &["AUTH pw", "SELECT 2", "SET k 1"][usize::from(!in_cluster)..];
        assert_eq!(received.try_iter().collect::<Vec<_>>(), expected);
        assert_eq!(client.last_server(), Some(&*new.to_string()));
    }
}

#[test]
fn no_command_is_sent_to_a_replica_that_a_sentinel_reports_as_master() {
    let (replica, received) = server(&["*1\r\n$5\r\nslave\r\n"]);
    let (sentinel, _) = server(&["*2\r\n$8\r\n10.0.0.1\r\n$4\r\n6379\r\n"]);
    let mut client = open(&Settings {
        announced: [("10.0.0.1:6379".to_owned(), replica.to_string())].into(),
        ..Settings::default()
    })
    .expect("a client");
    let outcome = ask(&mut *client, format!("redis+sentinel://{sentinel}/main"), "GET k");
    assert!(matches!(outcome, Exchange::NotDone(_)), "{outcome:?}");
    assert_eq!(received.try_iter().collect::<Vec<_>>(), ["ROLE"]);
}

#[test]
fn list_replies_become_order_independent_entries() {
    for (name, list, entries) in [
        (
            "HGETALL",
            json!(["a", 1, "b", 2]),
            Some(json!([["a", 1], ["b", 2]])),
        ),
        ("MGET", json!([null, "x"]), Some(json!([[1, "x"]]))),
        ("SMEMBERS", json!(["a", "b"]), Some(json!(["a", "b"]))),
        ("HSCAN", json!(["0", ["a", 1]]), Some(json!([["a", 1]]))),
        ("SCAN", json!(["17", ["a"]]), None),
    ] {
        let found = Command::of(&[name]).entries(list.as_array().expect("a list"));
        assert_eq!(found.ok(), entries, "{name}");
    }
}

#[test]
fn busy_and_loading_errors_are_classified_as_busy() {
    let (address, _) = server(&[
        "-BUSY a script\r\n",
        "-LOADING data\r\n",
        "-ERR bad checksum\r\n",
        "",
    ]);
    let mut client = client();
    for expected in [
        Contact::Busy,
        Contact::Busy,
        Contact::Responded,
        Contact::NotStated,
    ] {
        ask(&mut *client, format!("redis://{address}"), "GET k");
        assert_eq!(client.last_contact(), expected);
    }
}

/// Sends each request from a client of its own, once the server has the previous one. All clients share a connection.
fn pipelined(settings: &Settings, url: &str, received: &Receiver<String>, requests: &[&str]) -> Vec<String> {
    std::thread::scope(|scope| {
        let clients = Vec::from_iter(requests.iter().map(|request| {
            let mut client = open(settings).expect("a client");
            client.set_pipeline(Some(0));
            let thread = scope.spawn(move || ask(&mut *client, url.to_owned(), request));
            while received.recv_timeout(Duration::from_secs(10)).expect("a command") != *request {}
            thread
        }));
        let outcomes = clients
            .into_iter()
            .map(|client| match client.join().expect("no panic") {
                Exchange::Answered(reply) => reply.text,
                Exchange::Unknown(_) => "info".to_owned(),
                Exchange::NotDone(_) => "fail".to_owned(),
            });
        outcomes.collect()
    })
}

#[test]
fn a_pipeline_matches_responses_in_order_and_its_end_leaves_the_rest_indeterminate() {
    let (address, received) = server(&[
        "+OK\r\n",
        "+OK\r\n",
        "-",
        "-",
        ":1\r\n-LOADING wait\r\n:3\r\n",
        "$5\r\nha",
        "",
        "+OK\r\n",
        "+OK\r\n",
        ":6\r\n",
    ]);
    let (settings, url) = (Settings::default(), format!("redis://:secret@{address}/2"));
    assert_eq!(
        pipelined(
            &settings,
            &url,
            &received,
            &["INCR a", "INCR b", "INCR c", "GET d", "INCR e"]
        ),
        ["1", "fail", "3", "info", "info"]
    );
    assert_eq!(pipelined(&settings, &url, &received, &["INCR f"]), ["6"]);
}

#[test]
fn blocking_and_stateful_requests_are_not_pipelined() {
    assert!(can_pipeline("redis://a:1/2", "SET k 1"));
    for request in ["blpop k 1", "SET k 1\nWAIT 1 0", "MULTI", "SELECT 1", "WATCH k"] {
        assert!(!can_pipeline("redis://a:1", request), "{request}");
    }
    for url in ["redis+sentinel://a:1/main", "redis://a:1?protocol=resp3"] {
        assert!(!can_pipeline(url, "GET k"), "{url}");
    }
}
