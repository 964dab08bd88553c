//! Where RESP values end. The `redis` crate's parser is not used because it keeps a whole value in memory.

use crate::flow::{BUFFER_LIMIT, Flow};
use crate::link::{Step, Stop, unreadable};

const MALFORMED: &str = "malformed RESP";

/// A scalar, or the header of an aggregate.
pub(super) struct Token<'a> {
    pub kind: u8,
    /// The part of a scalar that has arrived.
    pub text: &'a [u8],
    pub length: u64,
    pub children: u64,
}

pub(super) fn token(input: &[u8]) -> Step<Token<'_>> {
    let kind = *input.first().ok_or(Stop::Incomplete)?;
    if !b"+-:_,#($!=*~>%|".contains(&kind) {
        return Err(unreadable(input, MALFORMED));
    }
    let end = memchr::memchr(b'\n', input).ok_or(Stop::Incomplete)?;
    let text = input[1..end]
        .strip_suffix(b"\r")
        .ok_or(Stop::Unreadable(MALFORMED))?;
    let mut token = Token {
        kind,
        text,
        length: end as u64 + 1,
        children: 0,
    };
    match kind {
        _ if text == b"-1" => {}
        b'$' | b'!' | b'=' => {
            let (size, rest) = (number(text)?, &input[end + 1..]);
            token.text = &rest[..rest.len().min(size as usize)];
            token.length += size + 2;
        }
        b'*' | b'~' | b'>' => token.children = number(text)?,
        b'%' | b'|' => token.children = 2 * number(text)?,
        _ => {}
    }
    Ok(token)
}

pub(super) fn number(text: &[u8]) -> Step<u64> {
    let number = str::from_utf8(text)
        .ok()
        .and_then(|text| text.parse::<u32>().ok());
    number.map(u64::from).ok_or(Stop::Unreadable(MALFORMED))
}

/// The first `count` elements of an aggregate, or those that fit in the buffer.
pub(super) fn elements(input: &[u8], count: u64) -> Step<Vec<&[u8]>> {
    let head = token(input)?;
    let mut offset = head.length as usize;
    let mut elements = Vec::new();
    for _ in 0..count.min(head.children) {
        match token(&input[offset..]) {
            Ok(element) if element.length <= (input.len() - offset) as u64 => {
                elements.push(element.text);
                offset += element.length as usize;
            }
            Ok(_) | Err(Stop::Incomplete) if input.len() >= BUFFER_LIMIT => break,
            Ok(_) => return Err(Stop::Incomplete),
            Err(stop) => return Err(stop),
        }
    }
    Ok(elements)
}

/// The start of a command.
pub(super) struct Command<'a> {
    /// The first words, which are enough to find a key.
    pub words: Vec<&'a [u8]>,
    pub word_count: u64,
    /// The length of the first line.
    pub length: u64,
    /// The number of values after that line.
    pub children: u64,
}

pub(super) fn command(input: &[u8]) -> Step<Command<'_>> {
    let first = *input.first().ok_or(Stop::Incomplete)?;
    if first == b'*' {
        let Token { length, children, .. } = token(input)?;
        return Ok(Command {
            words: elements(input, 12)?,
            word_count: children,
            length,
            children,
        });
    }
    if !first.is_ascii_alphabetic() && !first.is_ascii_whitespace() {
        return Err(unreadable(input, MALFORMED));
    }
    let line = &input[..=memchr::memchr(b'\n', input).ok_or(Stop::Incomplete)?];
    if line.iter().any(|c| b"\"'\0\x0b\x0c".contains(c)) {
        return Err(Stop::Unreadable("an inline Redis command with quotes"));
    }
    let words: Vec<_> = line
        .split(u8::is_ascii_whitespace)
        .filter(|word| !word.is_empty())
        .collect();
    Ok(Command {
        word_count: words.len() as u64,
        words,
        length: line.len() as u64,
        children: 0,
    })
}

/// Consumes a token inside an aggregate that lacks `missing` values, and returns how many it lacks then.
pub(super) fn advance(flow: &mut Flow, missing: u64) -> Step<u64> {
    let Token {
        kind,
        length,
        children,
        ..
    } = token(&flow.input)?;
    flow.consume(length);
    // Attributes and pushes are not elements.
    Ok(missing.saturating_add(children) - u64::from(!b"|>".contains(&kind)))
}
