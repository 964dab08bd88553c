use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

/// A report, a part of its summary, and its location.
const REPORTS: [(&str, &str, &str); 15] = [
    (
        "thread 'main' panicked at src/log.rs:7:1:\r\n\x1b[31mno key",
        "7:1: no key",
        "src/log.rs:7",
    ),
    (
        "thread 'main' panicked at 'no route to db.local:80', src/log.rs:8:1",
        "no route",
        "src/log.rs:8",
    ),
    (
        "2026/01/02 03:04:05 http: panic serving 127.0.0.1:9: gap\ngoroutine 6 [running]:\nnet/http.(*conn).serve.func1()\n\
         \t/go/src/net/http/server.go:1898 +0xbe\npanic({0x1})\n\t/go/src/runtime/panic.go:770 +0x132\nmain.put()\n\t/kv/kv.go:5 +0x1",
        "gap at",
        "/kv/kv.go:5",
    ),
    (
        "Traceback (most recent call last):\n  File \"/my kv/a.py\", line 9, in <module>\n    put()\n  File \"/my kv/a.py\", line 2, in put\n\
         INFO:root:tick\nheartbeat\n  File \"/usr/lib/python3.11/json/decoder.py\", line 355, in raw_decode\njson.decoder.JSONDecodeError: Expecting value",
        "JSONDecodeError: Expecting value",
        "/my kv/a.py:2",
    ),
    (
        "Exception in thread \"main\" java.lang.RuntimeException: apply\n\tat A.main(A.java:1)\nCaused by: java.lang.IndexOutOfBoundsException: 1\n\
         \tat java.base/java.util.ArrayList.get(ArrayList.java:427)\n\tat kv.Log.get(Log.java:12)\n\t... 1 more",
        "apply (caused by java.lang.IndexOutOfBounds",
        "Log.java:12",
    ),
    (
        "java.lang.NullPointerException\n\tat kv.Log.get(Log.java:13)",
        "NullPointer",
        "Log.java:13",
    ),
    (
        "Error: ENOENT\n    at Object.openSync (node:fs:573:18)\n    at f (file:///kv/a.mjs:1:29)",
        "ENOENT",
        "/kv/a.mjs:1",
    ),
    (
        "AssertionError [ERR_ASSERTION]: Expected values to be strictly equal:\n\n1 !== 2\n\n    at Object.<anonymous> (/kv/a.js:4:112)",
        "strictly equal",
        "/kv/a.js:4",
    ),
    (
        "a.out: a.cc:3: int main(int, char**): Assertion `c>5' failed.",
        "c>5",
        "a.cc:3",
    ),
    (
        "stl_vector.h:1123: operator[](size_type): Assertion '__n < this->size()' failed.",
        "__n <",
        "stl_vector.h:1123",
    ),
    ("Assertion failed: ok(x) (kv.c: put: 7)", "ok(x)", "kv.c:7"),
    (
        "Assertion failed: (x), function put, file kv.c, line 8.",
        "(x)",
        "kv.c:8",
    ),
    (
        "F0102 03:04:05.678 9 raft.cc:31] Check failed: term > 0",
        "term > 0",
        "raft.cc:31",
    ),
    (
        "terminate called after throwing an instance of 'std::out_of_range'\n  what():  map::at",
        "map::at",
        "",
    ),
    (
        "==7==ERROR: AddressSanitizer: heap-use-after-free\n    #0 0x1 in memcpy ../src/libsanitizer/common.inc:827\n    #1 0x2 in get /kv/kv.c:12\n\n\
         SUMMARY: AddressSanitizer: heap-use-after-free ../src/libsanitizer/common.inc:827 in memcpy",
        "use-after-free",
        "/kv/kv.c:12",
    ),
];

const NOISE: [&str; 5] = [
    "don't panic\n",
    "retrying after Error: no leader\n",
    "Assertion checks are on\n",
    "WARN kv: Error: no leader\n    at src/main.rs:12\n",
    "\n",
];

fn found_in(log: &[u8]) -> Vec<(u64, usize, ParsedReport)> {
    let mut found = Vec::new();
    scan(log, &mut |offset, number, report| {
        found.push((offset, number, report))
    })
    .unwrap();
    found
}

#[test]
fn each_report_is_found_once_among_other_lines_wherever_a_block_ends() {
    for seed in 0..40 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let (mut log, mut expected) = (String::new(), Vec::new());
        for _ in 0..30 {
            log.extend(NOISE.choose(&mut rng).copied().filter(|_| rng.random()));
            let report = REPORTS.choose(&mut rng).unwrap();
            expected.push((log.len(), log.lines().count() + 2, report));
            log.extend([report.0, "\n"]);
        }
        let before = "x".repeat(BLOCK_BYTES - rng.random_range(0..log.len())) + "\n";
        let found = found_in(format!("{before}{log}").as_bytes());
        assert_eq!(found.len(), expected.len(), "seed {seed}: {found:#?}");
        for ((offset, number, report), (start, line, (_, message, location))) in
            found.into_iter().zip(expected)
        {
            assert_eq!(
                (offset as usize, number),
                (before.len() + start, line),
                "seed {seed}: {report:?}"
            );
            assert!(
                report.summary.contains(message) && report.summary.contains(location),
                "{report:?}"
            );
            assert_eq!(report.location.unwrap_or_default(), *location);
        }
    }
}

#[test]
fn a_truncated_report_is_at_most_one_report() {
    for (report, ..) in REPORTS {
        for end in 0..report.len() {
            assert!(
                found_in(&[&report.as_bytes()[..end], b"\xff"].concat()).len() <= 1,
                "{report}"
            );
        }
    }
}

#[test]
fn copies_are_counted_beyond_the_limit_of_signatures() {
    let folder = tempfile::tempdir().unwrap();
    let word =
        |number: usize| String::from_iter(number.to_string().bytes().map(|digit| char::from(digit + 55)));
    let panics =
        (0..2400).map(|number| format!("thread 'a' panicked at a.rs:1:1:\nno key{}\n", word(number / 2)));
    std::fs::write(folder.path().join("n1.log"), String::from_iter(panics)).unwrap();
    let reports = read_folder(folder.path());
    assert_eq!(reports.len(), MAX_SIGNATURES);
    assert_eq!(reports.iter().map(|report| report.count).sum::<u64>(), 2400);
}
