//! The functions of an executable or a shared library.

use std::collections::BTreeMap;

use gimli::{BaseAddresses, CieOrFde, EhFrame, LittleEndian, UnwindSection as _};
use object::{Architecture, Object as _, ObjectSection as _, ObjectSymbol as _, SymbolKind};

use super::{TRAP, go, origin};
use crate::host::failpoints::{Class, Point};

/// How many bytes of a function are compared with the file before a breakpoint is set.
pub(super) const VERIFIED_BYTES: usize = 16;

/// A function with a longer name, usually a template, goes by its offset.
const MAX_NAME_BYTES: usize = 300;

#[derive(Debug)]
pub(super) struct Function {
    /// The position of its entry in the file.
    pub offset: u64,
    pub code: [u8; VERIFIED_BYTES],
    /// Empty if it is stripped.
    symbol: String,
}

#[derive(Debug, Default)]
pub(super) struct Image {
    file_name: String,
    is_executable: bool,
    /// For a Go program, its main package; empty if that is unknown.
    go_main: Option<String>,
    /// Sorted by offset.
    pub functions: Vec<Function>,
}

impl Image {
    /// `None` unless it is an ELF file for x86-64 whose functions can be found.
    pub fn parse(file_name: &str, bytes: &[u8], is_executable: bool) -> Option<Self> {
        let file = object::File::parse(bytes)
            .ok()
            .filter(|file| file.architecture() == Architecture::X86_64)?;
        let text = file.section_by_name(".text")?;
        let (code, (start, _)) = (text.data().ok()?, text.file_range()?);
        let go_main = file
            .section_by_name(".noptrdata")
            .map(|_| go::main_package(bytes).unwrap_or_default());
        let entries = match go_main {
            Some(_) => {
                let names = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro", ".rodata"].into_iter();
                let sections: Vec<_> = names
                    .filter_map(|name| file.section_by_name(name)?.data().ok())
                    .collect();
                go::functions(&sections, code)?
            }
            None => native_functions(&file, text.address()),
        };
        let function = |(at, symbol): (usize, &[u8])| {
            let (code, symbol) = (
                *code.get(at..)?.first_chunk()?,
                std::str::from_utf8(symbol).unwrap_or_default(),
            );
            (code[0] != TRAP && go_main.is_none_or(|main| origin::is_go_candidate(symbol, main))).then(|| {
                Function {
                    offset: start + at as u64,
                    code,
                    symbol: symbol.to_owned(),
                }
            })
        };
        Some(Image {
            file_name: file_name.to_owned(),
            is_executable,
            go_main: go_main.map(str::to_owned),
            functions: entries.into_iter().filter_map(function).collect(),
        })
    }

    /// The failpoint at a function; `None` if it belongs to the language's runtime.
    pub fn point(&self, index: usize) -> Option<Point> {
        let Function { offset, symbol, .. } = &self.functions[index];
        let name = demangle(symbol);
        let origin = match &self.go_main {
            Some(main) => origin::of_go(&name, main),
            None => origin::of_native(&name, self.is_executable)?,
        };
        // Without its version, a library has the same name in the next release.
        let file = self.file_name.split_inclusive(".so").next().unwrap_or_default();
        let name = match name.len() {
            1..MAX_NAME_BYTES if self.is_executable => name,
            1..MAX_NAME_BYTES => format!("{file}:{name}"),
            _ => format!("{file}+{offset:#x}"),
        };
        Some(Point {
            name: name.replace(char::is_control, "?"),
            class: Class::Function(origin),
        })
    }
}

/// The functions in the unwind table, which stripping keeps, and in the symbol tables, by their offsets in `.text`.
fn native_functions<'a>(file: &object::File<'a>, text_address: u64) -> Vec<(usize, &'a [u8])> {
    let mut functions = BTreeMap::<u64, &[u8]>::new();
    if let Some(section) = file.section_by_name(".eh_frame") {
        let table = EhFrame::new(section.data().unwrap_or_default(), LittleEndian);
        let bases = BaseAddresses::default()
            .set_eh_frame(section.address())
            .set_text(text_address);
        let mut entries = table.entries(&bases);
        while let Ok(Some(entry)) = entries.next() {
            if let CieOrFde::Fde(partial) = entry
                && let Ok(entry) = partial.parse(EhFrame::cie_from_offset)
                // Its entry begins one byte early, inside another instruction.
                && !entry.is_signal_trampoline()
                && entry.len() > 0
            {
                functions.insert(entry.initial_address(), b"");
            }
        }
    }
    for symbol in file.symbols().chain(file.dynamic_symbols()) {
        if symbol.kind() == SymbolKind::Text && symbol.is_definition() && symbol.size() > 0 {
            functions.insert(symbol.address(), symbol.name_bytes().unwrap_or_default());
        }
    }
    let in_text = functions.range(text_address..);
    in_text
        .map(|(address, name)| ((address - text_address) as usize, *name))
        .collect()
}

fn demangle(symbol: &str) -> String {
    if let Ok(name) = rustc_demangle::try_demangle(symbol) {
        return format!("{name:#}");
    }
    let options = cpp_demangle::DemangleOptions::new().no_params().no_return_type();
    // Without that prefix, a short C name such as `f` would parse as a type.
    let parsed = symbol
        .starts_with("_Z")
        .then(|| cpp_demangle::Symbol::new(symbol).ok());
    let name = parsed
        .flatten()
        .and_then(|parsed| parsed.demangle_with_options(&options).ok());
    name.unwrap_or_else(|| symbol.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_demangled_without_hashes_and_parameters() {
        assert_eq!(demangle("_ZN2kv3wal4sync17h0123456789abcdefE"), "kv::wal::sync");
        assert_eq!(demangle("_ZN2kv3Log6appendEPKcm"), "kv::Log::append");
        assert_eq!(demangle("f"), "f");
    }
}
