//! Layouts of other recorders: those that need no mapping, and the questions about the rest.

use Verdict::{Invalid, Unknown, Valid};
use perjury_checker::formats::{ReadContext, ReadOptions, open_in_context};
use perjury_checker::judging::{Question, judge};
use perjury_checker::models::NilRead;
use perjury_checker::{Options, Verdict};

pub struct Checked {
    /// Unknown also for a file that is rejected.
    pub verdict: Verdict,
    pub text: String,
    choices: Vec<String>,
    /// The options of the inferred mapping.
    draft: String,
}

/// Checks a file with options of the command line. Those before `--saved -` count as a saved mapping.
pub fn check(file: &str, line: &str) -> Checked {
    let (mut options, mut question) = (ReadOptions::default(), Question::default());
    for pair in shlex::split(line).expect(line).chunks(2) {
        match (&*pair[0], &*pair[1]) {
            ("--field", field) => field
                .split_once('=')
                .map(|(role, name)| options.map_field(role, name).expect(line))
                .unwrap(),
            ("--ignore-field", name) => options.ignore_field(name).expect(line),
            ("--mark", mark) => options.mark(mark).expect(line),
            ("--records", path) => options.select_records(path),
            ("--initial", value) => question.initial = serde_json::from_str(value).ok(),
            ("--nil-read", "absent") => question.nil_read = Some(NilRead::Absent),
            ("--nil-read", "unknown") => question.nil_read = Some(NilRead::Unknown),
            ("--saved", _) => options.allow_missing_fields(),
            _ => panic!("{line}"),
        }
    }
    let mut context = ReadContext {
        lacks_initial: question.initial.is_none(),
        initial: question.initial.clone(),
        ..ReadContext::default()
    };
    let read = open_in_context(file.as_bytes(), &options, &mut context).map_err(|error| error.to_string());
    let judged =
        read.and_then(|(reading, _)| judge(&reading, &question, &Options::default()).map_err(|why| why.0));
    let (verdict, text) = judged.map_or_else(
        |why| (Unknown, why),
        |one| (one.finding.verdict, one.finding.sentence),
    );
    let fields = context.draft.unwrap_or_default().fields;
    Checked {
        choices: context.choices.into_iter().map(|(_, options)| options).collect(),
        draft: fields.iter().map(|field| format!(" --field '{field}'")).collect(),
        verdict,
        text,
    }
}

/// Sequential operations from their other fields, with `/` between them and without quotes around words.
fn operations(text: &str) -> String {
    let records = text.split(" / ").enumerate();
    let lines =
        records.map(|(n, fields)| format!("{{call:{}, return:{}, {fields}}}\n", 10 * n + 1, 10 * n + 5));
    json(&String::from_iter(lines))
}

fn json(text: &str) -> String {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    let quoted = text.split_inclusive(|c| !is_letter(c)).map(|part| {
        let word = part.trim_end_matches(|c| !is_letter(c));
        let is_text = word.starts_with(char::is_alphabetic) && !["true", "false", "null"].contains(&word);
        if is_text {
            format!("{word:?}{}", &part[word.len()..])
        } else {
            part.to_owned()
        }
    });
    String::from_iter(quoted).replace("''", "\"\"")
}

const PUT: &str = "op:put, key:x, value:a";
const GET: &str = "op:get, key:x, value:a";

pub fn expand(text: &str) -> String {
    operations(&text.replace("PUT", PUT).replace("GET", GET))
}

#[test]
fn common_layouts_need_no_mapping_and_the_inferred_one_changes_nothing() {
    let mut failures = Vec::new();
    for (text, verdict) in [
        ("PUT / GET, found:true / op:get, key:x, found:false", Invalid),
        ("PUT / GET, found:true / op:get, key:x", Invalid),
        ("PUT / GET / op:get, key:x", Unknown),
        ("PUT, output:e1 / PUT, output:e2 / GET, read:quorum", Valid),
        ("PUT / op:get, key:x, found:false, namespace:b", Unknown),
        ("PUT, partition:none / GET, partition:majority", Valid),
        ("PUT / op:put, key:x, value:b, db:1 / GET", Unknown),
        (
            "PUT / op:cas, key:x, expected:a, value:b, error:mismatch / GET",
            Invalid,
        ),
        (
            "op:put, value:5 / op:cas, value:[7, 8], output:0 / op:get, output:5",
            Unknown,
        ),
        (
            "PUT / op:get, key:x, read:a / op:del, key:x, existed:1 / op:del, key:x, existed:0",
            Valid,
        ),
        (
            "op:get, key:x, value:null / PUT / op:append, key:x, value:b / op:get, key:x, value:ab",
            Valid,
        ),
        ("PUT / GET, found:true / op:del, key:x, found:false", Unknown),
        (
            "PUT / op:get, key:x, output:a / op:del, key:x, output:false",
            Unknown,
        ),
        (
            "PUT, found:false / GET, found:true / op:del, key:x, found:false",
            Valid,
        ),
        (
            "PUT, partition:1 / op:put, key:x, value:b, partition:2 / GET, partition:1",
            Unknown,
        ),
        (
            "PUT, partition:false / op:put, key:x, value:b, partition:true / GET, partition:true",
            Invalid,
        ),
        ("PUT / op:cas, key:x, expected:c, value:b / GET", Invalid),
        (
            "op:cas, key:x, expected:'', value:b, swapped:false / PUT / GET, found:true",
            Valid,
        ),
        (
            "PUT, shard:1 / op:put, key:x, value:b, shard:2 / GET, shard:1",
            Unknown,
        ),
        (
            "PUT / GET, found:true / op:del, key:x / op:get, key:x, found:true",
            Unknown,
        ),
        ("PUT / GET / op:get, key:x, value:pending", Unknown),
        ("PUT / GET / op:get, key:x, error:20", Unknown),
        (
            "PUT, code:200 / GET, code:200 / op:get, key:x, status:error, code:404",
            Unknown,
        ),
        ("PUT, result:failed, error:timeout / GET", Unknown),
        (
            "PUT, timeout:0 / op:put, key:x, value:b, timeout:1 / GET, timeout:0",
            Unknown,
        ),
        (
            "PUT, status:200 / op:put, key:x, value:b, status:null / GET, status:200",
            Unknown,
        ),
        (
            "PUT, status:done / op:put, key:x, value:b, status:done, error:eof / GET",
            Unknown,
        ),
        (
            "PUT, status:ok / op:put, key:x, value:b, status:ErrNoKey / GET",
            Valid,
        ),
        (
            "op:append, value:o / op:append, value:k / op:get, value:ok",
            Valid,
        ),
        (
            "op:get, key:x, value:'' / PUT / op:del, key:x, output:true / op:del, key:x, output:true",
            Unknown,
        ),
        (
            "PUT, door:east / GET, door:east / PUT, door:west / GET, door:west",
            Valid,
        ),
        (
            "PUT / GET, found:true / op:get, key:x, found:false, error:eof",
            Valid,
        ),
        ("PUT / GET / op:get, key:x, error:ErrNoKey", Invalid),
        ("PUT / op:delete, key:x / op:get, key:x, value:''", Valid),
        ("PUT / op:get, key:x, value:''", Invalid),
        (
            "op:append, key:x, value:a / op:append, key:x, value:b / op:get, key:x, output:ab",
            Valid,
        ),
        (
            "op:append, key:x, value:1 / op:append, key:x, value:2 / op:get, key:x, output:[1,2]",
            Valid,
        ),
        ("PUT / op:put, key:x, value:b, unknown:true / GET", Valid),
        ("PUT, ok:true / op:put, key:x, value:b / GET, ok:true", Valid),
        (
            "PUT, result:ok / op:put, key:x, value:b, result:timeout / op:get, key:x, result:a",
            Valid,
        ),
        (
            "op:put, key:x, value:pending / PUT / GET / op:get, key:x, value:pending",
            Invalid,
        ),
        (
            "PUT, result:{type:ok} / op:get, key:x, result:{type:value, value:null}",
            Unknown,
        ),
        (
            "op:{Put:{key:x, value:1}}, result:{Ok:null} / op:{Get:{key:x}}, result:{Ok:1}",
            Valid,
        ),
        (
            "op:{Put:{key:x, value:1}}, result:Ok / op:{Get:{key:x}}, result:NotFound",
            Invalid,
        ),
        (
            "Input:{Type:put, Key:x, Value:a}, Output:{} / Input:{Type:get, Key:x, Value:''}, Output:{Value:b}",
            Invalid,
        ),
        (
            "op:put, key:x, value:{status:failed, n:1} / op:get, key:x, output:{status:failed, n:1}",
            Valid,
        ),
        (
            "op:put, key:x, value:{value:1, n:1} / op:get, key:x, output:{value:1, n:2}",
            Invalid,
        ),
        ("PUT / op:cas, key:x, expected:a, value:b, swapped:false", Invalid),
        ("PUT / op:cas, key:x, value:[a, b], output:false", Unknown),
        (
            "op:cas, key:x, expected:'', value:a, swapped:true / GET, found:true",
            Valid,
        ),
        (
            "PUT, id:1, box:n1, retries:0 / PUT, id:2, box:n2, retries:1 / GET, id:3, box:n1, retries:0",
            Valid,
        ),
    ] {
        let file = expand(text);
        let inferred = check(&file, "");
        for checked in [check(&file, &inferred.draft), inferred]
            .iter()
            .filter(|one| one.verdict != verdict)
        {
            failures.push(format!("{text}: {}", checked.text));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_doubt_names_its_field_and_every_suggested_option_settles_it() {
    let list = |text| expand(text).trim().replace('\n', ",");
    let mut failures = Vec::new();
    for (file, name, answer, verdict) in [
        (
            expand("PUT / op:put, key:x, value:b, lost:true / GET"),
            "lost",
            "--mark info:lost=true",
            Valid,
        ),
        (
            expand("PUT, rc:0 / PUT, rc:0 / op:put, key:x, value:b, rc:7 / GET, rc:0"),
            "rc",
            "--mark fail:rc=7",
            Valid,
        ),
        (
            expand("PUT, error:moved, rejected:true / GET"),
            "rejected",
            "--mark fail:rejected=true",
            Invalid,
        ),
        (
            expand("PUT, result:ok / op:put, key:x, value:b, result:busy / GET"),
            "result",
            "--mark info:result=busy",
            Valid,
        ),
        (
            expand("PUT, result:ok / op:put, key:x, value:b, result:null / GET"),
            "result",
            "--mark write.info:result=null",
            Valid,
        ),
        (
            expand("PUT, ok:true / GET, ok:true / op:get, key:x, ok:false"),
            "ok",
            "--mark read.absent:ok=false",
            Invalid,
        ),
        (
            expand("PUT / GET / op:get, key:x, error:ENOENT"),
            "error",
            "--mark absent:error=ENOENT",
            Invalid,
        ),
        (
            expand("PUT, status:ok / op:put, key:x, value:b, status:gone / GET"),
            "status",
            "--mark fail:status=gone",
            Valid,
        ),
        (
            expand("op:get, value:-1 / op:put, value:3 / op:get, value:3"),
            "value",
            "--initial -1",
            Valid,
        ),
        (
            expand("op:put, value:3 / op:del / op:get, value:0"),
            "value",
            "--mark read.absent:value=0",
            Valid,
        ),
        (
            expand("PUT / op:cas, key:x, expected:c, value:b / GET, found:true / op:get, key:y"),
            "swapped",
            "--mark mismatch:swapped=false",
            Valid,
        ),
        (
            expand("PUT / GET / op:get, key:y, value:''")
                + &json("{call:0, return:0, op:put, key:y, value:b}"),
            "return",
            "--mark write.info:return=0",
            Valid,
        ),
        (
            format!(
                r#"{{"ops":[{}],"log":[{{"level":1}},{}]}}"#,
                list("GET"),
                list("PUT")
            ),
            "log",
            "--ignore-field log",
            Invalid,
        ),
        (
            format!(r#"{{"ops":[{}],"late":[[],[{}]]}}"#, list("GET"), list("PUT")),
            "late.*",
            "--records ops --records 'late.*'",
            Valid,
        ),
        (
            expand(
                "op:lock, client:0, result:ok / op:lock, client:1, result:busy / op:unlock, client:0, result:ok",
            ),
            "result",
            "--mark fail:result=busy",
            Valid,
        ),
        (
            expand("op:dequeue, output:-1 / op:enqueue, value:1 / op:dequeue, output:1"),
            "output",
            "--mark absent:output=-1",
            Valid,
        ),
        (
            expand("op:add / op:add, value:1 / op:read, output:[0, 1]"),
            "value",
            "--mark add.ok:value=null",
            Valid,
        ),
        (
            expand("op:incr, count:2 / op:incr, count:3 / op:get, output:5"),
            "count",
            "--field increment.value=count",
            Valid,
        ),
        (
            expand("input:{PUT, version:1} / input:{op:get, key:x}, output:a"),
            "input.version",
            "--ignore-field input.version",
            Valid,
        ),
        (
            expand("PUT / op:get, key:x, output:a / op:del, key:x, output:a / op:del, key:x"),
            "output",
            "--mark 'delete.ok:output=*'",
            Valid,
        ),
        (
            expand(
                "op:put, value:v1 / op:cas, from:v2, to:v3, swapped:false, output:v1 / op:cas, from:v2, to:v3, swapped:false, output:v4",
            ),
            "output",
            "--field cas.observed=output",
            Invalid,
        ),
        (
            format!(r#"{{"init":"b","ops":[{}]}}"#, list("PUT / GET")),
            "init",
            r#"--initial '"b"'"#,
            Valid,
        ),
        (
            expand("PUT / op:0, key:x, value:b"),
            "op",
            "--mark read:op=0",
            Invalid,
        ),
        (
            expand("PUT / op:get, key:x, value:a, result:hit"),
            "result",
            "--field read.output=value",
            Valid,
        ),
        (
            expand("PUT / op:put, key:x, value:b, lost:true / GET").replace("lost", "it's $x"),
            "it's $x",
            r"--mark 'info:it'\''s $x=true'",
            Valid,
        ),
        (
            format!(r#"{{"ops":[{}],"late":[{}]}}"#, list("GET"), list("PUT")),
            "late",
            "--records ops --records late",
            Valid,
        ),
        (
            format!(r#"{{"initial":{{"x":"a"}},"ops":[{}]}}"#, list("PUT / GET")),
            "initial",
            "--ignore-field initial",
            Valid,
        ),
    ] {
        let doubt = check(&file, "");
        let is_asked =
            doubt.text.contains(&format!("{name:?}")) && doubt.choices.iter().any(|choice| choice == answer);
        if !is_asked
            || check(&file, answer).verdict != verdict
            || check(&file, &doubt.draft).verdict != Unknown
        {
            failures.push(format!(
                "{file}{}\nand with {answer}: {}",
                doubt.text,
                check(&file, answer).text
            ));
        }
        let useless = doubt
            .choices
            .iter()
            .filter(|choice| check(&file, choice).text == doubt.text);
        failures.extend(useless.map(|choice| format!("{file}{choice} has no effect")));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_mark_for_success_does_not_explain_other_values() {
    let file = expand("PUT, rc:good / op:put, key:x, value:b, rc:lost / GET, rc:good");
    assert!(
        check(&file, "--mark ok:rc=good")
            .text
            .contains("--mark info:rc=lost")
    );
    assert_eq!(check(&file, "--mark info:rc!=good").verdict, Valid);
}

#[test]
fn other_shapes_are_read_or_can_be_described() {
    for (text, options) in [
        (
            "{op:put, args:[x, 1], at:1, took:1}\n{op:get, args:[x], output:SEEN, at:5, took:1}",
            "--field key=args.0 --field value=args.1 --field start=at --field duration=took",
        ),
        (
            "{x:[{op:put, value:1, start:1, end:2}, {op:get, value:SEEN, start:5, end:6}], y:[{op:put, value:2, start:3, end:4}]}",
            "--records * --field key=@list",
        ),
        (
            "{seed:1}\n{op:put, value:1, start:1, end:2}\n{op:get, value:SEEN, start:5, end:6}",
            "",
        ),
        (
            "{op:put, value:1, start:1, end:2}\n{seed:1}\n{op:get, value:SEEN, start:5, end:6}",
            "--mark skip:seed",
        ),
        (
            "{initial:0, env:[{name:a, value:b}], ops:[{op:get, value:0, start:1, end:2}, {op:put, value:1, start:3, end:4}, {op:get, value:SEEN, start:5, end:6}]}",
            "",
        ),
        (
            "{op:put, value:1, start:{secs:0, nanos:7}, end:{secs:0, nanos:9}}\n{op:get, value:SEEN, start:{secs:1, nanos:0}, end:{secs:1, nanos:2}}",
            "",
        ),
        (
            "[{client:0, kind:call, value:{op:put, key:x, value:1}}, {client:0, kind:return, value:{}}, \
          {client:0, kind:call, value:{op:get, key:x}}, {client:0, kind:return, value:{value:SEEN}}]",
            "",
        ),
        (
            "{history:[{process:0, type:invoke, f:write, value:1}, {process:nemesis, type:info, f:kill}, {process:0, type:ok, f:write, value:1}, \
          {process:0, type:invoke, f:read}, {process:0, type:ok, f:read, value:SEEN}]}",
            "",
        ),
    ] {
        for (seen, verdict) in [("1", Valid), ("2", Invalid)] {
            let checked = check(&json(&text.replace("SEEN", seen)), options);
            assert_eq!(checked.verdict, verdict, "{text}: {}", checked.text);
        }
    }
}

#[test]
fn a_flag_that_contradicts_an_event_is_not_ignored() {
    let file = super::ok(0, "write", "1", "1")
        + &super::ok(0, "write", "2", "2 :timeout true")
        + &super::ok(1, "read", "nil", "1");
    let option = "--mark info:timeout=true";
    assert!(check(&file, "").text.contains(option));
    assert_eq!(check(&file, option).verdict, Valid);
    let nested = file.replace(":timeout true", ":output {:timeout true}");
    assert!(
        check(&nested, "")
            .text
            .contains("--mark info:output.timeout=true")
    );
}

#[test]
fn the_options_for_a_nested_part_of_the_key_work() {
    let file = expand(
        "input:{PUT, cf:1} / input:{op:put, key:x, value:b, cf:2} / input:{op:get, key:x, cf:1}, output:a",
    );
    let options = ["--field key=input.cf", "--field key=input.key"];
    assert!(
        options
            .iter()
            .all(|option| check(&file, "").text.contains(option))
    );
    assert_eq!(check(&file, &options.join(" ")).verdict, Valid);
}
