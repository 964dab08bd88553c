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

/// The methods that make a line a request.
pub const METHODS: [&str; 6] = ["GET", "PUT", "POST", "DELETE", "PATCH", "HEAD"];

/// Whether a line is an HTTP request.
pub fn is_http(line: &str) -> bool {
    let method = line.split_whitespace().next();
    method.is_some_and(|method| METHODS.contains(&method))
}

/// The URL of an HTTP request that names its own server.
pub fn absolute_url(line: &str) -> Option<&str> {
    let target = line.split_whitespace().nth(1);
    target.filter(|target| is_http(line) && target.contains("://"))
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
