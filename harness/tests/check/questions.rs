//! Ambiguous and ordinary files: the mapping with its questions, one file per client, and `--expect`.

use crate::framework::Sandbox;

tests! {
    []: one_mapping_has_the_questions_that_the_first_one_hides,
        an_accusation_that_rests_on_a_guess_is_a_question, a_field_is_not_explained_by_its_name_alone,
        expect_selects_the_consistency_model, the_files_of_clients_are_one_history,
        tables_are_read_as_spreadsheets_save_them, a_duration_has_the_unit_in_its_name,
        the_first_mapping_offers_every_answer, a_stored_run_without_its_sessions_is_not_valid,
        a_start_without_its_trailing_zeros_keeps_its_precision, whole_seconds_are_not_taken_for_milliseconds,
        dates_with_slashes_take_durations_across_midnight, merged_tables_keep_their_own_column_order,
        a_read_of_one_entry_among_whole_maps_is_a_question, a_multi_get_may_return_pairs,
        multi_register_says_that_it_ignores_the_results_of_deletes,
        transactions_under_different_keys_may_have_their_own_registers,
        rounded_durations_neither_accuse_nor_hide, a_register_is_requested_by_a_name_or_a_number,
        transactions_are_not_accused_by_an_invented_session_order;
}

const SEVERAL: &str = "--model multi-register --nil-read absent";

/// Adds answers to a mapping. It has to offer each of them, up to a word in capitals.
pub(super) fn answer(sandbox: &Sandbox, mapping: &str, answers: &str) {
    let mut text = sandbox.read(mapping);
    for answer in answers.split(", ") {
        let subject = match answer.split_once(' ').expect("an option and its value") {
            ("mark", mark) => format!("{}\"", &mark[mark.find(':').expect("a condition")..]),
            ("field", field) => format!("{}\"", &field[field.find('=').expect("a path")..]),
            (option @ ("model" | "initial"), _) => format!("\"--{option} "),
            _ => format!("\"--{answer}\""),
        };
        let at = text
            .find(&subject)
            .unwrap_or_else(|| panic!("{answer} is not offered in\n{text}"));
        text.insert_str(
            text[..at].rfind('\n').expect("a line"),
            &format!("\n\"--{answer}\","),
        );
    }
    sandbox.write(mapping, text);
}

/// A table of sequential operations, from its other columns and with `/` between its rows.
fn table(rows: &str) -> String {
    let line = |(n, row): (usize, &str)| match (n, row.replace(' ', ";")) {
        (0, cells) => format!("call;return;{cells}\n"),
        (_, cells) => format!("{};{};{cells}\n", 10 * n, 10 * n + 5),
    };
    rows.split(" / ").enumerate().map(line).collect()
}

/// Checks files in a folder `h`, which are named `0`, `1` and so on.
#[track_caller]
fn check(files: &[&str], arguments: &str, code: i32, word: &str) {
    let sandbox = Sandbox::new();
    for (name, text) in files.iter().enumerate() {
        sandbox.write(&format!("h/{name}"), text);
    }
    sandbox.expect(&format!("check {arguments} --store runs"), code, &[word]);
    if code < 2 && (files.len() == 1 || !arguments.ends_with("h/1")) {
        sandbox.expect("check runs/latest", code, &[]);
    }
}

#[track_caller]
fn check_file(file: &str, options: &str, code: i32, word: &str) {
    check(&[file], &format!("h/0 {options}"), code, word);
}

#[track_caller]
fn check_table(rows: &str, options: &str, code: i32, word: &str) {
    check_file(&table(rows), options, code, word);
}

fn one_mapping_has_the_questions_that_the_first_one_hides(sandbox: &Sandbox) {
    let rows = "client op value got rc memo / 0 4 a  0 \"x\n]\" / 0 4 b  7 y / 1 5  a 0 y / 1 5  none 0 y";
    sandbox.write("h.csv", table(rows));
    let asked = sandbox.expect("check h.csv", 254, &["then not checked"]).output;
    let mapping = asked.lines().find_map(|line| line.strip_prefix("mapping: "));
    let mapping = mapping.expect("a mapping");
    let check = |code, word| sandbox.expect(&format!("check h.csv --mapping '{mapping}'"), code, &[word]);
    check(254, "names no function");
    answer(
        sandbox,
        mapping,
        "mark write:op=4, mark read:op=5, field output=got, mark absent:got=none, mark info:rc=7, ignore-field memo",
    );
    check(1, "invalid");
    answer(sandbox, mapping, "results use, results ignore");
    check(254, "two different values");
}

fn an_accusation_that_rests_on_a_guess_is_a_question() {
    const MAPS: &str = r#"put {"x":1,"y":1} / put {"x":2} / get  "#;
    for (rows, options, code, word) in [
        ("push 1 / push 2 / pop  1", "", 2, "--model fifo-queue"),
        ("push 1 / push 2 / pop  1", "--model fifo-queue", 0, ""),
        ("push 1 / push 2 / pop  1", "--model stack", 1, ""),
        ("push 1 / push 2 / pop  2", "--model fifo-queue", 1, ""),
        ("push 1 / pop  1 / pop  1", "", 1, ""),
        (r#"put {"x":1} / delete  1 / get  {"x":1}"#, SEVERAL, 1, ""),
        ("put [] / append 1 / append 2 / get  [2]", "", 1, ""),
        (r#"get  {"x":null} / put {"x":1}"#, "", 2, "multi-register"),
        (
            r#"put {"x":1} / put {"y":2} / delete ["x"] / get  {"y":2}"#,
            SEVERAL,
            0,
            "",
        ),
        (
            r#"put {"x":1} / put {"y":2} / delete ["y"] / get  {"y":2}"#,
            SEVERAL,
            1,
            "",
        ),
        (r#"put {"x":1} / get  {"x":1,"y":0}"#, "", 2, "--initial 0"),
        (r#"put {"x":1} / get x 1"#, "", 2, "as a map"),
        (
            r#"put {"x":1} / put {"y":2} / get  {"x":1,"y":2} / delete"#,
            "",
            2,
            "multi-register",
        ),
        (
            r#"put {"x":1} / put {"y":2} / delete / get  {"x":1,"y":2}"#,
            "",
            1,
            "",
        ),
        (r#"put {"x":1} / put {"y":2} / get ["x"] {"x":1}"#, SEVERAL, 0, ""),
        (
            r#"put {"x":1} / put {"y":2} / get ["x","y"] {"x":1}"#,
            SEVERAL,
            1,
            "",
        ),
        (
            r#"put {"x":1} / put {"y":2} / get ["y","x"] [2,1]"#,
            SEVERAL,
            0,
            "",
        ),
        (
            r#"put {"x":1} / put {"y":2} / get ["x","y"] [2,1]"#,
            SEVERAL,
            1,
            "",
        ),
        (&format!(r#"{MAPS}{{"x":2,"y":1}}"#), "", 2, "multi-register"),
        (
            &format!(r#"{MAPS}{{"x":2,"y":1}}"#),
            "--model multi-register",
            0,
            "",
        ),
        (&format!(r#"{MAPS}{{"x":1,"y":1}}"#), "", 1, ""),
        (
            &format!(r#"{MAPS}{{"x":2}}"#),
            "--model multi-register",
            2,
            "--nil-read",
        ),
        (&format!(r#"{MAPS}{{"x":2}}"#), SEVERAL, 1, ""),
        (
            "enqueue 5 0 / enqueue 6 1 / dequeue  6",
            "--model fifo-queue --results use",
            0,
            "",
        ),
        (
            "enqueue 5 1 / enqueue 6 1 / dequeue  6",
            "--model fifo-queue --results use",
            1,
            "",
        ),
        (
            "put 3 / cas [4,5] 3 / cas [3,6] 3 / get  6",
            "--results use",
            2,
            "own model",
        ),
        ("add 1 / add 1 / read  2", "--results use", 2, "omit --results"),
        (
            "enqueue 5 0 / enqueue 6 1 / dequeue  5",
            "--results use",
            2,
            "--results ignore",
        ),
        ("put 3 / put 2 / cas [4,5] 3 / get  2", "--results use", 1, ""),
        ("put 3 / cas [4,5] / get  3", "", 2, "all comparisons failed"),
        ("put 3 / cas [3,5] / get  3", "", 1, ""),
        ("append 7 1 / append 8 2 / read  [7,8]", "--results use", 0, ""),
        (
            "append 7 2 / append 8 2 / read  [7,8]",
            "--results use",
            2,
            "own model",
        ),
        (r#"txn [["r","x",0],["w","x",1]]"#, "", 2, "--initial"),
        (r#"txn [["r","x",0],["w","x",1]]"#, "--initial null", 1, ""),
    ] {
        check_table(&format!("op value output / {rows}"), options, code, word);
    }
}

fn a_field_is_not_explained_by_its_name_alone() {
    let file = "op,arg,call,ret\nput,100,1,100\nput,200,2,200\nget,,3,100\n";
    check_file(file, "", 254, "end");
    for (read, code) in [("b", 0), ("a", 2)] {
        let rows = format!(
            "op value status quorum / put a ok true / put b ok false / get {read} ok true / get {read} ok false"
        );
        check_table(&rows, "", code, "quorum");
    }
    for (read, code) in [(1, 0), (2, 1)] {
        let rows = format!(r#"op key value / put u {{"a":1}} / put v {{"a":2}} / get u {{"a":{read}}}"#);
        check_table(&rows, "--model multi-register", code, "");
    }
    for (requested, code) in [
        ("nil", 1),
        ("[:x :y]", 1),
        ("[:x :z]", 0),
        (":x", 0),
        ("{:x nil}", 0),
    ] {
        let events = [
            ("invoke", "write", "{:x 1 :y 1}"),
            ("ok", "write", "{:x 1 :y 1}"),
            ("invoke", "read", requested),
            ("ok", "read", "{:x 1}"),
        ];
        let file = events
            .map(|(kind, f, value)| format!("{{:process 0 :type :{kind} :f :{f} :value {value}}}\n"))
            .concat();
        check_file(&file, SEVERAL, code, "");
    }
    let file = "op,start,end\nget,1/1/2026 1:00,2/1/2026 1:00\nget,1/2/2026 1:00,1/2/2026 1:00\n";
    check_file(file, "", 254, "year first");
}

fn expect_selects_the_consistency_model() {
    for (rows, options, codes) in [
        ("0 w 1 / 0 w 2 / 1 r 1", "", [1, 1, 0, 0]),
        ("0 w 1 / 0 w 2 / 1 r 2 / 1 r 1", "", [1, 1, 1, 0]),
        ("0 w 1 / 0 w 2 / 1 r 7", "", [1, 1, 1, 1]),
        ("0 w 1 / 0 w 2 / 1 r 7", "--initial 7", [1, 1, 0, 0]),
        ("0 w 1 / 0 r 1 / 0 r", "", [2, 2, 2, 0]),
        ("0 w 1 / 0 delete / 0 r 1", "", [1, 1, 1, 0]),
        ("0 w 1 / 1 w 2 / 2 r 1", "", [1, 1, 2, 0]),
        ("0 push 1 / 0 pop 1", "", [0, 254, 254, 254]),
    ] {
        for (model, code) in ["linearizable", "regular", "sequential", "eventual"]
            .into_iter()
            .zip(codes)
        {
            let rows = format!("client op value / {rows}");
            check_table(&rows, &format!("--expect {model} {options}"), code, "");
        }
    }
    for (rows, cause) in [
        ("0,w,1,1,2 0,w,2,3,4 0,r,1,5,6 0,w,1,7,8", "had written 2 before"),
        ("0,r,1,1,2 0,w,1,3,4", "came after process 0 had observed"),
    ] {
        let file = format!("client,op,value,start,end {rows}").replace(' ', "\n");
        check_file(&file, "--expect sequential", 1, cause);
    }
    for (rows, code) in [
        ("0 acquire a / 1 acquire a / 0 release a / 1 release a", 2),
        (
            "0 acquire a / 1 acquire b / 0 release a / 1 release b / 1 acquire a / 1 release a",
            2,
        ),
        ("0 acquire a / 1 acquire a", 2),
        ("0 acquire / 1 acquire / 0 release / 1 release", 1),
        ("0 acquire / 0 release / 1 acquire / 1 release", 0),
    ] {
        check_table(&format!("client op value / {rows}"), "--expect mutex", code, "");
    }
    let long = String::from_iter(
        (1..300).map(|n| format!(" / {} w {n} / {} r {n} / {} delete", n % 7, n % 11, n % 13)),
    );
    for (read, code) in [("b", 0), ("a", 1)] {
        let rows = format!("client op value{long} / 0 w a / 0 w b / 0 r {read}");
        check_table(&rows, "--expect sequential", code, "");
    }
    let stale = table(r#"op key value / txn  [["w","x",1]] / txn  [["r","x",null]]"#);
    check_file(&stale, "--expect serializable", 0, "");
    check_file(&stale, "--expect strict-serializable", 1, "");
    check_file(
        &stale,
        "--expect serializable --isolation read-committed",
        254,
        "contradicts",
    );
}

fn the_files_of_clients_are_one_history() {
    let record = |client, op, call: u32| {
        format!(
            r#"{{"client":{client},"op":"{op}","value":"a","call":{call},"ret":{}}}"#,
            call + 1
        )
    };
    let (put, get) = (
        record(0, "put", 10),
        format!("\u{feff}[{}]", record(1, "get", 20)),
    );
    check(&[&get, &put], "h", 0, "merging 2 files");
    check(&[&get, &put], "h/0 h/1 --merge", 0, "");
    check(&[&get, &put], "h/0 h/1", 1, "add --merge");
    check(&[&put, &record(1, "get", 5)], "h", 1, "");
    check(
        &[&put, &record(0, "get", 20)],
        "h",
        254,
        "h/1:1: this process is also in h/0",
    );
    check(&[&put, &record(0, "get", 20)], "h --merge", 0, "");
    let files: [&str; 2] = [&table("op value / put a"), &table("op value / get b")];
    check(&files, "h", 254, "name no process");
    for (read_at, initial, code) in [(20, 0, 0), (5, 0, 1), (20, 7, 2)] {
        let wrap = |initial, record| format!(r#"{{"initial":{initial},"ops":[{record}]}}"#);
        let files: [&str; 2] = [&wrap(0, put.clone()), &wrap(initial, record(1, "get", read_at))];
        check(&files, "h", code, "");
    }
    let keyed = |key, record: &str| format!(r#"{{"key":"{key}","ops":[{record}]}}"#);
    let files: [&str; 2] = [&keyed("x", &put), &keyed("y", &record(1, "get", 20))];
    check(&files, "h", 2, "key");
    let anonymous = |f, at: u32| format!("type,f,value,time\ninvoke,{f},1,{at}\nok,{f},1,{}\n", at + 1);
    for (options, code, word) in [
        ("--merge", 254, "process=@file"),
        ("--field process=@file", 0, ""),
    ] {
        let files: [&str; 2] = [&anonymous("read", 5), &anonymous("write", 1)];
        check(&files, &format!("h {options}"), code, word);
    }
    check(&[&get, ""], "h", 254, "h/1:1: the input is empty");
    check(&[&put[..30], &get], "h", 254, "");
    let events = |process, f, field: &str, at: u32| {
        [("invoke", at), ("ok", at + 1)]
            .map(|(kind, at)| {
                format!("{{:process {process} :type :{kind} :f :{f} :value 1 :{field} {at}}}\n")
            })
            .concat()
    };
    for (field, read_at, code) in [
        ("time", 5, 0),
        ("index", 5, 0),
        ("index", 1, 254),
        ("latency", 5, 254),
    ] {
        let files: [&str; 2] = [&events(1, "read", field, read_at), &events(0, "write", field, 1)];
        check(&files, "h", code, "");
    }
}

fn tables_are_read_as_spreadsheets_save_them() {
    const COLUMNS: &str = "--field process=0 --field f=1 --field start=2 --field end=3 --field value=4";
    for header in ["", "0,1,2,3,4\n"] {
        let file = format!("{header}0,put,1,2,3\n1,get,3,4,3\n");
        check_file(&file, COLUMNS, 0, "All 2 operations");
    }
    for (cell, mark) in [("7.0", "7"), ("7", "7.0"), ("7.0", "7.*")] {
        let rows = format!("op value rc / put a 0.0 / put b {cell} / get a 0.0");
        check_table(&rows, &format!("--mark info:rc={mark}"), 0, "");
    }
    for (one, other, code) in [
        ("007", "7", 0),
        ("1e3", "1000", 0),
        ("0e1", "0e2", 0),
        ("7.0", "7", 1),
    ] {
        let rows = format!("op key value / put {one} a / put {other} b / get {one} a");
        check_table(&rows, "", code, "");
    }
    for (earlier, later, code) in [
        ("2026/1/31 23:59:59.5", "2026/02/01 0:00:00.25", 0),
        ("31/01/2026 23:59", "01/02/2026 00:00", 0),
        ("1/31/2026 11:59:59 PM", "2/1/2026 12:00:01 AM", 0),
        ("03/04/2026 23:00", "04/04/2026 01:00", 0),
        ("03/04/2026 1:00:00 PM", "03/04/2026 2:00:00 AM", 1),
        ("02/01/2026 10:00", "01/02/2026 10:00", 254),
    ] {
        let file = format!("op,value,start,end\nput,a,{earlier},{earlier}\nget,a,{later},{later}\n");
        check_file(&file, "", code, "");
    }
}

fn a_duration_has_the_unit_in_its_name() {
    for (name, start) in [
        ("at", "170000000#.25"),
        ("at", "170000000#250"),
        ("at", "170000000#250000000"),
        ("at", "2026-03-04 00:00:0#.250"),
        ("at", "170000#250"),
        ("at_ms", "170000#250.5"),
        ("at_s", "#.25"),
        ("at_us", "#250000"),
    ] {
        for (latency, code) in [(12, 1), (1500, 0)] {
            let [a, b, c] = ["1", "2", "3"].map(|second| start.replace('#', second));
            let file = format!(
                "client,op,value,{name},latency_ms\n0,put,a,{a},9\n0,put,b,{b},{latency}\n1,get,a,{c},9\n"
            );
            let options = format!("--field start={name} --field duration=latency_ms");
            check_file(&file, &options, code, "");
        }
    }
}

fn the_first_mapping_offers_every_answer() {
    let many = String::from_iter((1..20).map(|n| format!(" / put {n} OK / get  {n}")));
    for (file, answers) in [
        (table("op value http / get  404 / put 1 200 / put 2 / get 1 200"), "mark ok:http=200, mark absent:http=404, mark info:http=null"),
        (table(&format!("op value got{many} / put 77 ETIMEDOUT / delete  OK / get  (nil)")), "field output=got, mark info:got=ETIMEDOUT, mark 'absent:got=(nil)'"),
        (table("op value output / send 1 / receive  1"), "mark enqueue:op=send, mark dequeue:op=receive"),
        (
            r#"{"threads":[{"calls":[{"m":"offer","x":1,"span":[1,2]}]},{"calls":[{"m":"take","span":[5,6],"r":1}]}]}"#.to_owned(),
            "records 'threads.*.calls', mark enqueue:m=offer, mark dequeue:m=take, field value=x, field output=r, field start=span.0, field end=span.1, field process=@list",
        ),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("h", file);
        let asked = sandbox.run("check h --save-mapping m.toml");
        assert_ne!(asked.exit, Some(0), "{answers}");
        answer(&sandbox, "m.toml", answers);
        sandbox.expect("check h --mapping m.toml", 0, &[]);
    }
}

fn a_stored_run_without_its_sessions_is_not_valid(sandbox: &Sandbox) {
    sandbox.write(
        "h",
        "client,op,value,start,took_ms\n0,w,1,1,0\n0,w,2,1,1\n0,r,1,2,1\n",
    );
    let transactions = r#"client;f;value;start;end 0;txn;[["append","x",1]];1;2 0;txn;[["r","x",[]]];2;3"#;
    sandbox.write("t", transactions.replace(' ', "\n"));
    let unfinished = r#"client;f;value;start;end 0;txn;[["r","x",[1]]];1;2 0;txn;[["append","x",1]];2;"#;
    sandbox.write("u", unfinished.replace(' ', "\n"));
    let followed = format!(r#"{unfinished} 0;txn;[["r","x",[1]]];2;5"#);
    sandbox.write("f", followed.replace(' ', "\n"));
    for (command, code, word) in [
        ("check f", 1, "G1c-process"),
        ("check u --store runs", 1, "G1c-process"),
        ("check runs/latest", 2, "renumbered"),
        (
            "check h --field duration=took_ms --expect sequential --store runs",
            1,
            "had written 2 before",
        ),
        ("check runs/latest", 2, "renumbered"),
        ("check t --store runs", 1, "process"),
        (
            "check runs/latest --isolation strong-session-serializable",
            2,
            "renumbered",
        ),
        ("check runs/latest --isolation serializable", 0, ""),
        ("check runs/latest", 2, "renumbered"),
    ] {
        sandbox.expect(command, code, &[word]);
    }
}

/// Two writes and a read of the first, which is stale unless the second write is still running.
#[track_caller]
fn check_latency([a, b, c]: [&str; 3], latency_ms: u32, code: i32, word: &str) {
    let file =
        format!("client,op,value,start,latency_ms\n0,put,a,{a},9\n0,put,b,{b},{latency_ms}\n1,get,a,{c},9\n");
    check_file(&file, "--field duration=latency_ms", code, word);
}

fn a_start_without_its_trailing_zeros_keeps_its_precision() {
    check_latency(["1700000001.125", "1700000002", "1700000002.5"], 12, 1, "");
    let starts = ["01.125", "02", "02.5"].map(|seconds| format!("2026-03-04 00:00:{seconds}"));
    check_latency(starts.each_ref().map(String::as_str), 12, 1, "");
}

fn whole_seconds_are_not_taken_for_milliseconds() {
    check_latency(["1700000001", "1700000004", "1700000008"], 12, 2, "start_s");
}

fn dates_with_slashes_take_durations_across_midnight() {
    for [one, next] in [["12/01", "13/01"], ["03/04", "04/04"], ["04/03", "04/04"]] {
        let starts = [(one, "23:59:50"), (one, "23:59:58"), (next, "00:00:02")]
            .map(|(day, time)| format!("{day}/2026 {time}"));
        for (latency, code) in [(12, 1), (5000, 0)] {
            check_latency(starts.each_ref().map(String::as_str), latency, code, "");
        }
    }
}

fn merged_tables_keep_their_own_column_order() {
    for (read, code) in [("a", 0), ("b", 1)] {
        let other = format!("start,end,value,op,client\n3,4,{read},get,1\n");
        let files: [&str; 2] = ["client,op,value,start,end\n0,put,a,1,2\n", &other];
        check(&files, "h", code, "");
    }
}

fn a_read_of_one_entry_among_whole_maps_is_a_question() {
    for (read, code) in [(1, 2), (7, 1)] {
        let rows = format!(r#"op value output / put {{"x":1}} / get  {{"x":1}} / get x {read}"#);
        check_table(&rows, "", code, "");
    }
}

fn a_multi_get_may_return_pairs() {
    for (read, code) in [("[[1,2],[3,4]]", 0), ("[[3,4],[1,2]]", 1)] {
        let rows = format!(r#"op value output / put {{"x":[1,2],"y":[3,4]}} / get ["x","y"] {read}"#);
        check_table(&rows, "--model multi-register", code, "");
    }
}

fn multi_register_says_that_it_ignores_the_results_of_deletes() {
    let file = table(r#"op value output / put {"x":1} / get  {"x":1} / delete ["x"] false"#);
    check_file(&file, "--model multi-register", 0, "results of deletes");
}

fn transactions_under_different_keys_may_have_their_own_registers() {
    for (read, code) in [(1, 2), (2, 0), (3, 1)] {
        let rows =
            format!(r#"op key value / txn u [["w","x",1]] / txn v [["w","x",2]] / txn u [["r","x",{read}]]"#);
        check_table(&rows, "--model multi-register", code, "");
    }
}

fn rounded_durations_neither_accuse_nor_hide() {
    let sparse = String::from_iter((1..30).map(|n| format!("0,w,{n},{n}000000,3 ")));
    let crowded = String::from_iter((1..100).map(|n| format!("{n},w,{n},{},3 ", 30 * n)));
    for (names, rows, options, code) in [
        ("start_ms,took_ms", "0,w,1,1,0 0,w,2,10,2 1,r,1,13,0", "", 0),
        ("start_ms,took_ms", "0,w,1,1,0 0,w,2,10,2 1,r,1,14,0", "", 1),
        (
            "start_us,took_ms",
            "0,w,1,0,0 0,w,2,5000,1 0,r,1,5100,1 1,r,1,5500,0",
            "",
            0,
        ),
        (
            "start_ms,took_ms",
            "0,w,1,1,0 0,w,2,5,0 0,r,1,9,0",
            "--expect sequential",
            1,
        ),
        (
            "start,took_s",
            &format!("{}1,r,28,295,0.005", sparse.replace("00000,3", ",0.005")),
            "",
            2,
        ),
        (
            "start_ms,took_ms",
            "0,w,1,1,0 0,w,2,5,9 0,r,1,6,0 1,r,1,9,0",
            "",
            0,
        ),
        (
            "start_ms,took_s",
            "0,w,1,1,5e-05 1,w,2,19,5e-05 2,r,1,40,5e-05",
            "",
            1,
        ),
        (
            "start_s,took_milliseconds",
            "0,w,1,0.101,5 1,w,2,0.202,5 2,r,1,0.303,5",
            "",
            1,
        ),
        (
            "start,took_ms",
            "0,w,1,0.101,5 0,w,2,0.202,5 1,r,1,0.303,5",
            "",
            2,
        ),
        ("start,took_ms", &format!("{sparse}1,r,28,29500000,3"), "", 2),
        (
            "start,took_ms",
            &format!("{sparse}1,r,28,29500000,3 2,r,1,1000000,3"),
            "",
            2,
        ),
        ("start_ns,took", &format!("{sparse}1,r,28,29500000,3"), "", 2),
        ("start_ms,took", "0,w,1,1,0.1 1,w,2,10,0.02 2,r,1,200,0.02", "", 2),
        (
            "start_ms,took",
            &format!("{}1,r,28,295,0.02", sparse.replace("00000,3", ",0.02")),
            "",
            2,
        ),
        (
            "start_ms,took",
            &format!("{}1,r,28,299,6.5", sparse.replace("00000,3", ",6.5")),
            "",
            1,
        ),
        ("start,took_ms", &format!("{crowded}0,r,1,3000,3"), "", 2),
        ("start_ms,took", "0,w,1,1,0 0,w,2,10,2 1,r,1,13,0", "", 0),
        ("start,took", "0,w,1,1.101,1 0,w,2,1.202,0 1,r,1,1.303,0", "", 2),
        (
            "start,took",
            "0,w,1,1.101,5.2 0,w,2,1.202,5.1 1,r,1,1.303,5.3",
            "",
            2,
        ),
        (
            "start,took",
            "0,w,1,1.101,0.005 1,w,2,1.202,0.005 2,r,1,1.303,0.005",
            "",
            1,
        ),
        (
            "start_ns,took",
            &format!("{}1,r,28,29500000,90000", sparse.replace(",3 ", ",90000 ")),
            "",
            1,
        ),
        (
            "start,took",
            "0,r,2,5,0 0,w,2,5,0 0,w,1,1,0",
            "--expect sequential",
            2,
        ),
        ("start,took", "0,w,1,1,0 0,w,2,10,2 1,r,1,13,0", "", 1),
        ("start,took", "0,w,1,1.101,1 0,w,2,3.202,1 1,r,1,4.503,0", "", 2),
        (
            "start,took_ms",
            &format!("{}1,r,28,2950,0", sparse.replace("0000,3 ", ",0 ")),
            "",
            2,
        ),
        (
            "start,took",
            "0,w,1,1770000000.101,5 0,w,2,1770000000.202,5 1,r,1,1770000000.303,5",
            "",
            2,
        ),
        (
            "start_ms,took_ms",
            "0,r,2,5,0 0,w,2,5,0 0,w,1,1,0",
            "--expect sequential",
            2,
        ),
    ] {
        let (start, duration) = names.split_once(',').expect("two names");
        let file = format!("client,op,value,{names} {rows}").replace(' ', "\n");
        let options = format!("--field start={start} --field duration={duration} {options}");
        check_file(&file, &options, code, "");
    }
    let starts = [101, 202, 303].map(|ms| format!("\"2026-03-05 10:00:00,{ms}\""));
    check_latency(starts.each_ref().map(String::as_str), 5, 1, "");
}

fn a_register_is_requested_by_a_name_or_a_number() {
    for (rows, code) in [
        (r#"get a {"a":7}"#, 0),
        (r#"get * {"a":7}"#, 1),
        (r#"get 1 {"1":5}"#, 0),
        ("get 3 {} / get [1,2] [5,6]", 0),
        ("get -1 {}", 1),
        ("get [1,2] [5,6]", 0),
        ("get [1,2] [6,5]", 1),
        (r#"delete 1 / get  {"2":6,"a":7}"#, 0),
        (r#"delete 2 / get  {"2":6,"a":7}"#, 1),
    ] {
        let file = table(&format!(
            r#"op value output / put {{"1":5,"2":6,"a":7}} / {rows}"#
        ));
        check_file(&file, SEVERAL, code, "");
    }
}

fn transactions_are_not_accused_by_an_invented_session_order() {
    for (columns, rows, code) in [
        ("start;end", "W;1;10 R;3;5", 2),
        ("start;end", "W;1; R;3;5", 0),
        ("start;end", "R;1;2 W;3; R;4;5", 1),
        ("start;end", "R;1;5 W;2;", 0),
        ("start;end", "R;2;2 W;2;", 0),
        ("start;end", "W;1;10 R;3;5 E;20;21", 1),
        ("start;end", "R;5;5 W;5;5 E;1;2", 2),
        ("start_s;took_us", "W;1.018;2080 R;1.020;10", 0),
    ] {
        let rows = rows
            .replace('W', r#"0;txn;[["append","x",1]]"#)
            .replace('R', r#"0;txn;[["r","x",[1]]]"#)
            .replace('E', r#"0;txn;[["r","x",[]]]"#);
        let option = if columns.contains("took") {
            "--field start=start_s --field duration=took_us"
        } else {
            ""
        };
        let file = format!("client;f;value;{columns} {rows}").replace(' ', "\n");
        check_file(&file, option, code, "");
    }
}
