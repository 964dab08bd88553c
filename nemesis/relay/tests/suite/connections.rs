//! Holds, resets, and exchanges in which the two sides take turns.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use perjury_relay::{Access, Decision, Protocol};
use socket2::SockRef;

use crate::dialogues::{STARTUP, messages};
use crate::fixture::{Relay, read_all};

fn passes(mut from: &TcpStream, mut to: &TcpStream, bytes: &[u8]) {
    from.write_all(bytes).unwrap();
    let mut received = vec![0; bytes.len()];
    to.read_exact(&mut received).unwrap();
    assert_eq!(received, bytes);
}

/// The events of a connection on which the caller and the store send alternately.
fn events(protocol: Protocol, turns: &[&[u8]]) -> Vec<String> {
    let relay = Relay::start(protocol);
    let mut ends = relay.connect();
    for turn in turns {
        passes(&ends[0], &ends[1], turn);
        ends.reverse();
    }
    relay.events()
}

fn postgres_events(turns: &[&[&str]]) -> Vec<String> {
    let mut all = vec![STARTUP.to_vec(), messages(&["ZI"])];
    all.extend(turns.iter().map(|turn| messages(turn)));
    events(Protocol::Postgres, &Vec::from_iter(all.iter().map(Vec::as_slice)))
}

#[test]
fn unreadable_traffic_passes_and_is_reported() {
    for protocol in [Protocol::Http, Protocol::Postgres, Protocol::Redis] {
        assert_eq!(events(protocol, &[b"\x16\x03\x01", b"\x16", b"x"]), ["TLS"]);
    }
    assert_eq!(
        events(Protocol::Postgres, &[b"\0\0\0\x08\x04\xd2\x16\x2f", b"S", b"x"]),
        ["TLS"]
    );
    assert_eq!(events(Protocol::Http, &[b"PRI * HTTP/2.0\r\n", b"x"]), ["HTTP/2"]);
    assert_eq!(
        events(
            Protocol::Http,
            &[b"GET / HTTP/1.1\r\n\r\n", b"HTTP/1.1 101 OK\r\n\r\n", b"x"]
        ),
        ["before GET /", "an HTTP upgrade"]
    );
}

#[test]
fn an_early_response_has_no_point() {
    let head = b"PUT / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";
    let (proceed, done) = (b"HTTP/1.1 100 Continue\r\n\r\n", b"HTTP/1.1 204 OK\r\n\r\n");
    assert_eq!(
        events(
            Protocol::Http,
            &[head, proceed, b"a", done, b"bGET / HTTP/1.1\r\n\r\n", done]
        ),
        ["before PUT /", "before GET /", "after GET /"]
    );
}

#[test]
fn an_implicit_transaction_has_its_point_at_sync() {
    let turns: [&[&str]; 4] = [
        &["P\0delete from t\0", "B\0\0", "E\0", "H"],
        &["1", "2", "CDELETE 1\0"],
        &["S"],
        &["ZI"],
    ];
    assert_eq!(postgres_events(&turns[..3]), ["before DELETE t"]);
    assert_eq!(postgres_events(&turns), ["before DELETE t", "after COMMIT"]);
    assert_eq!(
        postgres_events(&[turns[0], turns[1], turns[2], &["E", "ZI"]]),
        ["before DELETE t"]
    );
}

#[test]
fn a_fatal_error_ends_the_pipeline() {
    let relay = Relay::start(Protocol::Postgres);
    relay.decide(|_| Decision::Fail);
    // The server skips the substitute if Parse has failed.
    for response in [&["1", "2", "EMperjury_injected_error"][..], &["EMother"]] {
        let [mut caller, mut store] = relay.connect();
        passes(&caller, &store, STARTUP);
        passes(&store, &caller, &messages(&["ZI"]));
        passes(&caller, &store, &messages(&["P\0commit\0", "B\0\0"]));
        caller
            .write_all(&messages(&["E\0", "S", "Qdelete from t\0"]))
            .unwrap();
        store.peek(&mut [0]).unwrap();
        store.write_all(&messages(response)).unwrap();
        assert!(read_all(&caller).0.ends_with(b"due to administrator command\0\0"));
        assert_eq!(
            read_all(&store).0,
            messages(&["Eperjury_injected_error\0\0\0\0\0"])
        );
    }
}

#[test]
fn sync_is_ignored_during_copy() {
    let events = postgres_events(&[
        &["P\0copy t from stdin\0", "B\0\0", "E\0", "S"],
        &["1", "2", "G"],
        &["d1", "S", "c", "S", "Qbegin\0"],
        &["CCOPY 1\0", "ZI", "CBEGIN\0", "ZT"],
    ]);
    assert_eq!(
        events,
        ["before COPY t", "before BEGIN", "after COPY t", "after BEGIN"]
    );
}

#[test]
fn a_body_that_ends_with_the_connection_keeps_its_kind_of_end() {
    let relay = Relay::start(Protocol::Http);
    for is_reset in [false, true] {
        let [caller, store] = relay.connect();
        passes(&caller, &store, b"GET / HTTP/1.1\r\n\r\n");
        passes(&store, &caller, b"HTTP/1.1 200 OK\r\n\r\npart");
        SockRef::from(&store)
            .set_linger(is_reset.then_some(Duration::ZERO))
            .unwrap();
        drop(store);
        assert_eq!(read_all(&caller), (vec![], is_reset));
    }
}

#[test]
fn an_error_is_not_appended_to_such_a_body() {
    let relay = Relay::start(Protocol::Http);
    relay.decide(|point| {
        if point.access == Access::Read {
            Decision::Continue
        } else {
            Decision::Fail
        }
    });
    let [mut caller, mut store] = relay.connect();
    caller
        .write_all(b"GET / HTTP/1.1\r\n\r\nPUT / HTTP/1.1\r\n\r\n")
        .unwrap();
    store.read_exact(&mut [0; 18]).unwrap();
    passes(&store, &caller, b"HTTP/1.1 200 OK\r\n\r\nbody");
    drop(store);
    assert_eq!(read_all(&caller).0, b"");
}

#[test]
fn a_held_request_blocks_no_other_and_outlives_its_caller() {
    let relay = Relay::start(Protocol::Redis);
    let barrier = Arc::new(Barrier::new(2));
    let hold = barrier.clone();
    relay.decide(move |point| {
        if point.name == "before INCR held" {
            hold.wait();
            hold.wait();
        }
        Decision::Continue
    });
    let [mut caller, mut store] = relay.connect();
    caller.write_all(b"INCR held\r\n").unwrap();
    barrier.wait();
    SockRef::from(&caller).set_linger(Some(Duration::ZERO)).unwrap();
    drop(caller);
    let [other_caller, other_store] = relay.connect();
    passes(&other_caller, &other_store, b"INCR other\r\n");
    barrier.wait();
    store.read_exact(&mut [0; 11]).unwrap();
}

#[test]
fn a_store_that_does_not_read_stops_the_caller() {
    let [mut caller, store] = Relay::start(Protocol::S3).connect();
    passes(
        &caller,
        &store,
        b"PUT /b/k HTTP/1.1\r\nContent-Length: 9999999999\r\n\r\n",
    );
    caller
        .set_write_timeout(Some(Duration::from_millis(100)))
        .unwrap();
    let megabyte = vec![0; 1 << 20];
    assert!((0..200).any(|_| caller.write_all(&megabyte).is_err()));
}
