//! The names of HTTP and S3 requests.

use httparse::Header;
use percent_encoding::percent_decode_str;

use super::header_values;
use crate::link::Request;
use crate::names::{is_one_of, name};
use crate::point::Access;

const READS: &str = "GET HEAD OPTIONS TRACE QUERY PROPFIND";

pub(super) fn http(method: &str, target: &str) -> Request {
    let access = if is_one_of(method, READS) {
        Access::Read
    } else {
        Access::Commit
    };
    request(method, path_and_query(target).0, access)
}

pub(super) fn s3(method: &str, target: &str, headers: &[Header]) -> Request {
    let (path, query) = path_and_query(target);
    let key = path.splitn(3, '/').nth(2).unwrap_or_default();
    let parameter = |name| {
        let mut pairs = query
            .split('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.find(|pair| pair.0 == name).map(|pair| pair.1)
    };
    let has = |name| parameter(name).is_some();
    let has_header = |name| header_values(headers, name).next().is_some();
    let write = if has_header("if-match") || has_header("if-none-match") {
        Access::Commit
    } else {
        Access::Write
    };
    let (command, access) = match method {
        "GET" if key.is_empty() && !has("location") => {
            return request("LIST", parameter("prefix").unwrap_or_default(), Access::Read);
        }
        "GET" if has("uploadId") => ("LIST-PARTS", Access::Read),
        "POST" if has("select") => ("SELECT", Access::Read),
        "POST" if has("delete") => ("DELETE-OBJECTS", Access::Write),
        "POST" if has("uploads") => ("CREATE-UPLOAD", Access::Write),
        "POST" if has("uploadId") => ("COMPLETE-UPLOAD", Access::Commit),
        "PUT" if has("uploadId") => ("UPLOAD-PART", Access::Write),
        "DELETE" if has("uploadId") => ("ABORT-UPLOAD", Access::Write),
        "PUT" if has_header("x-amz-copy-source") => ("COPY", write),
        _ if is_one_of(method, READS) => (method, Access::Read),
        _ => (method, write),
    };
    request(command, key, access)
}

fn request(command: &str, subject: &str, access: Access) -> Request {
    Request {
        name: name(command, &percent_decode_str(subject).collect::<Vec<_>>()),
        access,
    }
}

/// Leaves out the authority of an absolute target, which can contain a password.
fn path_and_query(target: &str) -> (&str, &str) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let authority_slashes = if path.starts_with('/') { 0 } else { 2 };
    let start = path.match_indices('/').nth(authority_slashes);
    (start.map_or("", |(start, _)| &path[start..]), query)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_no_bucket_query_or_password() {
        assert_eq!(
            http("POST", "http://u:secret@h/charges/12?key=secret").name,
            "POST /charges/#"
        );
        for (method, target, expected) in [
            ("PUT", "/b/t/7.json?X-Amz-Signature=secret", "PUT t/#.json"),
            (
                "GET",
                "/b?list-type=2&prefix=t%2F_delta_log%2F",
                "LIST t/_delta_log/",
            ),
            ("POST", "/b/?delete", "DELETE-OBJECTS"),
            ("PUT", "/b/k?partNumber=1&uploadId=x", "UPLOAD-PART k"),
            ("POST", "/b/k?uploadId=x", "COMPLETE-UPLOAD k"),
        ] {
            assert_eq!(s3(method, target, &[]).name, expected);
        }
    }
}
