//! Intercepts selected system calls of a node's processes, by seccomp user notification (`seccomp_unotify(2)`).
//!
//! This is not a sandbox. It lets the supervisor see calls that neither FUSE nor the vDSO sees; all other calls run as usual.
#![allow(unsafe_code)]

use std::io;
use std::mem::offset_of;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, seccomp_data, sock_filter};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// This program's `AUDIT_ARCH_*`. Calls of other architectures have other numbers, and are not intercepted.
const ARCHITECTURE: Option<u32> = match () {
    () if cfg!(target_arch = "x86_64") => Some(0xc000_003e),
    () if cfg!(all(target_arch = "aarch64", target_endian = "little")) => Some(0xc000_00b7),
    () => None,
};

/// A test of 32 bits of a system call.
#[derive(Clone, Copy, Debug)]
pub struct Condition {
    offset: usize,
    mask: u32,
    value: u32,
    equal: bool,
}

impl Condition {
    /// The call has this number.
    pub fn number(number: libc::c_long) -> Self {
        Condition::field(offset_of!(seccomp_data, nr), number as u32)
    }

    /// These bits of an `int` argument have this value.
    pub fn argument(index: usize, mask: libc::c_int, value: libc::c_int) -> Self {
        Condition {
            mask: mask.cast_unsigned(),
            ..Condition::field(offset_of!(seccomp_data, args) + 8 * index, value.cast_unsigned())
        }
    }

    /// One of these two conditions holds if a pointer argument is not null.
    pub fn not_null(index: usize) -> [Self; 2] {
        [0, 4].map(|half| Condition {
            equal: false,
            ..Condition::field(offset_of!(seccomp_data, args) + 8 * index + half, 0)
        })
    }

    fn field(offset: usize, value: u32) -> Self {
        Condition {
            offset,
            mask: u32::MAX,
            value,
            equal: true,
        }
    }
}

/// A call is intercepted if all conditions of a rule hold.
pub type Rule = Vec<Condition>;

/// An intercepted call. Its thread waits until it gets a [`Reply`] or a signal.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    id: u64,
    pub thread: u32,
    pub number: libc::c_long,
    pub arguments: [u64; 6],
}

/// What becomes of an intercepted call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The kernel executes it.
    Continue,
    /// It returns 0 without being executed.
    Succeed,
    /// It fails without being executed.
    Fail(Errno),
}

/// Receives the intercepted calls. They fail once it is dropped.
#[derive(Debug)]
pub struct Listener(OwnedFd);

impl Listener {
    /// Intercepts calls of this thread, and of all threads and processes that it starts from now on.
    ///
    /// # Errors
    /// Before Linux 5.7, or if a container runtime already intercepts calls: a process can have only one listener.
    pub fn install(rules: &[Rule]) -> io::Result<Self> {
        let mut code = compile(ARCHITECTURE.ok_or(io::ErrorKind::Unsupported)?, rules);
        let program = libc::sock_fprog {
            len: code.len() as u16,
            filter: code.as_mut_ptr(),
        };
        // TSYNC_ESRCH has no effect here, but kernels that are too old for `Reply::Continue` reject it. SPEC_ALLOW keeps the
        // kernel from turning on slow speculation mitigations.
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER
            | libc::SECCOMP_FILTER_FLAG_TSYNC_ESRCH
            | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        let install = || {
            let mode = libc::SECCOMP_SET_MODE_FILTER;
            // SAFETY: `program` and the instructions that it points to outlive the call, which copies them.
            Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) })
        };
        let descriptor = match install() {
            // Without CAP_SYS_ADMIN, a process has to give up setuid programs first.
            Err(Errno::EACCES) => nix::sys::prctl::set_no_new_privs().and_then(|()| install()),
            result => result,
        }?;
        // SAFETY: the call returned a new descriptor, which nothing else owns.
        Ok(Listener(unsafe { OwnedFd::from_raw_fd(descriptor as i32) }))
    }

    /// The next call, if one arrives within the timeout.
    pub fn receive(&self, timeout: Option<Duration>) -> Option<Call> {
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        poll(&mut [PollFd::new(&self.0, PollFlags::IN)], timeout.as_ref())
            .ok()
            .filter(|ready| *ready > 0)?;
        // SAFETY: the structure consists of integers. The kernel requires it to be zeroed.
        let mut request: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: this ioctl writes one `seccomp_notif`. It fails if a signal has interrupted the call since the poll.
        let result = unsafe {
            libc::ioctl(
                self.0.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_RECV,
                &raw mut request,
            )
        };
        (result == 0).then_some(Call {
            id: request.id,
            thread: request.pid,
            number: request.data.nr.into(),
            arguments: request.data.args,
        })
    }

    /// Resumes the thread. This does nothing if a signal has interrupted the call.
    pub fn reply(&self, call: &Call, reply: Reply) {
        let (error, flags) = match reply {
            Reply::Continue => (0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            Reply::Succeed => (0, 0),
            Reply::Fail(error) => (-(error as i32), 0),
        };
        let mut response = libc::seccomp_notif_resp {
            id: call.id,
            val: 0,
            error,
            flags,
        };
        // SAFETY: this ioctl reads one `seccomp_notif_resp`.
        let send = || {
            Errno::result(unsafe {
                libc::ioctl(
                    self.0.as_raw_fd(),
                    libc::SECCOMP_IOCTL_NOTIF_SEND,
                    &raw mut response,
                )
            })
        };
        std::iter::repeat_with(send).find(|result| *result != Err(Errno::EINTR));
    }
}

/// Compiles rules to classic BPF: three instructions per condition, the last of which skips to the next rule on a mismatch.
fn compile(architecture: u32, rules: &[Rule]) -> Vec<sock_filter> {
    let instruction = |code: u32, k: u32, (jt, jf): (u8, u8)| sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let native = Condition::field(offset_of!(seccomp_data, arch), architecture);
    let mut code = Vec::new();
    for rule in rules {
        for (done, condition) in [native].iter().chain(rule).enumerate() {
            let skip = (3 * (rule.len() - done) + 1) as u8;
            let jumps = if condition.equal { (0, skip) } else { (skip, 0) };
            code.extend([
                instruction(
                    libc::BPF_LD | libc::BPF_W | libc::BPF_ABS,
                    condition.offset as u32,
                    (0, 0),
                ),
                instruction(
                    libc::BPF_ALU | libc::BPF_AND | libc::BPF_K,
                    condition.mask,
                    (0, 0),
                ),
                instruction(
                    libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K,
                    condition.value,
                    jumps,
                ),
            ]);
        }
        code.push(instruction(
            libc::BPF_RET | libc::BPF_K,
            libc::SECCOMP_RET_USER_NOTIF,
            (0, 0),
        ));
    }
    code.push(instruction(
        libc::BPF_RET | libc::BPF_K,
        libc::SECCOMP_RET_ALLOW,
        (0, 0),
    ));
    code
}
