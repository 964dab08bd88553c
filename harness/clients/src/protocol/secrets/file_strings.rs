//! The strings of a system file, with their keys and their places in its text.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

pub(super) struct FileString {
    /// Its keys from the top level down, without the indexes of lists.
    pub path: Vec<String>,
    pub value: String,
    /// With its quotes.
    span: Range<usize>,
}

impl FileString {
    pub fn all(text: &str) -> Vec<Self> {
        let (mut strings, table) = (Vec::new(), DeTable::parse(text));
        for (key, value) in table.iter().flat_map(|table| table.get_ref().iter()) {
            collect(vec![key.get_ref().to_string()], value, &mut strings);
        }
        strings
    }

    pub fn key(&self) -> &str {
        self.path.last().map_or("", String::as_str)
    }

    /// Where the file has these spans of the value, which may be written with escapes. A span ends with its line.
    pub fn spans_in(&self, text: &str, spans: Vec<Range<usize>>) -> Vec<Range<usize>> {
        let written = &text[self.span.clone()];
        let (has_escapes, is_long) = (
            written.starts_with('"'),
            ["'''", "\"\"\""].iter().any(|quotes| written.starts_with(quotes)),
        );
        let mut at = self.span.start + if is_long { 3 } else { 1 };
        // For each byte of the value, where its character is written.
        let mut places = Vec::new();
        for letter in self.value.chars() {
            let length = loop {
                let mut rest = text.get(at..self.span.end).unwrap_or_default().chars();
                match (rest.next(), rest.next()) {
                    (Some('\\'), Some(next)) if has_escapes && next.is_whitespace() => {
                        at = self.span.end - text[at + 1..self.span.end].trim_start().len();
                    }
                    (Some('\\'), Some('x')) if has_escapes => break 4,
                    (Some('\\'), Some('u')) if has_escapes => break 6,
                    (Some('\\'), Some('U')) if has_escapes => break 10,
                    (Some('\\'), _) if has_escapes => break 2,
                    // A line break that TOML drops.
                    (Some(other), _) if other != letter => at += other.len_utf8(),
                    (other, _) => break other.map_or(0, char::len_utf8),
                }
            };
            places.extend(std::iter::repeat_n(at..at + length, letter.len_utf8()));
            at += length;
        }
        let spans = spans
            .iter()
            .map(|span| places[span.start].start..places[span.end - 1].end);
        let lines = spans
            .flat_map(|span| text[span].lines())
            .filter(|line| !line.is_empty());
        Vec::from_iter(lines.map(|line| {
            let start = super::literals::offset_in(text, line);
            start..start + line.len()
        }))
    }
}

fn collect(path: Vec<String>, item: &Spanned<DeValue<'_>>, strings: &mut Vec<FileString>) {
    match item.get_ref() {
        DeValue::String(value) => strings.push(FileString {
            path,
            value: value.to_string(),
            span: item.span(),
        }),
        DeValue::Array(items) => items.iter().for_each(|item| collect(path.clone(), item, strings)),
        DeValue::Table(table) => {
            for (key, item) in table.iter() {
                collect([&path[..], &[key.get_ref().to_string()]].concat(), item, strings);
            }
        }
        _ => {}
    }
}
