//! Reads the function table of a Go program, which stripping keeps. Go's `debug/gosym` package documents its four layouts.

use memchr::memmem;

use super::TRAP;

/// The bytes of the table's header that follow its version: the rest of the magic number, and the sizes for x86-64.
const HEADER: &[u8] = b"\xff\xff\xff\0\0\x01\x08";

/// The end of the marker before the build information, and its first key.
const MAIN_PACKAGE: &[u8] = b"\xe6\xd6\x18\xe6path\t";

/// The smallest alignment of functions in any version.
const ALIGNMENT: usize = 16;

/// The runtime alone has more functions.
const MIN_FUNCTIONS: usize = 500;

/// The names of the functions, by their offsets in `text`. `sections` are searched for the table.
pub(super) fn functions<'a>(sections: &[&'a [u8]], text: &[u8]) -> Option<Vec<(usize, &'a [u8])>> {
    let mut tables = sections.iter().flat_map(|section| {
        memmem::find_iter(section, HEADER).filter_map(|at| parse(&section[at.checked_sub(1)?..]))
    });
    tables.find_map(|functions| {
        let start = locate(&functions, text)?;
        Some(
            functions
                .into_iter()
                .map(|(offset, name)| (start + offset, name))
                .collect(),
        )
    })
}

/// The import path of the main package, if the program records it.
pub(super) fn main_package(file: &[u8]) -> Option<&str> {
    let rest = &file[memmem::find(file, MAIN_PACKAGE)? + MAIN_PACKAGE.len()..];
    std::str::from_utf8(&rest[..memchr::memchr(b'\n', rest)?]).ok()
}

/// The functions, by their distance from the first.
fn parse(table: &[u8]) -> Option<Vec<(usize, &[u8])>> {
    let number = |at: usize, size: usize| {
        let mut bytes = [0; 8];
        bytes[..size].copy_from_slice(table.get(at..)?.get(..size)?);
        // The limit keeps sums from overflowing.
        Some(usize::from_le_bytes(bytes)).filter(|number| *number < 1 << 48)
    };
    let word = |index: usize| number(8 + 8 * index, 8);
    let (names, rows, records, size) = match table.first()? {
        // Go 1.2 to 1.15, 1.16 and 1.17, and later.
        0xfb => (0, 16, 0, 8),
        0xfa => (word(2)?, word(6)?, word(6)?, 8),
        0xf0 | 0xf1 => (word(3)?, word(7)?, word(7)?, 4),
        _ => return None,
    };
    let first = number(rows, size)?;
    let function = |index: usize| {
        let row = rows + 2 * size * index;
        let (entry, record) = (number(row, size)?, records + number(row + size, size)?);
        let name = table.get(names + number(record + size, 4)?..)?;
        let name = &name[..memchr::memchr(0, name)?];
        (number(record, size)? == entry).then_some((entry.checked_sub(first)?, name))
    };
    let functions: Vec<_> = (0..word(0)?).map(function).collect::<Option<_>>()?;
    let is_plausible = functions.len() >= MIN_FUNCTIONS
        && functions.is_sorted_by_key(|(offset, _)| *offset)
        && functions[functions.len() - 1].0 >= functions.len() * ALIGNMENT;
    is_plausible.then_some(functions)
}

/// The offset of the first function. Some tables omit it, and C code may come first. The linker pads functions with traps, so
/// only at the right offset do nearly all entries follow the end of some padding.
fn locate(functions: &[(usize, &[u8])], text: &[u8]) -> Option<usize> {
    let fits = |start: usize, step: usize| {
        let sample = functions.iter().step_by(step).map(|(offset, _)| start + offset);
        let tolerated = sample.len() / 4;
        let mut misses = sample.filter(|&at| at == 0 || text[at - 1] != TRAP || text[at] == TRAP);
        misses.nth(tolerated).is_none()
    };
    let room = text.len().checked_sub(functions.last()?.0)?;
    (0..room)
        .step_by(ALIGNMENT)
        .find(|start| fits(*start, functions.len() / 100) && fits(*start, 1))
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    /// Returns a Go 1.20 function table with no text start address, the code after `prefix` other bytes, and the
    /// entry offsets.
    fn program(seed: u64, prefix: usize) -> (Vec<u8>, Vec<u8>, Vec<usize>) {
        let rng = &mut perjury_nemesis::stream(seed, "go");
        let (mut text, mut entries) = (vec![0x90; prefix], Vec::new());
        for _ in 0..MIN_FUNCTIONS {
            entries.push(text.len());
            text.resize(text.len() + rng.random_range(1..300), 0x90);
            text.resize(text.len().next_multiple_of(32), TRAP);
        }
        let mut table = [&[0xf1], HEADER].concat();
        table.extend(
            [MIN_FUNCTIONS, 0, 0, 72, 0, 0, 0, 80]
                .map(usize::to_le_bytes)
                .as_flattened(),
        );
        table.extend(b"main.f\0\0");
        let offsets = entries.iter().map(|entry| entry - prefix);
        let rows = offsets
            .clone()
            .zip(MIN_FUNCTIONS..)
            .flat_map(|(offset, record)| [offset, 8 * record]);
        let numbers = rows.chain(offsets.flat_map(|offset| [offset, 0]));
        table.extend(numbers.flat_map(|number| (number as u32).to_le_bytes()));
        (table, text, entries)
    }

    #[test]
    fn entries_are_found_behind_other_code_and_never_in_another_program() {
        for seed in 0..10 {
            let (table, text, entries) = program(seed, 320 * seed as usize);
            let expected = entries.iter().map(|entry| (*entry, &b"main.f"[..])).collect();
            assert_eq!(functions(&[&table], &text), Some(expected));
            assert_eq!(functions(&[&table], &program(seed + 100, 9600).1), None);
        }
    }

    #[test]
    fn a_damaged_table_never_yields_an_address_inside_a_function() {
        let (table, text, entries) = program(1, 64);
        let rng = &mut perjury_nemesis::stream(1, "damage");
        for round in 0..300 {
            let mut damaged = table.clone();
            damaged[rng.random_range(0..[100, table.len()][round % 2])] = rng.random();
            let found = functions(&[&damaged], &text).unwrap_or_default();
            assert!(
                found
                    .iter()
                    .all(|(entry, _)| entries.binary_search(entry).is_ok())
            );
            assert_eq!(
                functions(&[&table[..rng.random_range(0..table.len())]], &text),
                None
            );
        }
    }
}
