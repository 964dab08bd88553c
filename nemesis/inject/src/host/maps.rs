//! Reads the memory mappings of a process.

use std::io;
use std::ops::Range;

/// One line of `/proc/ID/maps`.
#[derive(Debug, PartialEq, Eq)]
pub struct Region<'a> {
    /// Where it is in the process.
    pub addresses: Range<u64>,
    /// Such as `rw-s`. The last letter is for shared or private.
    pub permissions: &'a str,
    /// Where it begins in its file.
    pub offset: u64,
    /// The file's inode, or 0.
    pub inode: u64,
    /// The file's path, a name such as `[vdso]`, or nothing.
    pub path: &'a str,
}

impl<'a> Region<'a> {
    /// Parses `START-END PERMISSIONS OFFSET DEVICE INODE PATH`.
    pub fn parse(line: &'a str) -> Option<Self> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        Some(Region {
            addresses: hex(start)?..hex(end)?,
            permissions: fields.next()?,
            offset: hex(fields.next()?)?,
            inode: fields.nth(1)?.parse().ok()?,
            path: fields.next().unwrap_or_default().trim_start(),
        })
    }
}

/// The text of the mappings. `process` is a directory in `/proc`.
///
/// # Errors
/// If the process has exited, or this user may not inspect it.
pub fn read(process: impl AsRef<std::path::Path>) -> io::Result<String> {
    let bytes = std::fs::read(process.as_ref().join("maps"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The regions in that text.
pub fn regions(maps: &str) -> impl Iterator<Item = Region<'_>> {
    maps.lines().filter_map(Region::parse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_be_absent_or_have_spaces() {
        let all = Vec::from_iter(regions(
            "10-2f rw-s 0a fe:00 12     /a b (deleted)\n30-40 ---p 00 00:00 0",
        ));
        let file = Region {
            addresses: 16..47,
            permissions: "rw-s",
            offset: 10,
            inode: 12,
            path: "/a b (deleted)",
        };
        assert_eq!((&all[0], all[1].path), (&file, ""));
    }
}
