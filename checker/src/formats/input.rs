//! The bytes of a file as text in UTF-8, and which format they have.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;

use super::{FileFormat, FormatError, RawHistory};

/// How much of an input is looked at to tell its format, in bytes.
const HEAD_BYTES: usize = 1 << 16;

/// The mark that some editors put at the beginning of UTF-8.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The first bytes of a gzip file.
pub(super) const GZIP: &[u8] = &[0x1f, 0x8b];

/// The first bytes of Jepsen's own files.
pub(super) const JEPSEN: &[u8] = b"JEPSEN";

/// Reads in the format that is given, or else the one that the beginning shows.
pub(super) fn read(
    mut input: impl BufRead,
    format: Option<FileFormat>,
) -> Result<(FileFormat, RawHistory), FormatError> {
    let head = head_of(&mut input)?;
    let Some(encoding) = detect_utf16(&head) else {
        return decode_to_utf8(head, input, format);
    };
    let text = DecodeReaderBytesBuilder::new()
        .encoding(Some(encoding))
        .build(io::Cursor::new(head).chain(input));
    let mut text = BufReader::new(text);
    let head = head_of(&mut text)?;
    decode_to_utf8(head, text, format)
}

fn decode_to_utf8(
    head: Vec<u8>,
    rest: impl BufRead,
    format: Option<FileFormat>,
) -> Result<(FileFormat, RawHistory), FormatError> {
    let start = if head.starts_with(BYTE_ORDER_MARK) {
        BYTE_ORDER_MARK.len()
    } else {
        0
    };
    let binary = head.starts_with(JEPSEN) && head.contains(&0);
    let shown = String::from_utf8_lossy(&head[start..]);
    let shown = match shown.contains('\n') {
        true => shown,
        false => shown.replace('\r', "\n").into(),
    };
    let format = match format.or_else(|| FileFormat::detect(&shown)) {
        Some(format) if !binary => format,
        _ => return Err(FormatError::undetected_format(&head[start..])),
    };
    let returns = !head.contains(&b'\n') && head.contains(&b'\r');
    let mut text = io::Cursor::new(head);
    text.set_position(start as u64);
    let text = text.chain(rest);
    let raw = match returns {
        true => format.read_raw(BufReader::new(CarriageReturnReader(text))),
        false => format.read_raw(text),
    };
    Ok((format, raw?))
}

/// A text whose lines end with a carriage return alone, as those of old Macs and of some spreadsheets do.
struct CarriageReturnReader<R>(R);

impl<R: Read> Read for CarriageReturnReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        for byte in buffer[..count].iter_mut().filter(|byte| **byte == b'\r') {
            *byte = b'\n';
        }
        Ok(count)
    }
}

fn head_of(input: &mut impl BufRead) -> Result<Vec<u8>, FormatError> {
    let mut head = Vec::new();
    input
        .take(HEAD_BYTES as u64)
        .read_to_end(&mut head)
        .map_err(|error| FormatError::input(1, &error))?;
    Ok(head)
}

/// The encoding of a text in UTF-16, by its mark or, since all that a history begins with is ASCII, by its zeros.
fn detect_utf16(head: &[u8]) -> Option<&'static encoding_rs::Encoding> {
    match head {
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, ..] => Some(encoding_rs::UTF_16LE),
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, ..] => Some(encoding_rs::UTF_16BE),
        _ => None,
    }
}
