//! `perjury doctor`: checks which tests this machine can run.

use std::io::Write;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use perjury_results::MachineRecord;
use perjury_runner::exit;

use super::Outcome;
use perjury_inject::host::allowed;
#[cfg(target_os = "linux")]
use perjury_inject::net::{Namespaces, Proxies};

/// One thing that was looked at: how it stands, and what that means.
struct Diagnostic {
    what: &'static str,
    good: bool,
    found: String,
}

/// Looks at the machine and prints what tests can rely on. Exits 255 if real processes cannot be run at all.
pub fn doctor_command() -> Outcome {
    let mut looks = vec![
        check_machine(),
        check_ports(),
        check_disk(),
        check_files(),
        check_clock(),
        check_root(),
    ];
    #[cfg(target_os = "linux")]
    looks.extend([check_namespaces(), check_proxies()]);
    #[cfg(not(target_os = "linux"))]
    looks.push(Diagnostic {
        what: "partitions",
        good: false,
        found: "network faults for external systems require Linux".to_owned(),
    });
    looks.extend([other_clocks(), other_disks(), holds()]);
    looks.push(check_systems());
    let mut out = super::stdout::lock();
    for look in &looks {
        let mark = if look.good { "ok  " } else { "no  " };
        writeln!(out, "{mark}{:<13}{}", look.what, look.found)?;
    }
    let able = looks
        .iter()
        .filter(|look| ["ports", "disk"].contains(&look.what))
        .all(|look| look.good);
    let sentence = if able {
        "tests on real processes (--env process) and in simulation (--env sim) can run here"
    } else {
        "only tests in simulation (--env sim) can run here"
    };
    writeln!(out, "\n{sentence}")?;
    Ok(if able { exit::VALID } else { exit::HARNESS })
}

fn check_machine() -> Diagnostic {
    let machine = MachineRecord::here();
    let memory = machine.memory_bytes.map_or(String::new(), |bytes| {
        format!(", {:.1} GiB of memory", bytes as f64 / 1e9)
    });
    let kernel = machine.kernel.unwrap_or_default();
    let found = format!(
        "{} {kernel} on {}, {} cores{memory}",
        machine.os, machine.arch, machine.cores
    );
    Diagnostic {
        what: "machine",
        good: machine.cores >= 2,
        found,
    }
}

/// A test of fifteen nodes listens on some 250 ports.
fn check_ports() -> Diagnostic {
    const WANTED: usize = 256;
    let mut held = Vec::new();
    for _ in 0..WANTED {
        match TcpListener::bind("127.0.0.1:0") {
            Ok(listener) => held.push(listener),
            Err(error) => {
                let found = format!(
                    "cannot open more than {} listeners on loopback: {error}",
                    held.len()
                );
                return Diagnostic {
                    what: "ports",
                    good: held.len() >= 32,
                    found,
                };
            }
        }
    }
    Diagnostic {
        what: "ports",
        good: true,
        found: format!("can open {WANTED} listeners on loopback at once"),
    }
}

fn check_disk() -> Diagnostic {
    let measure = || -> std::io::Result<Duration> {
        const TIMES: u32 = 20;
        let mut file = tempfile::tempfile()?;
        let began = Instant::now();
        for _ in 0..TIMES {
            file.write_all(&[0; 512])?;
            file.sync_data()?;
        }
        Ok(began.elapsed() / TIMES)
    };
    match measure() {
        Ok(each) => {
            let folder = std::env::temp_dir();
            let found = format!(
                "an fsync in {} takes {:.2} ms",
                folder.display(),
                each.as_secs_f64() * 1000.0
            );
            Diagnostic {
                what: "disk",
                good: true,
                found,
            }
        }
        Err(error) => Diagnostic {
            what: "disk",
            good: false,
            found: format!("cannot write temporary files: {error}"),
        },
    }
}

fn check_files() -> Diagnostic {
    match nix::sys::resource::getrlimit(nix::sys::resource::Resource::RLIMIT_NOFILE) {
        Ok((soft, _)) => Diagnostic {
            what: "open files",
            good: soft >= 1024,
            found: format!("the limit is {soft}; five nodes and ten clients need about 200"),
        },
        Err(error) => Diagnostic {
            what: "open files",
            good: false,
            found: format!("cannot read the limit: {error}"),
        },
    }
}

/// The smallest step of the monotonic clock that shows: latencies are measured with it.
fn check_clock() -> Diagnostic {
    let step = (0..1000)
        .map(|_| {
            let began = Instant::now();
            let mut step = began.elapsed();
            while step.is_zero() {
                step = began.elapsed();
            }
            step
        })
        .min()
        .unwrap_or_default();
    Diagnostic {
        what: "clock",
        good: step < Duration::from_millis(1),
        found: format!(
            "monotonic clock resolution is {} ns; clock skew is injected inside the nodes",
            step.as_nanos()
        ),
    }
}

fn check_root() -> Diagnostic {
    let root = nix::unistd::geteuid().is_root();
    let found = if root {
        "running as root, which is not required"
    } else {
        "not running as root, which is not required"
    };
    Diagnostic {
        what: "user",
        good: true,
        found: found.to_owned(),
    }
}

/// Which of the systems that come as descriptions have their programs here.
fn check_systems() -> Diagnostic {
    let found: Vec<String> = super::systems::described_systems()
        .into_iter()
        .map(|system| match system.install_hint {
            None => format!("{} is installed", system.name),
            Some(how) => format!("{} is not installed ({how})", system.name),
        })
        .collect();
    Diagnostic {
        what: "systems",
        good: true,
        found: found.join(", "),
    }
}

/// Whether the wall clocks of other systems' nodes can be bent.
fn other_clocks() -> Diagnostic {
    let found = allowed::clocks();
    Diagnostic {
        what: "clock faults",
        good: found.is_ok(),
        found: found.map_or_else(
            |why| why,
            |()| "the wall clocks of external nodes can jump and strobe".to_owned(),
        ),
    }
}

fn holds() -> Diagnostic {
    let found = allowed::holds();
    Diagnostic {
        what: "holds",
        good: found.is_ok(),
        found: found
            .err()
            .unwrap_or_else(|| "a thread of an external node can be held at a function".to_owned()),
    }
}

/// Whether the disks of other systems' nodes can be broken.
fn other_disks() -> Diagnostic {
    let found = allowed::disks();
    Diagnostic {
        what: "disk faults",
        good: found.is_ok(),
        found: found.map_or_else(
            |why| why,
            |()| "external nodes can lose writes that were not fsynced".to_owned(),
        ),
    }
}

/// Whether each node of a system of others can have a network of its own.
#[cfg(target_os = "linux")]
fn check_namespaces() -> Diagnostic {
    let found = Namespaces::start(1, 0);
    Diagnostic {
        what: "namespaces",
        good: found.is_ok(),
        found: found.map_or_else(
            |why| format!("{why}; proxies are used instead"),
            |_| {
                "one network namespace per node: partitions, delay, loss, duplication, reordering, UDP"
                    .to_owned()
            },
        ),
    }
}

/// Whether the links of a system of others can be cut without that.
#[cfg(target_os = "linux")]
fn check_proxies() -> Diagnostic {
    let found = Proxies::start(1, 0);
    Diagnostic {
        what: "proxies",
        good: found.is_ok(),
        found: found.map_or_else(
            |why| why.to_string(),
            |_| "partitions and delay also work without namespaces".to_owned(),
        ),
    }
}
