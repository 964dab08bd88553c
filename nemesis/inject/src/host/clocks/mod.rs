//! Skews the wall clocks of external programs inside their processes. The machine's clock is never changed.
//!
//! A program reads the time through the vDSO, code that the kernel maps into its memory. In a node's processes, that code is
//! replaced by code that makes the system call and adds an offset. This needs no special linking, so it also works for Go and
//! Java, and costs one system call per clock read. Monotonic clocks are not skewed, because the kernel measures waits by them
//! and would not know about the offset. [`timed_waits`](super::timed_waits) handles waits with a wall-clock deadline.

mod code;
mod threads;

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use object::{Object as _, ObjectSymbol as _};

use super::{maps, processes, spawn};
use crate::subprocess;
use threads::StoppedThreads;
pub(super) use threads::resume_late;

/// The functions that read the wall clock, in the order of the code's entry points.
const FUNCTIONS: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];

/// The opcode of a relative jump, which a displacement follows.
const JUMP: u8 = 0xe9;
const JUMP_LENGTH: u64 = 5;

/// How often patching is tried while a thread is stopped within the bytes to be overwritten.
const MAX_TRIES: usize = 100;

/// The vDSO, which is the same in every process except for its address.
#[derive(Debug)]
struct Vdso {
    header: Vec<u8>,
    functions: [u64; 3],
    /// Where the code goes: over the section headers, which no running program reads, and the rest of the page.
    room: u64,
}

impl Vdso {
    fn new() -> io::Result<Self> {
        let unknown = || io::Error::other("this kernel's vDSO has an unexpected layout");
        let own = std::process::id();
        let location = find_vdso(own)?.ok_or_else(unknown)?;
        let mut image = vec![0; (location.end - location.start) as usize];
        File::open("/proc/self/mem")?.read_exact_at(&mut image, location.start)?;
        let sections = image.get(40..48).and_then(|bytes| bytes.try_into().ok());
        let room = u64::from_le_bytes(sections.ok_or_else(unknown)?).next_multiple_of(64);
        let file = object::File::parse(&*image).map_err(|_| unknown())?;
        let mut functions = [0; 3];
        for (location, name) in functions.iter_mut().zip(FUNCTIONS) {
            let symbol = file.dynamic_symbols().find(|symbol| symbol.name() == Ok(name));
            *location = symbol.ok_or_else(unknown)?.address();
        }
        if room + code::LENGTH as u64 > image.len() as u64 {
            return Err(unknown());
        }
        image.truncate(64);
        Ok(Vdso {
            header: image,
            functions,
            room,
        })
    }
}

/// The address range of a process's vDSO; `None` if the process has exited.
fn find_vdso(process: u32) -> io::Result<Option<Range<u64>>> {
    let maps = maps::read(format!("/proc/{process}"))?;
    let vdso = maps::regions(&maps).find(|region| region.path == "[vdso]");
    Ok(vdso.map(|region| region.addresses))
}

/// A process that was patched so that its wall clock can be skewed.
#[derive(Debug)]
struct SkewedProcess {
    memory: File,
    /// The address of the code in the process.
    code: u64,
    /// The current clock offset, if known.
    offset_ms: Option<i64>,
}

impl SkewedProcess {
    /// Patches a process; `None` if it has exited.
    fn new(vdso: &Vdso, process: u32) -> io::Result<Option<Self>> {
        let path = format!("/proc/{process}/mem");
        let memory = OpenOptions::new().read(true).write(true).open(path)?;
        let Some(location) = self::find_vdso(process)? else {
            return Ok(None);
        };
        let mut header = vec![0; vdso.header.len()];
        memory.read_exact_at(&mut header, location.start)?;
        if header != vdso.header {
            return Err(io::Error::other("not a 64-bit program"));
        }
        let skewed = SkewedProcess {
            memory,
            code: location.start + vdso.room,
            offset_ms: None,
        };
        // A forked child inherits its parent's patch.
        let mut there = [0; code::LENGTH];
        skewed.memory.read_exact_at(&mut there, skewed.code)?;
        if there[code::ENTRIES..] == code::code()[code::ENTRIES..] {
            return Ok(Some(skewed));
        }
        let functions = vdso.functions.map(|function| location.start + function);
        for _ in 0..MAX_TRIES {
            let stopped = StoppedThreads::all(process)?;
            let inside = |at: &u64| {
                let mut functions = functions.iter();
                functions.any(|function| (function + 1..function + JUMP_LENGTH).contains(at))
            };
            if !stopped.program_counters()?.iter().any(inside) {
                skewed.write(functions)?;
                return Ok(Some(skewed));
            }
            drop(stopped);
            std::thread::sleep(Duration::from_millis(1));
        }
        Err(io::Error::other("it never leaves the vDSO's clock functions"))
    }

    fn write(&self, functions: [u64; 3]) -> io::Result<()> {
        let code = code::code();
        self.memory.write_all_at(code, self.code)?;
        let entries = code[code::ENTRIES..].chunks_exact(4);
        for (function, entry) in functions.into_iter().zip(entries) {
            let entry = u32::from_le_bytes([entry[0], entry[1], entry[2], entry[3]]);
            let distance = (self.code + u64::from(entry)).wrapping_sub(function + JUMP_LENGTH);
            let mut jump = vec![JUMP];
            jump.extend((distance as u32).to_le_bytes());
            self.memory.write_all_at(&jump, function)?;
        }
        Ok(())
    }

    /// Sets the clock offset. Returns whether the process still runs the same program.
    fn show(&mut self, offset_ms: i64) -> io::Result<bool> {
        let mut current = [0];
        if self.memory.read_at(&mut current, self.code)? == 0 {
            return Ok(false);
        }
        if self.offset_ms != Some(offset_ms) {
            let other = 1 - current[0].min(1);
            let nanos = offset_ms.rem_euclid(1000) * 1_000_000;
            let mut offset = offset_ms.div_euclid(1000).to_le_bytes().to_vec();
            offset.extend(nanos.to_le_bytes());
            let location = self.code + (code::OFFSETS + usize::from(other) * code::OFFSET) as u64;
            self.memory.write_all_at(&offset, location)?;
            self.memory.write_all_at(&[other], self.code)?;
            self.offset_ms = Some(offset_ms);
        }
        Ok(true)
    }
}

/// The wall clocks of a process's descendants. All calls must come from one thread.
#[derive(Debug)]
pub struct Clocks {
    vdso: Vdso,
    skewed: BTreeMap<u32, SkewedProcess>,
}

impl Clocks {
    /// Starts with no clock skewed.
    ///
    /// # Errors
    ///
    /// If this kernel's vDSO is not supported.
    pub fn new() -> io::Result<Self> {
        Ok(Clocks {
            vdso: Vdso::new()?,
            skewed: BTreeMap::new(),
        })
    }

    /// Sets the clock offset of all descendants of a process (negative is behind), and returns their number. Processes started
    /// later need another call.
    ///
    /// # Errors
    ///
    /// If this user may not modify one of them.
    pub fn set(&mut self, ancestor: u32, offset_ms: i64) -> io::Result<usize> {
        loop {
            let all = processes::list_descendants(ancestor)?;
            self.skewed.retain(|process, _| all.contains(process));
            let mut new = false;
            for process in all {
                if let Some(skewed) = self.skewed.get_mut(&process)
                    && skewed.show(offset_ms)?
                {
                    continue;
                }
                match SkewedProcess::new(&self.vdso, process) {
                    Ok(Some(mut skewed)) => {
                        skewed.show(offset_ms)?;
                        self.skewed.insert(process, skewed);
                        new = true;
                    }
                    Err(error) if find_vdso(process).is_ok_and(|vdso| vdso.is_some()) => return Err(error),
                    // The process has exited, but is listed until its parent has waited for it.
                    _ => drop(self.skewed.remove(&process)),
                }
            }
            if !new {
                return Ok(self.skewed.len());
            }
        }
    }

    /// Changes the offset of the processes found by the last [`set`](Clocks::set).
    pub fn show(&mut self, offset_ms: i64) {
        self.skewed
            .retain(|_, skewed| skewed.show(offset_ms).unwrap_or(false));
    }
}

/// Tests clock skew on a helper process.
///
/// # Errors
///
/// If this machine or user does not support it.
pub fn try_out() -> io::Result<()> {
    let mut command = spawn::this_program(None)?;
    // It waits for the end of its input.
    command.arg(subprocess::GUARD).stdin(std::process::Stdio::piped());
    let (mut child, began) = (spawn::spawn(command)?, std::time::Instant::now());
    let result = Vdso::new().and_then(|vdso| {
        loop {
            // On a busy machine, `spawn` returns before the kernel has mapped the new program's vDSO.
            let skewed = SkewedProcess::new(&vdso, child.id())?;
            if skewed.is_some() || child.try_wait()?.is_some() || began.elapsed().as_secs() >= 10 {
                return Ok(skewed);
            }
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
    });
    let _ = child.kill();
    let _ = child.wait();
    match result {
        Ok(Some(mut skewed)) => skewed.show(0).map(drop),
        Ok(None) => Err(io::Error::other("the test process died")),
        Err(error) => Err(io::Error::other(format!(
            "cannot write to another process's memory ({error}); to allow it, run `sudo sysctl -w \
             kernel.yama.ptrace_scope=1`"
        ))),
    }
}
