//! Reads the output that a supervised program has printed but not flushed, which a kill would discard.
//!
//! A terminal would prevent the buffering, but many loggers write another format to one. `stdbuf` preloads a library, which static
//! programs ignore and AddressSanitizer rejects. Reading glibc's buffers through `/proc` changes nothing for the program.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use super::{maps, processes};

/// The interpreters that have buffers of their own, each with the environment variable that turns them off, if there is one.
const INTERPRETERS: [(&str, Option<&str>); 4] = [
    ("python", Some(PYTHON_UNBUFFERED)),
    ("pypy", Some(PYTHON_UNBUFFERED)),
    ("perl", Some(PERL_UNBUFFERED)),
    ("ruby", None),
];
const PYTHON_UNBUFFERED: &str = "PYTHONUNBUFFERED=1";
const PERL_UNBUFFERED: &str = "PERL5OPT=-M5;$|=1";

/// A process that waits for its simulated disk can block readers of its memory.
const TIME_LIMIT: Duration = Duration::from_secs(2);

/// The size of the largest data segment or buffer that is read.
const MAX_BYTES: u64 = 16 << 20;

/// The layout of glibc's `FILE` on 64-bit little-endian machines, which is a part of its ABI.
const FILE_MAGIC: [u8; 2] = [0xAD, 0xFB];
const MAGIC_OFFSET: usize = 2;
const WRITE_BASE_OFFSET: usize = 32;
const WRITE_POINTER_OFFSET: usize = 40;
const DESCRIPTOR_OFFSET: usize = 112;

/// Begins the data of a Go program, which does not buffer its output.
const GO_MAGIC: &[u8] = b"\xff Go buildinf:";

/// The arguments for `env` that turn off the buffers of interpreters.
pub fn unbuffering_variables() -> [String; 2] {
    let perl = match std::env::var("PERL5OPT") {
        Ok(options) => format!("{PERL_UNBUFFERED} {options}"),
        Err(_) => PERL_UNBUFFERED.to_owned(),
    };
    [PYTHON_UNBUFFERED.to_owned(), perl]
}

/// The unflushed output of a program and its descendants.
#[derive(Debug, Default)]
pub struct Unflushed {
    /// The content of each buffer that is not empty.
    pub buffers: Vec<Vec<u8>>,
    /// Whether every process could be read, has a known runtime, and writes its output to no other file.
    pub is_complete: bool,
}

impl Unflushed {
    /// Reads the processes below a local supervisor. Returns `None` if there are none.
    pub fn read(supervisor: u32) -> Option<Self> {
        let (sender, result) = mpsc::channel();
        std::thread::spawn(move || drop(sender.send(Self::read_all(supervisor))));
        match result.recv_timeout(TIME_LIMIT) {
            Ok(Ok(unflushed)) => unflushed,
            _ => Some(Self::default()),
        }
    }

    /// Appends the buffers to the program's log.
    ///
    /// # Errors
    /// If the log cannot be written.
    pub fn write_to_log(&self, supervisor: u32) -> io::Result<()> {
        for buffer in &self.buffers {
            let lines = [buffer.strip_suffix(b"\n").unwrap_or(buffer), b"\n"].concat();
            OpenOptions::new()
                .append(true)
                .open(log_of(supervisor))?
                .write_all(&lines)?;
        }
        Ok(())
    }

    fn read_all(supervisor: u32) -> io::Result<Option<Self>> {
        let log = fs::metadata(log_of(supervisor))?;
        let processes = processes::list_descendants(supervisor)?;
        let mut unflushed = Unflushed {
            buffers: Vec::new(),
            is_complete: true,
        };
        for process in &processes {
            let folder = PathBuf::from(format!("/proc/{process}"));
            // Unlike its memory, the command line of any running process is readable.
            let has_ended = |_| fs::read(folder.join("cmdline")).unwrap_or_default().is_empty();
            unflushed.is_complete &= unflushed.add(&folder, &log).unwrap_or_else(has_ended);
        }
        Ok((!processes.is_empty()).then_some(unflushed))
    }

    /// Adds the buffers of one process, and returns whether they are all the output that its log lacks.
    fn add(&mut self, process: &Path, log: &fs::Metadata) -> io::Result<bool> {
        let (memory, program) = (
            File::open(process.join("mem"))?,
            fs::read_link(process.join("exe"))?,
        );
        let maps = maps::read(process)?;
        // It is still being loaded.
        if maps.contains("/ld-linux") && !has_libc(&maps) {
            return Ok(true);
        }
        let data = data_segments(&maps, &program.to_string_lossy(), &memory)?;
        let streams: Vec<_> = data.iter().flat_map(|data| streams_in(data)).collect();
        let is_go = || {
            data.iter()
                .any(|data| memchr::memmem::find(data, GO_MAGIC).is_some())
        };
        let mut is_complete = (!streams.is_empty() || is_go()) && !has_own_buffers(process, &program)?;
        // Output that goes to /dev/null cannot be checked.
        let mut discarded = 0;
        for descriptor in [1, 2] {
            let Ok(target) = fs::metadata(process.join(format!("fd/{descriptor}"))) else {
                continue;
            };
            let is_log = (target.dev(), target.ino()) == (log.dev(), log.ino());
            is_complete &= is_log || !target.is_file();
            discarded += u8::from(target.file_type().is_char_device());
            for stream in streams
                .iter()
                .filter(|stream| stream.descriptor == descriptor && stream.start < stream.end)
            {
                // A pipe may lead to the log, as with `tee`.
                is_complete &= is_log || !target.file_type().is_fifo();
                let buffer = read_memory(&memory, stream.start, stream.end)?;
                // A forked process has a copy of its parent's buffer.
                if is_log && !self.buffers.contains(&buffer) {
                    self.buffers.push(buffer);
                }
            }
        }
        Ok(is_complete && discarded < 2)
    }
}

fn log_of(supervisor: u32) -> String {
    format!("/proc/{supervisor}/fd/2")
}

fn read_memory(memory: &File, start: u64, end: u64) -> io::Result<Vec<u8>> {
    let length = end.checked_sub(start).filter(|length| *length <= MAX_BYTES);
    let mut bytes = vec![0; length.ok_or(io::ErrorKind::InvalidData)? as usize];
    memory.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}

fn has_libc(maps: &str) -> bool {
    maps.contains("/libc.so") || maps.contains("/libc-2.")
}

/// The initialized variables of the C library, or of the program if it is linked statically.
fn data_segments(maps: &str, program: &str, memory: &File) -> io::Result<Vec<Vec<u8>>> {
    let is_static = !has_libc(maps);
    maps::regions(maps)
        .filter(|region| region.permissions == "rw-p")
        .filter(|region| has_libc(region.path) || is_static && region.path == program)
        .map(|region| read_memory(memory, region.addresses.start, region.addresses.end))
        .collect()
}

/// `stdout` or `stderr`, with the addresses of its unwritten bytes.
struct Stream {
    descriptor: u32,
    start: u64,
    end: u64,
}

fn streams_in(data: &[u8]) -> impl Iterator<Item = Stream> {
    let stream = |magic: usize| {
        let file = &data[magic
            .checked_sub(MAGIC_OFFSET)
            .filter(|start| start.is_multiple_of(8))?..];
        let address = |offset: usize| Some(u64::from_le_bytes(*file.get(offset..)?.first_chunk()?));
        let stream = Stream {
            descriptor: u32::from_le_bytes(*file.get(DESCRIPTOR_OFFSET..)?.first_chunk()?),
            start: address(WRITE_BASE_OFFSET)?,
            end: address(WRITE_POINTER_OFFSET)?,
        };
        (matches!(stream.descriptor, 1 | 2) && file[4..8] == [0; 4]).then_some(stream)
    };
    memchr::memmem::find_iter(data, &FILE_MAGIC).filter_map(stream)
}

/// Whether the process is an interpreter whose buffers are still on.
fn has_own_buffers(process: &Path, program: &Path) -> io::Result<bool> {
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    let Some((_, variable)) = INTERPRETERS
        .iter()
        .find(|(interpreter, _)| name.starts_with(interpreter))
    else {
        return Ok(false);
    };
    let (environment, arguments) = (
        fs::read(process.join("environ"))?,
        fs::read(process.join("cmdline"))?,
    );
    let is_set = |variable: &str| {
        environment
            .split(|byte| *byte == 0)
            .any(|entry| entry.starts_with(variable.as_bytes()))
    };
    // These options make Python or Perl ignore the environment.
    let mut options = arguments
        .split(|byte| *byte == 0)
        .skip(1)
        .take_while(|word| word.starts_with(b"-"));
    Ok(!variable.is_some_and(is_set) || options.any(|option| matches!(option, b"-E" | b"-I" | b"-T")))
}
