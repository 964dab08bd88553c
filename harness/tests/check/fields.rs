//! Fields with other names, and formats without real time.

use crate::framework::Sandbox;

tests! {
    []: fields_are_mapped_ignored_or_listed,
        history_without_real_time_is_checked_by_session_order_even_when_stored,
        a_mapping_is_suggested_saved_and_reused, a_stored_history_keeps_its_verdict,
        a_set_that_is_not_found_at_the_end_does_not_pass;
    [Linux]: running_out_of_memory_while_reading_is_unknown;
}

fn fields_are_mapped_ignored_or_listed(sandbox: &Sandbox) {
    let table = "client,op,reg,v,start,end,latency\nann,write,x,1,1,2,1\nbob,read,y,1,3,4,1\n";
    sandbox.write("h.csv", table);
    let steps = "{:process :c1 :type :invoke :f :txn :txn [[:append :x 1] [:r :x nil]] :host 1}\n\
                 {:process :c1 :type :ok :f :txn :txn [[:append :x 1] [:r :x [1]]]}\n";
    sandbox.write("h.edn", steps);
    for (arguments, code, words) in [
        ("h.csv", 254, "--field value=v"),
        ("h.csv --field value=v", 254, "--field key=reg"),
        (
            "h.csv --field value=v --field key=reg",
            1,
            r#"fields not used: "latency""#,
        ),
        (
            "h.csv --field value=v --ignore-field reg --json",
            0,
            r#""unused_fields":["latency"]"#,
        ),
        ("h.csv --field value", 254, "ROLE=NAME"),
        ("h.csv --field valeu=v", 254, "unknown role"),
        ("h.edn", 0, r#"process "c1" is 1 · fields not used: "host""#),
        ("h.edn --field key=nowhere", 254, "no such field"),
    ] {
        sandbox.expect(&format!("check {arguments}"), code, &[words]);
    }
}

fn history_without_real_time_is_checked_by_session_order_even_when_stored(sandbox: &Sandbox) {
    for (name, session, code) in [("apart", 1, 0), ("together", 0, 1)] {
        let file = format!("w(0,1,0,0)\nr(0,0,{session},1)\n");
        sandbox.write(name, file);
        let check = |options: &str, code, word| {
            sandbox.expect(&format!("check {name} {options}"), code, &[word]);
        };
        let level = "strong-session-serializable: ";
        check(&format!("--store {name}-runs"), code, level);
        sandbox.expect(&format!("check {name}-runs/latest"), code, &[level]);
        check("--format plume --isolation serializable", 0, "format plume");
        check("--isolation strict-serializable", 254, "needs real time");
        check("--model multi-register", 254, "rw-register");
    }
}

fn a_mapping_is_suggested_saved_and_reused(sandbox: &Sandbox) {
    let record = |at: u32, fields: &str| format!(r#"{{"call":{at},"return":{},{fields}}}"#, at + 1);
    let put = record(1, r#""input":{"op":"put","value":1}"#);
    let lost = record(3, r#""input":{"op":"put","value":2},"lost":true"#);
    let get = record(5, r#""input":{"op":"get"},"output":{"value":1}"#);
    sandbox.write("h.json", format!(r#"{{"ops":[{put},{lost},{get}]}}"#));
    sandbox.write("calm.json", format!(r#"{{"ops":[{put},{get}]}}"#));
    sandbox.write("torn.jsonl", format!("{get}\n{}", &put[..20]));
    let overlapping = |read: &str| get.replace(":1}", read) + &put.replace(":2,", ":9,");
    sandbox.write("negative.jsonl", overlapping(":-1}"));
    sandbox.write("empty.jsonl", overlapping(r#":""}"#).replace(":1}", r#":"a"}"#));
    let delete = record(7, r#""input":{"op":"delete"},"found":false"#);
    sandbox.write("delete.jsonl", format!("{put}{get}{delete}"));
    sandbox.write("bad.toml", "\nfields = []");
    for (arguments, code, words) in [
        (
            "h.json",
            2,
            &[
                "add --mark info:lost=true",
                "input.op=\"put\" (f)",
                "all open questions",
            ][..],
        ),
        (
            "h.json --mark info:lost=true --save-mapping m.toml",
            0,
            &["mapping: m.toml"],
        ),
        ("h.json calm.json --mapping m.toml", 0, &["format operations"]),
        ("h.json --ignore-field lost", 1, &["stale read"]),
        ("h.json --mark info:lots", 254, &["no such field"]),
        ("h.json --mark late:lost", 254, &["unknown meaning"]),
        ("h.json --records log", 254, &["no such list"]),
        ("h.json --mapping bad.toml", 254, &["bad.toml: line 2", "`field`"]),
        ("empty.jsonl --store runs", 0, &["an absent key reads as"]),
        ("runs/latest", 0, &[]),
        ("runs/latest/history.jsonl", 0, &[]),
        ("delete.jsonl --results use --store runs", 1, &[]),
        ("runs/latest", 1, &[]),
        ("runs/latest --results ignore", 0, &[]),
        ("calm.json --save-mapping h.json", 254, &["is not a mapping"]),
        ("torn.jsonl", 2, &["truncated at line 2"]),
        ("negative.jsonl", 2, &["add --initial -1"]),
        ("negative.jsonl --initial -1", 0, &[]),
    ] {
        sandbox.expect(&format!("check {arguments}"), code, words);
    }
}

fn running_out_of_memory_while_reading_is_unknown(sandbox: &Sandbox) {
    let padding = "x".repeat(1_000);
    let record = format!(r#"{{"op":"put","value":"{padding}","call":1,"return":2}}"#);
    for (limit, option, words) in [
        ("true", "--memory-limit 150M", "--memory-limit"),
        ("ulimit -v 600000", "", "refused more memory"),
    ] {
        let script = format!("{limit}; yes '{record}' | head -n 1000000 | perjury check - {option}");
        sandbox.shell(&script).expect(2, &[words]);
    }
}

fn a_stored_history_keeps_its_verdict() {
    let operations = |first: &str, second: &str| {
        format!(r#"{{"call":1,"return":2,{first}}} {{"call":3,"return":4,{second}}}"#)
    };
    let stale = |seen| {
        operations(
            r#""op":"txn","value":[["w","x",1],["r","x",1]]"#,
            &format!(r#""op":"txn","value":[["r","x",{seen}]]"#),
        )
    };
    let mismatch = operations(
        r#""op":"put","value":1"#,
        r#""op":"cas","value":[1,2],"swapped":false"#,
    );
    let unordered = "{:process 0 :type :ok :f :read :value 1}\n{:process 1 :type :ok :f :write :value 1}\n";
    for (text, options, code) in [
        (mismatch, "", 1),
        (
            "op,value,start,end\nget,,1,2\nput,a,3,4\n".to_owned(),
            r#" --initial '""' --nil-read absent"#,
            0,
        ),
        (stale("null"), " --isolation serializable", 0),
        (stale("0"), " --isolation serializable --initial 0", 0),
        (unordered.to_owned(), "", 2),
    ] {
        let sandbox = Sandbox::new();
        sandbox.write("h", text);
        sandbox.expect(&format!("check h --store runs{options}"), code, &[]);
        sandbox.expect("check runs/latest", code, &[]);
        sandbox.expect("check runs/latest/history.jsonl", code, &[]);
    }
}

fn a_set_that_is_not_found_at_the_end_does_not_pass(sandbox: &Sandbox) {
    let events = [
        "invoke :f :add :value 1",
        "ok :f :add :value 1",
        "invoke :f :read",
        "ok :f :read :value [1]",
        "invoke :f :read",
        "fail :f :read :error ERROR",
    ];
    let text = events
        .map(|event| format!("{{:process 0 :type :{event}}}\n"))
        .concat();
    for (error, code) in [(":timeout", 0), (":not-found", 2)] {
        sandbox.write("h", text.replace("ERROR", error));
        sandbox.expect("check h --model set-full", code, &[]);
    }
}
