//! Mutants of leader election.

crate::skeleton::rules::declare_mutants! { "zab":
    Z01 core Hard "fle-ignores-peer-epoch": "compares votes by transaction and node ID, ignoring the epoch",
        source: "ZOOKEEPER-335; ZOOKEEPER-1082",
        test: "register" under "kill,partition" at "sync" with "election=fast",
        finding: "a better vote is ignored (Z-I9); leaders are rejected in discovery",
        mutation: Beats(|offered, had| (offered.zxid, offered.leader) > (had.zxid, had.leader));
    Z02 core Hard "fle-vote-order-not-total":
        "breaks ties between equal transactions by node ID even if the epochs differ",
        source: "ZOOKEEPER-1419",
        test: "register" under "kill,partition" at "vote" with "election=fast",
        finding: "a worse vote is adopted (Z-I9); elections never end",
        mutation: Beats(|offered, had| {
            offered.epoch > had.epoch
                || (offered.epoch == had.epoch && offered.zxid > had.zxid)
                || (offered.zxid == had.zxid && offered.leader > had.leader)
        });
    Z03 more Medium "fle-accepts-old-round": "counts votes from an earlier election round",
        source: "ZooKeeper's FastLeaderElection, lookForLeader",
        test: "register" under "kill,partition-flapping" at "vote" with "election=fast",
        finding: "a leader elected by votes of another round (Z-I9)",
        mutation: CountsRound(|_, _| true);
    Z04 more Medium "fle-keeps-votes-across-rounds":
        "keeps the previous round's votes when it adopts a later round",
        source: "ZooKeeper's FastLeaderElection, lookForLeader",
        test: "register" under "kill,partition-flapping" at "vote" with "election=fast",
        finding: "a leader elected by votes of another round (Z-I9)",
        mutation: KeepsVotes(|earlier| earlier);
    Z47 more Medium "fle-takes-vote-of-higher-round":
        "adopts the vote of a later round even if its own is better",
        source: "ZooKeeper's FastLeaderElection, lookForLeader",
        test: "register" under "kill,partition-flapping" at "vote" with "election=fast",
        finding: "a leader is behind one of its voters (Z-I9); discovery is abandoned",
        mutation: VoteInRound(|offered, _| offered);
    Z06 core Medium "fle-join-on-single-claim": "joins the leader named in the first following or leading notification",
        source: "ZOOKEEPER-975; ZOOKEEPER-1732",
        test: "register" under "kill,partition" at "vote" with "election=fast",
        finding: "a node joins a leader without a quorum or without the leader's confirmation (Z-I9)",
        mutation: MayJoin(|_, _| true);
    Z07 core Easy "fle-no-reply-to-looking": "ignores looking nodes while it follows or leads",
        source: "ZOOKEEPER-1732",
        test: "register" under "kill,partition-one" with "election=fast",
        finding: "a node never rejoins (recovery timeout)",
        mutation: AnswersLooking(|| false);
}
