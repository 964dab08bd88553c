//! Random requests with their responses.

use perjury_relay::Protocol;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

pub const STARTUP: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0u\0\0";

#[derive(Default)]
pub struct Exchange {
    /// Empty if it has no points.
    pub name: String,
    pub request: Vec<u8>,
    pub response: Vec<u8>,
    /// What the store receives and returns if the request is failed.
    pub substitute: Option<(Vec<u8>, Vec<u8>)>,
}

pub fn dialogue(protocol: Protocol, rng: &mut ChaCha8Rng) -> Vec<Exchange> {
    let mut exchanges = Vec::new();
    if protocol == Protocol::Postgres {
        exchanges.push(without_points(b"\0\0\0\x08\x04\xd2\x16\x2f", b"N"));
        exchanges.push(without_points(STARTUP, &messages(&["R\0\0\0\0", "ZI"])));
    }
    for key in ('g'..='z').take(rng.random_range(1..8)) {
        let repeats = if rng.random_ratio(1, 40) {
            20_000
        } else {
            rng.random_range(1..9)
        };
        let value = "\r\n0\r\n\r\n*1\r\n+OK\r\n".repeat(repeats);
        exchanges.push(match protocol {
            Protocol::Http | Protocol::S3 => http(protocol, key, &value, rng),
            Protocol::Postgres => postgres(key, &value, rng),
            Protocol::Redis => redis(key, &value, rng),
        });
        if protocol == Protocol::Redis && rng.random_ratio(1, 3) {
            exchanges.push(redis_interlude(key, rng));
        }
    }
    exchanges
}

fn without_points(request: &[u8], response: &[u8]) -> Exchange {
    Exchange {
        request: request.into(),
        response: response.into(),
        ..Exchange::default()
    }
}

fn http(protocol: Protocol, key: char, value: &str, rng: &mut ChaCha8Rng) -> Exchange {
    let length = value.len();
    let body = if rng.random() {
        format!("content-length: {length}\r\n\r\n{value}")
    } else {
        format!(
            "Transfer-Encoding: chunked\r\n\r\n{length:x};signature=1\r\n{value}\r\n0\r\nChecksum: 1\r\n\r\n"
        )
    };
    let found = format!("200 OK\r\n{body}");
    let (method, rest, response) = match rng.random_range(0..5) {
        0 => ("GET", "\r\n", &*found),
        1 => ("GET", "\r\n", "304 Not Modified\r\nContent-Length: 9\r\n\r\n"),
        2 => ("HEAD", "\r\n", "200 OK\r\nContent-Length: 9\r\n\r\n"),
        3 => ("PUT", &*body, "204 No Content\r\n\r\n"),
        _ => ("POST", &*body, "200 OK\r\nContent-Length: 2\r\n\r\nok"),
    };
    Exchange {
        name: format!(
            "{method} {}{key}/#",
            if protocol == Protocol::S3 { "" } else { "/b/" }
        ),
        request: format!("{method} /b/{key}/{length}?x=y HTTP/1.1\r\nHost: h\r\n{rest}").into(),
        response: format!("HTTP/1.1 {response}").into(),
        substitute: None,
    }
}

fn redis(key: char, value: &str, rng: &mut ChaCha8Rng) -> Exchange {
    let bulk = format!("${}\r\n{value}\r\n", value.len());
    let response = match rng.random_range(0..4) {
        0 => "$-1\r\n".to_owned(),
        1 => format!("*3\r\n$7\r\nmessage\r\n*0\r\n{bulk}"),
        2 => format!("%2\r\n+a\r\n|1\r\n+ttl\r\n:1\r\n~2\r\n#t\r\n_\r\n,1.5\r\n{bulk}"),
        _ => bulk,
    };
    redis::parse_redis_value(response.as_bytes()).expect("valid RESP");
    let packed = redis::cmd("lpush")
        .arg(format!("{key}:7"))
        .arg(value)
        .get_packed_command();
    Exchange {
        name: format!("LPUSH {key}:#"),
        request: if rng.random() {
            packed
        } else {
            format!("LPUSH {key}:7 x\r\n").into()
        },
        response: response.into(),
        substitute: Some((
            redis::cmd("perjury_injected_error").get_packed_command(),
            b"-ERR unknown command\r\n".into(),
        )),
    }
}

/// Commands that do not have exactly one reply each.
fn redis_interlude(key: char, rng: &mut ChaCha8Rng) -> Exchange {
    let kind = if rng.random() { '*' } else { '>' };
    let events = [
        ("subscribe", 1),
        ("subscribe", 2),
        ("psubscribe", 3),
        ("message", 9),
        ("unsubscribe", 2),
        ("unsubscribe", 1),
        ("punsubscribe", 0),
    ];
    let response = events.map(|(word, count)| format!("{kind}3\r\n+{word}\r\n+x\r\n:{count}\r\n"));
    let request = format!("SUBSCRIBE {key} b\r\n\r\n*0\r\nPSUBSCRIBE *\r\nUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\n");
    without_points(request.as_bytes(), response.concat().as_bytes())
}

/// PostgreSQL messages, each given as its tag and its body.
pub fn messages(texts: &[&str]) -> Vec<u8> {
    let frame = |text: &[u8]| [&text[..1], &(text.len() as u32 + 3).to_be_bytes(), &text[1..]].concat();
    texts.iter().flat_map(|text| frame(text.as_bytes())).collect()
}

fn postgres(key: char, value: &str, rng: &mut ChaCha8Rng) -> Exchange {
    let sql = format!("INSERT INTO {key} VALUES ('{value}')");
    let error = "EMperjury_injected_error\0\0";
    let (parse, bind) = (format!("P{key}\0{sql}\0\0\0"), format!("B\0{key}\0{value}"));
    let [request, response, substitute, rejection] = if rng.random() {
        [
            messages(&[&format!("Q{sql}\0")]),
            messages(&["T", "Drow", "CINSERT 0 1\0", "Anotification", "ZI"]),
            messages(&["Qperjury_injected_error\0"]),
            messages(&[error, "ZI"]),
        ]
    } else {
        [
            messages(&[&parse, &bind, "DP\0", "E\0\0\0\0\0", "H", "S"]),
            messages(&[
                "1",
                "2",
                "T",
                "Nnotice",
                &format!("D{value}"),
                "CINSERT 0 1\0",
                "ZI",
            ]),
            messages(&[
                &parse,
                &bind,
                "DP\0",
                "Eperjury_injected_error\0\0\0\0\0",
                "H",
                "S",
            ]),
            messages(&["1", "2", "T", error, "ZI"]),
        ]
    };
    Exchange {
        name: format!("INSERT {key}"),
        request,
        response,
        substitute: Some((substitute, rejection)),
    }
}
