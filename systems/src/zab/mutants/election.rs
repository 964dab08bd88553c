//! Mutants of leader election.

crate::skeleton::rules::planted_bugs! { "zab":
    Z01 core Hard "fle-ignores-peer-epoch": "compares votes by transaction and name, not by epoch",
        source: "ZOOKEEPER-335; ZOOKEEPER-1082",
        test: "register" under "kill,partition" at "sync" with "election=fast",
        finding: "a better vote not taken (Z-I9); leaders that are refused in discovery",
        mistake: Beats(|offered, had| (offered.zxid, offered.leader) > (had.zxid, had.leader));
    Z02 core Hard "fle-vote-order-not-total":
        "compares names also where the epochs differ, if the transactions are equal",
        source: "ZOOKEEPER-1419",
        test: "register" under "kill,partition" at "vote" with "election=fast",
        finding: "a worse vote taken (Z-I9); elections that never end",
        mistake: Beats(|offered, had| {
            offered.epoch > had.epoch
                || (offered.epoch == had.epoch && offered.zxid > had.zxid)
                || (offered.zxid == had.zxid && offered.leader > had.leader)
        });
    Z03 more Medium "fle-accepts-old-round": "counts votes of an earlier round of election",
        source: "ZooKeeper's FastLeaderElection, lookForLeader",
        test: "register" under "kill,partition-flapping" at "vote" with "election=fast",
        finding: "a leader elected by votes of another round (Z-I9)",
        mistake: CountsRound(|_, _| true);
    Z04 more Medium "fle-keeps-votes-across-rounds":
        "keeps the votes of the round before when it takes on a later one",
        source: "ZooKeeper's FastLeaderElection, lookForLeader",
        test: "register" under "kill,partition-flapping" at "vote" with "election=fast",
        finding: "a leader elected by votes of another round (Z-I9)",
        mistake: KeepsVotes(|earlier| earlier);
    Z47 more Medium "fle-takes-vote-of-higher-round":
        "takes the vote of a later round over, even if its own is better",
        source: "ZooKeeper's FastLeaderElection, lookForLeader",
        test: "register" under "kill,partition-flapping" at "vote" with "election=fast",
        finding: "a leader behind one of its voters (Z-I9); discoveries given up",
        mistake: VoteInRound(|offered, _| offered);
    Z06 core Medium "fle-join-on-single-claim": "follows the first that says it follows or leads",
        source: "ZOOKEEPER-975; ZOOKEEPER-1732",
        test: "register" under "kill,partition" at "vote" with "election=fast",
        finding: "a leader joined without a quorum, or that has not said that it leads (Z-I9)",
        mistake: MayJoin(|_, _| true);
    Z07 core Easy "fle-no-reply-to-looking": "does not answer those who look for a leader while it follows or leads",
        source: "ZOOKEEPER-1732",
        test: "register" under "kill,partition-one" with "election=fast",
        finding: "a node that never joins again (time-out of recovery)",
        mistake: AnswersLooking(|| false);
}
