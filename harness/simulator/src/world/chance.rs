//! Random distributions that are identical on every machine. They use only integers, because logarithms differ between
//! maths libraries.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

/// One million, as rates are given in parts per million.
pub(crate) const MILLION: u64 = 1_000_000;

/// A number below `bound` (0 if the bound is 0).
pub(crate) fn draw_below(rng: &mut ChaCha8Rng, bound: u64) -> u64 {
    ((u128::from(rng.next_u64()) * u128::from(bound)) >> 64) as u64
}

/// A number from `low` to `high`, both included.
pub(crate) fn draw_between(rng: &mut ChaCha8Rng, low: u64, high: u64) -> u64 {
    low + draw_below(rng, high.saturating_sub(low).saturating_add(1))
}

/// Returns true with a probability of `ppm` per million. A probability of 0 does not advance the RNG.
pub(crate) fn chance_ppm(rng: &mut ChaCha8Rng, ppm: u32) -> bool {
    ppm > 0 && draw_below(rng, MILLION) < u64::from(ppm)
}

/// An approximately exponential sample: −log₂ of a uniform number, interpolated linearly between powers of two.
pub(crate) fn draw_exponential(rng: &mut ChaCha8Rng, mean: u64) -> u64 {
    if mean == 0 {
        return 0;
    }
    exponential_of(rng.next_u64(), mean)
}

/// Maps a uniform number to an approximately exponential one.
pub(crate) fn exponential_of(uniform: u64, mean: u64) -> u64 {
    let (whole, fraction) = negative_log2(uniform);
    // In units of 2⁻¹⁶: the mean of `whole + fraction` is one and a half.
    let drawn = (u64::from(whole) << 16) + u64::from(fraction);
    mul_div(mean, 2 * drawn, 3 << 16)
}

/// A heavy-tailed sample, capped at 20 times the mean. Approximately Pareto with shape 2.5: 1 % of the samples are at
/// least four times the mean.
pub(crate) fn heavy_tailed(rng: &mut ChaCha8Rng, mean: u64) -> u64 {
    if mean == 0 {
        return 0;
    }
    heavy_tailed_of(rng.next_u64(), mean)
}

/// Maps a uniform number to a heavy-tailed one.
pub(crate) fn heavy_tailed_of(uniform: u64, mean: u64) -> u64 {
    let (whole, fraction) = negative_log2(uniform);
    // The minimum is 0.6 times the mean. Each halving of the probability adds a third; the last is interpolated.
    let most = mean.saturating_mul(20);
    let least = mul_div(mean, 6, 10);
    let drawn = (0..whole.min(24)).fold(least, |drawn, _| mul_div(drawn, 132, 100).min(most));
    let part = mul_div(drawn, 32 * u64::from(fraction), 100 << 16);
    drawn.saturating_add(part).min(most)
}

/// `value · by / over`, rounded down and saturating.
#[inline]
pub(crate) fn mul_div(value: u64, by: u64, over: u64) -> u64 {
    match value.checked_mul(by) {
        // The common case: 64-bit division is much faster than 128-bit.
        Some(product) => product / over,
        None => {
            let quotient = u128::from(value) * u128::from(by) / u128::from(over);
            u64::try_from(quotient).unwrap_or(u64::MAX)
        }
    }
}

/// A uniform number that depends only on `words`, so that one random choice does not shift others. Applies the
/// SplitMix64 finalizer after each word.
pub(crate) fn hash_uniform(words: [u64; 4]) -> u64 {
    words.into_iter().fold(0, |sum: u64, word| {
        let mut mixed = sum.wrapping_add(word).wrapping_add(0x9e37_79b9_7f4a_7c15);
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}

/// Approximates −log₂(`uniform` / 2⁶⁴) as an integer part and a 16-bit fraction.
fn negative_log2(uniform: u64) -> (u32, u32) {
    let whole = uniform.leading_zeros().min(40);
    let rest = (uniform << (whole + 1).min(63)) >> 48;
    (whole, (0xffff - rest) as u32)
}

/// A uniformly random element.
pub(crate) fn pick<T: Copy>(rng: &mut ChaCha8Rng, choices: &[T]) -> T {
    choices[draw_below(rng, choices.len() as u64) as usize]
}

/// Returns true with a probability of `chance` percent.
pub(crate) fn chance_percent(rng: &mut ChaCha8Rng, chance: u64) -> bool {
    draw_below(rng, 100) < chance
}

#[cfg(test)]
mod tests {
    use super::*;
    use perjury_nemesis::stream;

    fn mean(draw: impl Fn(&mut ChaCha8Rng) -> u64) -> u64 {
        let mut rng = stream(1, "chance");
        (0..100_000).map(|_| draw(&mut rng)).sum::<u64>() / 100_000
    }

    #[test]
    fn distributions_have_the_requested_mean() {
        let near = |got: u64, want: u64| assert!(got.abs_diff(want) * 20 <= want, "{got} is not near {want}");
        near(mean(|rng| draw_exponential(rng, 1_000_000)), 1_000_000);
        near(
            mean(|rng| exponential_of(hash_uniform([draw_below(rng, 1 << 20), 1, 2, 3]), 1_000_000)),
            1_000_000,
        );
        near(mean(|rng| heavy_tailed(rng, 1_000_000)), 1_000_000);
        near(mean(|rng| draw_between(rng, 10_000, 20_000)), 15_000);
        near(mean(|rng| u64::from(chance_ppm(rng, 100_000)) * 1000), 100);
    }

    #[test]
    fn mul_div_is_exact_or_saturates() {
        for value in [0, 7, 1_000_003, u64::MAX / 3, u64::MAX] {
            for (by, over) in [(1, 1), (132, 100), (6, 10), (999_999, 1_000_000), (u64::MAX, 2)] {
                let exact = u128::from(value) * u128::from(by) / u128::from(over);
                assert_eq!(
                    u128::from(mul_div(value, by, over)),
                    exact.min(u128::from(u64::MAX))
                );
            }
        }
    }

    #[test]
    fn a_heavy_tail_is_heavy_and_bounded() {
        let mut rng = stream(2, "chance");
        let drawn: Vec<u64> = (0..100_000).map(|_| heavy_tailed(&mut rng, 1000)).collect();
        let long = drawn.iter().filter(|delay| **delay >= 4000).count();
        assert!((300..3000).contains(&long), "{long} of 100000");
        assert!(drawn.iter().all(|delay| (600..=20_000).contains(delay)));
    }
}
