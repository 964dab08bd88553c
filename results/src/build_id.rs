//! Identifies a build by its files.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;

use sha2::{Digest, Sha256};

/// The first twelve digits of the SHA-256 of these files together. `None` if there are none, or one cannot be read.
pub fn build_id(files: &[PathBuf]) -> Option<String> {
    files.first()?;
    let (mut hash, mut block) = (Sha256::new(), vec![0; 1 << 16]);
    for path in files {
        let mut file = File::open(path).ok()?;
        while let length @ 1.. = file.read(&mut block).ok()? {
            hash.update(&block[..length]);
        }
    }
    Some(format!("{:.12x}", hash.finalize()))
}
