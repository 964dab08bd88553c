//! A reader for EDN (Extensible Data Notation), as much of it as histories use: nil, booleans, numbers, strings,
//! characters, keywords, symbols, lists, vectors, sets, maps, tagged elements, comments and discards.
//!
//! It takes bytes as they come and holds one datum at a time. JSON is read by the same reader: there, colons
//! separate, and `null` is `nil`.

use std::collections::BTreeSet;
use std::io::BufRead;
use std::sync::Arc;

use super::FormatError;

/// A datum.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Edn {
    Nil,
    Bool(bool),
    Int(i64),
    /// A number that is no 64-bit integer, as it stands.
    Number(Arc<str>),
    Text(Arc<str>),
    /// Without the colon.
    Keyword(Arc<str>),
    Symbol(Arc<str>),
    /// A list or vector.
    Items(Vec<Edn>),
    Set(Vec<Edn>),
    Map(Vec<(Edn, Edn)>),
}

/// The next item of a text.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum NextItem {
    /// A datum.
    Datum(Edn),
    /// A closing bracket that nothing inside the data opened.
    Close(char),
    /// Nothing.
    End,
}

/// The notation of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notation {
    Edn,
    Json,
}

/// How deep data may be nested.
const MAX_DEPTH: usize = 200;

/// Reads data one after the other.
pub(super) struct EdnReader<R> {
    input: R,
    notation: Notation,
    /// A byte that was taken too early.
    ahead: Option<u8>,
    line: u64,
    /// The line of the last byte that is not white space.
    last: u64,
    /// Whether an error came from the end of the text.
    hit_end: bool,
    token: Vec<u8>,
    /// Keywords and symbols, one copy of each.
    names: BTreeSet<Arc<str>>,
}

impl<R: BufRead> EdnReader<R> {
    pub(super) fn new(input: R, notation: Notation) -> Self {
        EdnReader {
            input,
            notation,
            ahead: None,
            line: 1,
            last: 1,
            hit_end: false,
            token: Vec::new(),
            names: BTreeSet::new(),
        }
    }

    /// The last line that holds anything, of those that were read.
    pub(super) fn last_line(&self) -> u64 {
        self.last
    }

    /// Whether the error that was given came from the end of the text.
    pub(super) fn hit_end(&self) -> bool {
        self.hit_end
    }

    fn error(&self, problem: impl Into<String>) -> FormatError {
        let mend = match self.notation {
            Notation::Edn => "this must be EDN: balanced brackets, and maps of keyword and value",
            Notation::Json => "this must be JSON: balanced brackets, and objects of name and value",
        };
        FormatError::new(self.line, problem, mend)
    }

    /// The error of a text that ends too early.
    fn truncation_error(&mut self, problem: impl Into<String>) -> FormatError {
        self.hit_end = true;
        FormatError {
            line: self.last,
            ..self.error(problem)
        }
    }

    #[inline]
    fn peek(&mut self) -> Result<Option<u8>, FormatError> {
        if self.ahead.is_some() {
            return Ok(self.ahead);
        }
        loop {
            match self.input.fill_buf() {
                Ok(bytes) => return Ok(bytes.first().copied()),
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(FormatError::input(self.line, &error)),
            }
        }
    }

    #[inline]
    fn take_byte(&mut self) -> Result<Option<u8>, FormatError> {
        let Some(next) = self.peek()? else {
            return Ok(None);
        };
        if self.ahead.take().is_none() {
            self.input.consume(1);
        }
        if next == b'\n' {
            self.line += 1;
        } else if !next.is_ascii_whitespace() {
            self.last = self.line;
        }
        Ok(Some(next))
    }

    /// Skips white space, commas, comments and discarded data.
    fn skip(&mut self, depth: usize) -> Result<(), FormatError> {
        while let Some(next) = self.peek()? {
            match next {
                b';' if self.notation == Notation::Edn => {
                    while self.peek()?.is_some_and(|next| next != b'\n') {
                        self.take_byte()?;
                    }
                }
                b'#' if self.notation == Notation::Edn && self.ahead.is_none() => {
                    self.take_byte()?;
                    if self.peek()? != Some(b'_') {
                        self.ahead = Some(b'#');
                        // What stands in `ahead` is taken again, and what follows it is still in the input.
                        return Ok(());
                    }
                    self.take_byte()?;
                    self.expect_datum(depth + 1)?;
                }
                b',' => {
                    self.take_byte()?;
                }
                b':' if self.notation == Notation::Json => {
                    self.take_byte()?;
                }
                next if next.is_ascii_whitespace() => {
                    self.take_byte()?;
                }
                _ => return Ok(()),
            }
        }
        Ok(())
    }

    /// Enters a list or vector, if one comes next; its items are then read one by one with [`EdnReader::next`].
    pub(super) fn enter_sequence(&mut self) -> Result<bool, FormatError> {
        self.skip(0)?;
        let enters = matches!(self.peek()?, Some(b'[' | b'('));
        if enters {
            self.take_byte()?;
        }
        Ok(enters)
    }

    /// Goes to where the next datum begins, and gives its line.
    pub(super) fn skip_to_datum(&mut self) -> Result<u64, FormatError> {
        self.skip(0)?;
        Ok(self.line)
    }

    /// The next datum, or what stands in its place. A closing bracket is consumed.
    pub(super) fn next(&mut self) -> Result<NextItem, FormatError> {
        self.read_datum(0)
    }

    fn read_datum(&mut self, depth: usize) -> Result<NextItem, FormatError> {
        if depth > MAX_DEPTH {
            return Err(self.error(format!("data are nested deeper than {MAX_DEPTH}")));
        }
        self.skip(depth)?;
        let Some(next) = self.peek()? else {
            return Ok(NextItem::End);
        };
        Ok(NextItem::Datum(match next {
            b']' | b')' | b'}' => {
                self.take_byte()?;
                return Ok(NextItem::Close(char::from(next)));
            }
            b'[' => Edn::Items(self.read_items(b']', depth)?),
            b'(' => Edn::Items(self.read_items(b')', depth)?),
            b'{' => self.read_map(depth)?,
            b'"' => self.parse_string()?,
            b'\\' => self.read_character()?,
            b'#' => return self.read_dispatch(depth),
            _ => self.read_atom()?,
        }))
    }

    /// A datum that has to be there.
    fn expect_datum(&mut self, depth: usize) -> Result<Edn, FormatError> {
        match self.read_datum(depth)? {
            NextItem::Datum(datum) => Ok(datum),
            NextItem::Close(close) => Err(self.error(format!("{close:?} where a datum was due"))),
            NextItem::End => Err(self.truncation_error("the text ends where a datum was due")),
        }
    }

    fn read_items(&mut self, close: u8, depth: usize) -> Result<Vec<Edn>, FormatError> {
        self.take_byte()?;
        let mut items = Vec::new();
        while !self.take_closing(close, depth)? {
            items.push(self.expect_datum(depth + 1)?);
        }
        Ok(items)
    }

    /// Whether the closing bracket comes next, which is then consumed.
    fn take_closing(&mut self, close: u8, depth: usize) -> Result<bool, FormatError> {
        self.skip(depth)?;
        match self.peek()? {
            None => {
                Err(self.truncation_error(format!("the text ends before a closing {:?}", char::from(close))))
            }
            Some(next) if next == close => {
                self.take_byte()?;
                Ok(true)
            }
            Some(next @ (b']' | b')' | b'}')) => {
                let (next, close) = (char::from(next), char::from(close));
                Err(self.error(format!("{next:?} where {close:?} was due")))
            }
            Some(_) => Ok(false),
        }
    }

    fn read_map(&mut self, depth: usize) -> Result<Edn, FormatError> {
        self.take_byte()?;
        let mut pairs = Vec::new();
        while !self.take_closing(b'}', depth)? {
            let key = self.expect_datum(depth + 1)?;
            if self.take_closing(b'}', depth)? {
                return Err(self.error("a map has a key without a value"));
            }
            pairs.push((key, self.expect_datum(depth + 1)?));
        }
        Ok(Edn::Map(pairs))
    }

    fn parse_string(&mut self) -> Result<Edn, FormatError> {
        self.take_byte()?;
        self.token.clear();
        loop {
            match self.take_byte()? {
                None => return Err(self.truncation_error("the text ends inside a string")),
                Some(b'"') => break,
                Some(b'\\') => {
                    let Some(escape) = self.take_byte()? else {
                        return Err(self.truncation_error("the text ends inside a string"));
                    };
                    match escape {
                        b'n' => self.token.push(b'\n'),
                        b't' => self.token.push(b'\t'),
                        b'r' => self.token.push(b'\r'),
                        b'b' => self.token.push(8),
                        b'f' => self.token.push(12),
                        b'u' => {
                            let letter = self.parse_unicode_escape()?;
                            self.token
                                .extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
                        }
                        other => self.token.push(other),
                    }
                }
                Some(other) => self.token.push(other),
            }
        }
        Ok(Edn::Text(self.text()?.into()))
    }

    /// The letter of `\u` and four digits; above U+FFFF it takes two such, a surrogate pair.
    fn parse_unicode_escape(&mut self) -> Result<char, FormatError> {
        let first = self.read_digits()?;
        let code = if (0xd800..0xdc00).contains(&first) && self.peek()? == Some(b'\\') {
            self.take_byte()?;
            if self.take_byte()? != Some(b'u') {
                return Err(self.error(format!("\\u{first:04x} is half a character")));
            }
            let low = self.read_digits()?.checked_sub(0xdc00).filter(|low| *low < 0x400);
            let low = low.ok_or_else(|| self.error(format!("\\u{first:04x} is half a character")))?;
            0x10000 + ((first - 0xd800) << 10) + low
        } else {
            first
        };
        char::from_u32(code).ok_or_else(|| self.error(format!("\\u{first:04x} is not a character")))
    }

    fn read_digits(&mut self) -> Result<u32, FormatError> {
        let mut code = 0;
        for _ in 0..4 {
            let digit = match self.peek()? {
                None => return Err(self.truncation_error("the text ends inside a string")),
                Some(byte) => char::from(byte).to_digit(16),
            };
            let digit = digit.ok_or_else(|| self.error("\\u needs four hexadecimal digits"))?;
            self.take_byte()?;
            code = code << 4 | digit;
        }
        Ok(code)
    }

    fn read_character(&mut self) -> Result<Edn, FormatError> {
        self.take_byte()?;
        self.token.clear();
        if let Some(first) = self.take_byte()? {
            self.token.push(first);
        }
        self.rest_of_token()?;
        let name = self.text()?;
        Ok(Edn::Text(
            match name {
                "newline" => "\n",
                "space" => " ",
                "tab" => "\t",
                "return" => "\r",
                _ => name,
            }
            .into(),
        ))
    }

    fn read_dispatch(&mut self, depth: usize) -> Result<NextItem, FormatError> {
        self.take_byte()?;
        if self.peek()? == Some(b'{') {
            return Ok(NextItem::Datum(Edn::Set(self.read_items(b'}', depth)?)));
        }
        if self.peek()? == Some(b'#') {
            // ##Inf, ##-Inf and ##NaN are numbers that have no digits.
            self.token.clear();
            self.token.push(b'#');
            self.rest_of_token()?;
            return Ok(NextItem::Datum(Edn::Symbol(self.intern_name(0)?)));
        }
        // A tag says which type a datum had; the datum is what counts.
        self.token.clear();
        self.rest_of_token()?;
        Ok(NextItem::Datum(self.expect_datum(depth + 1)?))
    }

    /// Adds to the token what belongs to it.
    fn rest_of_token(&mut self) -> Result<(), FormatError> {
        while let Some(next) = self.peek()? {
            if next.is_ascii_whitespace() || b"[](){}\",;".contains(&next) {
                break;
            }
            self.take_byte()?;
            self.token.push(next);
        }
        Ok(())
    }

    fn text(&self) -> Result<&str, FormatError> {
        std::str::from_utf8(&self.token).map_err(|_| FormatError::not_utf8(self.line))
    }

    fn read_atom(&mut self) -> Result<Edn, FormatError> {
        self.token.clear();
        self.rest_of_token()?;
        if self.token.is_empty() {
            // A byte that ends tokens and begins nothing, such as a semicolon in JSON.
            let stray = self.take_byte()?.map(char::from);
            return Err(self.error(format!("{:?} where a datum was due", stray.unwrap_or(' '))));
        }
        let token = self.text()?;
        let digits = token.strip_suffix('N').unwrap_or(token);
        Ok(match token {
            "nil" => Edn::Nil,
            "null" if self.notation == Notation::Json => Edn::Nil,
            "true" => Edn::Bool(true),
            "false" => Edn::Bool(false),
            _ => {
                if token.starts_with(':') {
                    Edn::Keyword(self.intern_name(1)?)
                } else if let Ok(number) = digits.parse() {
                    Edn::Int(number)
                } else if token
                    .trim_start_matches(['-', '+'])
                    .starts_with(|first: char| first.is_ascii_digit())
                {
                    Edn::Number(token.into())
                } else {
                    Edn::Symbol(self.intern_name(0)?)
                }
            }
        })
    }

    /// The one copy of the name that the token holds from there on.
    fn intern_name(&mut self, from: usize) -> Result<Arc<str>, FormatError> {
        let name = &self.text()?[from..];
        if let Some(known) = self.names.get(name) {
            return Ok(Arc::clone(known));
        }
        let name: Arc<str> = name.into();
        self.names.insert(Arc::clone(&name));
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<NextItem, FormatError> {
        EdnReader::new(text.as_bytes(), Notation::Edn).next()
    }

    fn keyword(name: &str) -> Edn {
        Edn::Keyword(name.into())
    }

    #[test]
    fn data_that_histories_hold_are_understood() {
        let int = |values: &[i64]| Edn::Items(values.iter().map(|&value| Edn::Int(value)).collect());
        for (text, expected) in [
            ("nil", Edn::Nil),
            ("-7", Edn::Int(-7)),
            ("12N", Edn::Int(12)),
            ("1.5", Edn::Number("1.5".into())),
            (":f", keyword("f")),
            ("\"a\\n\\\"b\\u0041é\"", Edn::Text("a\n\"bAé".into())),
            ("\\newline", Edn::Text("\n".into())),
            ("\\]", Edn::Text("]".into())),
            ("[1, 2 ; two\n 3]", int(&[1, 2, 3])),
            ("(1 #_ 2 3)", int(&[1, 3])),
            ("#_ #_ 1 2 (3 #_4)", int(&[3])),
            ("#{4}", Edn::Set(vec![Edn::Int(4)])),
            ("##-Inf", Edn::Symbol("##-Inf".into())),
            (
                "#jepsen.history.Op{:a 1}",
                Edn::Map(vec![(keyword("a"), Edn::Int(1))]),
            ),
            (
                "{:a [], :b nil}",
                Edn::Map(vec![(keyword("a"), int(&[])), (keyword("b"), Edn::Nil)]),
            ),
        ] {
            assert_eq!(read(text), Ok(NextItem::Datum(expected)), "{text}");
        }
    }

    #[test]
    fn json_is_read_by_the_same_reader() {
        let text = r#"{"f":"r","value":[["w","x",null],true,-1e3],"e":"\/\ud83e\udd80\u00e9"}"#;
        let texts = |texts: &str| Edn::Text(texts.into());
        let write = Edn::Items(vec![texts("w"), texts("x"), Edn::Nil]);
        let value = Edn::Items(vec![write, Edn::Bool(true), Edn::Number("-1e3".into())]);
        assert_eq!(
            EdnReader::new(text.as_bytes(), Notation::Json).next(),
            Ok(NextItem::Datum(Edn::Map(vec![
                (texts("f"), texts("r")),
                (texts("value"), value),
                (texts("e"), texts("/🦀é")),
            ])))
        );
        for text in ["{\"a\":1;}", "[\"\\ud83e\"]", "[\"\\uzzzz\"]", "[\"\\u12"] {
            assert!(
                EdnReader::new(text.as_bytes(), Notation::Json).next().is_err(),
                "{text}"
            );
        }
    }

    #[test]
    fn malformed_data_are_errors_with_their_line() {
        for (text, line) in [
            ("[1\n2", 2),
            ("{:a}", 1),
            ("\n\"x", 2),
            ("[1 }", 1),
            ("{:a 1 :b}", 1),
            ("[1\n #_]", 2),
        ] {
            assert_eq!(read(text).map_err(|error| error.line), Err(line), "{text}");
        }
        assert!(read(&"[".repeat(10_000)).is_err());
        assert!(read(&"#_".repeat(10_000)).is_err());
        assert!(EdnReader::new(&b"\"\xff\""[..], Notation::Edn).next().is_err());
    }
}
