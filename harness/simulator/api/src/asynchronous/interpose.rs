//! Replaces the C library's sources of time and entropy, since libraries offer no way to seed `HashMap` or `thread_rng`.
//!
//! The linker prefers these symbols to glibc's. Outside a simulated node, they forward to it.

#![allow(unsafe_code, reason = "defines and calls C functions")]

use std::ffi::{CStr, c_int, c_long, c_uint, c_void};
use std::mem::transmute;
use std::sync::atomic::{AtomicPtr, Ordering};

use super::{runtime, sources};
use crate::watchdog;

/// Looks up glibc's function. A lock would not do as the cache, because locks call `syscall`.
fn original(name: &CStr, cache: &AtomicPtr<c_void>) -> *mut c_void {
    let mut function = cache.load(Ordering::Relaxed);
    if function.is_null() {
        // SAFETY: `name` is a C string.
        function = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        assert!(!function.is_null(), "the C library has no {name:?}");
        cache.store(function, Ordering::Relaxed);
    }
    function
}

/// Calls glibc's function with this name and signature.
macro_rules! forward {
    ($name:literal as $signature:ty, $($argument:expr),*) => {{
        static CACHE: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        // SAFETY: the signature is glibc's, and the arguments are our caller's.
        unsafe { transmute::<*mut c_void, $signature>(original($name, &CACHE))($($argument),*) }
    }};
}

/// Version 0.2 of the crate `getrandom` calls this. On 64-bit Linux, variadic integers are passed as fixed ones are.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> c_long {
    if number == libc::SYS_getrandom
        && let Some(bytes) = sources::entropy(b)
    {
        for (offset, byte) in bytes.enumerate() {
            // SAFETY: the caller passes a buffer `a` of `b` bytes.
            unsafe { (a as *mut u8).add(offset).write(byte) };
        }
        return b as c_long;
    }
    forward!(
        c"syscall" as unsafe extern "C" fn(c_long, ...) -> c_long,
        number,
        a,
        b,
        c,
        d,
        e,
        f
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    // SAFETY: the system call has the same contract.
    unsafe {
        syscall(
            libc::SYS_getrandom,
            buffer as usize,
            length,
            flags as usize,
            0,
            0,
            0,
        ) as isize
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, result: *mut libc::timespec) -> c_int {
    let time = match (sources::clocks(), clock) {
        (
            Some((monotonic, _)),
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_BOOTTIME,
        ) => monotonic,
        (Some((_, wall)), libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE) => wall,
        _ => {
            return forward!(
                c"clock_gettime" as unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> c_int,
                clock,
                result
            );
        }
    };
    // SAFETY: the caller passes room for a `timespec`.
    unsafe {
        result.write(libc::timespec {
            tv_sec: time.as_secs() as i64,
            tv_nsec: time.subsec_nanos().into(),
        })
    };
    0
}

/// Simulated time would race ahead of a node's thread, and a correct node would seem to be stuck.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    thread: Pointer,
    attributes: Pointer,
    start: Pointer,
    argument: Pointer,
) -> c_int {
    if sources::clocks().is_some() {
        watchdog::stop(runtime::NO_THREADS);
    }
    forward!(
        c"pthread_create" as unsafe extern "C" fn(Pointer, Pointer, Pointer, Pointer) -> c_int,
        thread,
        attributes,
        start,
        argument
    )
}

type Pointer = *mut c_void;
