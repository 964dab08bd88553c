//! The names of excuses in stored runs.

use perjury_verdict::ExcuseKind;
use serde_json::json;

const UNCHANGED: &str = "\
    lost-store may-crash fixed-keys started-alone disturbed-restart other-restart safety-only \
    disk-failed full-disk needs-reboot wrong-model unusual-responses incomplete-image daemon-killed \
    driver-silent fault-not-undone lost-quorum unreadable expired-login may-be-follower blocking-read \
    same-when-healthy never-worked leader-reads damaged-data node-not-tried legal-rejection \
    outage-not-proven large-values overload partly-recovered shared-slots old-messages";

/// The rules that have taken over others, each with the names of those.
const MERGED: [(&str, &str); 4] = [
    ("allowed-rejection", "absent-key full-store follower"),
    ("wrong-model", "shared-objects"),
    ("not-confirmed", "doubtful-image not-repeated"),
    ("disk-conflict", "outside-disk command-interrupted"),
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
