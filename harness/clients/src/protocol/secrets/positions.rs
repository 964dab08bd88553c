//! Finds what a system file has where credentials are sent, whatever it is called: in `login`, `setup`, headers and the query of `url`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::LazyLock;

use perjury_system_file::syntax::is_http;
use perjury_system_file::{SystemFile, Template, shipped};
use regex::{Captures, Regex};

use super::file_strings::FileString;
use super::literals::offset_in;
use super::{SCHEMES, is_plain, is_value, is_word, last_word};
use crate::protocol::Protocol;

/// RFC 9110 defines these as descriptions of the message.
const DESCRIPTIVE_HEADERS: [&str; 3] = ["accept", "connection", "content-type"];

/// A shorter word of plain letters may be a keyword, so other text loses it only after the word that precedes it in the file.
const MIN_DISTINCT_LETTERS: usize = 12;

/// Stands for each byte of a template's tags while its literal text is parsed.
const TAG: char = '\x01';

fn pattern(source: &str) -> Regex {
    Regex::new(source).expect("a valid pattern")
}

static TAGS: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?s)\{\{.*?\}\}|\{%.*?%\}|\{#.*?#\}"));
static CONDITION: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\{(?:#|%[-+ ]*(?:el)?if[ (])"));
static QUOTED: LazyLock<Regex> = LazyLock::new(|| pattern(r#""[^"]*"|'[^']*'"#));
static AUTHORITY: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(?:[^/?]*://)?(?:[^/?]*@)?([^/?&]*)"));
static REQUEST: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"^[ \t\x01]*([A-Z][A-Z0-9_-]*)[ \t]+(?:[a-z]+://[^/ ]*)?([/?\x01][^ \t]*)(.*)")
});

/// A string in either quotes, the text of an XML element, `name=value`, or another word. The keys of JSON have no group.
static TOKENS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#""(?:[^"\\]|\\.)*"[ ]*:|"((?:[^"\\]|\\.)*)"|'((?:[^']|'')*)'|>([^<>]+)</|([^ \t"'=&;,(<>]+=[^ \t"'&;)]*)|([^ \t\r\\"',;:(){}\[\]<>&/]+)"#,
    )
});

#[derive(Clone, Copy, PartialEq, Eq)]
enum Position {
    Url,
    Header,
    Field,
    /// Requests whose bodies may have several lines.
    Login,
    Requests,
    Commands,
}

fn position_of(string: &FileString, system_file: &SystemFile) -> Option<Position> {
    let has_login = !system_file.clients.login.is_empty();
    Some(match Vec::from_iter(string.path.iter().map(String::as_str))[..] {
        ["client", "url"] => Position::Url,
        ["client", .., "headers", name] if !DESCRIPTIVE_HEADERS.contains(&&*name.to_ascii_lowercase()) => {
            Position::Header
        }
        ["client", "login", .., "form", _] if has_login => Position::Field,
        ["client", "login"] | ["client", "login", "request"] if has_login => Position::Login,
        ["client", "setup" | "renew_login"] => Position::Requests,
        [.., "file" | "env", _] => return None,
        ["node" | "role", .., "setup"] => Position::Commands,
        _ => return None,
    })
}

/// The credentials of a system file by their position.
#[derive(Debug, Default)]
pub(super) struct Positions {
    /// Each value, after the word that precedes it.
    pub values: Vec<(String, String)>,
    /// Where the file's text has them.
    pub spans: Vec<Range<usize>>,
    /// The names of the settings that are sent there.
    pub settings: BTreeSet<String>,
    /// The tags there, which may encode a credential, each after the word that precedes it.
    pub tags: Vec<(String, Template)>,
    /// The words of the keys, programs, operations and models, in lower case. Every report shows them.
    pub vocabulary: BTreeSet<String>,
    /// Whether the clients' protocol is SQL.
    is_sql: bool,
    /// The unquoted words among the values that may be keywords.
    keywords: BTreeSet<String>,
}

impl Positions {
    pub fn of(system_file: &SystemFile) -> Self {
        let mut found = Positions {
            is_sql: Protocol::of(system_file).is_some_and(|protocol| protocol.statements.is_some()),
            ..Positions::default()
        };
        if shipped::text_of(&system_file.name) == Some(system_file.text.as_str()) {
            return found;
        }
        let strings = FileString::all(&system_file.text);
        let mut addresses = BTreeSet::new();
        for string in &strings {
            let position = position_of(string, system_file);
            let public = match (position, string.path[0].as_str()) {
                (None, "client" | "hunt" | "model") => &*string.value,
                (None, _) if string.key() == "start" => string.value.split(' ').next().unwrap_or_default(),
                _ => "",
            };
            let words = string
                .path
                .iter()
                .map(String::as_str)
                .chain([public])
                .flat_map(words_of);
            found.vocabulary.extend(words);
            addresses.extend(address_names(string, position));
        }
        // An address is no credential, and listing a value for hunts declares that their reports may show it.
        let mut public = BTreeSet::new();
        for (name, value) in &system_file.settings {
            let is_listed = system_file
                .hunt
                .settings
                .get(name)
                .is_some_and(|all| all.contains(value));
            if is_listed || addresses.contains(name.as_str()) && !value.contains(' ') {
                public.insert(name.as_str());
            }
        }
        for string in &strings {
            if let Some(position) = position_of(string, system_file) {
                found.scan(string, position, system_file, &public);
            }
        }
        found.vocabulary.append(&mut found.keywords);
        found
    }

    fn scan(&mut self, string: &FileString, position: Position, file: &SystemFile, public: &BTreeSet<&str>) {
        let (source, text, key) = (&*string.value, without_tags(&string.value), string.key());
        let mut values = Vec::new();
        for value in self.values_in(&text, position) {
            // A value of several parts may have no boundaries between them.
            let whole = &source[offset_in(&text, value)..][..value.len()];
            if value.contains(TAG) && !names_in(whole).any(|name| public.contains(name)) {
                let label = last_word(&format!("{key} {}", &text[..offset_in(&text, value)])).to_owned();
                self.tags
                    .extend(Template::parse(whole).ok().map(|template| (label, template)));
            }
            let pieces = value.split([TAG, '\n']);
            values.extend(pieces.map(|piece| match value.contains(TAG) {
                true => piece.trim_matches(|letter: char| !letter.is_alphanumeric()),
                false => piece.trim(),
            }));
        }
        let mut spans = self.add(key, &text, values);
        for tag in TAGS
            .find_iter(source)
            .filter(|tag| !CONDITION.is_match(tag.as_str()))
        {
            let quoted = QUOTED
                .find_iter(tag.as_str())
                .map(|one| &one.as_str()[1..one.len() - 1]);
            let quoted = quoted.filter(|one| !one.contains(['{', '\n']));
            let names = Vec::from_iter(names_in(tag.as_str()));
            let settings = file
                .settings
                .iter()
                .filter(|(name, _)| names.contains(&name.as_str()));
            let settings = Vec::from_iter(settings);
            if position == Position::Url && split_query(&text[..tag.start()]).is_none() {
                spans.extend(self.add(key, source, quoted.flat_map(query_of).collect()));
                for (name, value) in settings {
                    self.add(name, value, query_of(value));
                }
                continue;
            }
            let literals = self.add(key, source, quoted.collect());
            let label = last_word(&format!("{key} {}", &text[..tag.start()])).to_owned();
            for (name, value) in &settings {
                if !public.contains(name.as_str()) && !value.is_empty() {
                    self.settings.insert((*name).clone());
                    self.values
                        .extend([&label, *name].map(|label| (label.clone(), (*value).clone())));
                    // It may be a whole query or body.
                    if value.contains(['=', '{']) {
                        self.add(name, value, body_of(value));
                    }
                }
            }
            let is_public = names.iter().any(|name| public.contains(name));
            if let Some(template) = Template::parse(tag.as_str()).ok().filter(|_| !is_public) {
                // A number, such as a default, cannot be replaced within its tag.
                let constant = template.fill(&minijinja::context! {});
                let is_set =
                    !settings.is_empty() || names.iter().any(|name| file.hunt.settings.contains_key(*name));
                if literals.is_empty() && !is_set && constant.is_ok_and(|one| is_value(&one)) {
                    spans.push(tag.range());
                }
                self.tags.push((label, template));
            }
            spans.extend(literals);
        }
        self.spans.extend(string.spans_in(&file.text, spans));
    }

    /// Adds slices of `text`, which is the value of `key`, and returns their spans.
    fn add(&mut self, key: &str, text: &str, values: Vec<&str>) -> Vec<Range<usize>> {
        let values = values.into_iter().filter(|value| is_value(value));
        Vec::from_iter(values.map(|value| {
            let at = offset_in(text, value);
            let label = last_word(&format!("{key} {}", &text[..at])).to_owned();
            self.values.push((label, value.to_owned()));
            at..at + value.len()
        }))
    }

    fn values_in<'t>(&mut self, text: &'t str, position: Position) -> Vec<&'t str> {
        match position {
            Position::Url => return query_of(text),
            Position::Header => return header_values(text),
            Position::Field => return vec![text],
            _ => {}
        }
        let (mut values, mut is_body, mut is_continued) = (Vec::new(), false, false);
        for line in text.lines() {
            let request = REQUEST.captures(line).map(|parts| parts.extract::<3>().1);
            let statement = match position {
                Position::Commands => line.trim_start().strip_prefix("client:"),
                _ => Some(line),
            };
            let request = request.filter(|[method, target, _]| !target.starts_with(TAG) || is_http(method));
            values.extend(match (request, statement) {
                (Some([_, target, body]), _) => {
                    is_body = position == Position::Login;
                    let path = target.split('?').next().unwrap_or_default();
                    [self.arguments_of(path, false), query_of(target), body_of(body)].concat()
                }
                _ if is_body => body_of(line),
                (_, Some(statement)) if self.is_sql => self.arguments_of(statement, true),
                _ if is_continued => self.arguments_of(line, false),
                _ => self.arguments_of(split_program(statement.unwrap_or(line)).1, false),
            });
            is_continued = line.ends_with('\\');
        }
        values
    }

    /// The values in a command, a statement or a path: all but options, addresses and the words that operations use too. SQL has
    /// to quote its strings, so its plain words are none.
    fn arguments_of<'t>(&mut self, text: &'t str, is_sql: bool) -> Vec<&'t str> {
        let mut values = Vec::new();
        for (token, is_bare) in tokens_of(text) {
            match is_bare {
                true => values.extend(token.split(TAG).filter(|word| self.note_word(word, is_sql))),
                // An argument may be a statement or a body.
                false if QUOTED.is_match(token) => values.extend(self.arguments_of(token, is_sql)),
                false if token.contains('=') => values.extend([vec![token], pairs_of(token)].concat()),
                false => values.push(token),
            }
        }
        values
    }

    /// Returns whether an unquoted word is a value.
    fn note_word(&mut self, word: &str, is_sql: bool) -> bool {
        let is_syntax = is_sql && !word.contains('$') || word.starts_with('-');
        if is_syntax && (is_plain(word) || word.len() < 4)
            || word.parse::<std::net::IpAddr>().is_ok()
            || words_of(word).all(|part| self.vocabulary.contains(&part))
        {
            return false;
        }
        if is_plain(word) && word.len() < MIN_DISTINCT_LETTERS {
            self.keywords.insert(word.to_lowercase());
        }
        true
    }
}

fn words_of(text: &str) -> impl Iterator<Item = String> {
    text.split(|letter: char| !letter.is_alphanumeric())
        .map(str::to_lowercase)
}

/// It keeps the offsets of the text.
fn without_tags(source: &str) -> String {
    TAGS.replace_all(source, |tag: &Captures<'_>| TAG.to_string().repeat(tag[0].len()))
        .into_owned()
}

fn names_in(tag: &str) -> impl Iterator<Item = &str> {
    QUOTED
        .split(tag)
        .flat_map(|code| code.split(|letter| !is_word(letter)))
}

fn split_program(line: &str) -> (&str, &str) {
    line.trim_start().split_once(' ').unwrap_or((line, ""))
}

/// The variables that give a host, a port or a program.
fn address_names(string: &FileString, position: Option<Position>) -> Vec<&str> {
    let text = without_tags(&string.value);
    let parts = match position {
        Some(Position::Url) => {
            Vec::from_iter(AUTHORITY.captures(&text).map(|parts| parts.extract::<1>().1[0]))
        }
        Some(Position::Commands) => Vec::from_iter(text.lines().map(|line| split_program(line).0)),
        None if string.path.iter().any(|key| key == "ports") => vec![&*text],
        _ => Vec::new(),
    };
    let sources = parts
        .iter()
        .map(|part| &string.value[offset_in(&text, part)..][..part.len()]);
    let tags = sources
        .flat_map(|source| TAGS.find_iter(source))
        .map(|tag| tag.as_str());
    tags.filter(|tag| tag.starts_with("{{"))
        .flat_map(names_in)
        .collect()
}

/// Each value or word of a string, and whether it is unquoted.
fn tokens_of(text: &str) -> impl Iterator<Item = (&str, bool)> {
    TOKENS.captures_iter(text).filter_map(|groups| {
        let token = groups.iter().skip(1).flatten().next()?.as_str();
        let token = if groups.get(4).is_some() {
            after_name(token)
        } else {
            token
        };
        Some((token, groups.get(5).is_some()))
    })
}

/// What follows `name=`, or else all of it. Base64 ends with `=` too.
fn after_name(pair: &str) -> &str {
    match pair.split_once('=') {
        Some((name, value)) if !value.starts_with('=') && (!value.is_empty() || is_plain(name)) => value,
        _ => pair,
    }
}

fn pairs_of(text: &str) -> Vec<&str> {
    text.split('&').map(after_name).collect()
}

/// A query may also continue that of a setting.
fn split_query(url: &str) -> Option<(&str, &str)> {
    url.split_once('?').or_else(|| url.split_once("\x01&"))
}

fn query_of(url: &str) -> Vec<&str> {
    split_query(url).map_or(Vec::new(), |(_, query)| pairs_of(query))
}

fn body_of(body: &str) -> Vec<&str> {
    let body = body.trim();
    if !body.starts_with(['{', '[', '"', '<']) && !body.contains("\":") {
        return pairs_of(body);
    }
    let tokens = tokens_of(body).filter(|(_, is_bare)| !(*is_bare && body.starts_with('<')));
    tokens.map(|(token, _)| token).collect()
}

/// The words of a header's value, without a scheme and the names of parameters.
pub(super) fn header_values(value: &str) -> Vec<&str> {
    let words = value.split([' ', ';', ',']);
    let words = words.filter(|word| !SCHEMES.contains(&&*word.to_ascii_lowercase()));
    // A key may have `=` in its middle.
    let keys = words
        .clone()
        .filter(|word| word.split_once('=').is_some_and(|(name, _)| !is_plain(name)));
    words
        .map(|word| after_name(word).trim_matches('"'))
        .chain(keys)
        .collect()
}
