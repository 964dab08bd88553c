//! Prints the balance and key movement of the consistent-hash ring, as cited in `docs/concepts/quorums.md`.

use perjury_systems::replica::NodeId;
use perjury_systems::ring::measure::{balance, moved_share};
use perjury_systems::ring::{Ring, RingParameters};

const NODES: u16 = 10;
const KEYS: u32 = 100_000;
/// Tokens depend on the node IDs, so each row is the mean of this many rings with different IDs.
const RINGS: u16 = 20;

fn main() {
    println!("| Tokens per node | Largest share | Smallest share | Keys moved by a join |");
    println!("|---|---|---|---|");
    for virtual_nodes in [1, 8, 32, 128] {
        let parameters = RingParameters {
            virtual_nodes,
            ..RingParameters::default()
        };
        let (mut largest, mut smallest, mut moved) = (0.0_f64, 0.0_f64, 0.0_f64);
        for ring in 0..RINGS {
            let first = ring * (NODES + 1) + 1;
            let nodes: Vec<NodeId> = (first..=first + NODES).map(NodeId).collect();
            let before = Ring::of(&nodes[..usize::from(NODES)], parameters);
            let after = Ring::of(&nodes, parameters);
            let shares = balance(&before, KEYS);
            largest += shares.most;
            smallest += shares.least;
            moved += 100.0 * moved_share(&before, &after, KEYS);
        }
        let [largest, smallest, moved] = [largest, smallest, moved].map(|sum| sum / f64::from(RINGS));
        println!("| {virtual_nodes} | {largest:.2} | {smallest:.2} | {moved:.1}% |");
    }
}
