//! What a test may need from the machine.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use perjury_inject::host::allowed;

#[derive(Clone, Copy)]
pub enum Need {
    Axe,
    Chromium,
    /// The C library whose buffers Perjury can read.
    Glibc,
    Histories,
    Linux,
    Python,
    Fuse,
    Namespaces,
    OpenSsl,
    Parallel,
    Ptrace,
    /// Perjury's own check, for tests of the mechanisms below it.
    Probe(fn() -> Result<(), String>),
}

/// Simulated disks, with their system calls.
pub const CRASH_STATES: Need = Need::Probe(|| allowed::disks().and_then(|()| allowed::system_calls()));

impl Need {
    /// Returns the reason if the need is not met. Asking Perjury instead would let a regression ignore its own test.
    pub fn check(self) -> Result<(), String> {
        let is_set = |name| std::env::var_os(name).is_some();
        let require = |is_met: bool, reason| is_met.then_some(()).ok_or(reason);
        let result = match self {
            Need::Probe(check) => return check(),
            Need::Axe => require(is_set("PERJURY_AXE"), "needs axe-core: eval \"$(.ci/browser)\""),
            Need::Chromium => require(chromium().is_some(), "needs Chromium: eval \"$(.ci/browser)\""),
            Need::Glibc => require(cfg!(all(target_os = "linux", target_env = "gnu")), "needs glibc"),
            Need::Histories => require(
                is_set("PERJURY_HISTORIES"),
                "needs the recorded histories in PERJURY_HISTORIES",
            ),
            Need::Linux => require(cfg!(target_os = "linux"), "needs Linux"),
            Need::Python => python().map(drop).ok_or("needs Python 3"),
            Need::Fuse => {
                File::options()
                    .read(true)
                    .write(true)
                    .open("/dev/fuse")
                    .map_err(|_| "needs /dev/fuse")?;
                let unshare = |options| output("unshare", &[options, "true"]);
                unshare("-m")
                    .or_else(|| unshare("-Urm"))
                    .map(drop)
                    .ok_or("needs mount namespaces")
            }
            Need::Namespaces => {
                File::options()
                    .read(true)
                    .write(true)
                    .open("/dev/net/tun")
                    .map_err(|_| "needs /dev/net/tun")?;
                let unshare = |options| output("unshare", &[options, "true"]);
                unshare("-mnu")
                    .or_else(|| unshare("-Urmnu"))
                    .map(drop)
                    .ok_or("needs network namespaces")
            }
            Need::Ptrace => {
                let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
                (cfg!(target_arch = "x86_64") && scope.trim() < "2")
                    .then_some(())
                    .ok_or("needs ptrace on x86-64")
            }
            Need::OpenSsl => output("openssl", &["version"]).map(drop).ok_or("needs OpenSSL"),
            Need::Parallel => output("parallel", &["--version"])
                .filter(|version| version.contains("GNU parallel"))
                .map(drop)
                .ok_or("needs GNU parallel"),
        };
        result.map_err(str::to_owned)
    }
}

/// The interpreter itself. Nodes restart often, and a wrapper such as pyenv's would double the time.
pub fn python() -> Option<&'static Path> {
    static PYTHON: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
        output("python3", &["-c", "import sys; print(sys.executable)"]).map(|path| path.trim().into())
    });
    PYTHON.as_deref()
}

/// Where Chromium is: `PERJURY_CHROMIUM`, or one of its usual names on the path.
pub fn chromium() -> Option<PathBuf> {
    if let Some(named) = std::env::var_os("PERJURY_CHROMIUM") {
        return Some(named.into());
    }
    let path = std::env::var_os("PATH")?;
    let folders: Vec<_> = std::env::split_paths(&path).collect();
    ["chromium", "chromium-browser", "google-chrome", "chrome"]
        .iter()
        .flat_map(|name| folders.iter().map(move |folder| folder.join(name)))
        .find(|candidate| candidate.is_file())
}

fn output(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program).args(arguments).output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}
