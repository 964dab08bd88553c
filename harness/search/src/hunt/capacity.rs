//! Chooses how many clusters run at once, from what they use of the machine.

use super::usage::{Share, Usage};

/// Beyond this share of the cores, nodes begin to miss their timers.
const CORE_SHARE: f64 = 0.9;

/// The checks and the recordings of later runs may need more memory or disk than any so far.
const SPACE_SHARE: f64 = 0.6;

/// Clusters that only wait for a failed node say nothing about the cost of the next ones.
const MAX_JOBS_PER_CORE: f64 = 5.0;
const MAX_JOBS: f64 = 64.0;

/// The weight of a new sample in the averages.
const SMOOTHING: f64 = 0.2;

/// A peak in memory or disk counts half after about two minutes. Another program may have caused it.
const PEAK_DECAY: f64 = 0.995;

/// New clusters show their cost after this many samples.
const SETTLING_SAMPLES: u32 = 2;

/// After this many runs in a row without overload, a hunt that has slowed down may run one more cluster again.
const CALM_RUNS: u32 = 4;

pub(super) struct Capacity {
    is_fixed: bool,
    /// Busy cores alone do not reduce the number below this.
    initial: u16,
    /// The number that the measurements allow.
    measured: u16,
    /// The number that overloaded runs allow.
    ceiling: u16,
    calm_runs: u32,
    /// The averages of the cores and of the clusters that used them.
    average: Option<(Share, f64)>,
    /// The most memory and disk that a cluster has needed.
    space_per_cluster: [f64; 2],
    settling_samples: u32,
}

impl Capacity {
    pub fn fixed(jobs: u16) -> Self {
        Capacity {
            is_fixed: true,
            ceiling: jobs,
            ..Self::starting_at(jobs)
        }
    }

    pub fn starting_at(jobs: u16) -> Self {
        Capacity {
            is_fixed: false,
            initial: jobs,
            measured: jobs,
            ceiling: MAX_JOBS as u16,
            calm_runs: 0,
            average: None,
            space_per_cluster: [0.0; 2],
            settling_samples: SETTLING_SAMPLES,
        }
    }

    pub fn jobs(&self) -> u16 {
        self.measured.min(self.ceiling)
    }

    /// Learns from a second in which this many clusters were running.
    pub fn observe(&mut self, usage: &Usage, running: usize) {
        if self.is_fixed || running == 0 {
            return;
        }
        let running = running as f64;
        let (cores, clusters) = self.average.get_or_insert((usage.cores, running));
        for (average, sample) in [
            (&mut cores.used, usage.cores.used),
            (&mut cores.free, usage.cores.free),
            (clusters, running),
        ] {
            *average += SMOOTHING * (sample - *average);
        }
        let (cores, clusters) = self.average.expect("it was just set");
        let available = cores.used + cores.free;
        let by_cores =
            (CORE_SHARE * available * clusters / cores.used).min((MAX_JOBS_PER_CORE * available).round());
        let mut fitting = by_cores.floor().max(self.initial.into());
        for (most, space) in self.space_per_cluster.iter_mut().zip(usage.space) {
            *most = (PEAK_DECAY * *most).max(space.used / running);
            // Without any use, the quotient is infinite or NaN, and has no effect.
            fitting = fitting.min(SPACE_SHARE * (space.used + space.free) / *most);
        }
        self.settling_samples = self.settling_samples.saturating_sub(1);
        let growth = if self.settling_samples == 0 {
            (running / 2.0).ceil()
        } else {
            0.0
        };
        let jobs = fitting
            .min((running + growth).max(self.measured.into()))
            .clamp(1.0, MAX_JOBS) as u16;
        if jobs > self.measured {
            self.settling_samples = SETTLING_SAMPLES;
        }
        self.measured = jobs;
    }

    /// Learns from a run that was one of up to `most_jobs`. Returns whether the number of clusters was reduced.
    pub fn on_finished(&mut self, was_overloaded: bool, most_jobs: u16) -> bool {
        self.calm_runs = if was_overloaded { 0 } else { self.calm_runs + 1 };
        if self.calm_runs >= CALM_RUNS {
            (self.ceiling, self.calm_runs) = (self.ceiling.saturating_add(1), 0);
        }
        // One spike overloads all runs in progress, and counts once.
        let reduced = (most_jobs * 2 / 3).max(1);
        let backs_off = was_overloaded && !self.is_fixed && reduced < self.jobs();
        if backs_off {
            self.ceiling = reduced;
        }
        backs_off
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine of 16 GB, in which each cluster takes these cores and gigabytes, and others take some cores.
    fn run_for(capacity: &mut Capacity, seconds: u32, cores: f64, cluster: (f64, f64), others: f64) -> u16 {
        for _ in 0..seconds {
            let running = f64::from(capacity.jobs());
            let wanted = running * cluster.0;
            let used = wanted * (cores / (wanted + others)).min(1.0);
            let memory = Share {
                used: running * cluster.1,
                free: 16.0 - running * cluster.1,
            };
            assert!(memory.free >= 0.0);
            let usage = Usage {
                cores: Share {
                    used,
                    free: (cores - wanted - others).max(0.0),
                },
                space: [memory, Share::default()],
            };
            capacity.observe(&usage, running as usize);
        }
        capacity.jobs()
    }

    #[test]
    fn clusters_fill_the_cores_or_the_memory_within_twenty_seconds() {
        for (cores, cluster, expected) in [
            (2.0, (0.25, 0.1), 7),
            (16.0, (0.5, 0.1), 28),
            (16.0, (0.5, 2.0), 4),
            (2.0, (0.01, 0.1), 10),
            (2.0, (1.5, 0.1), 2),
            (2.0, (0.2, 7.0), 1),
        ] {
            assert_eq!(
                run_for(&mut Capacity::starting_at(2), 20, cores, cluster, 0.0),
                expected,
                "{cores} {cluster:?}"
            );
        }
    }

    #[test]
    fn other_programs_reduce_the_number_before_any_run_is_overloaded() {
        let mut capacity = Capacity::starting_at(2);
        let jobs = [0.0, 5.0, 16.0, 0.0].map(|others| run_for(&mut capacity, 40, 8.0, (0.5, 0.1), others));
        assert_eq!(jobs, [14, 5, 2, 14]);
    }

    #[test]
    fn an_overloaded_run_reduces_the_number_until_later_ones_are_calm() {
        let mut capacity = Capacity::starting_at(2);
        run_for(&mut capacity, 20, 2.0, (0.25, 0.1), 0.0);
        assert!(capacity.on_finished(true, 7) && !capacity.on_finished(true, 7));
        assert_eq!(run_for(&mut capacity, 20, 2.0, (0.25, 0.1), 0.0), 4);
        (0..CALM_RUNS).for_each(|_| assert!(!capacity.on_finished(false, 4)));
        assert_eq!(capacity.jobs(), 5);
    }

    #[test]
    fn a_given_number_never_changes() {
        let mut capacity = Capacity::fixed(100);
        assert!(!capacity.on_finished(true, 100));
        assert_eq!(run_for(&mut capacity, 20, 16.0, (0.1, 0.1), 0.0), 100);
    }
}
