//! The code that replaces the kernel's clock functions in a process.
#![allow(unsafe_code)]

/// The length of the code in bytes.
pub const LENGTH: usize = 256;

/// The position of the two clock offsets. They follow the index of the active one, so a writer never modifies the offset being
/// read. An offset is seconds and nanoseconds, eight bytes each.
pub const OFFSETS: usize = 8;
/// The length of an offset.
pub const OFFSET: usize = 16;
/// The position of the part that is identical in every process: the four-byte entry points of `clock_gettime`, `gettimeofday`
/// and `time`, followed by the code.
pub const ENTRIES: usize = OFFSETS + 2 * OFFSET;

std::arch::global_asm!(
    ".pushsection .rodata, \"a\", @progbits",
    ".balign 16",
    ".globl perjury_clock",
    "perjury_clock:",
    ".Lperjury_begin:",
    ".quad 0, 0, 0, 0, 0",
    ".long .Lperjury_gettime - .Lperjury_begin",
    ".long .Lperjury_timeofday - .Lperjury_begin",
    ".long .Lperjury_time - .Lperjury_begin",
    // clock_gettime(edi: clock id, rsi: result)
    ".Lperjury_gettime:",
    "mov eax, 228",
    "syscall",
    "test rax, rax",
    "jnz .Lperjury_told",
    // Only CLOCK_REALTIME and CLOCK_REALTIME_COARSE are wall clocks.
    "test edi, edi",
    "jz .Lperjury_wall",
    "cmp edi, 5",
    "jne .Lperjury_told",
    ".Lperjury_wall:",
    "lea rdx, [rip + .Lperjury_begin]",
    "mov rcx, [rdx]",
    "shl rcx, 4",
    "lea rdx, [rdx + rcx + 8]",
    "mov rcx, [rdx]",
    "mov rax, [rdx + 8]",
    "add rax, [rsi + 8]",
    "cmp rax, 1000000000",
    "jb .Lperjury_sum",
    "sub rax, 1000000000",
    "inc rcx",
    ".Lperjury_sum:",
    "add [rsi], rcx",
    "mov [rsi + 8], rax",
    "xor eax, eax",
    ".Lperjury_told:",
    "ret",
    // gettimeofday(rdi: result; the obsolete time zone is ignored)
    ".Lperjury_timeofday:",
    "test rdi, rdi",
    "jz .Lperjury_nowhere",
    "push rdi",
    "sub rsp, 16",
    "xor edi, edi",
    "mov rsi, rsp",
    "call .Lperjury_gettime",
    "pop rsi",
    "pop rax",
    "pop rdi",
    "mov [rdi], rsi",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [rdi + 8], rax",
    ".Lperjury_nowhere:",
    "xor eax, eax",
    "ret",
    // time(rdi: result, or null)
    ".Lperjury_time:",
    "push rdi",
    "sub rsp, 16",
    "xor edi, edi",
    "mov rsi, rsp",
    "call .Lperjury_gettime",
    "pop rax",
    "pop rcx",
    "pop rdi",
    "test rdi, rdi",
    "jz .Lperjury_returned",
    "mov [rdi], rax",
    ".Lperjury_returned:",
    "ret",
    ".org .Lperjury_begin + 256, 0xcc",
    ".popsection",
);

// SAFETY: the assembler above defines it, with this length, in memory that is never written.
unsafe extern "C" {
    #[link_name = "perjury_clock"]
    safe static CODE: [u8; LENGTH];
}

/// The code, with both offsets zero.
pub fn code() -> &'static [u8; LENGTH] {
    &CODE
}
