//! Recorders that report an absent key as an error or as a zero value.

use perjury_checker::Verdict::{Invalid, Unknown, Valid};

use super::layouts::{check, expand};
use super::{edn, ok};

#[test]
fn an_event_that_fails_with_not_found_may_be_a_read_of_an_absent_key() {
    let stored = ok(0, "write", "[7 1]", "[7 1]") + &ok(1, "read", "[7 nil]", "[7 1]");
    let failed = |error| edn(2, "read", "[7 nil]", "fail", &format!("[7 nil] :error {error}"));
    for error in [
        ":not-found",
        "[:key-does-not-exist \"7\"]",
        "\"404 Not Found\"",
        "\"NoSuchKey\"",
        "\"redis: nil\"",
        "\"rpc error: code = NotFound desc = gone\"",
        "{:type :not-found}",
        ":no-node",
        ":http :status 404",
        "nil :found false",
    ] {
        assert_eq!(check(&(failed(error) + &stored), "").verdict, Valid, "{error}");
        assert_eq!(
            check(&(failed(error) + &stored), "--initial 0").verdict,
            Valid,
            "{error}"
        );
        let lost = stored.clone() + &failed(error);
        assert_eq!(check(&lost, "").verdict, Unknown, "{error}");
        for (option, verdict) in [("--nil-read absent", Invalid), ("--nil-read unknown", Valid)] {
            assert!(check(&lost, "").text.contains(option), "{error}");
            assert_eq!(check(&lost, option).verdict, verdict, "{error}");
        }
    }
    for error in [
        ":timeout",
        "\"no node available\"",
        "\"no route for key 404\"",
        ":table-not-found",
        "\"leader not found for key 7\"",
    ] {
        assert_eq!(
            check(&(stored.clone() + &failed(error)), "--nil-read absent").verdict,
            Valid,
            "{error}"
        );
    }
    let operations = expand("PUT / GET / op:get, key:x, error:NotFound");
    assert_eq!(
        check(&operations, "--mark info:error --mark absent:error=NotFound").verdict,
        Invalid
    );
    assert_eq!(check(&operations, "--mark info:error=NotFound").verdict, Valid);
}

#[test]
fn an_event_that_reads_an_empty_string_may_have_found_nothing() {
    let (write, read) = (ok(0, "write", "\"a\"", "\"a\""), ok(1, "read", "nil", "\"\""));
    let file = read.clone() + &write;
    assert_eq!(check(&file, "").verdict, Unknown);
    for (option, verdict) in [("--initial '\"\"'", Valid), ("--initial null", Invalid)] {
        assert!(check(&file, "").text.contains(option));
        assert_eq!(check(&file, option).verdict, verdict);
    }
    assert_eq!(check(&(write.clone() + &read), "").verdict, Invalid);
    assert_eq!(
        check(&(write + &ok(0, "delete", "nil", "nil") + &read), "").verdict,
        Unknown
    );
}

#[test]
fn appends_of_events_concatenate_strings() {
    let append = |text| ok(0, "append", text, text);
    let file = append("\"a\"") + &ok(0, "delete", "nil", "nil") + &append("\"b\"") + &append("\"c\"");
    for (seen, verdict) in [("\"bc\"", Valid), ("\"abc\"", Invalid), ("\"\"", Invalid)] {
        assert_eq!(
            check(&(file.clone() + &ok(1, "read", "nil", seen)), "").verdict,
            verdict
        );
    }
}

#[test]
fn an_absent_key_has_no_version() {
    let operations =
        expand("PUT, version:1 / op:del, key:x, version:2 / op:get, key:x, found:false, version:0");
    assert_eq!(check(&operations, "--field version=version").verdict, Valid);
    let events = ok(0, "write", "1", "1 :version 1")
        + &ok(0, "delete", "nil", "nil :version 2")
        + &edn(0, "read", "nil", "fail", "nil :version 0 :error :not-found");
    assert_eq!(check(&events, "").verdict, Valid);
}

#[test]
#[rustfmt::skip]
fn zero_values_keep_their_meaning_in_comparisons_and_deletes() {
    for (text, options, verdict) in [
        ("op:cas, value:[0, 1], swapped:true / op:get, value:1, found:true", "--initial 0", Valid),
        ("op:get, value:0 / op:cas, value:[0, 1], error:NotFound / op:put, value:2", "--initial 0", Valid),
        ("op:put, value:2 / op:cas, value:[2, 1], error:NotFound", "", Invalid),
        ("op:append, value:a / op:get, output:a / op:del, output:true / op:get, output:''", "", Valid),
        ("op:append, value:a / op:get, output:a / op:del, output:true / op:del, output:true", "", Unknown),
        ("op:put, value:1 / op:cas, value:[1, 2], error:E7, again:true / op:get, value:2", "--mark info:again --mark mismatch:error=E7", Valid),
    ] {
        let checked = check(&expand(text), options);
        assert_eq!(checked.verdict, verdict, "{text}: {}", checked.text);
    }
}

#[test]
fn an_initial_zero_may_also_stand_for_an_absent_key() {
    let table = "client,op,value,start,end\n0,get,,1,2\n0,put,a,3,4\n0,get,a,5,6\n";
    assert_eq!(check(table, "--initial '\"\"' --nil-read absent").verdict, Valid);
    let events = ok(0, "write", "1", "1") + &ok(0, "delete", "nil", "nil") + &ok(0, "read", "nil", "0");
    assert!(check(&events, "--initial 0").text.contains("--nil-read absent"));
    assert_eq!(check(&events, "--initial 0 --nil-read absent").verdict, Invalid);
}
