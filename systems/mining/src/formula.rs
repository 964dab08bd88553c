//! The probability of a double spend after `confirmations` blocks, for an attacker with a given share of the hash
//! power. The attacker starts with one secret block, and the network has no delays.

/// Nakamoto's formula (Bitcoin: A Peer-to-Peer Electronic Cash System, 2008, §11). It is an approximation: it treats
/// the attacker's blocks as Poisson-distributed, as if the honest miners always took exactly the expected time.
pub fn nakamoto(share: f64, confirmations: u32) -> f64 {
    let honest = 1.0 - share;
    if share >= honest {
        return 1.0;
    }
    let expected = f64::from(confirmations) * share / honest;
    let mut exactly = (-expected).exp();
    let mut fails = 0.0;
    for found in 0..=confirmations {
        if found > 0 {
            exactly *= expected / f64::from(found);
        }
        fails += exactly * (1.0 - catches_up(share, confirmations - found));
    }
    1.0 - fails
}

/// The exact probability. The number of blocks that the attacker finds before the honest miners find `confirmations`
/// has a negative binomial distribution (Rosenfeld, Analysis of Hashrate-Based Double-Spending, 2012, §5; Grunspan and
/// Pérez-Marco, Double Spend Races, 2018).
pub fn exact(share: f64, confirmations: u32) -> f64 {
    let honest = 1.0 - share;
    if share >= honest {
        return 1.0;
    }
    let mut exactly = honest.powi(confirmations as i32);
    let mut fails = 0.0;
    for found in 0..confirmations {
        if found > 0 {
            exactly *= share * f64::from(confirmations + found - 1) / f64::from(found);
        }
        fails += exactly * (1.0 - catches_up(share, confirmations - found));
    }
    1.0 - fails
}

/// The probability that the attacker ever catches up from `blocks` behind (gambler's ruin).
fn catches_up(share: f64, blocks: u32) -> f64 {
    (share / (1.0 - share)).powi(blocks as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table in §11 of Nakamoto's paper, and one value that can be computed by hand.
    #[test]
    fn the_formulas_give_the_published_values() {
        let close = |one: f64, other: f64| (one - other).abs() < 5e-8;
        assert!(close(nakamoto(0.1, 1), 0.204_587_3));
        assert!(close(nakamoto(0.1, 5), 0.000_913_7));
        assert!(close(nakamoto(0.3, 5), 0.177_352_3));
        // One confirmation: the attacker finds the next block too (q), or catches up from one behind (p · q/p).
        assert!(close(exact(0.1, 1), 0.2));
        // Rosenfeld's table 1.
        assert!((exact(0.1, 6) - 0.000_59).abs() < 5e-6);
        assert!((exact(0.3, 2) - 0.432).abs() < 5e-6);
        assert_eq!(exact(0.5, 6), 1.0);
    }
}
