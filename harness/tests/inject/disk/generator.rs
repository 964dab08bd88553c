//! Generates a sequence of file operations from a seed.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::operations::{Allocate, FILES, Open, Operation, PAGE, Rename, Span, Via};

const NAMES: [&str; 12] = [
    "a", "b", "c", "f", "g", "d", "e", "d/a", "d/b", "d/c", "d/e", "e/a",
];
const DIRECTORIES: [&str; 4] = [".", "d", "e", "d/e"];
const XATTRS: [&str; 2] = ["user.x", "user.y"];
const KINDS: u32 = 40;

pub fn generate(seed: u64) -> Vec<Operation> {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    // Each sequence omits some kinds of operations, so that the others interact more.
    let kinds: Vec<u32> = (0..KINDS)
        .filter(|kind| *kind == 0 || rng.random_bool(0.5))
        .collect();
    let (length, slots) = (rng.random_range(5..=60), rng.random_range(1..=FILES.len()));
    let mut generator = Generator {
        rng,
        slots,
        used: vec!["a", "b", "d", "d/a", "d/b"],
    };
    (1..=length).map(|tag| generator.operation(&kinds, tag)).collect()
}

struct Generator {
    rng: ChaCha8Rng,
    slots: usize,
    /// The names that probably exist. The wrong guesses make calls fail.
    used: Vec<&'static str>,
}

impl Generator {
    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.rng.random_range(0..values.len())]
    }

    fn old_name(&mut self) -> String {
        self.pick(&self.used.clone()).to_owned()
    }

    fn new_name(&mut self) -> String {
        let name = self.pick(&NAMES);
        self.used.push(name);
        name.to_owned()
    }

    fn size(&mut self) -> usize {
        match self.rng.random_range(0..200) {
            0 => self.rng.random_range(0..80 * PAGE),
            1..60 => self.rng.random_range(0..5) * PAGE,
            60..110 => self.rng.random_range(0..700),
            _ => self.rng.random_range(0..4 * PAGE),
        }
    }

    fn operation(&mut self, kinds: &[u32], tag: u8) -> Operation {
        let slot = self.rng.random_range(0..self.slots);
        let span: Span = (self.size(), self.size().max(1));
        let pages = (span.0 / PAGE * PAGE, span.1.next_multiple_of(PAGE));
        let write = |via| Operation::Write(slot, span, via, tag);
        match self.pick(kinds) {
            0..3 => write(Via::Pwrite),
            3..6 => write(Via::Append),
            6 => write(self.pick(&[Via::Dsync, Via::AppendDsync, Via::Sync, Via::RwfDsync])),
            7 => write(self.pick(&[Via::Mmap, Via::Munmap, Via::Msync])),
            8 => Operation::Write(
                slot,
                pages,
                self.pick(&[Via::Direct, Via::Direct, Via::DirectDsync]),
                tag,
            ),
            9 => Operation::Read(slot, span),
            10 => Operation::ReadDirect(slot, pages),
            11 => Operation::ReadSparse(slot),
            12 | 13 => Operation::Truncate(slot, span.0),
            14 => Operation::Fallocate(slot, span, self.pick(&[Allocate::Extend, Allocate::KeepSize])),
            15 => Operation::Fallocate(
                slot,
                span,
                self.pick(&[Allocate::PunchHole, Allocate::Zero, Allocate::ZeroKeepSize]),
            ),
            16 => Operation::CopyRange(self.rng.random_range(0..FILES.len()), span, slot, self.size()),
            17 => Operation::Stat(slot),
            18 => Operation::Fchmod(slot, self.pick(&[0o400, 0o600, 0o664, 0o755])),
            19 => Operation::Chmod(self.old_name(), self.pick(&[0o700, 0o775, 0o1777, 0o2775])),
            20 => Operation::SetXattr(
                self.old_name(),
                self.pick(&XATTRS).into(),
                span.0 % 200,
                self.pick(&[0, 0, 1, 2]),
            ),
            21 => Operation::RemoveXattr(self.old_name(), self.pick(&XATTRS).into()),
            22 => Operation::Open(
                slot,
                self.old_name(),
                self.pick(&[Open::Existing, Open::ReadOnly, Open::Truncate]),
            ),
            23 | 24 => Operation::Open(
                slot,
                self.new_name(),
                self.pick(&[Open::Create, Open::Exclusive, Open::Truncate]),
            ),
            25 => Operation::Open(slot, self.pick(&DIRECTORIES).into(), Open::Temporary),
            26 => Operation::LinkOpen(slot, self.new_name()),
            27 => Operation::Link(self.old_name(), self.new_name()),
            28 => Operation::Symlink(self.old_name(), self.new_name()),
            29 => Operation::Rename(
                self.old_name(),
                self.new_name(),
                self.pick(&[Rename::Replace, Rename::NoReplace]),
            ),
            30 | 31 => Operation::Rename(
                self.old_name(),
                self.old_name(),
                self.pick(&[Rename::Replace, Rename::Exchange]),
            ),
            32 => Operation::Unlink(self.old_name()),
            33 => Operation::Mkdir(self.pick(&DIRECTORIES[1..]).into()),
            34 => Operation::Rmdir(self.pick(&DIRECTORIES[1..]).into()),
            35 => Operation::Fsync(slot),
            36 => Operation::Fdatasync(slot),
            37 => Operation::FsyncPath(self.pick(&[".", "d", "a"]).into()),
            38 => Operation::Syncfs,
            _ => Operation::ReadTree,
        }
    }
}
