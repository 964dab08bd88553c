//! Finds the credentials of a system file and its settings, and removes them from what is printed or stored.
//!
//! Most are known by their position, such as a field of `login`. Those include ordinary values, so only what is shown depends on them.
//! Others are recognized by their name or syntax, anywhere in the file. Those are also kept from other servers.

mod evidence;
mod file_strings;
mod literals;
mod positions;
mod received;
mod values;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use perjury_system_file::syntax::URL_ESCAPES;
use perjury_system_file::{LocatedTemplate, SystemFile, Template};

use evidence::LogPatterns;
use positions::Positions;
use received::Received;
pub use values::{Credential, Source};
use values::{LONG, Values};

/// What replaces a credential.
pub const REDACTED: &str = "REDACTED";

/// A name that contains one of these names a credential.
const NAME_PARTS: &[&str] = &[
    "accesskey",
    "apikey",
    "authorization",
    "cookie",
    "credential",
    "passcode",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "secret",
    "signature",
    "token",
];

/// So does a name with one of these words between its `-` and `_`.
const NAME_WORDS: &[&str] = &["auth", "authentication", "bearer", "jwt", "pass", "pw", "pwd"];

/// The words that precede the credential in an `Authorization` header.
const SCHEMES: &[&str] = &["apikey", "basic", "bearer", "digest", "token"];

/// Values that switch authentication on or off.
const SWITCHES: &[&str] = &[
    "0", "1", "disabled", "enabled", "false", "no", "none", "null", "off", "on", "true", "yes",
];

pub(crate) fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let joined = name.replace(['-', '_'], "");
    NAME_PARTS.iter().any(|part| joined.contains(part))
        || name.split(['-', '_']).any(|word| NAME_WORDS.contains(&word))
}

/// Whether a header carries a credential, based on its name or its authentication scheme.
pub fn is_secret_header(name: &str, value: &str) -> bool {
    let scheme = value
        .trim()
        .split_once(' ')
        .map(|(scheme, _)| scheme.to_ascii_lowercase());
    let lower = name.to_ascii_lowercase();
    is_secret_name(name)
        || lower.ends_with("-key") && !lower.ends_with("idempotency-key")
        || lower.contains("session")
        || scheme.is_some_and(|scheme| SCHEMES.contains(&scheme.as_str()))
}

/// The credentials of one run. Those that do not depend on the generated password come first, so their indexes are fixed.
#[derive(Clone, Debug, Default)]
pub struct Secrets {
    /// The spellings of those that are recognized by their name or syntax.
    known: Vec<String>,
    /// The spellings of each value of `from_setup`, once a response has given it.
    from_setup: Vec<OnceLock<Learned>>,
    /// Those that are known by their position. Copies share them, since each connection has one.
    values: Arc<Values>,
    /// How many of those come from the file and its settings.
    count_in_file: usize,
    /// Where the file's text has them, and the names of the settings.
    spans: Vec<Range<usize>>,
    settings: BTreeSet<String>,
    received: Arc<Received>,
    log_patterns: Arc<LogPatterns>,
}

/// The spellings of a value, and of those that have replaced it. Other threads read them while more are added.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Learned {
    spellings: Vec<String>,
    next: Box<OnceLock<Learned>>,
}

fn spellings_in(first: &OnceLock<Learned>) -> impl Iterator<Item = &String> {
    std::iter::successors(first.get(), |one| one.next.get()).flat_map(|one| &one.spellings)
}

/// The headers for all requests, and those of each operation.
fn headers(system_file: &SystemFile) -> impl Iterator<Item = &(String, LocatedTemplate)> {
    let requests = system_file.clients.requests();
    system_file
        .clients
        .headers
        .iter()
        .chain(requests.flat_map(|request| &request.headers))
}

impl Secrets {
    /// The credentials in a system file and its settings, and the generated password.
    pub fn of(system_file: &SystemFile, generated: Option<&str>) -> Self {
        let mut secrets = Secrets::default();
        for (name, value) in &system_file.settings {
            // `tokens=256` and `token_ttl=30s` are not credentials.
            let is_quantity = value.len() < 6 && value.starts_with(|letter: char| letter.is_ascii_digit());
            if (is_secret_name(name) || literals::is_key(name)) && (!is_quantity || name.contains("pass")) {
                secrets.add(value);
            }
            secrets.scan(value, system_file);
        }
        // A model has only test data, which histories show anyway.
        let mut modelled = system_file
            .models
            .iter()
            .take(1)
            .flat_map(|model| model.text.lines());
        let lines = system_file.text.split_inclusive('\n');
        let mut text = String::from_iter(lines.filter(|_| modelled.next().is_none_or(str::is_empty)));
        for value in &system_file.clients.from_setup {
            secrets.from_setup.push(OnceLock::new());
            // In `token = "json.token"`, the expression is no credential.
            for quote in ['"', '\''] {
                text = text.replace(&format!("{quote}{}{quote}", value.expression.source()), "''");
            }
        }
        secrets.scan(&text, system_file);
        for (name, text) in headers(system_file) {
            if is_secret_header(name, text.template.source()) {
                secrets.add_template(text.template.source(), system_file);
            }
        }
        let fields = system_file.clients.login.iter().flat_map(|step| &step.form);
        for (_, text) in fields.filter(|(name, _)| is_secret_name(name)) {
            secrets.add_template(text.template.source(), system_file);
        }
        secrets.add_rendered(system_file, None);
        if let Some(password) = generated {
            secrets.add(password);
            secrets.add_rendered(system_file, generated);
        }
        secrets.add_positions(system_file, generated);
        secrets.received = Arc::new(Received::new(system_file));
        secrets.log_patterns = Arc::new(LogPatterns::new(system_file));
        secrets
    }

    fn add_positions(&mut self, system_file: &SystemFile, generated: Option<&str>) {
        let found = Positions::of(system_file);
        let models = system_file.models.first().map(|model| model.text.clone());
        let values = Values::new(found.vocabulary, models.unwrap_or_default());
        for (label, value) in &found.values {
            values.add(Source::File, label, value);
        }
        for password in [None, generated] {
            let context = context_of(system_file, password);
            for (label, tag) in &found.tags {
                values.add(Source::File, label, &tag.fill(&context).unwrap_or_default());
            }
        }
        (self.count_in_file, self.spans, self.settings) = (values.count(), found.spans, found.settings);
        self.values = Arc::new(values);
    }

    /// Adds a value of the entry of `from_setup` with this index.
    pub fn add_from_setup(&self, index: usize, value: &str) {
        let mut spellings = Secrets::default();
        spellings.add(value);
        let mut slot = &self.from_setup[index];
        while let Some(earlier) = slot.get().filter(|earlier| earlier.spellings != spellings.known) {
            slot = &earlier.next;
        }
        slot.get_or_init(|| Learned {
            spellings: spellings.known,
            next: Box::default(),
        });
    }

    /// The credentials that `setup` has returned so far.
    pub fn learned(&self) -> impl Iterator<Item = &String> {
        self.from_setup.iter().flat_map(spellings_in)
    }

    /// The recognized ones, and the values of `from_setup`.
    fn recognized(&self) -> impl Iterator<Item = &String> {
        self.known.iter().chain(self.learned())
    }

    /// Adds the credentials of URLs and headers as they are sent. Servers and proxies log the encoded form of `user:password`.
    fn add_rendered(&mut self, system_file: &SystemFile, generated: Option<&str>) {
        let context = context_of(system_file, generated);
        let render = |source: &str| Template::parse(source).ok()?.fill(&context).ok();
        for text in system_file.settings.values().chain([&system_file.text]) {
            for (_, info) in user_infos(text).filter(|(_, info)| info.contains(':')) {
                self.add(&BASE64.encode(percent_decode(&render(info).unwrap_or_default())));
            }
        }
        for (name, text) in headers(system_file) {
            let value = text.template.fill(&context).unwrap_or_default();
            if is_secret_header(name, &value) {
                self.add_words(&value);
            }
        }
    }

    fn add(&mut self, secret: &str) {
        let secret = secret.trim();
        if secret.is_empty() || secret == REDACTED || SWITCHES.contains(&&*secret.to_ascii_lowercase()) {
            return;
        }
        for form in spellings_of(secret) {
            if !self.known.contains(&form) {
                self.known.push(form);
            }
        }
    }

    fn add_words(&mut self, text: &str) {
        for word in text.split([' ', ';']) {
            if !SCHEMES.contains(&&*word.to_ascii_lowercase()) && word.contains(char::is_alphanumeric) {
                self.add(word);
            }
        }
    }

    /// Adds the literal parts of a template that renders a credential, and the settings that it uses.
    fn add_template(&mut self, source: &str, system_file: &SystemFile) {
        let mut rest = source;
        while let Some(open) = ["{{", "{%"].into_iter().filter_map(|open| rest.find(open)).min() {
            self.add_words(&rest[..open]);
            let close = if rest[open..].starts_with("{{") {
                "}}"
            } else {
                "%}"
            };
            let (block, after) = rest[open + 2..]
                .split_once(close)
                .unwrap_or((&rest[open + 2..], ""));
            if close == "}}" {
                block
                    .split(['"', '\''])
                    .skip(1)
                    .step_by(2)
                    .for_each(|literal| self.add_words(literal.trim_end_matches('\\')));
                for name in block
                    .split(|letter| !is_word(letter))
                    .filter(|name| !name.contains("user"))
                {
                    self.add_words(system_file.settings.get(name).map_or("", String::as_str));
                }
            }
            rest = after;
        }
        self.add_words(rest);
    }

    /// Adds the passwords of URLs, the literals that look like credentials, and those of the environment that the text names.
    fn scan(&mut self, text: &str, system_file: &SystemFile) {
        for password in url_passwords(text) {
            self.add_template(password, system_file);
        }
        let steps = system_file
            .clients
            .requests()
            .filter(|step| !step.keeps.is_empty());
        let kept = Vec::from_iter(steps.filter_map(|step| step.meaning.as_ref()));
        for literal in literals::find(text) {
            match literal.starts_with("{{") {
                true => self.add_template(literal, system_file),
                // In `keep.token = "json.token"`, the expression is no credential.
                false
                    if kept.iter().any(|all| {
                        all.source()
                            .split(&format!(": ({literal}"))
                            .skip(1)
                            .any(|rest| !rest.starts_with(is_word))
                    }) => {}
                false => self.add(literal),
            }
        }
        for name in text
            .split(|letter| !is_word(letter))
            .filter(|name| literals::is_key(name))
        {
            let value = std::env::var(name).unwrap_or_default();
            if !value.starts_with('/') {
                self.add(&value);
            }
        }
    }

    /// Whether the file has none, and `setup` adds none.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty() && self.from_setup.is_empty() && self.count_in_file == 0
    }

    /// Whether a string contains a recognized credential.
    pub(crate) fn recognizes(&self, text: &str) -> bool {
        !self.occurrences(text).is_empty()
    }

    /// Whether a string contains one of those or a session's ID, and not merely a value that may be a credential.
    pub fn occur_in(&self, text: &str) -> bool {
        let is_session = |found: &values::Found| found.source == Source::Session && found.span.len() >= LONG;
        self.recognizes(text) || self.values.find(text).iter().any(is_session)
    }

    /// The value of a setting with each credential replaced, however short.
    pub fn redact_setting(&self, name: &str, value: &str) -> String {
        if self.settings.contains(name) || self.recognized().any(|secret| secret == value.trim()) {
            REDACTED.to_owned()
        } else {
            self.redact(value)
        }
    }

    /// A string with each credential replaced.
    pub fn redact(&self, text: &str) -> String {
        replace_spans(text, self.spans_in(text))
    }

    /// Where a string has credentials. They may overlap.
    pub fn spans_in(&self, text: &str) -> Vec<Range<usize>> {
        let mut spans = self.recognized_spans(text);
        spans.extend(self.values.find(text).into_iter().map(|found| found.span));
        spans.extend(
            text.match_indices('…')
                .filter_map(|(cut, _)| self.values.find_cut(&text[..cut])),
        );
        spans
    }

    fn recognized_spans(&self, text: &str) -> Vec<Range<usize>> {
        let mut spans: Vec<_> = self.occurrences(text).into_iter().map(|(span, _)| span).collect();
        // An error that was abbreviated can end in the middle of a credential.
        for (cut, _) in text.match_indices('…') {
            for secret in self.recognized() {
                let mut prefixes = (4..secret.len()).rev().filter_map(|length| secret.get(..length));
                spans.extend(
                    prefixes
                        .find(|prefix| text[..cut].ends_with(prefix))
                        .map(|prefix| cut - prefix.len()..cut),
                );
            }
        }
        spans
    }

    /// The text of the system file without its credentials. A key or a model may have the same word as a credential, and keeps it
    /// if `is_intact` would otherwise reject the result.
    pub fn redact_file(&self, text: &str, is_intact: impl Fn(&str) -> bool) -> String {
        let accepts =
            |spans: &[Range<usize>]| spans.is_empty() || is_intact(&replace_spans(text, spans.to_vec()));
        let mut spans = [self.spans.clone(), self.recognized_spans(text)].concat();
        let is_covered = |span: &Range<usize>| {
            spans
                .iter()
                .any(|one| one.start <= span.start && span.end <= one.end)
        };
        let others = self.values.find(text).into_iter().map(|found| found.span);
        let mut others = Vec::from_iter(others.filter(|span| !is_covered(span)));
        others.dedup();
        let all = [&spans[..], &others].concat();
        if accepts(&all) {
            return replace_spans(text, all);
        }
        if !accepts(&spans) {
            spans = [self.spans.clone(), self.sparing_spans(text)].concat();
        }
        let is_damaged = !accepts(&spans);
        for span in others {
            spans.push(span);
            if !is_damaged && !accepts(&spans) {
                spans.pop();
            }
        }
        replace_spans(text, spans)
    }

    /// Like [`Self::redact`], but a credential that is a plain word or number is replaced only where it is used as one. In a
    /// system file, `postgres` may be both the password and the scheme of a URL.
    pub fn redact_sparingly(&self, text: &str) -> String {
        let certain = self
            .values
            .find(text)
            .into_iter()
            .filter(|found| found.is_certain);
        replace_spans(
            text,
            certain
                .map(|found| found.span)
                .chain(self.sparing_spans(text))
                .collect(),
        )
    }

    fn sparing_spans(&self, text: &str) -> Vec<Range<usize>> {
        let start_of = |literal| literals::offset_in(text, literal);
        let uses: Vec<usize> = literals::find(text)
            .into_iter()
            .chain(url_passwords(text))
            .map(start_of)
            .collect();
        self.occurrences(text)
            .into_iter()
            .map(|(span, _)| span)
            .filter(|span| {
                let secret = &text[span.clone()];
                let is_plain =
                    secret.chars().all(char::is_alphabetic) || secret.chars().all(char::is_numeric);
                !is_plain || uses.contains(&span.start) || follows_key(&text[..span.start])
            })
            .collect()
    }

    /// Where each recognized credential occurs, with its index: from left to right, and the longest first.
    fn occurrences(&self, text: &str) -> Vec<(Range<usize>, usize)> {
        let mut found = Vec::new();
        for (index, secret) in self.recognized().enumerate() {
            for (at, _) in text.match_indices(secret.as_str()) {
                let (before, after) = (&text[..at], &text[at + secret.len()..]);
                let whole_word = (!before.ends_with(char::is_alphanumeric) || before.ends_with(" -p"))
                    && !after.starts_with(char::is_alphanumeric);
                // A short credential also occurs inside other words, and a very short one as an ordinary word.
                let is_credential = match secret.len() {
                    8.. => true,
                    4.. => whole_word,
                    _ => whole_word && follows_key(before),
                };
                found.extend(is_credential.then_some((at..at + secret.len(), index)));
            }
        }
        found.sort_unstable_by_key(|(span, _)| (span.start, Reverse(span.end)));
        found
    }
}

fn context_of(system_file: &SystemFile, generated: Option<&str>) -> minijinja::Value {
    let settings = system_file
        .settings
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    minijinja::Value::from_pairs(settings.chain(generated.map(|word| ("password", word))))
}

/// The ways in which requests and logs write a value, beginning with itself.
fn spellings_of(secret: &str) -> Vec<String> {
    let escaped = serde_json::Value::from(secret).to_string();
    let mut forms = vec![
        secret.to_owned(),
        percent_decode(secret),
        escaped[1..escaped.len() - 1].to_owned(),
        percent_encoding::utf8_percent_encode(secret, URL_ESCAPES).to_string(),
        form_urlencoded::byte_serialize(secret.as_bytes()).collect(),
    ];
    // It may come from a TOML string with escapes.
    forms.extend(serde_json::from_str::<String>(&format!("\"{secret}\"")).ok());
    forms.extend((secret.len() >= 6).then(|| BASE64.encode(secret)));
    // Python's `repr` escapes single quotes if a string has both kinds.
    if secret.contains('"') && secret.contains('\'') {
        forms.push(secret.replace('\\', "\\\\").replace('\'', "\\'"));
    }
    // Logs are redacted line by line.
    forms.extend(secret.lines().filter(|line| line.len() >= 16).map(str::to_owned));
    let mut seen = BTreeSet::new();
    forms.retain(|form| seen.insert(form.clone()));
    forms
}

fn replace_spans(text: &str, spans: Vec<Range<usize>>) -> String {
    replace_each(text, spans.into_iter().map(|span| (span, REDACTED)).collect())
}

/// Of spans that overlap, the first gives the replacement for all.
fn replace_each(text: &str, mut spans: Vec<(Range<usize>, impl AsRef<str>)>) -> String {
    spans.sort_by_key(|(span, _)| (span.start, Reverse(span.end)));
    let (mut redacted, mut done) = (String::new(), 0);
    for (span, replacement) in spans {
        if span.start >= done {
            redacted += &text[done..span.start];
            redacted += replacement.as_ref();
        }
        done = done.max(span.end);
    }
    redacted + &text[done..]
}

/// Whether a string can be a credential at all.
fn is_value(text: &str) -> bool {
    text.contains(char::is_alphanumeric)
        && !text.contains(REDACTED)
        && !SWITCHES.contains(&&*text.to_ascii_lowercase())
}

/// Whether a word is written like a keyword or a name: without digits, and in one case after its first letter.
fn is_plain(word: &str) -> bool {
    let has = |test: fn(char) -> bool| word.chars().skip(1).any(test);
    !(word.contains(char::is_numeric) || has(char::is_lowercase) && has(char::is_uppercase))
}

/// The label of a value that follows this text: `pin` in `{"user_pin": "`.
fn last_word(text: &str) -> &str {
    let mut words = text.rsplit(|letter: char| !letter.is_alphanumeric());
    words.find(|word| !word.is_empty()).unwrap_or_default()
}

fn is_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// Whether a string ends where a credential would begin: after its key, its scheme, or the user name of a URL.
fn follows_key(before: &str) -> bool {
    let mut words = before
        .rsplit([' ', '"', '\'', '=', ':'])
        .filter(|word| !word.is_empty());
    words.next().is_some_and(|word| {
        is_secret_header(word, "")
            || literals::is_key(word)
            || SCHEMES.contains(&&*word.to_ascii_lowercase())
            || word.starts_with("//") && before.ends_with(':')
    })
}

/// The passwords and tokens of the URLs in `text`, which may be a template.
fn url_passwords(text: &str) -> impl Iterator<Item = &str> {
    user_infos(text).filter_map(|(scheme, info)| match info.split_once(':') {
        Some((_, password)) => Some(password),
        None => scheme.starts_with("http").then_some(info),
    })
}

/// The scheme and the `user:password` of each URL in `text`, which may be a template.
fn user_infos(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.match_indices("://").filter_map(|(at, _)| {
        let scheme = text[..at]
            .rsplit(|letter: char| !letter.is_ascii_alphabetic())
            .next()?;
        let rest = &text[at + 3..];
        let (mut depth, mut end) = (0_u32, None);
        for (index, letter) in rest.char_indices() {
            match letter {
                '{' => depth += 1,
                '}' => depth = depth.saturating_sub(1),
                '@' if depth == 0 => end = Some(index),
                '\n' => break,
                '/' | ' ' | '"' | '\'' | '?' if depth == 0 => break,
                _ => {}
            }
        }
        Some((scheme, &rest[..end?]))
    })
}

pub(super) fn percent_decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text)
        .decode_utf8_lossy()
        .into_owned()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use super::*;

    #[test]
    fn credentials_are_found_wherever_a_file_can_have_them() {
        let text = r#"
            [node]
            start = "kv {{ http.listen }} --admin-token hidden1 --size {{ size }} --auth={{ auth }} --with {{ db_pass }} {{ upstream }}"
            file.conf = "password: 'hidden2'\nkey {{ secret|default('hidden3') }}"
            [client]
            url = "http://me:hidden%404@{{ http }}/v1?api_key=hidden5&shown=1"
            read = "GET /{{ key }}"
            [client.headers]
            Authorization = "Bearer hidden6"
            X-Api-Key = "{{ tenant }}"
            X-Proxy = "Basic {{ 'me:hidden8'|b64 }}"
            X-Consistency = "strong"
        "#;
        let settings = [
            ("size", "large"),
            ("auth", "on"),
            ("db_pass", "hidden9"),
            ("tenant", "hidden7"),
            ("upstream", "redis://:hidden10@host"),
        ];
        let settings: BTreeMap<_, _> = settings
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let system_file = SystemFile::parse("x.toml", Path::new("/"), text, &settings).expect("valid");
        let secrets = Secrets::of(&system_file, Some("hidden11"));
        let encoded = [BASE64.encode("me:hidden@4"), BASE64.encode("me:hidden8")];
        let redacted = secrets.redact(&format!(
            "{text} {settings:?} hidden11 hidden1… hidden@4 {encoded:?}"
        ));
        assert!(
            !redacted.contains("hidden") && !redacted.contains("bWU6"),
            "{redacted}"
        );
        for kept in [
            "large",
            "\"on\"",
            "Bearer",
            "shown=1",
            "http://me:",
            "{{ tenant }}",
        ] {
            assert!(redacted.contains(kept), "{kept}: {redacted}");
        }
    }

    #[test]
    fn an_sql_expression_is_not_a_credential() {
        let statement = "SET token = token + 1, token = nextval('tokens'), token = excluded.token";
        let text = format!(
            "[node]\nstart = 'kv {{{{ http.listen }}}}'\n[client]\nrelease = 'POST /r/{{{{ key }}}}'\nacquire = \"POST /{{{{ key }}}} {statement}\""
        );
        let system_file =
            SystemFile::parse("x.toml", Path::new("/"), &text, &BTreeMap::new()).expect("valid");
        assert_eq!(Secrets::of(&system_file, None).redact(statement), statement);
    }

    #[test]
    fn a_password_with_quotes_is_found_in_a_python_string() {
        let mut secrets = Secrets::default();
        secrets.add(r#"hid'd"en"#);
        assert_eq!(secrets.redact(r#"{'pw': 'hid\'d"en'}"#), "{'pw': 'REDACTED'}");
    }

    #[test]
    fn a_short_password_does_not_garble_other_text() {
        let secrets = Secrets {
            known: ["p".to_owned(), "test".to_owned()].into(),
            ..Secrets::default()
        };
        assert_eq!(
            secrets.redact("redis://me:p@host -p 7, password: p, the latest test"),
            "redis://me:REDACTED@host -p 7, password: REDACTED, the latest REDACTED"
        );
    }
}
