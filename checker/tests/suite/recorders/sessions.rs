//! The formats of Plume and dbcop, which have sessions and no real time.

use perjury_checker::formats::{FileFormat, open};
use perjury_checker::transactions::{Transactions, analyse, read};
use perjury_checker::{History, Verdict};
use serde_json::{Value, json};

/// A transaction: whether it committed, and its steps as function, key and value.
type Transaction<'a> = (bool, &'a [(char, u64, u64)]);

fn spellings(sessions: &[&[Transaction]]) -> Vec<(FileFormat, Vec<u8>)> {
    let mut plume = String::new();
    let mut binary = vec![0; 5 * 8];
    let length = |binary: &mut Vec<u8>, length: usize| binary.extend((length as u64).to_le_bytes());
    for text in ["test", "2019-03-21T15:03:45+01:00", "2019-03-21T15:03:46+01:00"] {
        length(&mut binary, text.len());
        binary.extend(text.bytes());
    }
    length(&mut binary, sessions.len());
    for (number, session) in sessions.iter().enumerate() {
        length(&mut binary, session.len());
        for (position, (committed, steps)) in session.iter().enumerate() {
            let id = if *committed {
                (10 * number + position) as i64
            } else {
                -1
            };
            length(&mut binary, steps.len());
            for (f, key, value) in *steps {
                plume += &format!("{f}({key},{value},{number},{id})\n");
                binary.push(u8::from(*f == 'w'));
                binary.extend([key.to_le_bytes(), value.to_le_bytes()].concat());
                binary.push(1);
            }
            binary.push(u8::from(*committed));
        }
    }
    let data = |flag: &str, event: fn(&(char, u64, u64)) -> Value| -> Value {
        let transaction = |(committed, steps): &Transaction| json!({"events": steps.iter().map(event).collect::<Value>(), flag: committed});
        sessions
            .iter()
            .map(|session| session.iter().map(transaction).collect::<Value>())
            .collect()
    };
    let tagged = data(
        "committed",
        |(f, key, value)| json!({if *f == 'w' { "Write" } else { "Read" }: {"variable": key, "version": value}}),
    );
    let compact = data("committed", |(f, key, value)| {
        json!([f, key, (*value > 0).then_some(value)])
    });
    let old = data(
        "success",
        |(f, key, value)| json!({"write": *f == 'w', "variable": key, "value": value, "success": true}),
    );
    let wrapped = |data: &Value| format!(r#"{{"params": {{"id": 0}}, "info": "test", "data": {data:#}}}"#);
    let json = [
        wrapped(&tagged),
        tagged.to_string(),
        compact.to_string(),
        wrapped(&old),
    ];
    let mut files = vec![
        (FileFormat::Plume, plume.into_bytes()),
        (FileFormat::Dbcop, binary),
    ];
    files.extend(json.map(|text| (FileFormat::Dbcop, text.into_bytes())));
    files
}

fn expect(sessions: &[&[Transaction]], level: &str, verdict: Verdict) {
    for (format, file) in spellings(sessions) {
        let shown = String::from_utf8_lossy(&file);
        let reading = open(&file[..], None).unwrap_or_else(|error| panic!("{error} in {shown}"));
        assert_eq!(reading.format, Some(format));
        let stored = History::from_events(reading.history.into_events()).unwrap();
        for all in [
            Transactions::of(&stored).unwrap(),
            read(&file[..]).unwrap().transactions,
        ] {
            assert!(!all.has_real_time());
            assert_eq!(
                analyse(&all).verdict(level.parse().unwrap()),
                verdict,
                "{level}: {shown}"
            );
        }
    }
}

#[test]
fn sessions_order_transactions_and_lines_do_not() {
    let (write, initial): (Transaction, Transaction) = ((true, &[('w', 0, 1)]), (true, &[('r', 0, 0)]));
    expect(
        &[&[write], &[initial]],
        "strong-session-serializable",
        Verdict::Valid,
    );
    expect(
        &[&[(true, &[('r', 0, 1)])], &[write]],
        "strong-session-serializable",
        Verdict::Valid,
    );
    expect(
        &[&[write, initial]],
        "strong-session-serializable",
        Verdict::Invalid,
    );
    expect(&[&[write, initial]], "serializable", Verdict::Valid);
}

#[test]
fn aborted_writes_must_not_be_read_and_aborted_reads_do_not_count() {
    let aborted: Transaction = (false, &[('r', 0, 9), ('w', 0, 1)]);
    expect(
        &[&[aborted], &[(true, &[('r', 0, 0)])]],
        "serializable",
        Verdict::Valid,
    );
    expect(
        &[&[aborted], &[(true, &[('r', 0, 1)])]],
        "read-committed",
        Verdict::Invalid,
    );
}

#[test]
fn damaged_files_are_rejected() {
    let session: &[Transaction] = &[(true, &[('w', 0, 1)])];
    for (format, file) in spellings(&[session]) {
        assert!(open(&file[..file.len() - 2], Some(format)).is_err(), "{format}");
    }
    for (file, line) in [
        ("w(0,1,0,0)\nr(0,1,1,0)\n", 2),
        ("w(0,1,0,0)\n\nx(0,1,1,1)\n", 3),
        (
            "[[\n{\"events\": [{\"Read\": {\"variable\": 0, \"value\": 1}}], \"committed\": true}]]",
            2,
        ),
        ("[[{\"events\": []}]]", 1),
    ] {
        assert_eq!(open(file.as_bytes(), None).expect_err(file).line, line, "{file}");
    }
}
