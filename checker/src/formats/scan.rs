//! A quick scanner for JSON and EDN alike, for as much of them as transactions need.

use super::record::whole_float;
use crate::history::Value;

/// Why scanning stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ScanError {
    /// The text ends too early.
    Short,
    /// Something else was due.
    Odd(String),
}

/// A datum that is no collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scalar<'a> {
    Nil,
    Bool(bool),
    Int(i64),
    /// A text, keyword or symbol, or a number that is no 64-bit integer; what was escaped still is.
    Text(&'a [u8]),
}

impl<'a> Scalar<'a> {
    pub(super) fn text(self) -> Option<&'a [u8]> {
        match self {
            Scalar::Text(text) => Some(text),
            _ => None,
        }
    }

    #[inline]
    pub(super) fn value(self) -> Value {
        match self {
            Scalar::Nil => Value::Nil,
            Scalar::Bool(truth) => Value::Bool(truth),
            Scalar::Int(number) => Value::Int(number),
            Scalar::Text(text) => {
                let plain = String::from_utf8_lossy(text);
                if text.contains(&b'\\')
                    && let Ok(unescaped) = serde_json::from_str::<String>(&format!("\"{plain}\""))
                {
                    return Value::Text(unescaped.into());
                }
                Value::Text(plain.into())
            }
        }
    }
}

/// Goes through a text once.
#[derive(Clone)]
pub(super) struct Scanner<'a> {
    text: &'a [u8],
    at: usize,
}

/// Bytes that end a name or a number.
const fn is_delimiter(byte: u8) -> bool {
    matches!(
        byte,
        b' ' | b'\t' | b'\r' | b'\n' | b',' | b':' | b'[' | b']' | b'{' | b'}' | b'(' | b')' | b'"' | b';'
    )
}

/// The change in depth that each byte makes outside of quotes. Brackets come too irregularly for a branch to be predicted.
const NESTING: [i8; 256] = {
    let mut table = [0; 256];
    (table[b'[' as usize], table[b'(' as usize], table[b'{' as usize]) = (1, 1, 1);
    (table[b']' as usize], table[b')' as usize], table[b'}' as usize]) = (-1, -1, -1);
    table
};

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a [u8]) -> Self {
        Scanner { text, at: 0 }
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    pub(super) fn slice(&self, range: std::ops::Range<usize>) -> &'a [u8] {
        &self.text[range]
    }

    /// Skips this text if it stands right here, and a datum ends with it.
    #[inline(always)]
    pub(super) fn skip_data(&mut self, known: &[u8]) -> bool {
        let found = matches!(
            self.text[self.at..].strip_prefix(known),
            Some([b',' | b' ' | b']', ..])
        );
        self.at += if found { known.len() } else { 0 };
        found
    }

    /// The next byte that is neither white space nor a comma nor in a comment.
    #[inline(always)]
    fn peek(&mut self) -> Option<u8> {
        self.at += usize::from(*self.text.get(self.at)? == b',');
        match *self.text.get(self.at)? {
            ..=b' ' | b',' | b';' | b'#' => self.skip_space(),
            byte => Some(byte),
        }
    }

    fn skip_space(&mut self) -> Option<u8> {
        loop {
            let byte = *self.text.get(self.at)?;
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | b',' => self.at += 1,
                b';' => {
                    self.at += self.text[self.at..]
                        .iter()
                        .take_while(|byte| **byte != b'\n')
                        .count()
                }
                // A tag such as #jepsen.history.Op says nothing.
                b'#' if self.text.get(self.at + 1).is_some_and(u8::is_ascii_alphabetic) => {
                    self.at += self.text[self.at..]
                        .iter()
                        .take_while(|byte| !is_delimiter(**byte))
                        .count();
                }
                other => return Some(other),
            }
        }
    }

    /// Goes into the next map, past the brackets of a vector around all of them. False at the end.
    pub(super) fn next_map(&mut self) -> Result<bool, ScanError> {
        loop {
            match self.peek() {
                None => return Ok(false),
                Some(b'{') => {
                    self.at += 1;
                    return Ok(true);
                }
                Some(b'[' | b']' | b'(' | b')') => self.at += 1,
                Some(_) => return Err(ScanError::Odd("an event must be a map".to_owned())),
            }
        }
    }

    /// The next name in a map; none at its end. What follows is its datum.
    #[inline(always)]
    pub(super) fn next_name(&mut self) -> Result<Option<&'a [u8]>, ScanError> {
        if self.peek().ok_or(ScanError::Short)? == b'}' {
            self.at += 1;
            return Ok(None);
        }
        // Comparing with the usual names takes a word at a time, and scanning a byte.
        macro_rules! take_usual {
            ($($name:literal),*) => {$(
                if self.text[self.at..].starts_with(concat!('"', $name, "\":").as_bytes()) {
                    self.at += $name.len() + 3;
                    return Ok(Some($name.as_bytes()));
                }
            )*};
        }
        take_usual!("index", "type", "f", "process", "time", "value");
        let quoted = self.text[self.at] == b'"';
        let Scalar::Text(name) = self.read_scalar()? else {
            return Err(ScanError::Odd(
                "an event must be a map of names and values".to_owned(),
            ));
        };
        if quoted && self.peek() == Some(b':') {
            self.at += 1;
        }
        Ok(Some(name))
    }

    /// Enters a collection, if one comes next; gives its bracket.
    #[inline]
    pub(super) fn open(&mut self) -> Option<u8> {
        let next = self.peek().filter(|next| matches!(next, b'[' | b'(' | b'{'))?;
        self.at += 1;
        Some(next)
    }

    /// Leaves a collection, if it ends here, or if the text does.
    #[inline]
    pub(super) fn close(&mut self) -> bool {
        match self.peek() {
            Some(b']' | b')' | b'}') => {
                self.at += 1;
                true
            }
            Some(_) => false,
            None => true,
        }
    }

    /// The next datum, which must be no collection.
    #[inline(always)]
    pub(super) fn read_scalar(&mut self) -> Result<Scalar<'a>, ScanError> {
        match self.peek() {
            None => Err(ScanError::Short),
            Some(b'"') => self.read_quoted(),
            Some(first) => match self.read_natural() {
                Some(number) => Ok(Scalar::Int(number)),
                None => self.scan_word(first),
            },
        }
    }

    /// Takes a number of up to 18 digits that stands right here, with the comma or space behind it.
    #[inline(always)]
    fn read_natural(&mut self) -> Option<i64> {
        let mut number = 0i64;
        for (length, &byte) in self.text[self.at..].iter().enumerate() {
            if !byte.is_ascii_digit() {
                let separated = matches!(byte, b',' | b' ');
                if !(1..19).contains(&length) || !(separated || is_delimiter(byte)) {
                    return None;
                }
                self.at += length + usize::from(separated);
                return Some(number);
            }
            number = number.wrapping_mul(10).wrapping_add(i64::from(byte - b'0'));
        }
        None
    }

    #[inline(always)]
    fn read_quoted(&mut self) -> Result<Scalar<'a>, ScanError> {
        let rest = &self.text[self.at..];
        let mut end = 1;
        loop {
            match rest.get(end) {
                None => return Err(ScanError::Short),
                Some(b'"') => break,
                Some(b'\\') => end += 2,
                Some(_) => end += 1,
            }
        }
        self.at += end + 1;
        Ok(Scalar::Text(&rest[1..end]))
    }

    fn scan_word(&mut self, first: u8) -> Result<Scalar<'a>, ScanError> {
        let rest = &self.text[self.at..];
        let keyword = usize::from(first == b':');
        let length = rest[keyword..]
            .iter()
            .take_while(|byte| !is_delimiter(**byte))
            .count();
        if length == 0 {
            return Err(ScanError::Odd(format!(
                "{:?} where a value was due",
                char::from(first)
            )));
        }
        self.at += keyword + length;
        let word = &rest[keyword..keyword + length];
        Ok(match word {
            _ if keyword == 1 => Scalar::Text(word),
            b"nil" | b"null" => Scalar::Nil,
            b"true" => Scalar::Bool(true),
            b"false" => Scalar::Bool(false),
            word => match std::str::from_utf8(word).ok().and_then(|word| {
                word.trim_end_matches('N')
                    .parse()
                    .ok()
                    .or_else(|| whole_float(word).filter(|_| word.contains(['.', 'e', 'E'])))
            }) {
                Some(number) => Scalar::Int(number),
                None => Scalar::Text(word),
            },
        })
    }

    /// Takes a list that is the last field of the last JSON object, as the value of an event mostly is. Without another colon
    /// no field can follow, so counting brackets is enough, which takes many bytes at a time.
    fn last_list(&mut self) -> Option<&'a [u8]> {
        let (before, rest) = self.text.split_at(self.at);
        let list = rest.trim_ascii_end().strip_suffix(b"}")?;
        if !before.trim_ascii_end().ends_with(b":")
            || !list.ends_with(b"]")
            || memchr::memchr(b':', list).is_some()
        {
            return None;
        }
        let nest = |depth: u8, &byte: &u8| {
            depth
                .wrapping_add(u8::from(byte == b'['))
                .wrapping_sub(u8::from(byte == b']'))
        };
        (list.iter().fold(0, nest) == 0).then(|| {
            self.at += list.len();
            list
        })
    }

    /// The text of the next datum, whatever it is.
    pub(super) fn read_datum(&mut self) -> Result<&'a [u8], ScanError> {
        let first = self.peek().ok_or(ScanError::Short)?;
        let from = self.at;
        if !matches!(first, b'[' | b'(' | b'{') {
            self.read_scalar()?;
            return Ok(&self.text[from..self.at]);
        }
        if let Some(list) = self.last_list() {
            return Ok(list);
        }
        let mut depth = 0isize;
        let mut quoted = false;
        let mut bytes = self.text[from..].iter();
        while let Some(&byte) = bytes.next() {
            quoted ^= byte == b'"';
            depth += isize::from(NESTING[usize::from(byte)]) * isize::from(!quoted);
            if depth == 0 {
                self.at = self.text.len() - bytes.len();
                return Ok(&self.text[from..self.at]);
            }
            if byte == b'\\' {
                bytes.next();
            }
        }
        Err(ScanError::Short)
    }
}
