//! Generates the network and disk profile.

use perjury_systems::registry;
use rand_chacha::ChaCha8Rng;

use crate::world::{NetworkProfile, chance_percent, pick};

/// Whether nodes respond to every message, including late duplicates, as in the commit protocols.
pub(super) fn answers_everything(system: &str) -> bool {
    registry::find_system(system)
        .is_some_and(|system| system.workloads.contains(&"commit") || system.workloads.contains(&"orders"))
}

/// Enables duplicates that arrive seconds late in some runs, more often if the hint names packet faults.
pub(super) fn draw_echoes(network_profile: &mut NetworkProfile, packets: bool, rng: &mut ChaCha8Rng) {
    if chance_percent(rng, if packets { 75 } else { 25 }) {
        network_profile.echo_ppm = pick(rng, &[20_000, 200_000, 500_000]);
        network_profile.echo_ms = pick(rng, &[500, 2_000, 5_000]);
    }
}

pub(super) fn draw_profile(rng: &mut ChaCha8Rng) -> NetworkProfile {
    let mut network_profile = NetworkProfile::FAIR;
    network_profile.random_clock_start = true;
    if chance_percent(rng, 50) {
        network_profile.latency_us = pick(rng, &[50, 200, 1_000, 4_000]);
        network_profile.jitter_us = pick(rng, &[50, 500, 3_000, 10_000]);
        network_profile.spread = pick(rng, &[1, 2, 5]);
    }
    if chance_percent(rng, 20) {
        network_profile.heavy_percent = pick(rng, &[20, 50, 100]);
    }
    network_profile.connections = chance_percent(rng, 20);
    if chance_percent(rng, 30) {
        network_profile.loss_ppm = pick(rng, &[1_000, 10_000, 50_000]);
    }
    if chance_percent(rng, 30) {
        network_profile.duplicate_ppm = pick(rng, &[1_000, 20_000, 100_000]);
    }
    if chance_percent(rng, 40) {
        network_profile.reorder_ppm = pick(rng, &[10_000, 50_000, 200_000]);
        network_profile.reorder_ms = pick(rng, &[5, 30, 200]);
    }
    if chance_percent(rng, 30) {
        network_profile.clog_every_ms = pick(rng, &[200, 800, 2_000]);
        network_profile.clog_ms = pick(rng, &[50, 300, 1_000]);
    }
    if chance_percent(rng, 50) {
        network_profile.fsync_us = pick(rng, &[20, 200, 2_000]);
        network_profile.fsync_jitter_us = pick(rng, &[50, 1_000, 5_000]);
    }
    if chance_percent(rng, 25) {
        network_profile.stall_ppm = pick(rng, &[1_000, 20_000]);
        network_profile.stall_ms = pick(rng, &[50, 300]);
    }
    if chance_percent(rng, 40) {
        // The caller caps this at the drift that the system tolerates.
        network_profile.drift_ppm = pick(rng, &[500, 10_000, u32::MAX, u32::MAX]);
        network_profile.offset_ms = pick(rng, &[0, 1_000]);
    }
    if chance_percent(rng, 25) {
        network_profile.transfer_every_ms = pick(rng, &[100, 300, 1_000]);
    }
    if chance_percent(rng, 20) {
        network_profile.client_loss_ppm = pick(rng, &[1_000, 20_000]);
    }
    network_profile.boot_ms = pick(rng, &[1, 20, 20, 200]);
    network_profile
}

/// The share of client requests that arrive after their timeout. It is small, since each blocks a client for that long.
pub(super) fn draw_late_requests(rng: &mut ChaCha8Rng) -> Option<u32> {
    chance_percent(rng, 15).then(|| pick(rng, &[5_000, 30_000]))
}
