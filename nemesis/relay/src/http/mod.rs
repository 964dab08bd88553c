//! HTTP/1 and S3: pairs responses with requests. The relay writes injected errors itself.
//!
//! Both errors leave the outcome unknown. For 504, see RFC 9110, section 15.6.5. By "Amazon S3 Error Best Practices", a GET may
//! return the old or the new value after a PUT got `500 InternalError`.

mod body;
mod naming;

use std::collections::VecDeque;

use httparse::{EMPTY_HEADER, Header, Status};

use crate::link::{Link, Request, Session, Step, Stop, unreadable};
use crate::point::Access;
use body::Body;

const MALFORMED: &str = "malformed HTTP";
const MAX_HEADERS: usize = 256;
const S3_ERROR: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>InternalError</Code>\
    <Message>We encountered an internal error. Please try again.</Message><RequestId>perjury</RequestId></Error>";

struct Exchange {
    request: Request,
    is_head: bool,
    is_connect: bool,
    /// Whether the connection ends after the response.
    is_last: bool,
    awaits_continue: bool,
    /// Whether the whole request has arrived.
    is_received: bool,
    fails: bool,
}

#[derive(Default)]
pub(crate) struct Http {
    is_s3: bool,
    exchanges: VecDeque<Exchange>,
    request_body: Option<Body>,
    response_body: Option<Body>,
}

impl Http {
    pub fn s3() -> Self {
        Self {
            is_s3: true,
            ..Self::default()
        }
    }

    fn request_head(&mut self, link: &mut Link) -> Step {
        let input = &link.requests.input;
        if input.starts_with(b"PRI * HTTP/2") {
            return Err(Stop::Unreadable("HTTP/2"));
        }
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Request::new(&mut headers);
        let length = head_length(head.parse(input), input)?;
        let (method, target) = (head.method.unwrap_or_default(), head.path.unwrap_or_default());
        self.request_body = Some(Body::declared(head.headers)?.unwrap_or(Body::Complete));
        let mut exchange = Exchange {
            request: if self.is_s3 {
                naming::s3(method, target, head.headers)
            } else {
                naming::http(method, target)
            },
            is_head: method == "HEAD",
            is_connect: method == "CONNECT",
            is_last: head.version == Some(0) || has_token(head.headers, "connection", "close"),
            awaits_continue: head.version == Some(1) && has_token(head.headers, "expect", "100-continue"),
            is_received: false,
            fails: false,
        };
        exchange.fails = link.before(&exchange.request, true)?;
        link.requests.is_discarding = exchange.fails;
        link.requests.consume(length);
        self.exchanges.push_back(exchange);
        Ok(())
    }

    fn response_head(&mut self, link: &mut Link) -> Step {
        let input = &link.responses.input;
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        let length = head_length(head.parse(input), input)?;
        let status = head.code.unwrap_or_default();
        let closes = has_token(head.headers, "connection", "close");
        let lost = |what| {
            if closes {
                Stop::Pass
            } else {
                Stop::Unreadable(what)
            }
        };
        let exchange = self
            .exchanges
            .front_mut()
            .ok_or(lost("an HTTP response without a request"))?;
        if status == 101 || exchange.is_connect && status / 100 == 2 {
            return Err(Stop::Unreadable("an HTTP upgrade"));
        }
        if status < 200 {
            exchange.awaits_continue &= status != 100;
            link.responses.consume(length);
            return Ok(());
        }
        if exchange.awaits_continue && !exchange.is_received {
            // The caller may go on with the body or with its next request.
            return Err(lost("HTTP after a rejected Expect header"));
        }
        let body = if exchange.is_head || status == 204 || status == 304 {
            Body::Complete
        } else {
            Body::declared(head.headers)?.unwrap_or(Body::UntilClose)
        };
        self.response_body = Some(body);
        exchange.is_last |= closes || head.version == Some(0) || body == Body::UntilClose;
        let is_read = exchange.request.access == Access::Read;
        if exchange.is_received && (is_read || status < 300 || status == 303) {
            if self.is_s3 && !is_read {
                // S3 sends the status of a copy or a multipart upload before it has finished.
                link.responses.hold();
            } else if link.after(&exchange.request, true)? {
                link.responses.is_discarding = true;
                exchange.fails = true;
                exchange.send_error(link, self.is_s3)?;
            }
        }
        link.responses.consume(length);
        Ok(())
    }

    fn response_end(&mut self, link: &mut Link) -> Step {
        self.response_body = None;
        link.responses.is_discarding = false;
        let exchange = self.exchanges.pop_front().expect("a response has a request");
        if let Some(held) = &link.responses.held
            && memchr::memmem::find(held, b"<Error>").is_none()
            && link.after(&exchange.request, true)?
        {
            link.responses.held = None;
            exchange.send_error(link, self.is_s3)?;
        }
        link.responses.release();
        // An error for the next request would become part of a body that ends with the connection.
        if exchange.is_last && link.responses.end.is_some() {
            Err(Stop::Pass)
        } else {
            Ok(())
        }
    }
}

impl Exchange {
    /// Both errors leave open whether the request took effect.
    fn send_error(&self, link: &mut Link, is_s3: bool) -> Step {
        let (status, kind, body) = if is_s3 {
            ("500 Internal Server Error", "application/xml", S3_ERROR)
        } else {
            ("504 Gateway Timeout", "text/plain", "Gateway Timeout\n")
        };
        let response = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n{}\r\n{}",
            body.len(),
            if self.is_last { "Connection: close\r\n" } else { "" },
            if self.is_head { "" } else { body },
        );
        link.responses.insert(response.as_bytes());
        if self.is_last { Err(Stop::Finish) } else { Ok(()) }
    }
}

impl Session for Http {
    fn request(&mut self, link: &mut Link) -> Step {
        match self.request_body {
            None if link.requests.input.is_empty() => return Err(Stop::Incomplete),
            // `Connection: close` guarantees that later requests are not processed.
            None if link.requests.is_discarding => link.requests.consume_input(),
            None => self.request_head(link)?,
            Some(Body::Complete) => {
                self.request_body = None;
                if let Some(exchange) = self.exchanges.back_mut() {
                    exchange.is_received = true;
                    link.requests.is_discarding &= exchange.is_last;
                }
            }
            Some(body) => self.request_body = Some(body.advance(&mut link.requests)?),
        }
        Ok(())
    }

    fn response(&mut self, link: &mut Link) -> Step {
        match (self.response_body, self.exchanges.front_mut()) {
            (Some(Body::Complete), _) => self.response_end(link)?,
            (Some(body), _) => self.response_body = Some(body.advance(&mut link.responses)?),
            (None, Some(exchange)) if exchange.fails => {
                if std::mem::take(&mut exchange.awaits_continue) {
                    link.responses.insert(b"HTTP/1.1 100 Continue\r\n\r\n");
                }
                if !exchange.is_received {
                    return Err(Stop::Incomplete);
                }
                exchange.send_error(link, self.is_s3)?;
                self.exchanges.pop_front();
            }
            (None, _) if link.responses.input.is_empty() => return Err(Stop::Incomplete),
            (None, _) => self.response_head(link)?,
        }
        Ok(())
    }

    fn pending(&self) -> usize {
        self.exchanges.len()
    }

    fn is_failing(&self) -> bool {
        self.exchanges.iter().any(|exchange| exchange.fails)
    }
}

fn head_length(parsed: httparse::Result<usize>, input: &[u8]) -> Step<u64> {
    match parsed {
        Ok(Status::Complete(length)) => Ok(length as u64),
        Ok(Status::Partial) => Err(Stop::Incomplete),
        Err(_) => Err(unreadable(input, MALFORMED)),
    }
}

/// The comma-separated values of all headers with this name.
fn header_values<'a>(headers: &'a [Header], name: &'a str) -> impl Iterator<Item = &'a [u8]> {
    let named = headers
        .iter()
        .filter(move |header| header.name.eq_ignore_ascii_case(name));
    named
        .flat_map(|header| header.value.split(|c| *c == b','))
        .map(<[u8]>::trim_ascii)
}

fn has_token(headers: &[Header], name: &str, token: &str) -> bool {
    header_values(headers, name).any(|value| value.eq_ignore_ascii_case(token.as_bytes()))
}
