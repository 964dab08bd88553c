//! Identifies a build by its files.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use xxhash_rust::xxh64::Xxh64;

/// Twelve digits of a hash of these files together. `None` if there are none, or one cannot be read.
pub fn build_id(files: &[PathBuf]) -> Option<String> {
    files.first()?;
    // Every run hashes its programs, and SHA-256 takes seconds for a large one.
    let (mut hash, mut block) = (Xxh64::new(0), vec![0; 1 << 16]);
    for path in files {
        let mut file = File::open(path).ok()?;
        while let length @ 1.. = file.read(&mut block).ok()? {
            hash.update(&block[..length]);
        }
    }
    Some(format!("{:012x}", hash.digest() >> 16))
}
