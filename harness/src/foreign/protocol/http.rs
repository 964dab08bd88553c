//! HTTP: `METHOD /path body`.
//!
//! A refused connection proves that nothing happened. Whatever goes wrong after that proves nothing.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::time::{Duration, Instant};

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, LOCATION};
use reqwest::{Certificate, Client, Method, StatusCode, Url, redirect, retry};
use tokio::runtime::{Builder, Runtime};

use super::{Connection, Destination, Exchange, Reply, Settings};

/// The methods that make a line a request.
const METHODS: [&str; 6] = ["GET", "PUT", "POST", "DELETE", "PATCH", "HEAD"];

/// More redirects than this lead in circles.
const MAX_REDIRECTS: usize = 5;

/// Whether a line is a request by HTTP.
pub fn is_http(line: &str) -> bool {
    let method = line.split_whitespace().next();
    method.is_some_and(|method| METHODS.contains(&method))
}

/// A client's connections by HTTP.
struct Http {
    runtime: Runtime,
    client: Client,
    announced: BTreeMap<String, String>,
}

/// The one that needs no C compiler. Nobody records what a test says, to break it with a quantum computer.
#[expect(
    deprecated,
    reason = "it is so for its lack of key exchanges that resist such computers"
)]
fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Opens a client's connections.
///
/// # Errors
/// If a header or a certificate cannot be.
pub fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    // A second client finds it installed.
    let _ = crypto_provider().install_default();
    let mut builder = Client::builder()
        .redirect(redirect::Policy::none())
        .retry(retry::never())
        .no_proxy();
    if let Some(file) = &settings.certificate {
        let wrong = |error: &dyn std::fmt::Display| format!("the certificate {file}: {error}");
        let text = std::fs::read(file).map_err(|error| wrong(&error))?;
        let certificates = Certificate::from_pem_bundle(&text).map_err(|error| wrong(&error))?;
        builder = builder.tls_certs_merge(certificates);
    }
    let client = builder.build().map_err(|error| innermost_reason(&error))?;
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    Ok(Box::new(Http {
        runtime,
        client,
        announced: settings.announced.clone(),
    }))
}

fn header_map(to: &Destination) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in &to.headers {
        let name = HeaderName::try_from(name.as_str()).map_err(|_| format!("{name:?} names no header"))?;
        let value = HeaderValue::try_from(value.as_str())
            .map_err(|_| format!("the header {name} cannot have the value {value:?}"))?;
        headers.insert(name, value);
    }
    Ok(headers)
}

impl Connection for Http {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        match parse(&to.url, request).and_then(|parts| Ok((parts, header_map(to)?))) {
            Ok(((method, url, body), headers)) => {
                let deadline = Instant::now() + limit;
                self.runtime.block_on(async {
                    // A connection that the node closed meanwhile is noticed now, and not when the request is lost on it.
                    for _ in 0..2 {
                        tokio::task::yield_now().await;
                    }
                    send_request(
                        &self.client,
                        &self.announced,
                        method,
                        url,
                        headers,
                        body,
                        deadline,
                    )
                    .await
                })
            }
            Err(why) => Exchange::NotDone(why),
        }
    }
}

fn parse(base: &str, request: &str) -> Result<(Method, Url, String), String> {
    let request = request.trim_start();
    let (method, rest) = request.split_once(char::is_whitespace).unwrap_or((request, "/"));
    let rest = rest.trim_start();
    let (target, body) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let method = METHODS
        .contains(&method)
        .then(|| Method::from_bytes(method.as_bytes()).ok())
        .flatten()
        .ok_or_else(|| format!("{method:?} is no method: write \"GET /path\""))?;
    let wrong = |error: &dyn std::fmt::Display| format!("{base}{target} is no address: {error}");
    let url = if target.contains("://") {
        Url::parse(target).map_err(|error| wrong(&error))?
    } else {
        Url::parse(base)
            .and_then(|base| base.join(target))
            .map_err(|error| wrong(&error))?
    };
    Ok((method, url, body.to_owned()))
}

async fn send_request(
    client: &Client,
    announced: &BTreeMap<String, String>,
    method: Method,
    mut url: Url,
    headers: HeaderMap,
    body: String,
    deadline: Instant,
) -> Exchange {
    for _ in 0..=MAX_REDIRECTS {
        let mut request = client.request(method.clone(), url.clone());
        if !body.is_empty() {
            if body.starts_with(['{', '[']) {
                request = request.header(CONTENT_TYPE, "application/json");
            }
            request = request.body(body.clone());
        }
        request = request.headers(headers.clone());
        let left = deadline.saturating_duration_since(Instant::now());
        let response = match request.timeout(left).send().await {
            Ok(response) => response,
            Err(error) if error.is_connect() && !error.is_timeout() => {
                return Exchange::NotDone(innermost_reason(&error));
            }
            Err(error) => return Exchange::Unknown(innermost_reason(&error)),
        };
        if let Some(next) = redirect_target(&response, &method, &url, announced) {
            url = next;
            continue;
        }
        let status = response.status();
        let headers = response.headers().iter().map(|(name, value)| {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            (name.as_str().to_owned(), value)
        });
        let headers = headers.collect();
        return match response.text().await {
            Ok(text) => Exchange::Answered(build_reply(status, headers, text)),
            Err(error) => Exchange::Unknown(innermost_reason(&error)),
        };
    }
    Exchange::Unknown("redirected in circles".to_owned())
}

/// Where a node sends its client, by the address that clients reach. A node that does so did nothing itself.
fn redirect_target(
    response: &reqwest::Response,
    method: &Method,
    from: &Url,
    announced: &BTreeMap<String, String>,
) -> Option<Url> {
    let follows = match response.status() {
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT => true,
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND => method == Method::GET,
        _ => false,
    };
    let location = response.headers().get(LOCATION).filter(|_| follows)?;
    let mut url = from.join(location.to_str().ok()?).ok()?;
    let address = format!("{}:{}", url.host_str()?, url.port_or_known_default()?);
    if let Some((host, port)) = announced.get(&address).and_then(|real| real.rsplit_once(':')) {
        url.set_host(Some(host)).ok()?;
        url.set_port(port.parse().ok()).ok()?;
    }
    if url.username().is_empty() && !from.username().is_empty() {
        url.set_username(from.username()).ok()?;
        url.set_password(from.password()).ok()?;
    }
    Some(url)
}

fn build_reply(status: StatusCode, headers: BTreeMap<String, String>, text: String) -> Reply {
    Reply {
        status: i64::from(status.as_u16()),
        json: serde_json::from_str(&text).unwrap_or_default(),
        headers,
        code: serde_json::Value::Null,
        error: (!status.is_success()).then(|| format!("status {}", status.as_u16())),
        text,
    }
}

/// The innermost reason, in a few words.
fn innermost_reason(error: &reqwest::Error) -> String {
    if error.is_timeout() {
        return "timeout".to_owned();
    }
    let mut cause = error.source();
    let mut words = error.to_string();
    while let Some(deeper) = cause {
        words = deeper.to_string();
        if let Some(error) = deeper.downcast_ref::<std::io::Error>() {
            match error.kind() {
                std::io::ErrorKind::ConnectionRefused => return "connection-refused".to_owned(),
                std::io::ErrorKind::ConnectionReset | std::io::ErrorKind::BrokenPipe => {
                    return "connection-reset".to_owned();
                }
                _ => {}
            }
        }
        cause = deeper.source();
    }
    words
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;

    use super::*;

    /// Asks a server that answers each connection's first request with the next of these texts; an empty one closes it.
    fn asked(request: &str, answers: Vec<&'static str>) -> (Exchange, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let server = std::thread::spawn(move || {
            let mut heard = Vec::new();
            for answer in answers {
                let (mut stream, _) = listener.accept().expect("a client");
                let mut reader = BufReader::new(stream.try_clone().expect("a second handle"));
                let (mut first, mut length) = (String::new(), 0);
                reader.read_line(&mut first).expect("a line");
                loop {
                    let mut line = String::new();
                    reader.read_line(&mut line).expect("a line");
                    if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
                        length = value.trim().parse().expect("a length");
                    }
                    if line.trim().is_empty() {
                        break;
                    }
                }
                let mut body = vec![0; length];
                reader.read_exact(&mut body).expect("the body");
                heard.push(format!("{} {}", first.trim(), String::from_utf8_lossy(&body)));
                stream.write_all(answer.as_bytes()).expect("the client listens");
            }
            heard
        });
        let mut connection = open(&Settings::default()).expect("a client");
        let to = Destination {
            node: "n1".into(),
            url,
            ..Destination::default()
        };
        let exchange = connection.exchange(&to, request, Duration::from_secs(20));
        (exchange, server.join().expect("the server is well"))
    }

    #[test]
    fn an_answer_is_taken_apart() {
        let answer =
            "HTTP/1.1 200 OK\r\nETag: 7\r\ncontent-length: 9\r\nconnection: close\r\n\r\n{\"a\":[1]}";
        let (exchange, heard) = asked("PUT /kv/k0 a body of words", vec![answer]);
        assert_eq!(heard, ["PUT /kv/k0 HTTP/1.1 a body of words"]);
        let Exchange::Answered(reply) = exchange else {
            panic!("{exchange:?}")
        };
        assert_eq!((reply.status, &*reply.headers["etag"]), (200, "7"));
        assert_eq!(reply.json["a"][0], 1);
        assert_eq!(reply.error, None);
    }

    #[test]
    fn a_connection_that_ends_without_an_answer_leaves_the_outcome_open_and_is_not_tried_again() {
        let (exchange, heard) = asked("PUT /kv/k0 1", vec![""]);
        assert!(matches!(exchange, Exchange::Unknown(_)), "{exchange:?}");
        assert_eq!(heard.len(), 1);
    }

    #[test]
    fn a_redirect_is_followed_with_method_and_body() {
        let there = "HTTP/1.1 307 Temporary Redirect\r\nlocation: /there\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        let done = "HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";
        let (exchange, heard) = asked("POST /here x", vec![there, done]);
        assert!(matches!(exchange, Exchange::Answered(_)), "{exchange:?}");
        assert_eq!(heard, ["POST /here HTTP/1.1 x", "POST /there HTTP/1.1 x"]);
    }

    #[test]
    fn a_refused_connection_proves_that_nothing_happened() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let to = Destination {
            node: "n1".into(),
            url: format!("http://{}", listener.local_addr().expect("an address")),
            ..Destination::default()
        };
        drop(listener);
        let mut connection = open(&Settings::default()).expect("a client");
        let exchange = connection.exchange(&to, "GET /", Duration::from_secs(20));
        assert_eq!(exchange, Exchange::NotDone("connection-refused".to_owned()));
    }
}
