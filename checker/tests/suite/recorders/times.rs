//! Tests timestamp formats and the resulting order of events.

use perjury_checker::Verdict;
use perjury_checker::formats::open;

use super::expect;

#[test]
fn one_fractional_timestamp_makes_all_timestamps_seconds() {
    let line = |process: u64, kind: &str, f: &str, value: &str, time: &str| {
        format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value},\"time\":{time}}}\n"
        )
    };
    let file = [
        line(0, "invoke", "write", "1", "1"),
        line(0, "ok", "write", "1", "2"),
        line(1, "invoke", "read", "null", "2.5"),
        line(1, "ok", "read", "1", "3"),
        line(2, "invoke", "write", "2", "0.5"),
        line(2, "ok", "write", "2", "0.75"),
    ]
    .concat();
    expect(&file, Verdict::Valid, &["sorted by time"]);
    assert_eq!(
        open(file.as_bytes(), None).unwrap().history.operations[1]
            .invoked
            .time,
        1_000_000_000
    );
}

/// Two writes and a read of the first, one client after the other, as a table of operations and as one of events.
fn tables([a, b, c, d, e, f]: [&str; 6]) -> [String; 2] {
    [
        format!("op;value;start;end\nput;1;{a};{b}\nput;2;{c};{d}\nget;1;{e};{f}\n"),
        format!(
            "process;type;f;value;time\n0;invoke;write;1;{a}\n0;ok;write;1;{b}\n1;invoke;write;2;{c}\n1;ok;write;2;{d}\n\
             2;invoke;read;;{e}\n2;ok;read;1;{f}\n"
        ),
    ]
}

#[test]
fn all_timestamp_formats_give_the_same_order() {
    for pattern in [
        "#",
        "#.5",
        "#,5",
        "176661500#.25",
        "176661500000#.5",
        "176661500000000#.5",
        "1.76661500#e18",
        "2026-01-31T12:00:0#.5+01:00",
        "2026-01-31 12:00:00.00#",
    ] {
        // The read comes after both writes, between them, and after two concurrent writes.
        for (order, verdict) in [
            ([1, 2, 3, 4, 5, 6], Verdict::Invalid),
            ([1, 2, 5, 6, 3, 4], Verdict::Valid),
            ([2, 3, 1, 4, 5, 6], Verdict::Valid),
        ] {
            let times = order.map(|place: u8| pattern.replace('#', &place.to_string()));
            for table in tables(times.each_ref().map(String::as_str)) {
                expect(&table, verdict, &[]);
            }
        }
    }
}

#[test]
fn fractional_end_time_makes_start_times_seconds_too() {
    for table in tables(["1", "2", "3", "4", "5", "5.5"]) {
        expect(
            &table,
            Verdict::Invalid,
            &["Process 2 read (5.0000 s – 5.5000 s)"],
        );
    }
}

#[test]
fn invalid_or_missing_timestamp_is_an_error() {
    for time in ["4 000", "noon", "-40", "1e30"] {
        for table in tables(["1", "2", "5", "6", "3", time]) {
            let error = open(table.as_bytes(), None).expect_err(&table);
            assert!(error.problem.contains(time), "{error}");
        }
    }
    let [_, events] = tables(["1", "2", "5", "6", "3", ""]);
    let error = open(events.as_bytes(), None).expect_err(&events);
    assert!(error.line == 7 && error.problem.contains("no time"), "{error}");
}

#[test]
fn large_timestamps_are_shown_relative_to_the_first_operation() {
    for table in tables(["7001.5", "7002", "7003", "7004", "7005", "7006"]) {
        expect(
            &table,
            Verdict::Invalid,
            &["(4.0000 s – 5.0000 s)", "times counted from 7001 s"],
        );
    }
}
