//! HTTP: `METHOD /path body`.
//!
//! A refused connection is a definite failure. A transport error after connecting is indeterminate.

mod cookies;
mod redirect;
mod s3;

use std::cell::{Cell, OnceCell};
use std::error::Error as _;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use reqwest::header::{
    CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HeaderMap, HeaderName, HeaderValue, LINK, SET_COOKIE,
    TRANSFER_ENCODING,
};
use reqwest::{Certificate, Client, ClientBuilder, Method, Url, retry};
use tokio::runtime::{Builder, Runtime};

use super::{
    Connection, Destination, Exchange, Format, Headers, INVALID_CERTIFICATE, Protocol, Reply, Settings,
    StatusKind, StreamEnd, json, limit,
};
pub use cookies::Jar;
use perjury_system_file::syntax::{is_method, is_url, split_requests};

const fn protocol(scheme: &'static str) -> Protocol {
    Protocol {
        is_http: true,
        has_headers: true,
        servers: |url| super::server_of(url.trim_start_matches(s3::SCHEME_PREFIX), 0),
        address: paths,
        ..Protocol::new(scheme, open)
    }
}

/// The target of each request, without its parameters.
fn paths(text: &str) -> Vec<String> {
    let path = |request: &String| {
        Some(
            request
                .split_whitespace()
                .nth(1)?
                .split(['?', '#', ';'])
                .next()?
                .to_owned(),
        )
    };
    split_requests(text).iter().filter_map(path).collect()
}

pub(super) const PROTOCOLS: &[Protocol] = &[
    protocol("http"),
    protocol("https"),
    protocol("s3+http"),
    protocol("s3+https"),
];

/// More redirects than this are treated as a loop.
const MAX_REDIRECTS: usize = 5;

/// How long a stream is read at least. A long poll sends its headers only when its time is up.
const LEAST_LISTENING: Duration = Duration::from_millis(200);

/// A stream is rejected at its beginning, and looking for that in later events would parse them many times.
const MAX_CHUNKS_TO_REJECTION: usize = 3;

/// One client's HTTP connections.
struct Http {
    runtime: Runtime,
    /// Trusts only `certificates`.
    client: Client,
    /// Also trusts the machine's CA certificates, which are slow to load. `None` if it has none.
    tls_client: OnceCell<Option<Client>>,
    certificates: Vec<Certificate>,
    settings: Settings,
    last_server: Option<String>,
    is_last_invalid: Cell<bool>,
}

/// The `ring` provider, which is the simplest to build. Test traffic needs no post-quantum key exchange.
#[expect(deprecated, reason = "it lacks post-quantum key exchange")]
pub(super) fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

fn client_builder() -> ClientBuilder {
    Client::builder()
        .redirect(reqwest::redirect::Policy::none())
        .retry(retry::never())
        .no_proxy()
}

/// Opens a client's connections.
///
/// # Errors
/// If a header or a certificate is invalid.
pub fn open(settings: &Settings) -> Result<Box<dyn Connection>, String> {
    // This fails harmlessly if another client has already installed it.
    let _ = crypto_provider().install_default();
    let mut certificates = Vec::new();
    if let Some(file) = &settings.certificate {
        let wrong = |error: &dyn std::fmt::Display| format!("cannot load the certificate {file}: {error}");
        let text = std::fs::read(file).map_err(|error| wrong(&error))?;
        certificates = Certificate::from_pem_bundle(&text).map_err(|error| wrong(&error))?;
    }
    let client = client_builder()
        .tls_certs_only(certificates.clone())
        .tls_danger_accept_invalid_certs(settings.insecure)
        .build()
        .map_err(|error| innermost_reason(&error))?;
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| error.to_string())?;
    Ok(Box::new(Http {
        runtime,
        client,
        tls_client: OnceCell::new(),
        certificates,
        settings: settings.clone(),
        last_server: None,
        is_last_invalid: Cell::new(false),
    }))
}

fn header_map(given: &Headers) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in given {
        let name =
            HeaderName::try_from(name.as_str()).map_err(|_| format!("invalid header name {name:?}"))?;
        let value = HeaderValue::try_from(value.as_str())
            .map_err(|_| format!("the header {name} has an invalid value"))?;
        headers.insert(name, value);
    }
    Ok(headers)
}

impl Connection for Http {
    fn exchange(&mut self, to: &Destination, request: &str, limit: Duration) -> Exchange {
        self.request(to, request, None, limit)
    }

    fn listen(&mut self, to: &Destination, request: &str, end: StreamEnd<'_>, limit: Duration) -> Exchange {
        let exchange = self.request(to, request, Some(end), limit);
        // The runtime has to run once more to close the stream's connection.
        self.runtime.block_on(tokio::task::yield_now());
        exchange
    }

    fn last_server(&self) -> Option<&str> {
        self.last_server.as_deref()
    }

    fn is_last_invalid(&self) -> bool {
        self.is_last_invalid.get()
    }
}

fn parse(base: &str, request: &str) -> Result<(Method, Url, String), String> {
    let request = request.trim_start();
    let (method, rest) = request.split_once(char::is_whitespace).unwrap_or((request, "/"));
    let rest = rest.trim_start();
    let (target, body) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
    let method = is_method(method)
        .then(|| Method::from_bytes(method.as_bytes()).ok())
        .flatten()
        .ok_or_else(|| format!("invalid HTTP method {method:?}; expected a request such as \"GET /path\""))?;
    let wrong = |error: &dyn std::fmt::Display| format!("invalid URL {base}{target}: {error}");
    let url = if is_url(target) {
        Url::parse(target).map_err(|error| wrong(&error))?
    } else {
        let base = Url::parse(base).map_err(|error| wrong(&error))?;
        join(&base, target).ok_or_else(|| wrong(&"the path is invalid"))?
    };
    Ok((method, url, body.to_owned()))
}

/// Appends a request's path to the path of `url`, and its query to the query.
fn join(base: &Url, target: &str) -> Option<Url> {
    let prefix = base.path().trim_end_matches('/');
    let repeats = target
        .strip_prefix(prefix)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']));
    let mut url = if repeats || target.starts_with('?') {
        base.join(target).ok()?
    } else {
        base.join(&format!("{prefix}/{}", target.trim_start_matches('/')))
            .ok()?
    };
    let queries: Vec<&str> = base.query().into_iter().chain(url.query()).collect();
    let query = queries.join("&");
    url.set_query(Some(query.as_str()).filter(|query| !query.is_empty()));
    Some(url)
}

impl Http {
    fn invalid(&self, why: String) -> Exchange {
        self.is_last_invalid.set(true);
        Exchange::NotDone(why)
    }

    fn client_for(&self, url: &Url) -> &Client {
        if url.scheme() != "https" || self.settings.insecure {
            return &self.client;
        }
        let build = || {
            client_builder()
                .tls_certs_merge(self.certificates.clone())
                .build()
                .ok()
        };
        self.tls_client
            .get_or_init(build)
            .as_ref()
            .unwrap_or(&self.client)
    }

    fn request(
        &mut self,
        to: &Destination,
        request: &str,
        end: Option<StreamEnd<'_>>,
        limit: Duration,
    ) -> Exchange {
        self.last_server = None;
        self.is_last_invalid.set(false);
        let (method, url, body) = match parse(to.url.trim_start_matches(s3::SCHEME_PREFIX), request) {
            Ok(parts) => parts,
            Err(why) => return self.invalid(why),
        };
        if let Err(why) = self.settings.consent.check(url.host_str().unwrap_or_default()) {
            return self.invalid(why);
        }
        // Loading the CA certificates must not use up the first request's timeout.
        self.client_for(&url);
        let deadline = Instant::now() + limit;
        let mut last = url.clone();
        let mut exchange = self.runtime.block_on(async {
            // Let the runtime notice connections that the node has closed, so that the request is not lost on one.
            for _ in 0..2 {
                tokio::task::yield_now().await;
            }
            self.send(to, &method, &mut last, &body, end, deadline).await
        });
        self.last_server = Some(redirect::address(&last));
        self.settings.jar.visit([&url, &last]);
        if let Exchange::Answered(reply) = &mut exchange {
            reply.cookies = self.settings.jar.values();
        }
        exchange
    }

    /// Sends a request and follows its redirects; `url` is left at the last one.
    async fn send(
        &self,
        to: &Destination,
        method: &Method,
        url: &mut Url,
        body: &str,
        end: Option<StreamEnd<'_>>,
        deadline: Instant,
    ) -> Exchange {
        let (first, began) = (url.clone(), Instant::now());
        let mut headers = to.headers.clone();
        for redirects in 0..=MAX_REDIRECTS {
            let mut map = match header_map(&headers) {
                Ok(map) => map,
                Err(why) => return self.invalid(why),
            };
            let (settings, jar) = (&self.settings, &self.settings.jar);
            let cookies = HeaderValue::try_from(jar.header_for(url, settings)).ok();
            map.extend(
                cookies
                    .filter(|all| settings.sends_cookies && !all.is_empty())
                    .map(|all| (COOKIE, all)),
            );
            let mut target = url.clone();
            // After a redirect, only a trusted URL has the credentials.
            if to.url.starts_with(s3::SCHEME_PREFIX) && url.password().is_some() {
                target = match s3::sign(method, url, &headers, Timestamp::now()) {
                    Ok(signed) => signed,
                    Err(why) => return Exchange::NotDone(why),
                };
            }
            let mut request = self.client_for(&target).request(method.clone(), target);
            if !body.is_empty() {
                if body.starts_with(['{', '[']) {
                    map.entry(CONTENT_TYPE)
                        .or_insert(HeaderValue::from_static("application/json"));
                }
                request = request.body(body.to_owned());
            } else if [Method::POST, Method::PUT, Method::PATCH].contains(method) {
                // RFC 9110, section 8.6. Some servers respond with 411 otherwise.
                map.insert(CONTENT_LENGTH, 0.into());
            }
            let left = deadline.saturating_duration_since(Instant::now());
            let response = match request.headers(map).timeout(left).send().await {
                Ok(response) => response,
                // A server that redirects may have acted, or forwarded the request and lost the response.
                Err(error) if error.is_connect() && !error.is_timeout() && redirects == 0 => {
                    let why = innermost_reason(&error);
                    self.is_last_invalid.set(why.contains(INVALID_CERTIFICATE));
                    return Exchange::NotDone(why);
                }
                Err(error) => return Exchange::Unknown(innermost_reason(&error)),
            };
            for header in response.headers().get_all(SET_COOKIE) {
                jar.store(url, &String::from_utf8_lossy(header.as_bytes()), settings);
            }
            // Its status may be the one that the file takes for a success.
            if redirect::location(&response, url).is_some_and(|next| jar.is_login_page(&next)) {
                jar.end_session();
                return Exchange::Unknown("redirected to the first request of `login`".to_owned());
            }
            let Some(mut next) = redirect::target(&response, method, url, &self.settings) else {
                let end = end.map(|end| StreamEnd {
                    after: end.after.saturating_sub(began.elapsed()),
                    ..end
                });
                return read_response(response, end).await;
            };
            if let Err(why) = settings.consent.check(next.host_str().unwrap_or_default()) {
                return Exchange::Unknown(format!("redirected: {why}"));
            }
            let trusted;
            (headers, trusted) = redirect::authorize(&mut next, &first, to, &self.settings);
            let secrets = &self.settings.secrets;
            // A server may pass on a value of its own session, as with the `state` of OAuth.
            if !trusted && (secrets.occur_in(body) || secrets.recognizes(next.as_str())) {
                let origin = redirect::address(&next);
                return Exchange::Unknown(format!(
                    "redirected to {origin}, which may not see the request's credentials"
                ));
            }
            *url = next;
        }
        Exchange::Unknown("redirected in circles".to_owned())
    }
}

fn append(body: &mut Vec<u8>, chunk: &[u8]) -> Result<(), String> {
    limit::check(body.len() + chunk.len()).map_err(|error| error.to_string())?;
    body.extend_from_slice(chunk);
    Ok(())
}

async fn read_body(mut response: reqwest::Response) -> Result<String, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| innermost_reason(&error))? {
        append(&mut body, &chunk)?;
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// The body, or its complete lines if it does not end in time.
async fn read_stream(mut response: reqwest::Response, end: StreamEnd<'_>) -> Result<String, String> {
    let (mut body, until) = (Vec::new(), Instant::now() + end.after.max(LEAST_LISTENING));
    for chunks in 1.. {
        match tokio::time::timeout_at(until.into(), response.chunk()).await {
            Ok(Ok(Some(chunk))) => {
                append(&mut body, &chunk)?;
                if chunks <= MAX_CHUNKS_TO_REJECTION
                    && body.ends_with(b"\n")
                    && (end.is_rejection)(&String::from_utf8_lossy(&body))
                {
                    break;
                }
            }
            Ok(Ok(None)) => break,
            Ok(Err(error)) if !body.contains(&b'\n') => return Err(innermost_reason(&error)),
            Ok(Err(_)) | Err(_) => {
                body.truncate(body.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
                break;
            }
        }
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Whether a response links to a next page (RFC 8288, section 3.3).
pub(crate) fn has_next_page(headers: &Headers) -> bool {
    let parameters = headers
        .get("link")
        .into_iter()
        .flat_map(|links| links.split([';', ',']));
    parameters
        .filter_map(|parameter| parameter.split_once('='))
        .filter(|(name, _)| name.trim().eq_ignore_ascii_case("rel"))
        .flat_map(|(_, relations)| relations.split(['"', ' ', '\t']))
        .any(|relation| relation.eq_ignore_ascii_case("next"))
}

async fn read_response(response: reqwest::Response, end: Option<StreamEnd<'_>>) -> Exchange {
    let status = response.status();
    let chunked = response.headers().get_all(TRANSFER_ENCODING).iter().next_back();
    let chunked = chunked.is_some_and(|coding| coding.as_bytes().to_ascii_lowercase().ends_with(b"chunked"));
    // RFC 9112, section 6.3: any other body lasts until the connection closes.
    let framed = chunked || response.content_length().is_some();
    let mut headers = Headers::new();
    for (name, value) in response.headers() {
        let mut value = String::from_utf8_lossy(value.as_bytes()).into_owned();
        if let Some(earlier) = headers.get("link").filter(|_| name == LINK) {
            value = format!("{earlier}, {value}");
        }
        headers.insert(name.as_str().to_owned(), value);
    }
    let body = match end {
        Some(end) => read_stream(response, end).await,
        None => read_body(response).await,
    };
    body.and_then(|text| complete_reply(status.as_u16(), headers, text, framed))
        .map_or_else(Exchange::Unknown, Exchange::Answered)
}

/// A response whose body has ended. Unless it is `framed`, it ended with the connection.
///
/// # Errors
/// If it is visibly truncated.
pub fn complete_reply(status: u16, headers: Headers, text: String, framed: bool) -> Result<Reply, String> {
    if !framed && json::is_truncated(&text) {
        return Err("the connection closed in the middle of the body".to_owned());
    }
    let reply = reply(status, text);
    Ok(Reply {
        unframed: !framed && !reply.json.is_object() && !reply.json.is_array(),
        headers,
        ..reply
    })
}

/// A response with this status and body.
pub fn reply(status: u16, text: String) -> Reply {
    // RFC 9110, section 15.3: 202 is not done yet, and 206 and 207 report only a part.
    let done = matches!(status, 200 | 201 | 203 | 204 | 205);
    Reply {
        status: status.into(),
        kind: match status {
            401 | 403 => StatusKind::Denied,
            404 => StatusKind::NotFound,
            409 => StatusKind::Conflict,
            410 => StatusKind::Gone,
            // RFC 9110, section 15.5.13: the method was not applied.
            412 => StatusKind::PreconditionFailed,
            423 => StatusKind::Locked,
            429 => StatusKind::Throttled,
            408 | 425 | 502 | 503 => StatusKind::Busy,
            202 | 504 => StatusKind::Pending,
            _ => StatusKind::Other,
        },
        format: Format::Document,
        json: json::parse(&text).unwrap_or_default(),
        error: (!done).then(|| format!("status {status}")),
        text,
        ..Reply::default()
    }
}

/// A short message for the root cause of an error.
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
    super::with_certificate_hint(words)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;

    use super::*;

    /// Sends a request to a server that gives each connection the next of `answers`. An empty one closes the connection.
    fn send_to_mock(request: &str, answers: Vec<&'static str>) -> (Exchange, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let server = std::thread::spawn(move || {
            let mut received = Vec::new();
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
                received.push(format!("{} {}", first.trim(), String::from_utf8_lossy(&body)));
                stream.write_all(answer.as_bytes()).expect("the client listens");
            }
            received
        });
        let mut connection = open(&Settings::default()).expect("a client");
        let to = Destination {
            node: "n1".into(),
            url,
            ..Destination::default()
        };
        let exchange = connection.exchange(&to, request, Duration::from_secs(20));
        (exchange, server.join().expect("the server does not panic"))
    }

    #[test]
    fn a_stream_that_stays_open_ends_with_its_rejection() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let to = Destination {
            url: format!("http://{}", listener.local_addr().expect("an address")),
            ..Destination::default()
        };
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a client");
            assert!(stream.read(&mut [0; 1024]).expect("a request") > 0);
            let head = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
            write!(stream, "{head}3\r\nok\n\r\n5\r\ngone\n\r\n5\r\nmore\n\r\n").expect("the client listens");
            stream
        });
        let end = StreamEnd {
            after: Duration::from_secs(10),
            is_rejection: &|text| text.contains("gone"),
        };
        let mut connection = open(&Settings::default()).expect("a client");
        let exchange = connection.listen(&to, "GET /watch", end, Duration::from_secs(20));
        assert!(
            matches!(&exchange, Exchange::Answered(reply) if reply.text == "ok\ngone\n"),
            "{exchange:?}"
        );
        drop(server.join());
    }

    #[test]
    fn a_link_to_the_next_page_is_found_in_any_form() {
        for (answer, expected) in [
            (
                "HTTP/1.1 204 -\r\nLink: </2>; rel=next\r\nLink: </9>; rel=last\r\n\r\n",
                true,
            ),
            (
                "HTTP/1.1 204 -\r\nLink: </1>;rel=prev, </2>; REL = \"last Next\"\r\n\r\n",
                true,
            ),
            (
                "HTTP/1.1 204 -\r\nLink: </next>; rel=\"next-archive\"\r\n\r\n",
                false,
            ),
        ] {
            let (Exchange::Answered(reply), _) = send_to_mock("GET /1", vec![answer]) else {
                panic!("no response")
            };
            assert_eq!(has_next_page(&reply.headers), expected, "{answer}");
        }
    }

    #[test]
    fn a_response_is_parsed_into_status_headers_and_json() {
        let answer =
            "HTTP/1.1 200 OK\r\nETag: 7\r\ncontent-length: 9\r\nconnection: close\r\n\r\n{\"a\":[1]}";
        let (exchange, received) = send_to_mock("PUT /kv/k0 a body of words", vec![answer]);
        assert_eq!(received, ["PUT /kv/k0 HTTP/1.1 a body of words"]);
        let Exchange::Answered(reply) = exchange else {
            panic!("{exchange:?}")
        };
        assert_eq!((reply.status, &*reply.headers["etag"]), (200, "7"));
        assert_eq!(reply.json["a"][0], 1);
        assert_eq!(reply.error, None);
    }

    #[test]
    fn a_connection_closed_without_a_response_is_indeterminate_and_not_retried() {
        let (exchange, received) = send_to_mock("PUT /kv/k0 1", vec![""]);
        assert!(matches!(exchange, Exchange::Unknown(_)), "{exchange:?}");
        assert_eq!(received.len(), 1);
    }

    #[test]
    fn a_redirect_is_followed_with_method_and_body() {
        let there = "HTTP/1.1 307 Temporary Redirect\r\nlocation: /there\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
        let done = "HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n";
        let (exchange, received) = send_to_mock("POST /here x", vec![there, done]);
        assert!(matches!(exchange, Exchange::Answered(_)), "{exchange:?}");
        assert_eq!(received, ["POST /here HTTP/1.1 x", "POST /there HTTP/1.1 x"]);
    }

    #[test]
    fn only_a_complete_and_final_response_is_a_success() {
        for (answer, expected) in [
            ("201 Created\r\ncontent-length: 0\r\n\r\n", "done"),
            ("204 No Content\r\n\r\n", "done"),
            (
                "200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\n7\r\n0\r\n\r\n",
                "done",
            ),
            ("200 OK\r\n\r\n[1, 2]", "done"),
            ("200 OK\r\n\r\n", "unframed"),
            ("200 OK\r\n\r\n12", "unframed"),
            ("200 OK\r\n\r\n[1, 2", "unknown"),
            ("200 OK\r\ncontent-length: 3\r\n\r\n12", "unknown"),
            (
                "200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\n7\r\n",
                "unknown",
            ),
            ("202 Accepted\r\ncontent-length: 0\r\n\r\n", "error"),
            ("206 Partial Content\r\ncontent-length: 0\r\n\r\n", "error"),
            ("207 Multi-Status\r\ncontent-length: 0\r\n\r\n", "error"),
            (
                "303 See Other\r\nlocation: /k\r\ncontent-length: 0\r\n\r\n",
                "error",
            ),
        ] {
            let found = match send_to_mock("PUT /k 1", vec![format!("HTTP/1.1 {answer}").leak()]).0 {
                Exchange::Answered(Reply { error: Some(_), .. }) => "error",
                Exchange::Answered(Reply { unframed: true, .. }) => "unframed",
                Exchange::Answered(_) => "done",
                Exchange::NotDone(_) => "failed",
                Exchange::Unknown(_) => "unknown",
            };
            assert_eq!(found, expected, "{answer}");
        }
    }

    #[test]
    fn the_path_and_query_of_the_url_are_kept() {
        for (base, target, expected) in [
            ("", "/kv/a", "/kv/a"),
            ("/api/v1", "/kv/a?x=1", "/api/v1/kv/a?x=1"),
            ("/api/v1/", "kv/a", "/api/v1/kv/a"),
            ("/api", "/api/kv", "/api/kv"),
            ("/api", "/apis", "/api/apis"),
            ("/db?level=strong", "/q?x=1", "/db/q?level=strong&x=1"),
        ] {
            let (_, url, _) = parse(&format!("http://n1{base}"), &format!("GET {target}")).expect("valid");
            assert_eq!(url.as_str(), format!("http://n1{expected}"));
        }
    }

    #[test]
    fn credentials_follow_a_redirect_only_to_the_same_port_of_a_node() {
        let headers = |token: &str| {
            Headers::from(
                [("X-Api-Key", token), ("X-Level", "strong")]
                    .map(|(name, value)| (name.to_owned(), value.to_owned())),
            )
        };
        let to = Destination {
            headers: headers("one"),
            peer_headers: [("n2".to_owned(), headers("two"))].into(),
            ..Destination::default()
        };
        let ports = [(1, "n1", "http"), (2, "n2", "http"), (3, "n2", "blobs")];
        let settings = Settings {
            ports: ports
                .map(|(port, node, name)| (format!("127.0.0.1:{port}"), (node.to_owned(), name.to_owned())))
                .into(),
            ..Settings::default()
        };
        let first = Url::parse("https://me:pw@127.0.0.1:1/").expect("a URL");
        for (location, key) in [
            ("https://127.0.0.1:1/x", Some("one")),
            ("https://localhost:2/x", Some("two")),
            ("http://127.0.0.1:2/x", None),
            ("https://127.0.0.1:3/x", None),
            ("https://127.0.0.1:4/x", None),
        ] {
            let mut next = Url::parse(location).expect("a URL");
            let (sent, _) = redirect::authorize(&mut next, &first, &to, &settings);
            assert_eq!(sent.get("X-Api-Key").map(String::as_str), key, "{location}");
            assert_eq!(next.password().is_some(), key.is_some(), "{location}");
            assert_eq!(sent["X-Level"], "strong");
        }
    }

    #[test]
    fn a_refused_connection_is_a_definite_failure() {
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
