//! Scales all durations of a run by one factor.
//!
//! Heartbeat intervals range from twenty milliseconds in one rack to seconds between continents. A protocol's behaviour
//! depends on the ratio of its timeouts to its latencies, not on their absolute values. A run is therefore generated
//! for a local network and then slowed down as a whole: the system's timers, the network, the disks, the clients, the
//! faults and all limits.

use perjury_nemesis::{ClockFault, DiskFault, Fault, Plan, StepKind};
use perjury_systems::registry;
use rand_chacha::ChaCha8Rng;

use crate::setup::Setup;
use crate::world::{NetworkProfile, pick};

/// Slowness factors, from a single rack to satellite links.
const SLOWNESS: [u32; 7] = [1, 1, 2, 5, 10, 20, 40];

/// Picks a slowness factor.
pub(super) fn draw(rng: &mut ChaCha8Rng) -> u32 {
    pick(rng, &SLOWNESS)
}

/// Whether a setting is a duration.
fn is_time(setting: &str) -> bool {
    setting.ends_with("-ms") || setting.ends_with("-us")
}

/// Whether a setup sets any of the system's durations.
pub(super) fn is_timed(setup: &Setup) -> bool {
    setup.settings.keys().any(|name| is_time(name))
}

/// Multiplies all durations by `times`.
pub(super) fn slow_down(setup: &mut Setup, times: u32) {
    setup.options.rate /= f64::from(times);
    let slowness = setup.network_profile.slowness * times;
    scale_times(setup, &|time| time * u64::from(times));
    setup.network_profile.slowness = slowness;
}

/// Undoes `slow_down`.
pub(crate) fn speed_up(setup: &mut Setup) {
    let times = setup.network_profile.slowness.max(1);
    setup.options.rate *= f64::from(times);
    scale_times(setup, &|time| time / u64::from(times));
    setup.network_profile.slowness = 1;
}

fn scale_times(setup: &mut Setup, scale: &dyn Fn(u64) -> u64) {
    let options = &mut setup.options;
    for limit_ms in [
        &mut options.time_limit_ms,
        &mut options.request_timeout_ms,
        &mut options.recovery_limit_ms,
        &mut options.start_limit_ms,
    ] {
        *limit_ms = scale(*limit_ms);
    }
    if let Some(lull) = &mut options.lull {
        (lull.from_ms, lull.until_ms) = (scale(lull.from_ms), scale(lull.until_ms));
    }
    for setting in registry::find_system(&setup.system).map_or(&[][..], |system| system.settings) {
        let given = setup.settings.get(setting.name);
        let unscaled = given.map_or(setting.default, String::as_str);
        if is_time(setting.name)
            && let Ok(unscaled) = unscaled.parse()
        {
            let now = scale(unscaled).to_string();
            setup.settings.insert(setting.name.to_owned(), now);
        }
    }
    stretch_profile(&mut setup.network_profile, scale);
    stretch_plan(&mut setup.plan, scale);
    for trigger in &mut setup.triggers {
        trigger.after_ms = scale(trigger.after_ms);
        trigger.heal_ms = scale(trigger.heal_ms);
    }
}

fn stretch_profile(network_profile: &mut NetworkProfile, scale: &dyn Fn(u64) -> u64) {
    for time_us in [
        &mut network_profile.latency_us,
        &mut network_profile.jitter_us,
        &mut network_profile.fsync_us,
        &mut network_profile.fsync_jitter_us,
        &mut network_profile.client_us,
    ] {
        *time_us = scale(*time_us);
    }
    for time_ms in [
        &mut network_profile.reorder_ms,
        &mut network_profile.echo_ms,
        &mut network_profile.clog_every_ms,
        &mut network_profile.clog_ms,
        &mut network_profile.stall_ms,
        &mut network_profile.transfer_every_ms,
        &mut network_profile.boot_ms,
    ] {
        *time_ms = scale(u64::from(*time_ms)) as u32;
    }
}

fn stretch_plan(plan: &mut Plan, scale: &dyn Fn(u64) -> u64) {
    for step in &mut plan.steps {
        step.at_ms = scale(step.at_ms);
        match &mut step.what {
            StepKind::Inject(Fault::Packets { packets, .. }) => packets.delay_ms = scale(packets.delay_ms),
            StepKind::Inject(Fault::Clock {
                skew: ClockFault::Strobe { every_ms, .. },
                ..
            }) => *every_ms = scale(*every_ms),
            StepKind::Inject(Fault::Disk {
                defect: DiskFault::Slow { fsync_ms },
                ..
            }) => *fsync_ms = scale(*fsync_ms),
            StepKind::Inject(_) | StepKind::Heal => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use perjury_runner::Options;

    use super::*;
    use crate::swarm::Swarm;
    use crate::systems::Draws;

    #[test]
    fn speed_up_undoes_slow_down() {
        let mut swarm = Swarm::new(Setup::new("raft", "cas", Options::default()));
        for seed in 1..40 {
            swarm.draws = Draws::ALL;
            let mut slow = swarm.draw_setup(seed).expect("a setup");
            swarm.draws.slowness = false;
            let unscaled = swarm.draw_setup(seed).expect("a setup");
            let times = u64::from(slow.network_profile.slowness);
            assert_eq!(slow.options.time_limit_ms, unscaled.options.time_limit_ms * times);
            assert_eq!(slow.plan.steps.len(), unscaled.plan.steps.len());
            speed_up(&mut slow);
            // Scaling makes default durations explicit, so compare only the original settings.
            for (name, value) in &unscaled.settings {
                assert_eq!(slow.settings.get(name), Some(value), "seed {seed}");
            }
            slow.settings.clone_from(&unscaled.settings);
            slow.options.rate = unscaled.options.rate;
            assert_eq!(slow, unscaled, "seed {seed}");
        }
    }

    #[test]
    fn explicit_duration_disables_slowness() {
        let mut base = Setup::new("raft", "cas", Options::default());
        base.settings.insert("heartbeat-ms".to_owned(), "70".to_owned());
        let swarm = Swarm::new(base);
        for seed in 1..20 {
            let setup = swarm.draw_setup(seed).expect("a setup");
            assert_eq!(setup.settings["heartbeat-ms"], "70");
            assert_eq!(setup.network_profile.slowness, 1);
        }
    }
}
