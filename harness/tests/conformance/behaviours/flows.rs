//! Operations of several requests, results that the service chooses, and mistakes in the requests that prepare a test.

use perjury_verdict::exit::HARNESS;
use serde_json::{Value, json};

use super::service::{example, race, serve};
use super::support::{argument, count, now_ms, sleep};
use crate::conformance::scripted::{Call, Response, Scripted};

tests! {
    []: a_failure_after_the_first_step_is_indeterminate,
        a_race_in_a_later_step_is_found,
        an_undeclared_rejection_of_an_earlier_step_is_no_violation,
        a_seat_that_is_given_twice_is_found_despite_timeouts,
        a_lasting_rejection_is_shown_early_and_is_no_overload,
        a_rejection_that_ends_is_no_mistake;
}

/// `buy` opens a cart, takes the stock and may get a receipt. Some carts and receipts are rejected.
fn shop(respond: fn(&Call<'_>) -> Response, last: &str) -> Scripted {
    let respond = move |call: &Call<'_>| match call.f {
        "cart" | "receipt" if count(call.node, "step").is_multiple_of(9) && now_ms(call) > 2_500 => {
            Some((421, json!({})))
        }
        "cart" | "receipt" => Some((200, json!({"cart": call.key}))),
        _ => respond(call),
    };
    let cart = "buy.steps = [{ request = 'POST /cart/{{ id }}', keep.cart = 'json.cart' }, 'POST /objects/{{ cart }}/take";
    example("inventory", respond)
        .edit("buy     = 'POST /objects/{{ id }}/take", cart)
        .edit(
            "}'\nrestock",
            &format!("}}', {last}]\nfail = 'status == 421'\nrestock"),
        )
        .options("-t 4s --rate 100")
}

fn a_failure_after_the_first_step_is_indeterminate() {
    shop(serve, "'GET /receipt/{{ cart }}'").gets(0, &["valid linearizability"]);
    // This declares that a purchase without a receipt had no effect, which is false.
    shop(
        serve,
        "{ request = 'GET /receipt/{{ cart }}', fail = 'status == 421' }",
    )
    .gets(1, &[]);
}

fn a_race_in_a_later_step_is_found() {
    shop(race, "").gets(1, &["linearizability.*"]);
}

fn an_undeclared_rejection_of_an_earlier_step_is_no_violation() {
    let rejects_some = |call: &Call<'_>| match call.f {
        "objects"
            if argument(call) == "take"
                && count(call.node, "take").is_multiple_of(9)
                && now_ms(call) > 2_500 =>
        {
            Some((200, json!({"queued": false})))
        }
        _ => serve(call),
    };
    shop(rejects_some, "'GET /receipt/{{ cart }}'")
        .gets(2, &[])
        .prints(&[r#"second .*"queued":false.*, then 200"#]);
    shop(race, "'GET /receipt/{{ cart }}'").gets(1, &["linearizability.*"]);
}

/// `claim` returns any free seat, and some of its responses are lost.
fn seats(has_race: bool, claim: &str) -> Scripted {
    let respond = move |call: &Call<'_>| {
        let list = |call: &Call<'_>| {
            call.node
                .data()
                .get(call.key)
                .cloned()
                .unwrap_or(json!([1, 2, 3, 4]))
        };
        let (turn, free) = (count(call.node, "turn") as usize, list(call));
        let Some(seats) = free.as_array().filter(|_| call.f == "claim") else {
            return Some((200, free));
        };
        let Some(seat) = seats.get(turn % seats.len().max(1)) else {
            return Some((409, json!({})));
        };
        if has_race {
            sleep(20);
        }
        let rest = list(call)
            .as_array()?
            .iter()
            .filter(|other| *other != seat)
            .cloned()
            .collect::<Value>();
        call.node.data().insert(call.key.to_owned(), rest);
        (turn % 7 > 0).then(|| (200, seat.clone()))
    };
    let lines = format!(
        "claim = 'POST /claim/{{{{ key }}}}'
        free = 'GET /free/{{{{ key }}}}'
        refused = 'status == 409'
        [model.seats]
        state.free = [1, 2, 3, 4]
        claim = {{ {claim}, then.free = 'free|without(result)' }}
        free.returns = 'free'"
    );
    Scripted::new(respond)
        .with_client(&lines)
        .options("-t 4s --rate 100")
}

fn a_seat_that_is_given_twice_is_found_despite_timeouts() {
    seats(false, "choices = 'free'").gets(0, &["valid linearizability"]);
    seats(true, "choices = 'free'")
        .gets(1, &[])
        .prints(&[r"claim\(\)", "returns one of `free`"]);
    let unlisted = "when = 'free', returns = 'result if result in free else 0'";
    seats(false, unlisted).gets(2, &[]).prints(&["add `choices`"]);
    seats(true, unlisted).gets(1, &[]);
}

fn rejecting(until_ms: u64) -> Scripted {
    let respond = move |call: &Call<'_>| match call.key.is_empty() && now_ms(call) < until_ms {
        true => Some((400, json!({"detail": "name is required"}))),
        false => serve(call),
    };
    example("inventory", respond)
}

fn a_lasting_rejection_is_shown_early_and_is_no_overload() {
    for (lines, shown) in [
        ("", "store.toml:11: `create`"),
        ("setup = 'POST /objects {}'", "store.toml:10: `setup`"),
        ("login = 'POST /objects {}'", "store.toml:10: `login`"),
    ] {
        let mut store = rejecting(u64::MAX).edit("[client]", &format!("[client]\n{lines}"));
        store.slowdown = 20;
        let waiting =
            format!("waiting: .*{shown} keeps failing: 400 .*name is required.*\nrequest: POST /objects");
        store.gets(HARNESS, &[]).prints(&[&waiting]).omits("overload");
    }
}

fn a_rejection_that_ends_is_no_mistake() {
    rejecting(8_000).gets(0, &[]).prints(&["waiting: "]);
}
