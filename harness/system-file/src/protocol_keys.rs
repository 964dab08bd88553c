//! The keys under `[client]` that belong to gRPC or to text lines.

use regex::Regex;

use super::keys::{self, Kind};
use super::read::{Item, Key, SystemFileReader};

pub(super) const PROTOCOL_KEYS: &[keys::Key] = &[
    keys::Key {
        name: "proto",
        kind: Kind::OneOrMore,
        about: "For `grpc://`: the `.proto` files that define the services.",
        example: r#""proto/kv.proto""#,
    },
    keys::Key {
        name: "proto_path",
        kind: Kind::OneOrMore,
        about: "For `grpc://`: folders to search for imports, before the folder of each file and those above it.",
        example: r#"["third_party"]"#,
    },
    keys::Key {
        name: "newline",
        kind: Kind::String,
        about: "For `text://`: what ends each line of a request. Default: a line feed.",
        example: r#""\r\n""#,
    },
    keys::Key {
        name: "greeting",
        kind: Kind::String,
        about: "For `text://`: a regular expression for the last line that the server sends before the request.",
        example: "'Welcome .*'",
    },
    keys::Key {
        name: "prompt",
        kind: Kind::String,
        about: "For `text://`: what the server sends, without a line break, when it waits for a request.",
        example: r#""> ""#,
    },
    keys::Key {
        name: "response_end",
        kind: Kind::String,
        about: "For `text://`: a regular expression for the last line of a response, or `close`. Default: the prompt, or else the first line.",
        example: "'END|STORED|ERROR'",
    },
];

/// Their values.
#[derive(Clone, Debug, Default)]
pub struct ProtocolOptions {
    /// The keys that the file has, with their lines.
    pub given: Vec<(String, usize)>,
    /// The `.proto` files.
    pub proto: Vec<String>,
    /// Further folders for their imports.
    pub proto_path: Vec<String>,
    /// The keys of text lines.
    pub framing: Framing,
}

/// Where the requests and responses of a text protocol begin and end.
#[derive(Clone, Debug, Default)]
pub struct Framing {
    /// Whether the lines of a request end with CRLF.
    pub crlf: bool,
    /// The last line of the greeting.
    pub greeting: Option<Regex>,
    /// The prompt.
    pub prompt: Option<String>,
    /// The end of a response, unless it is the prompt or the first line.
    pub end: Option<ResponseEnd>,
}

/// The value of `response_end`.
#[derive(Clone, Debug)]
pub enum ResponseEnd {
    /// A line that matches.
    Line(Regex),
    /// The end of the connection.
    Close,
}

impl SystemFileReader<'_> {
    /// Returns false for any other key.
    pub(super) fn read_protocol_key(
        &mut self,
        key: Key<'_, '_>,
        item: Item<'_, '_>,
        options: &mut ProtocolOptions,
    ) -> bool {
        let (name, line) = (&**key.get_ref(), self.line_at(key.span().start));
        let framing = &mut options.framing;
        match (name, item.get_ref().as_str()) {
            ("proto", _) => options.proto = self.read_each(key, item, |_, _, path| Ok(path.to_owned())),
            ("proto_path", _) => {
                options.proto_path = self.read_each(key, item, |_, _, path| Ok(path.to_owned()))
            }
            ("newline", Some(end @ ("\n" | "\r\n"))) => framing.crlf = end != "\n",
            ("newline", _) => self.add_problem(
                Some(line),
                r#"`newline` must be "\n" or "\r\n", in double quotes"#.to_owned(),
            ),
            ("greeting", _) => framing.greeting = self.read_pattern(key, item),
            ("prompt", Some(text)) if text.trim().is_empty() || text.contains(['\r', '\n']) => {
                self.add_problem(
                    Some(line),
                    "`prompt` must be visible text without a line break".to_owned(),
                );
            }
            ("prompt", _) => framing.prompt = self.read_word(key, item),
            ("response_end", Some("close")) => framing.end = Some(ResponseEnd::Close),
            ("response_end", _) => framing.end = self.read_pattern(key, item).map(ResponseEnd::Line),
            _ => return false,
        }
        options.given.push((name.to_owned(), line));
        true
    }

    /// Reads a regular expression that has to match a whole text.
    pub(super) fn read_pattern(&mut self, key: Key<'_, '_>, item: Item<'_, '_>) -> Option<Regex> {
        let source = self.read_word(key, item)?;
        // An error has to quote the pattern as it was written.
        let problem = match Regex::new(&source).and_then(|_| Regex::new(&format!(r"\A(?:{source})\z"))) {
            _ if source.contains("{{") => "a regular expression is not a template".to_owned(),
            Ok(pattern) => return Some(pattern),
            Err(error) => error.to_string(),
        };
        self.add_problem(
            Some(self.line_at(item.span().start)),
            format!("`{}`: {problem}", key.get_ref()),
        );
        None
    }
}
