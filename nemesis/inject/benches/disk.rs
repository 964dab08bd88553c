//! Throughput on the simulated disk, and the peak memory of its supervisor.
//!
//! `cargo bench --package perjury-inject --bench disk -- [PERJURY…]` runs the disks of these programs in turns, by default that of
//! this source. Ratios are medians over the rounds, relative to the first program.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::Instant;

use perjury_inject::host::disk_users;
use perjury_inject::host::supervisor::{self, SupervisorHandle};

const ROUNDS: usize = 5;
const WORKER: &str = "worker";
const EXISTING_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Pattern {
    Append,
    /// At scattered offsets of a file that predates the mount.
    Overwrite,
    /// Each write goes to a new file, which replaces the last one.
    Replace,
}

/// The pattern, the size and number of its writes, and the number of writes for each fsync.
const CASES: [(Pattern, u64, u64, u64); 7] = [
    (Pattern::Append, 100, 8_000, 1),
    (Pattern::Append, 4096, 8_000, 1),
    (Pattern::Append, 4096, 16_000, 16_000),
    (Pattern::Append, 1 << 16, 1 << 14, 16),
    (Pattern::Append, 1 << 20, 1 << 10, 1),
    (Pattern::Overwrite, 4096, 8_000, 8),
    (Pattern::Replace, 4096, 1_000, 1),
];

/// Runs under the supervisor. Prints the writes per second, and the supervisor's peak memory in kB halfway and at the end.
fn work(case: usize, directory: &Path) -> io::Result<()> {
    let (pattern, size, count, per_sync) = CASES[case];
    let peak_memory = || {
        let status = fs::read_to_string(format!("/proc/{}/status", std::os::unix::process::parent_id()))?;
        let mut words = status.split_whitespace().skip_while(|word| *word != "VmHWM:");
        io::Result::Ok(words.nth(1).unwrap_or_default().to_owned())
    };
    std::env::set_current_dir(directory)?;
    let (mut file, data) = (
        OpenOptions::new().write(true).open("file")?,
        vec![1; size as usize],
    );
    let (began, mut halfway) = (Instant::now(), String::new());
    for index in 0..count {
        let offset = match pattern {
            Pattern::Append => index * size,
            Pattern::Overwrite => index * 7919 * size % EXISTING_BYTES,
            Pattern::Replace => {
                file = File::create("new")?;
                0
            }
        };
        file.write_all_at(&data, offset)?;
        if (index + 1) % per_sync == 0 {
            file.sync_data()?;
        }
        if pattern == Pattern::Replace {
            fs::rename("new", "file")?;
        }
        if index == count / 2 {
            halfway = peak_memory()?;
        }
    }
    println!(
        "{} {halfway} {}",
        count as f64 / began.elapsed().as_secs_f64(),
        peak_memory()?
    );
    Ok(())
}

fn measure(program: &Path, case: usize) -> io::Result<Vec<f64>> {
    let folder = tempfile::tempdir()?;
    let data = folder.path().join("data");
    fs::create_dir(&data)?;
    let length = if CASES[case].0 == Pattern::Overwrite {
        EXISTING_BYTES
    } else {
        0
    };
    fs::write(data.join("file"), vec![2; length as usize])?;
    // A virtual machine returns free memory to its host, and getting it back can cost more than the writes.
    let (_, size, count, _) = CASES[case];
    drop(std::hint::black_box(vec![1_u8; (3 * size * count) as usize]));
    disk_users::announce_mount(&data)?;
    let mut command = supervisor::command(Some(program), Some(&data))?;
    command
        .arg(std::env::current_exe()?)
        .args([WORKER, &case.to_string()])
        .arg(&data);
    let mut child = command.stderr(Stdio::piped()).spawn()?;
    let (mut output, mut text) = (child.stderr.take().expect("piped"), String::new());
    let _supervisor = SupervisorHandle::new(child);
    output.read_to_string(&mut text)?;
    let figures: Result<_, _> = text.trim().split(' ').map(str::parse).collect();
    figures.map_err(|_| {
        io::Error::other(format!(
            "the disk did not work; `perjury doctor` checks it\n{text}"
        ))
    })
}

fn main() -> io::Result<ExitCode> {
    if let Some(code) = perjury_inject::run_helper(std::env::args_os().skip(1)) {
        return Ok(code);
    }
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|word| word != "--bench"));
    let programs = match &arguments[..] {
        [role, case, directory] if role == WORKER => {
            return work(case.parse().expect("an index"), directory.as_ref()).map(|()| ExitCode::SUCCESS);
        }
        [] => vec![std::env::current_exe()?],
        programs => programs.iter().map(PathBuf::from).collect(),
    };
    for (case, (pattern, size, count, per_sync)) in CASES.iter().enumerate() {
        println!("{pattern:?}: {count} writes of {size} bytes, {per_sync} for each fsync");
        let round = |_| programs.iter().map(|program| measure(program, case)).collect();
        let rounds: Vec<Vec<_>> = (0..ROUNDS).map(round).collect::<io::Result<_>>()?;
        let median = |figure: &dyn Fn(&Vec<Vec<f64>>) -> f64| {
            *Vec::from_iter(rounds.iter().map(figure))
                .select_nth_unstable_by(ROUNDS / 2, f64::total_cmp)
                .1
        };
        for (index, program) in programs.iter().enumerate() {
            let [rate, halfway, end] = [0, 1, 2].map(|figure| median(&|round| round[index][figure]));
            let ratio = median(&|round| round[index][0] / round[0][0]);
            println!(
                "  {rate:7.0} writes/s, ratio {ratio:.2}; {halfway} kB halfway, {end} kB at the end: {}",
                program.display()
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}
