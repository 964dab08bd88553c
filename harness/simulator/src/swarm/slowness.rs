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

/// From one rack to satellites.
const SLOWNESS: [u32; 7] = [1, 1, 2, 5, 10, 20, 40];

/// How many times as long as usual everything takes.
pub(super) fn draw(rng: &mut ChaCha8Rng) -> u32 {
    pick(rng, &SLOWNESS)
}

/// Whether a setting of this name is a time.
fn is_time(setting: &str) -> bool {
    setting.ends_with("-ms") || setting.ends_with("-us")
}

/// Whether a setup fixes how long anything takes at its nodes.
pub(super) fn is_timed(setup: &Setup) -> bool {
    setup.settings.keys().any(|name| is_time(name))
}

/// Everything takes so many times as long.
pub(super) fn slow_down(setup: &mut Setup, times: u32) {
    setup.options.rate /= f64::from(times);
    let slowness = setup.network_profile.slowness * times;
    scale_times(setup, &|time| time * u64::from(times));
    setup.network_profile.slowness = slowness;
}

/// Everything takes as long as usual.
pub(crate) fn speed_up(setup: &mut Setup) {
    let times = setup.network_profile.slowness.max(1);
    setup.options.rate *= f64::from(times);
    scale_times(setup, &|time| time / u64::from(times));
    setup.network_profile.slowness = 1;
}

fn scale_times(setup: &mut Setup, long: &dyn Fn(u64) -> u64) {
    let options = &mut setup.options;
    for limit_ms in [
        &mut options.time_limit_ms,
        &mut options.request_timeout_ms,
        &mut options.recovery_limit_ms,
        &mut options.start_limit_ms,
    ] {
        *limit_ms = long(*limit_ms);
    }
    if let Some(lull) = &mut options.lull {
        (lull.from_ms, lull.until_ms) = (long(lull.from_ms), long(lull.until_ms));
    }
    for setting in registry::find_system(&setup.system).map_or(&[][..], |system| system.settings) {
        let given = setup.settings.get(setting.name);
        let usual = given.map_or(setting.default, String::as_str);
        if is_time(setting.name)
            && let Ok(usual) = usual.parse()
        {
            let now = long(usual).to_string();
            setup.settings.insert(setting.name.to_owned(), now);
        }
    }
    stretch_profile(&mut setup.network_profile, long);
    stretch_plan(&mut setup.plan, long);
    for trigger in &mut setup.triggers {
        trigger.after_ms = long(trigger.after_ms);
        trigger.heal_ms = long(trigger.heal_ms);
    }
}

fn stretch_profile(network_profile: &mut NetworkProfile, long: &dyn Fn(u64) -> u64) {
    for time_us in [
        &mut network_profile.latency_us,
        &mut network_profile.jitter_us,
        &mut network_profile.fsync_us,
        &mut network_profile.fsync_jitter_us,
        &mut network_profile.client_us,
    ] {
        *time_us = long(*time_us);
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
        *time_ms = long(u64::from(*time_ms)) as u32;
    }
}

fn stretch_plan(plan: &mut Plan, long: &dyn Fn(u64) -> u64) {
    for step in &mut plan.steps {
        step.at_ms = long(step.at_ms);
        match &mut step.what {
            StepKind::Inject(Fault::Packets { packets, .. }) => packets.delay_ms = long(packets.delay_ms),
            StepKind::Inject(Fault::Clock {
                skew: ClockFault::Strobe { every_ms, .. },
                ..
            }) => *every_ms = long(*every_ms),
            StepKind::Inject(Fault::Disk {
                defect: DiskFault::Slow { fsync_ms },
                ..
            }) => *fsync_ms = long(*fsync_ms),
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
    fn whatever_was_slowed_down_is_as_fast_again_and_nothing_else_is_changed() {
        let mut swarm = Swarm::new(Setup::new("raft", "cas", Options::default()));
        for seed in 1..40 {
            swarm.draws = Draws::ALL;
            let mut slow = swarm.draw_setup(seed).expect("it can be drawn");
            swarm.draws.slowness = false;
            let usual = swarm.draw_setup(seed).expect("it can be drawn");
            let times = u64::from(slow.network_profile.slowness);
            assert_eq!(slow.options.time_limit_ms, usual.options.time_limit_ms * times);
            assert_eq!(slow.plan.steps.len(), usual.plan.steps.len());
            speed_up(&mut slow);
            // What is not given is as usual.
            for (name, value) in &usual.settings {
                assert_eq!(slow.settings.get(name), Some(value), "seed {seed}");
            }
            slow.settings.clone_from(&usual.settings);
            slow.options.rate = usual.options.rate;
            assert_eq!(slow, usual, "seed {seed}");
        }
    }

    #[test]
    fn who_sets_a_time_has_it_as_it_is() {
        let mut base = Setup::new("raft", "cas", Options::default());
        base.settings.insert("heartbeat-ms".to_owned(), "70".to_owned());
        let swarm = Swarm::new(base);
        for seed in 1..20 {
            let setup = swarm.draw_setup(seed).expect("it can be drawn");
            assert_eq!(setup.settings["heartbeat-ms"], "70");
            assert_eq!(setup.network_profile.slowness, 1);
        }
    }
}
