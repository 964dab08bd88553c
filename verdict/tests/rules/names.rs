//! The names of excuses in stored runs.

use perjury_verdict::ExcuseKind;
use serde_json::json;

const UNCHANGED: &str = "\
    late-exit safety-only unusual-responses old-messages incomplete-image driver-silent fault-not-undone \
    outage-not-proven large-values overload";

/// The rules that have taken over others, each with the names of those.
const MERGED: [(&str, &str); 12] = [
    ("may-crash", "lost-store"),
    ("allowed-rejection", "absent-key full-store follower"),
    ("repeated-restart", "started-alone disturbed-restart"),
    ("harness-failed", "disk-failed full-disk needs-reboot"),
    ("wrong-model", "shared-objects"),
    ("fixed-keys", "shared-slots"),
    ("not-confirmed", "doubtful-image not-repeated other-restart"),
    ("disk-conflict", "outside-disk command-interrupted daemon-killed"),
    ("damaged-data", "lost-quorum"),
    ("rejected", "unreadable expired-login refused legal-rejection"),
    (
        "never-served",
        "may-be-follower same-when-healthy never-worked leader-reads",
    ),
    ("inconclusive", "blocking-read node-not-tried partly-recovered"),
];

#[test]
fn every_stored_name_is_read_as_the_rule_that_now_has_its_condition() {
    for (current, former) in UNCHANGED.split(' ').map(|name| (name, name)).chain(MERGED) {
        for name in former.split(' ').chain([current]) {
            let kind: ExcuseKind = serde_json::from_value(json!(name)).unwrap();
            assert_eq!(json!(kind), current, "{name}");
        }
    }
}
