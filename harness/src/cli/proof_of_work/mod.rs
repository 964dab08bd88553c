//! `perjury proof-of-work`: measures the probability that a confirmed payment is reversed.

mod picture;

use std::io::Write;
use std::thread;

use clap::Args;
use perjury_mining::{CONFIRMATIONS, Network, formula, punctual_race, race};
use perjury_nemesis::stream;
use perjury_results::OutputFile;
use perjury_runner::exit;

use super::{CommandError, Outcome, outputs, repeat};

/// A measurement that is further than this from what it should be is no accident.
const MAX_DEVIATIONS: f64 = 5.0;

/// The options of `proof-of-work`.
#[derive(Debug, Args)]
pub struct ProofOfWorkArgs {
    /// Attacker's shares of mining power, in percent. Comma-separated.
    #[arg(
        long,
        env = "PERJURY_SHARES",
        value_delimiter = ',',
        default_value = "10,15,20,25,30,35,40,45",
        value_parser = clap::value_parser!(u8).range(1..=49)
    )]
    pub shares: Vec<u8>,
    /// Number of attacked payments per share.
    #[arg(long, env = "PERJURY_RUNS", default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(100..=1_000_000_000))]
    pub runs: u32,
    /// Also measure with this block propagation delay. The delay applies between honest miners, in units of the mean block
    /// interval.
    #[arg(long, env = "PERJURY_DELAY", value_name = "INTERVALS", default_value_t = 0.0, value_parser = parse_intervals)]
    pub delay: f64,
    /// Also measure with a partition of this length. The network splits in half after the payment, for this many mean block
    /// intervals.
    #[arg(long, env = "PERJURY_PARTITION", value_name = "INTERVALS", default_value_t = 0.0, value_parser = parse_intervals)]
    pub partition: f64,
    /// Random seed. Default: chosen at random.
    #[arg(long, env = "PERJURY_SEED")]
    pub seed: Option<u64>,
    /// Write an SVG chart to this file.
    #[arg(long, env = "PERJURY_PICTURE", value_name = "FILE", value_parser = outputs::file(picture::KIND))]
    pub picture: Option<OutputFile>,
    /// Print one JSON object.
    #[arg(long, env = "PERJURY_JSON")]
    pub json: bool,
}

fn parse_intervals(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(number) if (0.0..=1_000.0).contains(&number) => Ok(number),
        _ => Err("expected a number from 0 to 1000".to_owned()),
    }
}

/// The chances for 1, 2, … confirmations.
type Chances = [f64; CONFIRMATIONS];

/// The measurement for one share of the power.
struct Measurement {
    percent: u8,
    undisturbed: Chances,
    /// With honest blocks at fixed intervals, as Nakamoto's formula assumes.
    punctual: Chances,
    /// With the delays and the partition that were asked for, if any were.
    disturbed: Option<Chances>,
}

impl Measurement {
    fn predict_by(&self, formula: fn(f64, u32) -> f64) -> Chances {
        let mut confirmations = 0;
        [(); CONFIRMATIONS].map(|()| {
            confirmations += 1;
            formula(f64::from(self.percent) / 100.0, confirmations)
        })
    }

    /// By how many standard deviations the measurement is away from a formula, at most.
    fn off(&self, measured: Chances, formula: fn(f64, u32) -> f64, runs: u32) -> f64 {
        let pairs = measured.into_iter().zip(self.predict_by(formula));
        let off = pairs.map(|(measured, expected)| {
            let deviation = (expected * (1.0 - expected) / f64::from(runs)).sqrt();
            (measured - expected).abs() / deviation
        });
        off.fold(0.0, f64::max)
    }
}

/// Measures and prints the table.
pub fn proof_of_work(args: &ProofOfWorkArgs) -> Outcome {
    let seed = args.seed.unwrap_or_else(repeat::draw_seed);
    say!("seed {seed}, {} payments per share", args.runs);
    let network = Network {
        delay: args.delay,
        partition: args.partition,
    };
    let mut shares = args.shares.clone();
    shares.sort_unstable();
    shares.dedup();
    let all: Vec<Measurement> = thread::scope(|scope| {
        let measure = |percent: u8| {
            scope.spawn(move || {
                let share = f64::from(percent) / 100.0;
                let measure_in = |network: &Network| {
                    let mut rng = stream(seed, &format!("race/{percent}"));
                    measure_chances(args.runs, || race(network, share, &mut rng))
                };
                let mut rng = stream(seed, &format!("punctual/{percent}"));
                Measurement {
                    percent,
                    undisturbed: measure_in(&Network::PERFECT),
                    punctual: measure_chances(args.runs, || punctual_race(share, &mut rng)),
                    disturbed: (network != Network::PERFECT).then(|| measure_in(&network)),
                }
            })
        };
        let running: Vec<_> = shares.into_iter().map(measure).collect();
        let joined = running.into_iter().map(|thread| thread.join());
        joined.collect::<Result<_, _>>()
    })
    .map_err(|_| CommandError::Harness("a measurement panicked".to_owned()))?;
    if let Some(file) = &args.picture {
        file.write(picture::draw(&all).as_bytes())?;
    }
    let furthest = |row: fn(&Measurement) -> Chances, formula: fn(f64, u32) -> f64| {
        let off = all
            .iter()
            .map(|measured| measured.off(row(measured), formula, args.runs));
        off.fold(0.0, f64::max)
    };
    let exact = furthest(|measured| measured.undisturbed, formula::exact);
    let nakamoto = furthest(|measured| measured.undisturbed, formula::nakamoto);
    let punctual = furthest(|measured| measured.punctual, formula::nakamoto);
    let mut out = crate::cli::stdout::lock();
    if args.json {
        let json = to_json(args, seed, &all, (exact, nakamoto, punctual));
        writeln!(out, "{json}")?;
    } else {
        write_table(&mut out, &all, &describe_disturbance(&network))?;
        writeln!(
            out,
            "\nWithout network faults, the measurements are within {exact:.1} standard deviations of the exact formula, \
             and {nakamoto:.1} of Nakamoto's.\nWith honest blocks at fixed intervals, as Nakamoto's formula assumes, \
             they are within {punctual:.1} of his."
        )?;
    }
    Ok(if exact.max(punctual) > MAX_DEVIATIONS {
        exit::VIOLATION
    } else {
        exit::VALID
    })
}

fn measure_chances(runs: u32, mut race: impl FnMut() -> [bool; CONFIRMATIONS]) -> Chances {
    let mut undone = [0_u32; CONFIRMATIONS];
    for _ in 0..runs {
        for (count, undone) in undone.iter_mut().zip(race()) {
            *count += u32::from(undone);
        }
    }
    undone.map(|count| f64::from(count) / f64::from(runs))
}

/// What was done to the network, in a few words.
fn describe_disturbance(network: &Network) -> String {
    let mut words = Vec::new();
    if network.delay > 0.0 {
        words.push(format!("delay {}", network.delay));
    }
    if network.partition > 0.0 {
        words.push(format!("partition {}", network.partition));
    }
    words.join(", ")
}

fn write_table(out: &mut impl Write, all: &[Measurement], disturbance: &str) -> std::io::Result<()> {
    let width = disturbance.len().max("Nakamoto".len());
    write!(out, "{:5}  {:width$}", "share", "")?;
    for confirmations in 1..=CONFIRMATIONS {
        write!(out, "  {:>9}", format!("z = {confirmations}"))?;
    }
    writeln!(out)?;
    for measured in all {
        let rows = [
            ("measured", Some(measured.undisturbed)),
            ("exact", Some(measured.predict_by(formula::exact))),
            ("punctual", Some(measured.punctual)),
            ("Nakamoto", Some(measured.predict_by(formula::nakamoto))),
            (disturbance, measured.disturbed),
        ];
        let mut share = format!("{} %", measured.percent);
        for (name, chances) in rows {
            let Some(chances) = chances else { continue };
            write!(out, "{share:>5}  {name:width$}")?;
            for chance in chances {
                write!(out, "  {:>7.3} %", 100.0 * chance)?;
            }
            writeln!(out)?;
            share.clear();
        }
    }
    Ok(())
}

fn to_json(
    args: &ProofOfWorkArgs,
    seed: u64,
    all: &[Measurement],
    (exact, nakamoto, punctual): (f64, f64, f64),
) -> serde_json::Value {
    let share = |measured: &Measurement| {
        serde_json::json!({
            "share_percent": measured.percent,
            "measured": measured.undisturbed,
            "exact": measured.predict_by(formula::exact),
            "punctual": measured.punctual,
            "nakamoto": measured.predict_by(formula::nakamoto),
            "disturbed": measured.disturbed,
        })
    };
    serde_json::json!({
        "seed": seed,
        "runs": args.runs,
        "delay": args.delay,
        "partition": args.partition,
        "deviations_from_exact": exact,
        "deviations_from_nakamoto": nakamoto,
        "punctual_deviations_from_nakamoto": punctual,
        "shares": all.iter().map(share).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_a_row_for_each_probability_estimate() {
        let measured = Measurement {
            percent: 10,
            undisturbed: [0.2; CONFIRMATIONS],
            punctual: [0.2; CONFIRMATIONS],
            disturbed: Some([0.25; CONFIRMATIONS]),
        };
        let mut out = Vec::new();
        write_table(&mut out, &[measured], "delay 0.1").expect("written");
        let text = String::from_utf8(out).expect("text");
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 6, "{text}");
        assert!(lines[1].starts_with(" 10 %  measured    20.000 %"), "{text}");
        assert!(lines[4].contains("Nakamoto    20.459 %"), "{text}");
        assert!(lines[5].starts_with("       delay 0.1   25.000 %"), "{text}");
    }
}
