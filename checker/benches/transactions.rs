//! How fast histories of transactions are read and judged: `cargo bench -p perjury-checker --bench transactions`.
//!
//! Prints a table in Markdown: the fastest of several goes in CPU time, and the peak memory of each row. The histories are
//! strictly serializable lists and registers, written as Elle's command line reads them.
//!
//! - `PERJURY_LARGEST`: the size of the largest history.
//! - `PERJURY_HISTORIES`: a folder of recorded histories, for the two in which Elle's search finds no cycle in time.
//! - `ADYA`: the program of the crate adya, a port of Elle, which then judges the same files.

use std::fmt::Write as _;
use std::fs;
use std::hint::black_box;
use std::io::{BufReader, BufWriter, Write as _};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use nix::time::{ClockId, clock_gettime};
use perjury_checker::transactions::{Facts, Level, Object, Order, analyse, analyse_with, read};

fn cpu() -> Duration {
    Duration::from(clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every system has this clock"))
}

/// The fastest of some goes.
fn fastest<T>(goes: usize, mut work: impl FnMut() -> T) -> (Duration, T) {
    let (mut least, mut result) = (Duration::MAX, None);
    for _ in 0..goes {
        drop(result.take());
        let before = cpu();
        result = Some(black_box(work()));
        least = least.min(cpu() - before);
    }
    (least, result.expect("at least one go"))
}

/// The most memory that the process has taken, in megabytes; 0 where the system does not tell.
fn most_memory() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok())
        .unwrap_or(0)
        / 1024
}

/// Enough chance for a load.
struct Rng(u64);

impl Rng {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % limit
    }
}

const CLIENTS: u64 = 10;
/// Keys at a time, and writes before a key is replaced: Elle's own defaults.
const KEYS: u64 = 10;
const WRITES_PER_KEY: usize = 32;

/// Writes a strictly serializable history: each transaction takes effect at an instant while it runs. With `versions` its end tells its
/// place in their order.
fn write_serializable(file: &Path, transactions: u64, lists: bool, versions: bool) {
    let mut rng = Rng(0x9e37_79b9_7f4a_7c15);
    let mut text = BufWriter::new(fs::File::create(file).expect("a temporary file"));
    let mut state: Vec<Vec<u64>> = vec![Vec::new(); KEYS as usize];
    let mut names: Vec<u64> = (0..KEYS).collect();
    let mut next_name = KEYS;
    let mut open: Vec<Option<(String, u64)>> = vec![None; CLIENTS as usize];
    let (mut begun, mut index) = (0, 0u64);
    while begun < transactions || open.iter().any(Option::is_some) {
        let client = rng.below(CLIENTS) as usize;
        let event = |text: &mut BufWriter<fs::File>, kind: &str, told: &str, value: &str, index: &mut u64| {
            let time = *index * 1000;
            writeln!(
                text,
                r#"{{"index":{index},"type":"{kind}","f":"txn","process":{client},"time":{time},{told}"value":[{value}]}}"#
            ).expect("room for the history");
            *index += 1;
        };
        if let Some((done, place)) = open[client].take() {
            let told = if versions {
                format!(r#""version":{place},"#)
            } else {
                String::new()
            };
            event(&mut text, "ok", &told, &done, &mut index);
            continue;
        }
        if begun == transactions {
            continue;
        }
        begun += 1;
        let (mut asked, mut done) = (String::new(), String::new());
        for step in 0..=rng.below(4) {
            if step > 0 {
                asked.push(',');
                done.push(',');
            }
            let place = rng.below(KEYS) as usize;
            let (key, values) = (names[place], &mut state[place]);
            if rng.below(2) == 0 {
                let _ = write!(asked, r#"["r",{key},null]"#);
                let _ = match values.last() {
                    None => write!(done, r#"["r",{key},null]"#),
                    Some(last) if !lists => write!(done, r#"["r",{key},{last}]"#),
                    Some(_) => {
                        let elements: Vec<String> = values.iter().map(u64::to_string).collect();
                        write!(done, r#"["r",{key},[{}]]"#, elements.join(","))
                    }
                };
                continue;
            }
            values.push(values.len() as u64 + 1);
            let f = if lists { "append" } else { "w" };
            let written = format!(r#"["{f}",{key},{}]"#, values.len());
            asked += &written;
            done += &written;
            if values.len() == WRITES_PER_KEY {
                values.clear();
                names[place] = next_name;
                next_name += 1;
            }
        }
        event(&mut text, "invoke", "", &asked, &mut index);
        open[client] = Some((done, begun));
    }
    text.flush().expect("room for the history");
}

fn print_row(name: &str, file: &Path, facts: Option<Facts>, level: Level, with_adya: bool) {
    // Resets the peak of memory, on Linux.
    let _ = fs::write("/proc/self/clear_refs", "5");
    let megabytes = fs::metadata(file).expect("it was just written").len() as f64 / 1e6;
    let goes = if megabytes > 1_000.0 { 2 } else { 5 };
    let open = || BufReader::with_capacity(1 << 18, fs::File::open(file).expect("it was just written"));
    let (reading, history) = fastest(goes, || {
        read(open()).expect("what was written can be read").transactions
    });
    let (judging, verdict) = fastest(goes, || match facts {
        Some(facts) => analyse_with(&history, facts).finding(level).verdict,
        None => analyse(&history).finding(level).verdict,
    });
    let memory = most_memory();
    let adya = std::env::var_os("ADYA").filter(|_| with_adya).map(|program| {
        let model = match history.object() {
            Object::Lists => "list-append",
            Object::Registers => "rw-register",
        };
        let mut command = Command::new(program);
        command.args(["check", "-m", model, "-c", level.name()]).arg(file);
        measure_program(command.args(facts.map(|_| "--linearizable-keys")))
    });
    let [reading, judging] = [reading, judging].map(|time| time.as_secs_f64() * 1e3);
    println!(
        "| {name} | {} | {megabytes:.1} MB | {reading:.1} | {judging:.1} | {memory} MB | {verdict} | {} |",
        history.len(),
        adya.unwrap_or_default()
    );
}

/// The CPU time and the verdict of another program.
fn measure_program(command: &mut Command) -> String {
    let cpu_ms = || {
        let usage = getrusage(UsageWho::RUSAGE_CHILDREN).expect("every system counts this");
        (usage.user_time() + usage.system_time()).num_milliseconds()
    };
    let before = cpu_ms();
    let verdict = match command.output().expect("ADYA names a program").status.code() {
        Some(0) => "valid",
        Some(1) => "invalid",
        Some(2) => "unknown",
        _ => "error",
    };
    format!("{}, {verdict}", cpu_ms() - before)
}

fn main() {
    let largest = std::env::var("PERJURY_LARGEST").map_or(1_000_000, |size| size.parse().expect("a number"));
    let file = std::env::temp_dir().join(format!("perjury-bench-{}.jsonl", std::process::id()));
    println!(
        "| history | transactions | file | read, CPU ms | judge, CPU ms | peak memory | verdict | adya, CPU ms |"
    );
    println!("|---|--:|--:|--:|--:|--:|---|--:|");
    if let Some(folder) = std::env::var_os("PERJURY_HISTORIES") {
        for name in ["unfindable-100-10.jsonl", "unfindable-1000-30.jsonl.gz"] {
            let source = Path::new(&folder).join("elle/stress").join(name);
            let unpacked = Command::new("gzip")
                .arg("-dcf")
                .arg(source)
                .output()
                .expect("gzip");
            fs::write(&file, unpacked.stdout).expect("a temporary file");
            print_row(
                name,
                &file,
                None,
                "snapshot-isolation".parse().expect("a level"),
                true,
            );
        }
    }
    let strict = Level::STRICT_SERIALIZABLE;
    let linearizable = Facts {
        writes_follow_reads: false,
        keys: Order::Realtime,
        versions: false,
    };
    write_serializable(&file, 20_000, false, false);
    print_row(
        "registers, linearizable keys",
        &file,
        Some(linearizable),
        strict,
        true,
    );
    write_serializable(&file, 20_000, false, true);
    print_row("registers with versions", &file, None, strict, false);
    for size in (4..)
        .map(|power| 10u64.pow(power))
        .take_while(|size| *size <= largest)
    {
        write_serializable(&file, size, true, false);
        print_row("lists", &file, None, strict, size <= 1_000_000);
    }
    let _ = fs::remove_file(&file);
}
