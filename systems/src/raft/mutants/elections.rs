//! Mutants of leader election.

use super::super::types::HardState;

crate::skeleton::rules::declare_mutants! { "raft":
    R01 core Hard "vote-not-durable": "persists the term but not votedFor, which is empty after a restart",
        source: "paper figure 2; Apache Kafka's quorum state (confluentinc/kafka #302)",
        test: "append" under "kill,partition-flapping" at "vote"
            with "prevote=off", "check-quorum=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "two leaders in one term (R-I1, R-I7); then lost updates",
        mutation: DurableVote(|_| None);
    R02 core Medium "term-not-durable": "after a restart, takes its term from its last entry and has no vote",
        source: "paper figure 2",
        test: "append" under "kill,partition" at "vote"
            with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a term decreases (R-I7), two leaders in one term (R-I1); then lost updates",
        mutation: RecoveredHardState(|_, last_entry_term| HardState {
            term: last_entry_term,
            vote: None,
        });
    R03 core Easy "double-vote": "grants a vote without checking votedFor",
        source: "paper §5.2",
        test: "append" under "partition-flapping,packets"
            with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "two leaders in one term (R-I1)",
        mutation: MayVoteFor(|_, _| true);
    R04 core Easy "vote-skip-log-check": "grants votes to candidates whose log is behind",
        source: "paper §5.4.1",
        test: "append" under "partition-leader,kill" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a leader without committed entries (R-I4); appended elements are lost",
        mutation: LogUpToDate(|_, _| true);
    R05 core Medium "log-check-index-before-term": "compares the last index first, and the term only on ties",
        source: "paper §5.4.1, which compares the term first",
        test: "append" under "partition-minority" at "lead"
            with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a leader without committed entries (R-I4); lost updates",
        mutation: LogUpToDate(|candidate, voter| (candidate.index, candidate.term) >= (voter.index, voter.term));
    R06 more Hard "log-check-vector-order": "requires both the candidate's last term and last index to be at least the voter's",
        source: "openraft a48a3282",
        test: "register" under "partition-minority" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "no leader is elected after healing (recovery timeout)",
        mutation: LogUpToDate(|candidate, voter| candidate.term >= voter.term && candidate.index >= voter.index);
    R07 core Medium "stale-vote-reply-counted": "counts a vote response from an earlier term",
        source: "xraft #33, found by SandTable",
        test: "append" under "packets,partition-flapping"
            with "prevote=off", "heartbeat-ms=20", "election-timeout-ms=60",
        finding: "a counted vote that was never cast (R-I7), two leaders in one term (R-I1)",
        mutation: CountsVoteReply(|_, _| true);
    R08 more Medium "votes-counted-per-message": "counts vote responses instead of voters, so a duplicate can win an election",
        source: "paper figure 2; raft-rs #83 is of the same family",
        test: "append" under "packets,partition-flapping" at "lead"
            with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "two leaders in one term (R-I1)",
        mutation: VotesOf(|answers| answers);
    R10 core Easy "prevote-changes-state": "adopts the term of a pre-vote request",
        source: "thesis §9.6: a pre-vote changes no state",
        test: "register" under "partition-one,partition-flapping" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a term in which no node has campaigned (R-I14); a live leader is deposed after every heal",
        mutation: TermAfterPreVote(|term, asked| term.max(asked));
    R11 more Medium "prevote-ignores-live-leader": "grants pre-votes and votes although it has a live leader",
        source: "DaosRaft #70; etcd 37ad3a1; raft-rs #84",
        test: "register" under "partition-one-way,membership" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "repeated leader changes (availability)",
        mutation: LeaderIsAlive(|_| false);
    R12 core Easy "election-quorum-half": "treats half of the voters as a majority in elections",
        source: "paper §5.2",
        test: "append" under "partition-halves" with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "two leaders in one term (R-I1); lost updates",
        mutation: ElectionQuorum(|voters| (voters / 2).max(1));
    R13 more Easy "votedfor-not-reset": "keeps votedFor when it adopts a later term",
        source: "paper §5.1",
        test: "register" under "kill,partition-leader"
            with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "no leader is elected (recovery timeout)",
        mutation: VoteInNewTerm(|earlier| earlier);
    R14 core Medium "vote-uses-cached-last-log": "compares a candidate's log with its own as of the last tick",
        source: "a braft bug reported in sofa-jraft #882",
        test: "append" under "partition-leader,packets" at "append" with "prevote=off", "heartbeat-ms=100",
        finding: "a leader without committed entries (R-I4); appended elements are lost",
        mutation: VotersLastEntry(|_, at_last_tick| at_last_tick);
    R15 core Medium "restart-resumes-leadership": "resumes its leadership of the same term after a restart",
        source: "KAFKA-10527; openraft ff9a9335",
        test: "register" under "kill,disk-crash" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a term with two elections (R-I1), two payloads for one index and term (R-I3); stale reads",
        mutation: LeadsAfterRestart(|led| led);
    R17 core Medium "learner-counts-in-quorum": "counts learners' votes and match indexes",
        source: "openraft beb0302b and d882e743; hashicorp/raft #308",
        test: "append" under "membership,partition-leader" at "members"
            with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a commit without a majority of voters (R-I6); lost updates",
        mutation: CountsInMajority(|_| true);
    R18 more Hard "learner-refuses-vote": "ignores vote requests while it believes that it is a learner",
        source: "etcd abb533c; raft-rs #58",
        test: "register" under "membership,kill" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "no leader is elected (recovery timeout)",
        mutation: AnswersCandidates(|voter| voter);
    R19 more Medium "nonvoter-campaigns": "campaigns as a learner or a removed node",
        source: "hashicorp/raft #483 and #398; etcd db54973",
        test: "register" under "membership,partition-one"
            with "prevote=off", "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "a leader that is not a voter (R-I1)",
        mutation: MayCampaign(|_| true);
    R21 more Easy "checkquorum-disabled": "as leader, does not step down when no majority responds",
        source: "thesis §6.2",
        test: "register" under "partition-leader" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "clients of an isolated leader wait until they time out (availability)",
        mutation: MustStepDown(|_| false);
    R51 more Medium "amnesiac-rejoins-as-voter": "votes under its old ID after its disk was wiped",
        source: "RedisRaft #2; Apache Kafka KIP-853's motivation",
        test: "set" under "partition,disk-crash" at "wipe" with "election-timeout-ms=150", "heartbeat-ms=30",
        finding: "acknowledged elements are lost (R-I6), two leaders in one term (R-I1)",
        mutation: MayUseVote(|_| true);
    R93 more Easy "silence-taken-for-a-leader": "rejects candidates while it has no live leader",
        source: "an inverted condition; thesis §9.6",
        test: "register" under "none" with "prevote=on",
        finding: "no leader is ever elected",
        mutation: LeaderIsAlive(|heard| !heard);
    R94 more Easy "vote-never-counts": "never completes its disk registration, so it neither campaigns nor votes",
        source: "a flag that is never set",
        test: "register" under "none",
        finding: "no leader is ever elected",
        mutation: MayUseVote(|_| false);
    R97 more Medium "election-backoff-never-resets": "increases its election timeout with every term, up to 25 times",
        source: "a back-off that success does not reset",
        test: "register" under "kill,partition",
        finding: "seconds without a leader after all faults are healed",
        mutation: ShortestTimeout(|configured, term| configured * 5u32.pow(term.min(2) as u32));
}
