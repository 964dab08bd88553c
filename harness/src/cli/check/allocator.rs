//! Ends `check` with the verdict unknown if an allocation fails, as it does under `ulimit -v`. Rust would abort.

#![allow(unsafe_code, reason = "an allocator cannot be written without")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::libc;
use perjury_checker::{Finding, Verdict};
use perjury_runner::exit;

/// From this size, an allocation of `check` uses huge pages.
const LARGE_BYTES: usize = 4 << 20;

/// What to print. It is prepared in advance, since there is no memory for that afterwards.
static MESSAGE: OnceLock<String> = OnceLock::new();
static HAS_VIOLATION: AtomicBool = AtomicBool::new(false);

/// From now on, a failed allocation ends the process with a verdict.
pub(super) fn end_as_unknown(is_json: bool) {
    let sentence = "Verdict unknown: the operating system refused more memory; check ulimit -v.";
    let finding = Finding::new("history", Verdict::Unknown, sentence.to_owned(), "");
    let json = serde_json::to_string(&finding).ok().filter(|_| is_json);
    MESSAGE.get_or_init(|| json.unwrap_or_else(|| format!("history: unknown. {sentence}")) + "\n");
}

/// A violation that has been printed stands, whatever happens to its report or to later files.
pub(super) fn note_exit_code(code: u8) {
    HAS_VIOLATION.fetch_or(code == exit::VIOLATION, Ordering::Relaxed);
}

#[inline]
fn checked(pointer: *mut u8, size: usize) -> *mut u8 {
    // Page faults would take a fifth of the time for a long history.
    #[cfg(target_os = "linux")]
    if size >= LARGE_BYTES && !pointer.is_null() && MESSAGE.get().is_some() {
        let offset = pointer.addr() % 4096;
        // SAFETY: this advice changes no contents, and may fail.
        unsafe {
            libc::madvise(
                pointer.wrapping_sub(offset).cast(),
                size + offset,
                libc::MADV_HUGEPAGE,
            )
        };
    }
    if pointer.is_null()
        && let Some(message) = MESSAGE.get()
    {
        let code = if HAS_VIOLATION.load(Ordering::Relaxed) {
            exit::VIOLATION
        } else {
            exit::UNKNOWN
        };
        // SAFETY: the message is valid for its length, and neither call allocates.
        unsafe {
            libc::write(libc::STDOUT_FILENO, message.as_ptr().cast(), message.len());
            libc::_exit(code.into());
        }
    }
    pointer
}

/// The system's allocator, with that handling of failures.
#[derive(Debug)]
pub struct Allocator;

// SAFETY: every method passes its arguments to `System` and returns its result.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        checked(unsafe { System.alloc(layout) }, layout.size())
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        checked(unsafe { System.alloc_zeroed(layout) }, layout.size())
    }

    #[inline]
    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        checked(unsafe { System.realloc(pointer, layout, size) }, size)
    }

    #[inline]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        unsafe { System.dealloc(pointer, layout) }
    }
}
