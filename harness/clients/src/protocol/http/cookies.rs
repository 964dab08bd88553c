//! A client's cookies. They outlive its connections, and all nodes of a cluster count as one site.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cookie_store::{CookieError, CookieStore, RawCookie, StoreAction};
use reqwest::Url;

use super::redirect::address;
use crate::protocol::Settings;
use crate::protocol::secrets::Source;

/// The host of all nodes. Browsers also send secure cookies to it without TLS.
const CLUSTER: &str = "http://localhost";

/// Clones share their cookies.
#[derive(Clone, Debug, Default)]
pub struct Jar(Arc<Mutex<State>>);

#[derive(Clone, Debug, Default)]
struct State {
    store: CookieStore,
    /// The number of `Set-Cookie` headers so far. One may change only a lifetime or a path.
    updates: u64,
    /// Where the first request since the jar was emptied began and ended.
    first: Vec<Url>,
    /// Whether that is the page of a login that has succeeded.
    is_logged_in: bool,
}

/// A URL as the jar knows it, and whether it belongs to a node.
fn site_of(url: &Url, settings: &Settings) -> (Url, bool) {
    let Some(mut site) = settings
        .port_at(&address(url))
        .and_then(|_| Url::parse(CLUSTER).ok())
    else {
        let mut site = url.clone();
        // These fail only for a URL without a host.
        let _ = (site.set_username(""), site.set_password(None));
        return (site, false);
    };
    site.set_path(url.path());
    site.set_query(url.query());
    (site, true)
}

impl Jar {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn clear(&self) {
        *self.state() = State::default();
    }

    /// Replaces its contents with those of another jar.
    pub(crate) fn copy_from(&self, other: &Self) {
        let state = other.state().clone();
        *self.state() = state;
    }

    /// Exchanges the contents of two different jars.
    pub(crate) fn swap(&self, other: &Self) {
        std::mem::swap(&mut *self.state(), &mut *other.state());
    }

    /// Takes the requests since the jar was emptied for a login.
    pub(crate) fn begin_session(&self) {
        self.state().is_logged_in = true;
    }

    pub(crate) fn end_session(&self) {
        self.state().is_logged_in = false;
    }

    pub(crate) fn has_session(&self) -> bool {
        self.state().is_logged_in
    }

    /// Notes the URL of a request, and the one that its redirects led to.
    pub(super) fn visit(&self, urls: [&Url; 2]) {
        let mut state = self.state();
        if state.first.is_empty() {
            state.first.extend(urls.map(Url::clone));
        }
    }

    /// Whether a URL may be that of the login's first request: it has the same path, and no parameter with another value.
    pub(super) fn is_login_page(&self, url: &Url) -> bool {
        let state = self.state();
        let agrees = |(name, value)| url.query_pairs().all(|other| other.0 != name || other.1 == value);
        state.is_logged_in
            && state
                .first
                .iter()
                .any(|page| page.path() == url.path() && page.query_pairs().all(agrees))
    }

    /// The value of the header `Cookie`, with longer paths first (RFC 6265, section 5.4).
    pub(crate) fn header_for(&self, url: &Url, settings: &Settings) -> String {
        let state = self.state();
        if state.store.iter_any().next().is_none() {
            return String::new();
        }
        let mut cookies = state.store.matches(&site_of(url, settings).0);
        cookies.sort_by_cached_key(|cookie| (usize::MAX - cookie.path.len(), cookie.name().to_owned()));
        Vec::from_iter(
            cookies
                .iter()
                .map(|cookie| format!("{}={}", cookie.name(), cookie.value())),
        )
        .join("; ")
    }

    pub(crate) fn store(&self, url: &Url, header: &str, settings: &Settings) {
        let (mut url, is_node) = site_of(url, settings);
        url.set_query(None);
        let mut header = header.to_owned();
        if let Some(mut cookie) = RawCookie::parse(header.clone())
            .ok()
            .filter(|one| is_node && one.domain().is_some())
        {
            cookie.unset_domain();
            header = cookie.to_string();
        }
        let mut state = self.state();
        // Browsers ignore a cookie that is malformed or for another site.
        let stored = state.store.parse(&header, &url);
        state.updates += 1;
        let is_removal = matches!(
            stored,
            Ok(StoreAction::ExpiredExisting) | Err(CookieError::Expired)
        );
        if let Some(cookie) = RawCookie::parse(&*header).ok().filter(|_| !is_removal) {
            settings
                .secrets
                .receive(Source::Session, cookie.name(), cookie.value());
        }
    }

    pub(crate) fn updates(&self) -> u64 {
        self.state().updates
    }

    /// All cookies by name, for expressions.
    pub(crate) fn values(&self) -> BTreeMap<String, String> {
        let state = self.state();
        let mut all = Vec::from_iter(state.store.iter_unexpired());
        all.sort_by_cached_key(|cookie| cookie.path.len());
        all.iter()
            .map(|cookie| (cookie.name().to_owned(), cookie.value().to_owned()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cookies_follow_their_paths_and_lifetimes_and_stay_in_the_cluster() {
        let settings = Settings {
            ports: [1, 2]
                .map(|node| {
                    (
                        format!("10.78.0.{node}:80"),
                        (format!("n{node}"), "http".to_owned()),
                    )
                })
                .into(),
            ..Settings::default()
        };
        let (jar, url) = (Jar::default(), |text: &str| Url::parse(text).expect("a URL"));
        for header in [
            "session=\"a%20b\"; Path=/; Secure; HttpOnly; Domain=shop.example",
            "inner=1",
            "old=1; Path=/",
            "old=deleted; Path=/; Expires=Thu, 01-Jan-1970 00:00:01 GMT",
            "brief=1; Path=/; Max-Age=0",
            "nonsense",
        ] {
            jar.store(&url("http://10.78.0.1/app/login"), header, &settings);
        }
        for (target, expected) in [
            ("http://10.78.0.2/app/x", "inner=1; session=\"a%20b\""),
            ("http://10.78.0.2/application", "session=\"a%20b\""),
            ("http://10.78.0.3/app/x", ""),
        ] {
            assert_eq!(jar.header_for(&url(target), &settings), expected);
        }
    }

    #[test]
    fn the_login_page_is_known_by_both_of_its_urls() {
        let (jar, url) = (Jar::default(), |path: &str| {
            Url::parse(&format!("http://a{path}")).expect("a URL")
        });
        jar.visit([&url("/login?lang=en"), &url("/app?page=login")]);
        jar.visit([&url("/home"); 2]);
        jar.begin_session();
        let paths = ["/login?next=a", "/app?page=login&next=a", "/app?page=a", "/home"];
        assert_eq!(
            paths.map(|path| jar.is_login_page(&url(path))),
            [true, true, false, false]
        );
    }
}
