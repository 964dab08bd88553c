//! Histories with known verdicts, written in random layouts. None gets a wrong verdict, and with its mapping each is decided.

use perjury_checker::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::layouts::check;
use super::random_recorder::{Layout, history};
use crate::size::sizes;

#[test]
fn no_layout_gets_a_wrong_verdict_and_a_mapping_decides_each() {
    let (count, mut decided, mut failures) = (sizes(125, 500, 10_000), 0, Vec::new());
    for seed in 0..count {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let (layout, is_valid) = (Layout::random(rng), rng.random());
        let (file, mapping) = (layout.write(&history(rng, &layout, is_valid)), layout.mapping());
        let expected = if is_valid {
            Verdict::Valid
        } else {
            Verdict::Invalid
        };
        let (inferred, mapped) = (check(&file, ""), check(&file, &mapping));
        decided += u64::from(inferred.verdict == expected);
        for (checked, options) in [(inferred, ""), (mapped, &*mapping)] {
            if checked.verdict != expected && (checked.verdict != Verdict::Unknown || !options.is_empty()) {
                let (verdict, text) = (checked.verdict, checked.text);
                failures.push(format!(
                    "seed {seed}: {verdict} instead of {expected}: {text}\noptions: {options}\n{file}\n"
                ));
            }
        }
    }
    println!("{decided} of {count} were decided without a mapping");
    failures.sort_by_key(String::len);
    assert!(
        failures.is_empty(),
        "{} failures:\n{}",
        failures.len(),
        failures[..failures.len().min(20)].join("\n")
    );
    assert!(decided * 3 > count);
}
