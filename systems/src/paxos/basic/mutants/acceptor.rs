//! Mutants of the acceptor.

use std::time::Duration;

crate::skeleton::rules::declare_mutants! { "basic-paxos":
    P05 core Medium "prepare-sets-accepted": "accepts the value carried in a Prepare",
        source: "lecture notes on Paxos, where Prepare carries a value",
        test: "once" under "packets" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: PrepareAccepts(|wished| wished);
    P06 core Easy "accept-ignores-promise": "accepts in any ballot",
        source: "Paxos Made Simple §2.2, P1a",
        test: "once" under "packets" at "accept",
        finding: "a vote below a promise (P-I4)",
        mutation: MayAccept(|_, _| true);
    P07 core Hard "accept-does-not-raise-promise": "does not raise its promise when it accepts",
        source: "The bug in Paxos Made Simple; CASSANDRA-17162",
        test: "once" under "packets" at "accept",
        finding: "a vote above the promise, and below it later (P-I4)",
        mutation: PromisedByAccepting(|promised, _| promised);
    P08 core Medium "promise-not-durable": "does not persist its promises",
        source: "Paxos Made Simple §2.5",
        test: "once" under "kill,disk-crash" at "promise",
        finding: "a promise is forgotten (P-I4)",
        mutation: PromiseIsWritten(|| false);
    P09 core Medium "accepted-not-durable": "does not persist its votes",
        source: "Paxos Made Simple §2.5; Scylla #6149",
        test: "once" under "kill,disk-crash" at "accept",
        finding: "a vote is forgotten (P-I4)",
        mutation: VoteIsWritten(|| false);
    P13 more Easy "promise-omits-accepted": "omits its accepted value from a promise",
        source: "Paxos Made Simple §2.2, phase 1b",
        test: "once" under "packets" at "accept",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: ReportsVote(|_| false);
    P18 more Easy "accept-strictly-greater": "accepts only in ballots strictly above its promise",
        source: "lecture notes on Paxos",
        test: "once" under "none",
        finding: "nothing is ever chosen",
        mutation: MayAccept(|ballot, promised| ballot > promised);
    P21 core Hard "state-expires": "forgets its promise and vote after an idle period",
        source: "Scylla #6149",
        test: "once" under "pause,partition" at "accept" with "request-timeout-ms=2000",
        finding: "a promise or a vote is forgotten (P-I4)",
        mutation: StateExpires(|idle| idle > Duration::from_millis(150));
    P40b more Medium "amnesiac-acceptor-votes": "promises and votes again after its disk was lost",
        source: "Paxos Made Live §5.1",
        test: "once" under "disk-crash" at "wipe",
        finding: "an unsafe proposal (P-I5), two values are chosen (P-I1)",
        mutation: MayUseVote(|_| true);
}
