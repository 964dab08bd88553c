//! AWS Signature Version 4, for `s3+http://ACCESS_KEY:SECRET_KEY@HOST:PORT?region=REGION`.

use jiff::Timestamp;
use percent_encoding::utf8_percent_encode;
use reqwest::{Method, Url};

use crate::protocol::Headers;
use crate::protocol::secrets::percent_decode;
use perjury_system_file::syntax::URL_ESCAPES;

/// Precedes `http` or `https` in a URL whose requests are signed.
pub(super) const SCHEME_PREFIX: &str = "s3+";

const DEFAULT_REGION: &str = "us-east-1";

/// Long enough for a node whose clock is ahead.
const VALID_SECONDS: u64 = 86_400;

/// The parameters that signing adds.
const SIGNATURE: [&str; 6] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
];

/// The presigned form of a URL, without its credentials and its `region`.
pub(super) fn sign(method: &Method, url: &Url, headers: &Headers, now: Timestamp) -> Result<Url, String> {
    use rusty_s3::Method::{Delete, Get, Head, Post, Put};
    let known = [Get, Put, Post, Delete, Head]
        .into_iter()
        .find(|one| one.to_str() == method.as_str());
    let method = known
        .filter(|_| matches!(url.scheme(), "http" | "https"))
        .ok_or_else(|| format!("cannot sign {method} {}:// for S3", url.scheme()))?;

    // A redirect may repeat the previous signature.
    let parameters = url
        .query_pairs()
        .filter(|(name, _)| !SIGNATURE.contains(&&**name));
    let (region, mut query): (Vec<_>, Vec<_>) = parameters.partition(|(name, _)| name == "region");
    query.sort();
    let headers: Headers = headers
        .iter()
        .map(|(name, value)| {
            (
                name.to_ascii_lowercase(),
                value.split_whitespace().collect::<Vec<_>>().join(" "),
            )
        })
        .collect();
    // S3 escapes more characters of a path than a URL does.
    let segments = url.path().split('/');
    let segments: Vec<String> = segments
        .map(|segment| utf8_percent_encode(&percent_decode(segment), URL_ESCAPES).to_string())
        .collect();
    let bare = url.origin().ascii_serialization() + &segments.join("/");
    Ok(rusty_s3::signing::sign(
        &now,
        method,
        Url::parse(&bare).map_err(|error| error.to_string())?,
        &percent_decode(url.username()),
        &percent_decode(url.password().unwrap_or_default()),
        None,
        region.first().map_or(DEFAULT_REGION, |(_, region)| region),
        VALID_SECONDS,
        query.iter().map(|(name, value)| (&**name, &**value)),
        headers.iter().map(|(name, value)| (&**name, &**value)),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_previous_signature_is_removed() {
        let signed =
            |url: &Url| sign(&Method::GET, url, &Headers::new(), Timestamp::UNIX_EPOCH).expect("signed");
        let query = "X-Amz-Meta-A=1&X-Amz-Security-Token=a%2Bb";
        let mut url = Url::parse(&format!("http://me:hidden@127.0.0.1:1/b?{query}")).expect("a URL");
        let first = signed(&url);
        assert!(first.as_str().contains(query), "{first}");
        url.set_query(first.query());
        assert_eq!(signed(&url), first);
    }

    #[test]
    fn a_signed_url_has_the_region_and_the_headers_but_no_secret() {
        let url = Url::parse("http://me:hidden@127.0.0.1:1/b/a=b?region=north&prefix=x").expect("a URL");
        let headers = Headers::from([("If-Match".to_owned(), "1".to_owned())]);
        let signed = sign(&Method::PUT, &url, &headers, Timestamp::UNIX_EPOCH)
            .expect("signed")
            .to_string();
        for part in [
            "http://127.0.0.1:1/b/a%3Db?",
            "=me%2F19700101%2Fnorth%2F",
            "=host%3Bif-match&",
            "&prefix=x",
        ] {
            assert!(signed.contains(part), "{signed}");
        }
        assert!(
            !signed.contains("hidden") && !signed.contains("region"),
            "{signed}"
        );
    }
}
