//! Bugs that only deletes and large values reveal.

use serde_json::Value;

use crate::conformance::scripted::Scripted;

tests! {
    []: deletes_must_take_effect, a_truncated_value_is_shown_with_its_length;
}

fn deletes_must_take_effect() {
    let store = |ignores_deletes: bool| {
        let store = Scripted::new(move |call| match call.f {
            "delete" if ignores_deletes => Some((200, true.into())),
            _ => Some((200, call.execute()?.1)),
        });
        store
            .with_lines("delete = 'POST /delete/{{ key }}'")
            .with_lines("cas = ['POST /cas/{{ key }}/{{ old }}/{{ new }}', 'json']")
            .options("--keys 3 --deletes 50% --rate 100")
    };
    store(false).gets(0, &[]);
    store(true).gets(1, &["linearizability.*"]);
}

fn a_truncated_value_is_shown_with_its_length() {
    let store = |limit: usize| {
        let store = Scripted::new(move |call| {
            if call.f != "write" {
                return call.execute();
            }
            let body = &call.message.body;
            call.node
                .data()
                .insert(call.key.to_owned(), body[..body.len().min(limit)].into());
            Some((200, Value::Null))
        });
        store
            .edit("/{{ value }}", " {{ value|pad }}")
            .options("--keys 1 --value-size 100KiB")
    };
    store(usize::MAX).gets(0, &[]);
    store(65_535)
        .gets(1, &[".*phantom value"])
        .prints(&["damaged at byte 65535"]);
}
