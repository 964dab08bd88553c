//! Mutants of the proposer.

use crate::paxos::Ballot;
use crate::replica::NodeId;

crate::skeleton::rules::declare_mutants! { "basic-paxos":
    P01 core Easy "own-value-always": "proposes its own client's value regardless of the reported votes",
        source: "Paxos Made Simple §2.2, P2c",
        test: "once" under "packets" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: ValueToAdopt(|_| None);
    P02 core Medium "pick-first-reported": "adopts the first vote that a promise reports, not the highest",
        source: "lecture notes on Paxos; Paxos Made Simple §2.2, P2c",
        test: "once" under "packets,kill" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: ValueToAdopt(|reports| reports.iter().position(Option::is_some));
    P03 more Medium "pick-lowest-ballot": "adopts the reported vote of the lowest ballot",
        source: "Paxos Made Simple §2.2, P2c",
        test: "once" under "packets,kill" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: ValueToAdopt(|reports| {
            let voted = reports.iter().enumerate();
            let voted = voted.filter_map(|(place, ballot)| Some((ballot.as_ref()?, place)));
            voted.min().map(|(_, place)| place)
        });
    P10 core Easy "ballot-not-unique": "omits its node ID from its ballot numbers",
        source: "Paxos Made Simple §2.5; lecture notes on Paxos",
        test: "once" under "packets",
        finding: "a ballot has two values (P-I3)",
        mutation: OfBallot(|round, _| Ballot {
            round,
            node: NodeId(0),
        });
    P11 core Medium "ballot-reused-after-restart": "resets its ballot counter after a restart",
        source: "Paxos Made Simple §2.5; phxpaxos #145",
        test: "once" under "kill,packets" at "propose",
        finding: "a ballot has two values (P-I3)",
        mutation: RoundAfterRestart(|_| 0);
    P12 core Medium "promises-of-any-ballot": "counts a promise of an earlier ballot",
        source: "Paxos Made Simple §2.2, phase 2a",
        test: "once" under "packets" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: CountsPromise(|_, _| true);
    P14 core Easy "phase1-minority": "proceeds with promises from half of the acceptors, rounded down",
        source: "Paxos Made Simple §2.2",
        test: "once" under "partition" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: PhaseOneNeeds(|_, acceptors| acceptors / 2);
    P17 core Easy "half-quorum-even": "treats half of an even number of acceptors as a majority",
        source: "Paxos Made Simple §2.2",
        test: "once" under "partition-halves" at "even",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: Majority(|acceptors| acceptors.div_ceil(2));
    P20 core Medium "read-without-propose": "returns the vote that a read found without proposing it",
        source: "CASSANDRA-12126; Scylla #6299",
        test: "once" under "partition,packets" at "accept",
        finding: "a read that a later one contradicts",
        mutation: ReadProposes(|_| false);
    P22 more Easy "nack-counts-as-promise": "counts every response to a Prepare as a promise",
        source: "Paxos Made Simple §2.2",
        test: "once" under "packets",
        finding: "an unsafe proposal (P-I5)",
        mutation: RefusalPromises(|| true);
    P23 more Medium "partial-accept-reported-fail":
        "reports an abandoned write as definitely failed although it sent Accepts",
        source: "RedisRaft #23; Jepsen: Scylla 4.2-rc3",
        test: "once" under "partition,packets" at "accept" with "request-timeout-ms=100",
        finding: "a failed write is read",
        mutation: MayBeChosen(|_| false);
}
