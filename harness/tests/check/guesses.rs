//! Files whose verdict would rest on a guess, and the options that declare what no rule can infer.

use serde_json::{Value as Json, json};

use crate::framework::Sandbox;

tests! {
    []: swaps_without_an_outcome_may_each_have_gone_either_way, the_value_that_a_failed_swap_found_is_checked,
        a_part_that_the_model_drops_is_named, the_field_with_the_versions_of_reads_has_those_of_writes,
        a_field_that_refers_to_earlier_updates_may_be_a_condition,
        an_argument_named_like_the_key_does_not_merge_objects, an_empty_argument_of_a_timeout_may_be_unknown,
        a_model_reaches_into_a_result, ranges_can_have_any_name_and_fields, steps_can_be_objects,
        columns_can_be_separated_by_spaces, a_table_without_a_header_may_begin_with_a_short_row,
        a_message_about_bad_data_names_its_line,
        every_model_asks_for_an_initial_value_that_explains_a_violation,
        reads_that_all_timed_out_select_no_model_of_accounts, paths_in_a_mapping_are_relative_to_it,
        a_saved_mapping_shows_the_inferred_words_and_keeps_the_format,
        every_field_of_a_step_is_used_or_asked_about, a_range_that_stores_read_differently_is_a_question,
        an_empty_cell_between_spaces_moves_no_other, a_found_value_decides_only_if_it_is_one,
        the_versions_of_writes_may_be_elsewhere_or_strings,
        an_argument_that_another_operation_drops_may_be_the_key, a_timeout_has_no_argument_that_is_a_result,
        a_word_in_a_field_that_has_the_outcomes_of_writes_may_be_no_value;
}

/// One operation after another, as JSON Lines.
fn sequential(records: Json) -> String {
    let lines = (1..).zip(records.as_array().expect("a list")).map(|(n, record)| {
        let mut record = record.clone();
        (record["start"], record["end"]) = ((10 * n).into(), (10 * n + 5).into());
        format!("{record}\n")
    });
    lines.collect()
}

/// Checks a history, beside a model in `m.toml`.
#[track_caller]
fn check_own(history: &str, model: &str, options: &str, code: i32, words: &[&str]) {
    let sandbox = Sandbox::new();
    sandbox.write("h", history);
    sandbox.write("m.toml", format!("[model.m]\n{model}"));
    let option = if model.is_empty() { "" } else { "--model m.toml" };
    sandbox.expect(&format!("check h {option} {options}"), code, words);
}

#[track_caller]
fn check(history: &str, options: &str, code: i32, words: &[&str]) {
    check_own(history, "", options, code, words);
}

fn swaps_without_an_outcome_may_each_have_gone_either_way() {
    for status in [Json::Null, "ok".into()] {
        let swap = |new, saw| json!({"op": "cas", "expected": 1, "value": new, "saw": saw, "status": status});
        let history = |saw, read| {
            let put = json!({"op": "put", "value": 1, "status": status});
            sequential(
                json!([put, swap(2, 1), swap(3, saw), {"op": "get", "output": read, "status": status}]),
            )
        };
        let (observed, ignored) = ("--field cas.observed=saw", "--ignore-field saw");
        check(&history(2, 2), observed, 0, &[]);
        check(&history(2, 3), observed, 1, &[]);
        check(&history(1, 3), observed, 1, &[]);
        check(&history(2, 2), ignored, 2, &["no outcome", "cas.ok"]);
        check(&history(2, 2), "--ignore-field saw --mark cas.ok:value=*", 1, &[]);
        check(&history(2, 9), ignored, 1, &[r#"fields ignored: "saw""#]);
    }
}

fn the_value_that_a_failed_swap_found_is_checked() {
    let history = |found| {
        format!(
            "{{:process 0 :type :invoke :f :write :value 7}} {{:process 0 :type :ok :f :write :value 7}}
            {{:process 0 :type :invoke :f :cas :value [8 9]}} {{:process 0 :type :fail :f :cas :observed {found}}}"
        )
    };
    check(&history(7), "", 0, &[]);
    check(&history(6), "", 2, &["--results use"]);
    check(&history(6), "--results use", 1, &[]);
    let unobserved = "no read or other operation";
    check(&history(7), "--results ignore", 2, &[unobserved]);
    let failed = history(7).replace(":observed 7", ":error :down");
    check(&failed, "", 2, &[unobserved]);
}

fn a_part_that_the_model_drops_is_named() {
    let history = |part| {
        format!(
            "{{:process 0 :type :invoke :f :append :value 7}} {{:process 0 :type :ok :f :append {part} 3}}
            {{:process 0 :type :invoke :f :read}} {{:process 0 :type :ok :f :read :value [7]}}"
        )
    };
    check(&history(":version"), "", 0, &["Versions were not checked"]);
    check(&history(":observed"), "", 0, &["`append` were not checked"]);
}

fn the_field_with_the_versions_of_reads_has_those_of_writes() {
    let history = |second, read| {
        sequential(json!([
            {"op": "put", "value": "p", "result": {"version": 20}},
            {"op": "put", "value": "q", "result": {"version": second}},
            {"op": "get", "result": {"value": read, "version": second}},
        ]))
    };
    check(&history(21, "q"), "", 0, &["versioned-register"]);
    check(&history(19, "q"), "", 2, &["--field version=result.version"]);
    check(&history(19, "q"), "--field version=result.version", 1, &[]);
    check(&history(19, "q"), "--ignore-field result.version", 0, &[]);
    check(&history(21, "p"), "", 1, &[]);
}

fn a_field_that_refers_to_earlier_updates_may_be_a_condition() {
    let history = |[second, third]: [&str; 2], read| {
        sequential(json!([
            {"op": "put", "value": 1, "trace": "t1"},
            {"op": "put", "value": 2, "trace": "t2", "run": second},
            {"op": "put", "value": 3, "trace": "t3", "run": third},
            {"op": "get", "output": read, "trace": "t4"},
        ]))
    };
    let referring = history(["t1", "t1"], 3);
    check(&referring, "", 2, &["\"run\"", "--model FILE.toml"]);
    check(&referring, "--ignore-field run", 0, &[]);
    check(&history(["t1", "t1"], 2), "", 1, &[]);
    check(&history(["u1", "u1"], 3), "", 0, &[]);
}

fn an_argument_named_like_the_key_does_not_merge_objects() {
    let history = sequential(json!([
        {"op": "save", "key": "p", "n": 1},
        {"op": "save", "key": "q", "n": 2},
        {"op": "load", "key": "p", "output": 1},
    ]));
    let model = |then| {
        format!("state.x = 0\nsave = {{ args = ['key', 'n'], then.x = '{then}' }}\nload.returns = 'x'")
    };
    check_own(&history, &model("n"), "", 0, &[]);
    let keyed = model("n if key else 0");
    check_own(&history, &keyed, "", 2, &["--field key=key"]);
    check_own(&history, &keyed, "--field key=key", 0, &[]);
    check_own(&history, &keyed, "--mark load.ok:key=*", 1, &[]);
}

fn an_empty_argument_of_a_timeout_may_be_unknown() {
    let model = "state.free = [1, 2]\nleft.returns = 'free|length'
        pick = { args = ['seat'], when = 'seat in free', then.free = 'free|without(seat)' }";
    for (seat, code) in [(Json::Null, 2), (0.into(), 2), (3.into(), 1)] {
        let history = json!([{"op": "pick", "seat": seat, "error": "timeout"}, {"op": "left", "output": 1}]);
        let word = if code == 2 { "choices" } else { "invalid" };
        check_own(&sequential(history), model, "", code, &[word]);
    }
}

fn a_model_reaches_into_a_result() {
    let history = |old| {
        sequential(json!([
            {"op": "swap", "n": 1, "reply": {"old": null}},
            {"op": "swap", "n": 2, "reply": {"old": {"n": old}}},
        ]))
    };
    let model =
        |returns| format!("state.x = 0\nswap = {{ args = ['n'], then.x = 'n', {returns} = 'x or none' }}");
    let (reply, nested) = ("--field output=reply", "--field output=result.old.n");
    for (old, code) in [(1, 0), (2, 1)] {
        check_own(&history(old), &model("returns.old.n"), reply, code, &[]);
        let renamed = history(old).replace("reply", "result");
        check_own(&renamed, &model("returns"), nested, code, &[]);
    }
    check_own(&history(1), &model("returns.old.m"), reply, 2, &["old.m"]);
}

fn ranges_can_have_any_name_and_fields() {
    let history = |last: &str| {
        sequential(json!([
            {"op": "put", "key": "a", "value": 1},
            {"op": "put", "key": "b", "value": 2},
            {"op": "put", "key": "c", "value": 3},
            {"op": "wipe", "low": "c", "high": "d"},
            {"op": "walk", "low": "a", "high": "z", "max": 1, "back": true, "output": [{"k": last, "v": 2}]},
        ]))
    };
    let options =
        "--mark scan:op=walk --mark delete_range:op=wipe --field range.start=low --field range.end=high
        --field range.limit=max --field range.descending=back --field entry.key=k --field entry.value=v";
    check(&history("b"), options, 0, &["model scan"]);
    check(&history("a"), options, 1, &[]);
    let ignored = "--ignore-field high --ignore-field low --ignore-field max --ignore-field back";
    let hints = ["`wipe`", "--mark", "--model FILE.toml"];
    check(&history("b"), ignored, 2, &hints);
    let misspelled = options.replace("=max", "=most");
    check(&history("b"), &misspelled, 254, &["no such field"]);
}

fn steps_can_be_objects() {
    let history = |read| {
        sequential(json!([
            {"op": "txn", "value": [{"do": "Put", "at": {"row": "x"}, "n": 1}]},
            {"op": "txn", "value": [{"do": 7, "at": {"row": "x"}, "got": read, "lock": true}]},
        ]))
    };
    let fields = "--field step.f=do --field step.key=at.row --field step.value=n --field step.output=got";
    let marked = format!("{fields} --mark step.read:do=7");
    check(&history(1), "", 2, &["line 1", "--field step.f=NAME"]);
    check(&history(1), fields, 2, &["--mark step.read:do=7"]);
    check(&history(1), &marked, 2, &["--ignore-field step.lock"]);
    let complete = format!("{marked} --ignore-field step.lock");
    check(&history(1), &complete, 0, &["rw-register"]);
    check(&history(2), &complete, 1, &[]);
    let misspelled = marked.replace("at.row", "at.line");
    check(&history(1), &misspelled, 254, &["step.key"]);
}

fn columns_can_be_separated_by_spaces() {
    let rows = |read| format!("1  2 write \"a b\"\n3\t4 write [\"a b\", 1]\r\n5  6 read  {read}\n");
    let positions = "--format csv --field start=0 --field end=1 --field f=2 --field value=3";
    for (read, code) in [("[\"a b\",1]", 0), ("\"a b\"", 1)] {
        check(&format!("# one, two\n{}", rows(read)), positions, code, &[]);
        let with_header = format!("# start end op value\n{}", rows(read));
        check(&with_header, "--format csv", code, &[]);
    }
    check(&format!("# a run\n{}", rows("c")), "", 254, &["--format csv"]);
}

fn a_table_without_a_header_may_begin_with_a_short_row() {
    let options = "--field type=0 --field f=1 --field value=2 --field process=3 --mark invoke:0=>";
    let table = ">,read\nok,read,4\n>,write,5\nok,write\n>,read\nok,read,4\n";
    let options = options.replace("--field process=3", "--initial 4");
    check(table, &options, 1, &["stale"]);
}

fn a_message_about_bad_data_names_its_line() {
    let table = |f| format!("op,value,start,end\n{f},x,3,4\n{f},1,1,2\nread,1,5,6\n");
    check(&table("increment"), "", 2, &["(line 2)"]);
    check(&table("cas"), "", 2, &["(line 3)"]);
    check(&table("cas").replace('\n', "\r\n"), "", 2, &["(line 3)"]);
    check(&table("cas").replace('\n', "\n\n"), "", 2, &["(line 5)"]);
    let model = "state.x = 0\nput = { args = ['value'], then.x = 'x + value' }\nread.returns = 'x'";
    check_own(&table("put"), model, "", 2, &["(line 2)", "m.toml:3"]);
}

fn every_model_asks_for_an_initial_value_that_explains_a_violation() {
    for (update, read, initial) in [
        (
            json!({"op": "increment", "value": 1}),
            json!({"op": "read", "value": 51}),
            "50",
        ),
        (
            json!({"op": "append", "value": 2}),
            json!({"op": "read", "value": [1, 2]}),
            "'[1]'",
        ),
        (
            json!({"op": "txn", "value": [["write", "p", 1]]}),
            json!({"op": "txn", "value": [["read", "q", 5]]}),
            "5",
        ),
        (
            json!({"op": "txn", "value": [["w", "p", 1]]}),
            json!({"op": "txn", "value": [["r", "q", 5]]}),
            "5",
        ),
    ] {
        let history = sequential(json!([update, read]));
        check(&history, "", 1, &[&format!("--initial {initial}")]);
        check(&history, &format!("--initial {initial}"), 0, &[]);
    }
}

fn reads_that_all_timed_out_select_no_model_of_accounts() {
    let history = sequential(json!([{"op": "get", "error": "timeout"}]));
    check(&history, "", 2, &["model register"]);
}

fn paths_in_a_mapping_are_relative_to_it(sandbox: &Sandbox) {
    let run = |options: &str, code, word| sandbox.expect(&format!("check h {options}"), code, &[word]);
    let model = |x| format!("[model.m]\nstate.x = {x}\nlook.returns = 'x'");
    sandbox.write("h", sequential(json!([{"op": "look", "output": 1}])));
    sandbox.write("in/map.toml", "options = ['--model m.toml:m']");
    run("--mapping in/map.toml", 254, "in/map.toml");
    // Released mappings named it from the working directory.
    sandbox.write("m.toml", model(2));
    run("--mapping in/map.toml", 1, "invalid");
    sandbox.write("in/m.toml", model(1));
    run("--mapping in/map.toml --save-mapping copy.toml", 0, "valid");
    run("--mapping copy.toml", 0, "valid");
}

fn a_saved_mapping_shows_the_inferred_words_and_keeps_the_format(sandbox: &Sandbox) {
    let table = "op value status start end\nput 1 maybe 1 2\nget 1 done 3 4\n";
    sandbox.write("h", table);
    for options in ["--format csv --save-mapping m.toml", "--mapping m.toml"] {
        sandbox.expect(&format!("check h {options}"), 0, &[]);
    }
    let mapping = sandbox.read("m.toml");
    assert!(mapping.contains("write.info:status=maybe"), "{mapping}");
}

fn every_field_of_a_step_is_used_or_asked_about() {
    let fields = "--field step.f=do --field step.key=k --field step.value=n";
    let history = |second: Json| {
        let first = json!({"do": "write", "k": "x", "n": 1});
        sequential(json!([{"op": "txn", "value": [first]}, {"op": "txn", "value": [second]}]))
    };
    let check = |second: &Json, more: &str, code, word| {
        let options = format!("{fields} {more}");
        check(&history(second.clone()), &options, code, &[word]);
    };
    let elsewhere = json!({"do": "read", "k": "x", "table": "b", "n": 1});
    check(&elsewhere, "", 2, "--field step.key=table");
    check(&elsewhere, "--field step.key=table", 1, "invalid");
    let absent = json!({"do": "read", "k": "x", "n": 1, "found": false});
    check(&absent, "", 2, "--mark step.absent:found=false");
    check(&absent, "--mark step.absent:found=false", 1, "invalid");
    let apart = json!({"do": "read", "k": "x", "got": 1});
    check(&apart, "", 2, "--field step.output=got");
    check(&apart, "--ignore-field step.got", 2, "no read has a result");
    let plain = json!({"do": "read", "k": "x", "n": 1});
    check(&plain, "--field step.output=typo", 2, "\"n\"");
}

fn a_range_that_stores_read_differently_is_a_question() {
    let check = |range: Json, more: &str, code, word| {
        let put = |key, value| json!({"op": "put", "key": key, "value": value});
        let whole = json!({"op": "scan", "low": "a", "high": "z", "max": 9, "output": [{"k": "a", "v": 1}, {"k": "b", "v": 2}]});
        let fields = "--field range.start=low --field range.end=high --field range.limit=max --field entry.key=k --field entry.value=v";
        let history = sequential(json!([put("a", 1), put("b", 2), whole, range]));
        check(&history, &format!("{fields} {more}"), code, &[word]);
    };
    let open = json!({"op": "scan", "low": "a", "high": "", "output": [{"k": "a", "v": 1}]});
    check(open.clone(), "", 2, "scan.ok:high=*");
    check(open, "--mark scan.ok:high=*", 1, "invalid");
    let delete = json!({"op": "delete_range", "low": "a"});
    check(delete.clone(), "", 2, "has no end");
    check(delete, "--mark delete_range.ok:high=*", 0, "valid");
    let none = json!({"op": "scan", "low": "a", "high": "z", "max": 0, "output": []});
    check(none.clone(), "", 2, "the limit 0");
    check(none.clone(), "--mark scan.ok:max=*", 1, "invalid");
    check(none, "--mark scan.skip:max=0", 0, "valid");
    let keyed = json!({"op": "scan", "key": "t", "low": "a", "high": "z", "output": []});
    check(keyed, "", 2, "beside its range");
    let bare = json!({"op": "scan", "low": "a", "high": "z", "output": [{"k": "a"}, {"k": "b", "v": 2}]});
    check(bare, "", 2, "zero values");
}

fn an_empty_cell_between_spaces_moves_no_other() {
    let table = |row| format!("op key value start end\nput x 1 1 2\n{row}\nget x 1 5 6\n");
    check(&table("delete x 3 4"), "--format csv", 254, &["h:3", "null"]);
    check(&table("delete x null 3 4"), "--format csv", 1, &[]);
    check(&table("# put x 2 3 4"), "--format csv", 0, &[]);
    let short_row = "start end op value\n1 2 get\n3 4 put 1\n5 6 get 1\n";
    check(short_row, "--format csv", 0, &[]);
}

fn a_found_value_decides_only_if_it_is_one() {
    let history = |swaps: &[[i64; 3]], read| {
        let swaps = swaps
            .iter()
            .map(|[old, new, saw]| json!({"op": "cas", "expected": old, "value": new, "saw": saw}));
        let all = [json!({"op": "put", "value": 1})].into_iter().chain(swaps);
        sequential(Json::from_iter(all.chain([json!({"op": "get", "output": read})])))
    };
    let field = "--field cas.observed=saw";
    check(&history(&[[1, 2, 1], [2, 3, 0]], 3), field, 1, &[]);
    let missing = history(&[[1, 2, 1], [2, 3, 77]], 3).replace("77", "null");
    check(&missing, field, 2, &["--mark cas.mismatch:saw=null"]);
    check(&missing, &format!("{field} --mark cas.mismatch:saw=null"), 1, &[]);
    let zero = history(&[[1, 2, 0], [7, 8, 2]], 2);
    check(&zero, field, 2, &["--mark cas.mismatch:saw=0"]);
    check(&zero, &format!("{field} --mark cas.ok:saw=0"), 0, &[]);
    check(&zero, &format!("{field} --mark cas.mismatch:saw=0"), 1, &[]);
    check(&history(&[[1, 2, 2]], 2), field, 2, &["the value after"]);

    let returned = sequential(json!([
        {"op": "put", "value": 5, "status": "ok"},
        {"op": "cas", "expected": 5, "value": 6, "output": 5, "status": "ok"},
        {"op": "cas", "expected": 5, "value": 7, "output": 6, "status": "ok"},
        {"op": "get", "output": 6, "status": "ok"},
    ]));
    check(&returned, "--results ignore", 2, &["--field cas.observed=output"]);
    check(&returned, "--field cas.observed=output", 0, &[]);

    let events = |completion| {
        format!(
            "{{:process 0 :type :invoke :f :write :value 0}} {{:process 0 :type :ok :f :write :value 0}}
            {{:process 0 :type :invoke :f :write :value 1}} {{:process 0 :type :ok :f :write :value 1}}
            {{:process 0 :type :invoke :f :cas :value [8 9]}} {{:process 0 :f :cas :value [8 9] {completion}}}
            {{:process 0 :type :invoke :f :read}} {{:process 0 :type :ok :f :read :value 1}}"
        )
    };
    check(&events(":type :ok :saw 1"), field, 0, &[]);
    let failed = events(":type :fail :observed 0 :error :other");
    check(&failed, "", 2, &["--results use"]);
}

fn the_versions_of_writes_may_be_elsewhere_or_strings() {
    for put in [
        |value, n: u8| json!({"op": "put", "value": value, "revision": n}),
        |value, n: u8| json!({"op": "put", "value": value, "output": {"revision": n.to_string()}}),
    ] {
        let read = json!({"op": "get", "output": {"value": "q", "revision": 4}});
        let history = |first| sequential(json!([put("p", first), put("q", 4), read]));
        check(&history(5), "", 2, &["--field version="]);
        check(&history(3), "", 0, &[]);
    }
}

fn an_argument_that_another_operation_drops_may_be_the_key() {
    let history = sequential(json!([
        {"op": "save", "account": "p", "n": 1},
        {"op": "save", "account": "q", "n": 2},
        {"op": "load", "account": "p", "output": 1},
    ]));
    let model = "state.x = 0\nsave = { args = ['account', 'n'], then.x = 'n' }\nload.returns = 'x'";
    check_own(&history, model, "", 2, &["--field key=account"]);
    check_own(&history, model, "--field key=account", 0, &[]);
}

fn a_timeout_has_no_argument_that_is_a_result() {
    for (name, empty) in [("seat", Json::Null), ("output", (-1).into())] {
        let model = format!(
            "state.free = [1, 2]\nleft.returns = 'free|length'\npick = {{ args = ['{name}'], then.free = 'free|without({name})' }}"
        );
        let history = json!([
            {"op": "pick", name: empty},
            {"op": "pick", name: empty, "error": "timeout"},
            {"op": "left", "output": 1},
        ]);
        check_own(&sequential(history), &model, "", 2, &["choices"]);
    }
}

fn a_word_in_a_field_that_has_the_outcomes_of_writes_may_be_no_value() {
    let history = sequential(json!([
        {"op": "put", "value": "v1", "saw": "ok"},
        {"op": "put", "value": "v2", "saw": "Unknown"},
        {"op": "get", "saw": "nope"},
        {"op": "get", "saw": "v1"},
    ]));
    let options = "--field read.output=saw --mark info:saw=Unknown";
    check(&history, options, 2, &["may not be a value"]);
    check(&history, &format!("{options} --mark fail:saw=nope"), 0, &[]);
}
