//! Mutants of membership changes.

crate::skeleton::rules::declare_mutants! { "raft":
    R78 core Medium "direct-switch": "changes several voters in one step",
        source: "paper §6, figure 10",
        test: "append" under "membership,partition" at "members",
        finding: "two leaders in one term (R-I1), a commit without a majority (R-I6)",
        mutation: MaySwitchDirectly(|_, _| true);
    R79 core Medium "joint-checks-new-majority-only": "requires only the new majority during joint consensus",
        source: "openraft 6c0ccaf3 and beb0302b",
        test: "append" under "membership,partition" at "members",
        finding: "two leaders in one term (R-I1), a commit without a majority (R-I6)",
        mutation: JointAgrees(|_, incoming| incoming);
    R80 core Hard "single-change-before-term-commit": "changes the members before an entry of its term is committed",
        source: "Ongaro, raft-dev, 2015",
        test: "append" under "membership,partition-flapping" at "members" with "membership=single", "prevote=off",
        finding: "two leaders in one term (R-I1), a leader without committed entries (R-I4)",
        mutation: MayChangeMembers(|_| true);
    R82 core Medium "truncated-config-not-rolled-back": "keeps using a configuration after its entry was truncated",
        source: "thesis §4.1; openraft c8fccb22; RedisRaft #17",
        test: "append" under "membership,partition-leader" at "members",
        finding: "a configuration that is not in the log (R-I10), two leaders in one term (R-I1)",
        mutation: ConfigSurvives(|_, _| true);
    R83 more Medium "removed-leader-counts-itself": "as leader, counts itself although it is not a voter",
        source: "thesis §4.2.2",
        test: "append" under "membership,partition-leader" at "members",
        finding: "a commit without a majority (R-I6)",
        mutation: AbsentLeaderCounts(|| true);
    R84 more Medium "new-voter-without-catchup": "promotes a learner before it has caught up",
        source: "thesis §4.2.1; camunda #58905",
        test: "register" under "membership,kill",
        finding: "nothing commits until the new voter has the log (availability)",
        mutation: MayPromote(|_, _| true);
}
