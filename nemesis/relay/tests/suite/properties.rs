//! Transparency and the guarantee of each decision, for random pipelines that are split at random.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

use memchr::memmem::find;
use perjury_relay::{Decision, Protocol};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::dialogues::{Exchange, dialogue};
use crate::fixture::{Relay, read_all};

fn for_each_dialogue(check: impl Fn(Protocol, &Relay, &[Exchange], &mut ChaCha8Rng)) {
    for protocol in [Protocol::Http, Protocol::S3, Protocol::Postgres, Protocol::Redis] {
        let relay = Relay::start(protocol);
        for seed in 0..100 {
            println!("{protocol:?}, seed {seed}");
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            check(protocol, &relay, &dialogue(protocol, &mut rng), &mut rng);
        }
    }
}

fn write_split(mut socket: &TcpStream, mut bytes: &[u8], seed: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    while !bytes.is_empty() {
        let limit = if rng.random_ratio(1, 6) {
            bytes.len()
        } else {
            bytes.len().min(9)
        };
        let _ = socket.write_all(bytes.split_off(..rng.random_range(1..=limit)).unwrap());
    }
}

fn send(socket: &TcpStream, bytes: &[u8], seed: u64) {
    write_split(socket, bytes, seed);
    let _ = socket.shutdown(Shutdown::Write);
}

fn requests(exchanges: &[Exchange]) -> Vec<u8> {
    Vec::from_iter(exchanges.iter().map(|exchange| &exchange.request[..])).concat()
}

fn responses(exchanges: &[Exchange]) -> Vec<u8> {
    Vec::from_iter(exchanges.iter().map(|exchange| &exchange.response[..])).concat()
}

/// Responds to the requests that it knows, and returns the indices of those that it executed.
fn mock_store(mut socket: TcpStream, exchanges: &[Exchange], seed: u64) -> Vec<usize> {
    let (mut executed, mut input, mut buffer) = (Vec::new(), Vec::new(), vec![0; 1 << 16]);
    let mut known = Vec::new();
    for (index, exchange) in exchanges.iter().enumerate() {
        known.push((&exchange.request, &exchange.response, Some(index)));
        known.extend(
            exchange
                .substitute
                .iter()
                .map(|(request, response)| (request, response, None)),
        );
    }
    while let Ok(count @ 1..) = socket.read(&mut buffer) {
        input.extend_from_slice(&buffer[..count]);
        while let Some((request, response, index)) = known.iter().find(|entry| input.starts_with(entry.0)) {
            input.drain(..request.len());
            executed.extend(index);
            write_split(&socket, response, seed);
        }
    }
    executed
}

/// Returns what the store executed and what the caller received.
fn run(relay: &Relay, exchanges: &[Exchange], seed: u64) -> (Vec<usize>, Vec<u8>) {
    let [mut caller, store] = relay.connect();
    std::thread::scope(|scope| {
        let store = scope.spawn(|| mock_store(store, exchanges, seed));
        // A handshake cannot be pipelined.
        let (handshake, rest) = exchanges.split_at(usize::from(exchanges[0].name.is_empty()));
        let mut received = vec![0; responses(handshake).len()];
        write_split(&caller, &requests(handshake), seed);
        caller.read_exact(&mut received).unwrap();
        let sender = caller.try_clone().unwrap();
        scope.spawn(move || send(&sender, &requests(rest), seed));
        received.extend(read_all(&caller).0);
        (store.join().unwrap(), received)
    })
}

#[test]
fn pipelines_pass_unchanged_with_two_points_per_request() {
    for_each_dialogue(|_, relay, exchanges, rng| {
        let (executed, received) = run(relay, exchanges, rng.random());
        assert_eq!(executed, Vec::from_iter(0..exchanges.len()));
        assert!(received == responses(exchanges));
        let expected = ["before", "after"].map(|side| {
            let named = exchanges.iter().filter(|exchange| !exchange.name.is_empty());
            Vec::from_iter(named.map(|exchange| format!("{side} {}", exchange.name)))
        });
        let mut events = relay.events();
        events.sort_by_key(|event| event.starts_with("after"));
        assert_eq!(events, expected.concat());
    });
}

#[test]
fn decisions_keep_their_guarantees() {
    for_each_dialogue(|protocol, relay, exchanges, rng| {
        let named = Vec::from_iter((0..exchanges.len()).filter(|&index| !exchanges[index].name.is_empty()));
        let index = named[rng.random_range(0..named.len())];
        let is_after = rng.random();
        let decision = if rng.random() {
            Decision::Fail
        } else if rng.random() {
            Decision::Close
        } else {
            Decision::Reset
        };
        let name = format!(
            "{} {}",
            if is_after { "after" } else { "before" },
            exchanges[index].name
        );
        relay.decide(move |point| {
            if point.name == name {
                decision
            } else {
                Decision::Continue
            }
        });
        let (executed, received) = run(relay, exchanges, rng.random());
        assert_eq!(executed.contains(&index), is_after);

        let earlier = responses(&exchanges[..index]);
        let error = match protocol {
            _ if decision != Decision::Fail => None,
            Protocol::Http => Some("HTTP/1.1 504"),
            Protocol::S3 => Some("HTTP/1.1 500"),
            _ if is_after => None,
            Protocol::Postgres => Some("C57014"),
            Protocol::Redis => Some("-BUSY"),
        };
        if let Some(error) = error {
            let later = responses(&exchanges[index + 1..]);
            let own = received
                .strip_prefix(&earlier[..])
                .unwrap()
                .strip_suffix(&later[..])
                .unwrap();
            assert!(find(own, error.as_bytes()).is_some());
            assert!(find(own, &exchanges[index].response).is_none() && find(own, b"injected").is_none());
            assert_eq!(executed.len(), exchanges.len() - usize::from(!is_after));
        } else {
            let response = &exchanges[index].response;
            let harmless = find(response, b"row").or(find(response, b"INSERT")).unwrap_or(0);
            assert!([&earlier, &response[..harmless]].concat().starts_with(&received));
            assert!(is_after || executed.iter().all(|&other| other < index));
        }
    });
}

#[test]
fn corrupted_traffic_passes_unchanged() {
    for_each_dialogue(|_, relay, exchanges, rng| {
        let [upstream, downstream] = [requests(exchanges), responses(exchanges)].map(|mut bytes| {
            for _ in 0..rng.random_range(0..5) {
                let index = rng.random_range(0..bytes.len().min(600));
                bytes[index] = rng.random();
            }
            bytes.truncate(rng.random_range(1..bytes.len() * 2));
            bytes
        });
        let ([caller, store], seed) = (relay.connect(), rng.random());
        std::thread::scope(|scope| {
            scope.spawn(|| send(&caller, &upstream, seed));
            let received = scope.spawn(|| read_all(&caller));
            store.peek(&mut [0]).unwrap();
            scope.spawn(|| send(&store, &downstream, seed));
            assert!(read_all(&store) == (upstream.clone(), false));
            assert!(received.join().unwrap() == (downstream.clone(), false));
        });
        assert!(
            relay
                .events()
                .iter()
                .all(|name| name.len() <= 120 && !name.contains(char::is_control))
        );
    });
}
