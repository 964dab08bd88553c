//! Fuzzes the parser of this format.
#![no_main]

#[path = "../judge.rs"]
mod judge;

use perjury_checker::formats::FileFormat;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    judge::judge(bytes, Some(FileFormat::Csv));
});
