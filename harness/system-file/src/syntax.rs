//! The syntax of requests, which both the validation of a system file and the clients need.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};

/// The characters that are percent-encoded in a URL.
pub const URL_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// A request to the built-in driver: check whether the address in `key` accepts connections.
pub const ACCEPTS: &str = "accepts";

/// A request to the built-in driver: send the HTTP request in `key` to the address in `node`.
pub const ASK: &str = "ask";

/// A request to the built-in driver: send `key` through the clients' protocol, and return all that it reads. A URL in `value`
/// replaces that of the node.
pub const READ_ALL: &str = "read all";

/// The methods that make a line a request in any case.
const COMMON_METHODS: [&str; 6] = ["GET", "PUT", "POST", "DELETE", "PATCH", "HEAD"];

/// The other methods of IANA's registry, and `PURGE`. Before a path, they are no command and no line of a body.
const OTHER_METHODS: &str = "ACL BASELINE-CONTROL BIND CHECKIN CHECKOUT COPY LABEL LINK LOCK MERGE MKACTIVITY MKCALENDAR MKCOL \
    MKREDIRECTREF MKWORKSPACE MOVE OPTIONS ORDERPATCH PROPFIND PROPPATCH PURGE QUERY REBIND REPORT SEARCH TRACE UNBIND UNCHECKOUT \
    UNLINK UNLOCK UPDATE UPDATEREDIRECTREF VERSION-CONTROL";

/// A line of a query or a script, without its prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Line<'a> {
    /// `METHOD /path body`.
    Http(&'a str),
    /// `client: …`, a request in the clients' protocol.
    Client(&'a str),
    /// `driver: …`, a query to the user's driver.
    Driver(&'a str),
    /// A program and its arguments.
    Command(&'a str),
}

impl<'a> Line<'a> {
    /// Finds out what a line is.
    pub fn parse(text: &'a str) -> Self {
        match text.trim().split_once(':') {
            Some(("client", request)) => Line::Client(request.trim()),
            Some(("driver", query)) => Line::Driver(query.trim()),
            _ if is_http(text) => Line::Http(text.trim()),
            _ => Line::Command(text.trim()),
        }
    }

    /// Its text.
    pub fn text(self) -> &'a str {
        let (Line::Http(text) | Line::Client(text) | Line::Driver(text) | Line::Command(text)) = self;
        text
    }

    /// Whether it is an HTTP request.
    pub fn is_http(self) -> bool {
        matches!(self, Line::Http(_))
    }

    /// Whether it uses the clients' protocol.
    pub fn is_for_client(self) -> bool {
        matches!(self, Line::Client(_))
    }

    /// Whether it is either of these.
    pub fn is_request(self) -> bool {
        self.is_http() || self.is_for_client()
    }
}

/// Whether a request is in HTTP.
pub fn is_http(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let (method, target) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    COMMON_METHODS.contains(&method)
        || (target.starts_with('/') || target.contains("://"))
            && OTHER_METHODS.split(' ').any(|other| other == method)
}

/// Whether the first word of a client's HTTP request can be its method.
pub fn is_method(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_uppercase())
        && word
            .chars()
            .all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || "-_".contains(c))
}

/// The URL of an HTTP request that names its own server.
pub fn absolute_url(line: &str) -> Option<&str> {
    let target = line.split_whitespace().nth(1);
    target.filter(|target| is_http(line) && is_url(target))
}

/// Whether the target of an HTTP request is a whole URL. A query may contain one too.
pub fn is_url(target: &str) -> bool {
    target.contains("://") && !target.starts_with(['/', '?'])
}

/// Splits a rendered template into its HTTP requests.
pub fn split_requests(text: &str) -> Vec<String> {
    // Redis and SQL have `GET` and `DELETE` too.
    let has_path = |line: &str| {
        is_http(line)
            && line
                .split_whitespace()
                .nth(1)
                .is_some_and(|path| path.starts_with('/') || path.contains("://"))
    };
    let mut requests: Vec<String> = Vec::new();
    for line in text.split_inclusive('\n') {
        match requests.last_mut() {
            Some(last) if !has_path(line) || !has_path(last) => last.push_str(line),
            _ => requests.push(line.to_owned()),
        }
    }
    requests.iter().map(|request| request.trim().to_owned()).collect()
}

/// Splits a string at a separator that is neither quoted nor escaped as in a shell.
pub fn split_unquoted(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let (mut quote, mut escaped) = (None, false);
    text.split(move |letter| {
        match (quote, letter) {
            _ if escaped => escaped = false,
            (None | Some('"'), '\\') => escaped = true,
            (Some(open), _) if open == letter => quote = None,
            (None, '"' | '\'') => quote = Some(letter),
            (None, _) => return letter == separator,
            _ => {}
        }
        false
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_in_a_query_names_no_server() {
        let lines = ["GET http://a/x", "GET /x?u=http://a", "GET ?u=http://a"];
        assert_eq!(lines.map(absolute_url), [Some("http://a/x"), None, None]);
    }
}
