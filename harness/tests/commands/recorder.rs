//! `perjury::Recorder`.

use std::sync::Mutex;

use perjury::{Operation, Recorder, Response, Step, Value, Verdict};

use crate::framework::Sandbox;

tests! {
    []: threads_that_share_a_register_under_a_lock_are_linearizable,
        a_dropped_write_may_take_effect_later_and_a_failed_one_may_not,
        a_client_may_have_several_operations_in_progress,
        wrong_cas_mismatch_is_a_violation,
        write_skew_is_invalid_and_a_serial_execution_is_valid,
        a_history_without_a_success_or_a_known_model_is_unknown;
}

fn verdict_of(record: impl FnOnce(&Recorder)) -> Verdict {
    let sandbox = Sandbox::new();
    let recorder = Recorder::new().store(sandbox.folder());
    record(&recorder);
    let report = recorder.check().expect("a report");
    assert!(report.html_path().is_file());
    report.verdict()
}

fn read(recorder: &Recorder, client: u32, value: Value) {
    recorder
        .invoke(client, Operation::read("x"))
        .complete(Response::Ok(value));
}

fn threads_that_share_a_register_under_a_lock_are_linearizable() {
    let register = Mutex::new(Value::Nil);
    let work = |recorder: &Recorder, client: u32| {
        for turn in 0..200 {
            let value = Value::Int(i64::from(client) * 1000 + turn);
            let write = recorder.invoke(client, Operation::write("x", value.clone()));
            *register.lock().expect("a lock") = value;
            write.complete(Response::OK);
            let read = recorder.invoke(client, Operation::read("x"));
            let seen = register.lock().expect("a lock").clone();
            read.complete(Response::Ok(seen));
        }
    };
    let verdict = verdict_of(|recorder| {
        std::thread::scope(|scope| {
            (0..4).for_each(|client| drop(scope.spawn(move || work(recorder, client))))
        });
    });
    assert_eq!(verdict, Verdict::Valid);
}

fn a_dropped_write_may_take_effect_later_and_a_failed_one_may_not() {
    let after = |end: fn(perjury::Invocation)| {
        verdict_of(|recorder| {
            end(recorder.invoke(0, Operation::write("x", 1)));
            read(recorder, 0, Value::Nil);
            read(recorder, 1, 1.into());
        })
    };
    assert_eq!(after(drop), Verdict::Valid);
    assert_eq!(
        after(|write| write.complete(Response::Failed("rejected".into()))),
        Verdict::Invalid
    );
    assert_eq!(after(|write| write.complete(Response::OK)), Verdict::Invalid);
}

fn a_client_may_have_several_operations_in_progress() {
    let verdict = verdict_of(|recorder| {
        let first = recorder.invoke(0, Operation::write("x", 1));
        let second = recorder.invoke(0, Operation::write("x", 2));
        first.complete(Response::OK);
        read(recorder, 0, 2.into());
        second.complete(Response::OK);
        read(recorder, 0, 2.into());
    });
    assert_eq!(verdict, Verdict::Valid);
}

fn wrong_cas_mismatch_is_a_violation() {
    let verdict = verdict_of(|recorder| {
        recorder
            .invoke(0, Operation::write("x", 1))
            .complete(Response::OK);
        let cas = Operation::Cas {
            key: "x".into(),
            old: 1.into(),
            new: 2.into(),
        };
        recorder.invoke(0, cas).complete(Response::Mismatch);
    });
    assert_eq!(verdict, Verdict::Invalid);
}

fn write_skew_is_invalid_and_a_serial_execution_is_valid() {
    let skew = |second_reads: Value| {
        verdict_of(|recorder| {
            let txn = |read: &str, write: &str| Operation::Txn {
                steps: vec![
                    Step::Read { key: read.into() },
                    Step::Write {
                        key: write.into(),
                        value: 1.into(),
                    },
                ],
            };
            let (first, second) = (
                recorder.invoke(0, txn("x", "y")),
                recorder.invoke(1, txn("y", "x")),
            );
            first.complete(Response::Ok(vec![Value::Nil].into()));
            second.complete(Response::Ok(vec![second_reads].into()));
        })
    };
    assert_eq!(skew(Value::Nil), Verdict::Invalid);
    assert_eq!(skew(1.into()), Verdict::Valid);
}

fn a_history_without_a_success_or_a_known_model_is_unknown() {
    assert_eq!(verdict_of(|_| {}), Verdict::Unknown);
    assert_eq!(
        verdict_of(|recorder| drop(recorder.invoke(0, Operation::write("x", 1)))),
        Verdict::Unknown
    );
    let custom = Operation::Custom {
        name: "rotate".into(),
        key: "x".into(),
        value: Value::Nil,
    };
    assert_eq!(
        verdict_of(|recorder| recorder.invoke(0, custom).complete(Response::OK)),
        Verdict::Unknown
    );
}
