//! Generates the unusual values of settings that several bundled systems have.

use perjury_systems::registry;
use rand_chacha::ChaCha8Rng;

use crate::setup::Setup;
use crate::world::{chance_percent, pick};

/// Sizes and durations, with tiny and huge values at which a correct system still recovers in time.
const EXTREMES: [(&str, &[u32]); 15] = [
    // A change of members fills `alpha` slots, and only one batch is resent per heartbeat.
    ("alpha", &[1, 2]),
    ("batch", &[1, 2, 1_000_000]),
    ("catch-up-lag", &[1, 1_000_000]),
    ("chunk-bytes", &[48, 16_777_216]),
    ("max-batch", &[1, 3, 10_000]),
    ("max-entries-per-append", &[1, 3, 100_000]),
    ("max-inflight", &[1, 1_024]),
    ("page-keys", &[1, 1_000_000]),
    ("piece-keys", &[1, 1_000_000]),
    ("resend-batches", &[1, 1_024]),
    ("session-capacity", &[1, 2]),
    ("snapshot-every", &[1, 2, 3, 1_000]),
    ("snapshot-keep", &[0, 1, 1_000_000]),
    ("snapshot-pause-us", &[1, 100_000, 500_000]),
    ("virtual-nodes", &[1, 2, 256]),
];

/// Makes some sizes and durations tiny or huge, in a quarter of the runs.
pub(super) fn draw_extremes(setup: &mut Setup, base: &Setup, rng: &mut ChaCha8Rng) {
    if !chance_percent(rng, 25) {
        return;
    }
    for (name, values) in EXTREMES {
        if chance_percent(rng, 40) {
            set_if_free(setup, base, name, pick(rng, values));
        }
    }
}

/// Sets a setting if the system has it and the user has not set it.
fn set_if_free(setup: &mut Setup, base: &Setup, name: &str, value: u32) {
    let known = registry::find_system(&setup.system).map_or(&[][..], |system| system.settings);
    if known.iter().any(|setting| setting.name == name) && !base.settings.contains_key(name) {
        setup.settings.insert(name.to_owned(), value.to_string());
    }
}

/// Compacts logs aggressively in some runs, so that late messages refer to discarded entries.
pub(super) fn draw_small_logs(setup: &mut Setup, base: &Setup, rng: &mut ChaCha8Rng) {
    if chance_percent(rng, 20) {
        set_if_free(setup, base, "snapshot-every", 5);
        set_if_free(setup, base, "snapshot-keep", 0);
    }
}

/// In some runs, moves W and R into the requests, and sets the system's own defaults to 1.
pub(super) fn draw_quorums(setup: &mut Setup, base: &Setup, rng: &mut ChaCha8Rng) {
    let number = |name: &str| setup.settings.get(name).and_then(|text| text.parse::<u16>().ok());
    let given = ["n", "w", "r"]
        .iter()
        .any(|name| base.settings.contains_key(*name));
    let (Some(n), Some(w), Some(r)) = (number("n"), number("w"), number("r")) else {
        return;
    };
    if given || w + r <= n || !chance_percent(rng, 25) {
        return;
    }
    setup.quorums = Some((w, r));
    for name in ["w", "r"] {
        setup.settings.insert(name.to_owned(), "1".to_owned());
    }
}
