//! Weak evidence: a missed deadline that the behaviour of a healthy follower may explain.

use perjury_verdict::ExcuseKind;

use super::case::Bug::{Invalid, NotValid};
use super::case::Run::Simulated;
use super::case::{Case, Expected};
use super::stores::{after_restart, error, hang, reads_a_value, store};
use crate::conformance::scripted::{Call, Response, Scripted};

pub const CASES: &[Case] = &[
    Case {
        excuse: ExcuseKind::NeverServed,
        correct: Simulated("a_restarted_follower_has_another_rejection", || {
            restarted_follower(|| error(503, "leader unknown"))
        }),
        result: Expected::Unresolved,
        bugs: &[
            Invalid(
                Simulated("it_hangs", || restarted_follower(hang)),
                "did not recover",
            ),
            NotValid(Simulated("its_log_is_corrupt", || {
                restarted_follower(|| error(500, "corrupt log"))
            })),
        ],
    },
    Case {
        excuse: ExcuseKind::NeverServed,
        correct: Simulated("followers_know_only_absent_keys", || {
            store(reads_need_n1).kill(0, &["n3"])
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("all_nodes_served_them_before", || {
                let store = store(|call| reads_need_n1(call).filter(|_| call.node.is_restarted));
                store.kill(3_000, &["n2", "n3"]).options("-t 4s")
            }),
            "final reads failed",
        )],
    },
    Case {
        excuse: ExcuseKind::Inconclusive,
        correct: Simulated("one_client_waits_at_the_followers", || {
            writes_wait(&["n1", "n2"]).options("-c 1 --request-timeout 3s")
        }),
        result: Expected::Unknown,
        bugs: &[Invalid(
            Simulated("writes_hang_at_every_node", || writes_wait(&["n1", "n2", "n3"])),
            "no write accepted",
        )],
    },
];

/// n1 leads. After a restart, n2 responds in this way.
fn restarted_follower(respond: fn() -> Response) -> Scripted {
    store(move |call| match call.node.is_restarted {
        true => Some(respond()),
        false => (call.node.name != "n1").then(|| error(400, "not leader")),
    })
    .kill(1_200, &["n2"])
}

fn reads_need_n1(call: &Call<'_>) -> Option<Response> {
    (call.node.name != "n1" && reads_a_value(call)).then(|| error(421, "not leader"))
}

/// After the restart, these nodes serve only reads.
fn writes_wait(nodes: &'static [&str]) -> Scripted {
    after_restart(|call| (call.f == "write" && nodes.contains(&&*call.node.name)).then(hang))
}
