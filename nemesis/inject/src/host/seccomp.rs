//! Intercepts selected system calls of a node's processes, by seccomp user notification (`seccomp_unotify(2)`).
//!
//! This is not a sandbox. It lets the supervisor see calls that neither FUSE nor the vDSO sees; all other calls run as usual.
#![allow(unsafe_code)]

use std::io;
use std::mem::offset_of;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::libc::{self, seccomp_data, sock_filter};

/// This program's `AUDIT_ARCH_*`. Calls of other architectures have other numbers, and are not intercepted.
const ARCHITECTURE: Option<u32> = match () {
    () if cfg!(target_arch = "x86_64") => Some(0xc000_003e),
    () if cfg!(all(target_arch = "aarch64", target_endian = "little")) => Some(0xc000_00b7),
    () => None,
};

/// The kernel's internal error for a call that fails with EINTR if a signal handler runs, and otherwise restarts.
const ERESTARTNOHAND: i32 = 514;

/// `SECCOMP_USER_NOTIF_FD_SYNC_WAKE_UP`: the listener wakes up on the caller's processor.
const SYNC_WAKE_UP: u64 = 1;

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

/// An intercepted call. Its thread waits until it gets a [`Reply`]; see also [`Listener::defers_signals`].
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
    /// The thread handles its signal, as in a timed wait. It must have one pending.
    Interrupt,
}

/// What a [`Listener`] receives.
#[derive(Clone, Copy, Debug)]
pub enum Event {
    Call(Call),
    /// Signals have interrupted one or more calls before they were received.
    Withdrawal,
}

/// Makes `fsync` and `fdatasync` succeed without effect, in this thread and all that it starts from now on.
pub fn skip_fsyncs() -> nix::Result<()> {
    let rules = [libc::SYS_fsync, libc::SYS_fdatasync].map(|number| vec![Condition::number(number)]);
    // The error number is 0.
    install_filter(&rules, libc::SECCOMP_RET_ERRNO, 0).map(drop)
}

fn install_filter(rules: &[Rule], action: u32, flags: libc::c_ulong) -> nix::Result<libc::c_long> {
    let mut code = compile(ARCHITECTURE.ok_or(Errno::ENOSYS)?, rules, action);
    let program = libc::sock_fprog {
        len: code.len() as u16,
        filter: code.as_mut_ptr(),
    };
    // This keeps the kernel from turning on slow speculation mitigations.
    let flags = flags | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let install = || {
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: `program` and the instructions that it points to outlive the call, which copies them.
        Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) })
    };
    match install() {
        // Without CAP_SYS_ADMIN, a process has to give up setuid programs first.
        Err(Errno::EACCES) => nix::sys::prctl::set_no_new_privs().and_then(|()| install()),
        result => result,
    }
}

/// Receives the intercepted calls. They fail once it is dropped.
#[derive(Debug)]
pub struct Listener {
    descriptor: OwnedFd,
    /// Whether only a fatal signal interrupts a call that was received, as since Linux 5.19.
    pub defers_signals: bool,
}

impl Listener {
    /// Intercepts calls of this thread, and of all threads and processes that it starts from now on.
    ///
    /// # Errors
    /// Before Linux 5.7, or if a container runtime already intercepts calls: a process can have only one listener.
    pub fn install(rules: &[Rule]) -> io::Result<Self> {
        // TSYNC_ESRCH has no effect here, but kernels that are too old for `Reply::Continue` reject it.
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_TSYNC_ESRCH;
        let install = |flags| install_filter(rules, libc::SECCOMP_RET_USER_NOTIF, flags);
        let (descriptor, defers_signals) = match install(flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
        {
            Err(Errno::EINVAL) => (install(flags)?, false),
            result => (result?, true),
        };
        // SAFETY: the call returned a new descriptor, which nothing else owns.
        let descriptor = unsafe { OwnedFd::from_raw_fd(descriptor as i32) };
        // SAFETY: this ioctl takes no pointer. It fails before Linux 6.6, where calls are then received a little later.
        unsafe {
            libc::ioctl(
                descriptor.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS,
                SYNC_WAKE_UP,
            )
        };
        Ok(Listener {
            descriptor,
            defers_signals,
        })
    }

    /// Passes on all events. After the first call, a withdrawal precedes the calls that were made after it.
    pub fn listen(&self, mut on_event: impl FnMut(Event)) -> ! {
        // Each withdrawal shows twice, in either order: as an ENOENT, and as a gap in the consecutive ids.
        let (mut errors, mut gaps, mut next_id) = (0, 0, None);
        loop {
            let (known, result) = (u64::max(errors, gaps), self.receive());
            match result {
                Ok(call) => {
                    gaps += next_id.map_or(0, |next| call.id.wrapping_sub(next));
                    next_id = Some(call.id.wrapping_add(1));
                }
                Err(error) => errors += u64::from(error == Errno::ENOENT),
            }
            if errors.max(gaps) > known {
                on_event(Event::Withdrawal);
            }
            if let Ok(call) = result {
                on_event(Event::Call(call));
            }
        }
    }

    /// Waits for the next call. `poll` would not show a withdrawn one.
    fn receive(&self) -> nix::Result<Call> {
        // SAFETY: the structure consists of integers. The kernel requires it to be zeroed.
        let mut request: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: this ioctl writes one `seccomp_notif`.
        let result = unsafe {
            libc::ioctl(
                self.descriptor.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_RECV,
                &raw mut request,
            )
        };
        Errno::result(result).map(|_| Call {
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
            Reply::Interrupt => (-ERESTARTNOHAND, 0),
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
                    self.descriptor.as_raw_fd(),
                    libc::SECCOMP_IOCTL_NOTIF_SEND,
                    &raw mut response,
                )
            })
        };
        std::iter::repeat_with(send).find(|result| *result != Err(Errno::EINTR));
    }
}

/// Compiles rules to classic BPF: three instructions per condition, the last of which skips to the next rule on a mismatch.
fn compile(architecture: u32, rules: &[Rule], action: u32) -> Vec<sock_filter> {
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
        code.push(instruction(libc::BPF_RET | libc::BPF_K, action, (0, 0)));
    }
    code.push(instruction(
        libc::BPF_RET | libc::BPF_K,
        libc::SECCOMP_RET_ALLOW,
        (0, 0),
    ));
    code
}
