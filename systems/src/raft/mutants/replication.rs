//! Mutants of replicating, committing, applying and responding.

use super::super::rules::replication::{Loss, Splice};
use super::super::types::Term;

crate::skeleton::rules::declare_mutants! { "raft":
    R22 core Hard "commit-old-term-by-count": "commits an entry of an earlier term by counting replicas (figure 8)",
        source: "paper §5.4.2; LogCabin #44; PySyncObj #169",
        test: "append" under "partition-minority,kill" at "lead"
            with "max-entries-per-append=1", "prevote=off", "election-timeout-ms=100",
        finding: "an old-term entry is committed (R-I9), then a leader lacks it (R-I4); appended elements are lost",
        mutation: MayCommit(|_, _, _| true);
    R23 more Medium "commit-scan-stops-at-old-term":
        "stops advancing the commit index at the first entry of an earlier term",
        source: "RaftOS #30",
        test: "register" under "partition-leader,kill",
        finding: "nothing commits after a leader change (recovery timeout)",
        mutation: MayCommit(|term, entry_term, oldest| entry_term == term && oldest == term);
    R24 core Medium "follower-commit-past-last-new": "as follower, commits up to the end of its own log",
        source: "paper figure 2, AppendEntries 5; WRaft #118; KAFKA-14704",
        test: "append" under "partition-leader,packets" with "prevote=off",
        finding: "another leader's entry is committed (R-I5); appended elements are lost",
        mutation: FollowerCommit(|leader_commit, _, last| leader_commit.min(last));
    R26 core Easy "skip-prev-log-check": "accepts every append without the consistency check",
        source: "paper §5.3",
        test: "append" under "partition-leader,packets",
        finding: "logs that do not match (R-I3), different entries applied (R-I5)",
        mutation: PlaceFor(|prev, _, last| Some(prev.index.min(last) + 1));
    R27 core Easy "prev-log-index-only": "checks that there is an entry at prevLogIndex, but not its term",
        source: "paper §5.3",
        test: "append" under "partition-minority",
        finding: "logs that do not match (R-I3), different entries applied (R-I5)",
        mutation: PlaceFor(|prev, mine, _| mine.map(|_| prev.index + 1));
    R28 core Easy "truncate-on-any-append":
        "truncates everything after prevLogIndex before it appends, even matching entries",
        source: "RaftOS #26; openraft 9540c904",
        test: "append" under "packets,kill",
        finding: "a majority loses acknowledged entries (R-I6); lost updates",
        mutation: Splicing(|_, first, last| {
            if first <= last {
                Splice::RemoveFrom(first)
            } else {
                Splice::Extend
            }
        });
    R29 more Medium "overwrite-without-truncating-tail":
        "overwrites conflicting entries but keeps the entries after them",
        source: "paper figure 2, AppendEntries 3",
        test: "append" under "partition-minority" with "max-entries-per-append=1",
        finding: "logs that do not match (R-I3), a wrong leader (R-I4)",
        mutation: Splicing(|conflict, _, _| conflict.map_or(Splice::Extend, Splice::Overwrite));
    R30 core Medium "ack-with-last-log-index":
        "acknowledges the end of its log instead of the end of the append",
        source: "the etcd and WRaft family",
        test: "append" under "partition-minority" at "lead" with "prevote=off",
        finding: "a commit without a majority (R-I6); lost updates",
        mutation: AckedIndex(|_, last| last);
    R31 core Easy "accept-append-from-old-term": "accepts entries from a leader of an earlier term",
        source: "paper figure 2, AppendEntries 1",
        test: "append" under "partition-leader,packets" with "prevote=off", "check-quorum=off",
        finding: "logs that do not match (R-I3), a majority loses entries (R-I6)",
        mutation: AcceptsLeader(|_, _| true);
    R32 core Hard "stale-append-reply-counted": "counts a response to an append from an earlier term",
        source: "openraft a80579ef; the specification's DropStaleResponse",
        test: "append" under "packets,partition-flapping" at "lead" with "prevote=off",
        finding: "a commit without a majority (R-I6); lost updates",
        mutation: CountsAppendReply(|_, _| true);
    R33 more Easy "match-index-regress": "lets a late response lower the match index",
        source: "RaftOS #25; PySyncObj #167",
        test: "register" under "packets",
        finding: "a match index decreases (R-I8)",
        mutation: MatchAfter(|_, acked| acked);
    R35 core Easy "commit-quorum-half": "commits with half of the voters, including itself",
        source: "openraft d60f1e85",
        test: "register" under "partition-minority,kill",
        finding: "a commit without a majority (R-I6); lost updates",
        mutation: CommitQuorum(|voters| (voters / 2).max(1));
    R36 more Medium "quorum-index-off-by-one": "treats half of an even number of voters as a majority",
        source: "raft-rs 2d89626",
        test: "append" under "membership,partition-minority" at "lead",
        finding: "a commit without a majority (R-I6); lost updates",
        mutation: CommitQuorum(|voters| voters.div_ceil(2));
    R37 core Easy "ack-before-commit": "responds as soon as the command is in its own log",
        source: "Jepsen's analyses of asynchronous replication",
        test: "set" under "partition-leader,kill",
        finding: "an acknowledged entry is not committed (R-I5); acknowledged elements are lost",
        mutation: MayAnswer(|_| true);
    R38 core Easy "apply-uncommitted": "applies entries before they are committed",
        source: "RedisRaft #23, dirty reads",
        test: "append" under "partition-leader",
        finding: "an uncommitted entry is applied (R-I5); elements are read and then disappear",
        mutation: ApplyLimit(|_, last| last);
    R39 core Medium "leader-loss-reported-as-fail":
        "reports pending commands as definitely failed when it steps down",
        source: "RedisRaft #23, aborted reads",
        test: "append" under "partition-leader",
        finding: "an element whose write definitely failed is read",
        mutation: AnswerOnStepDown(|| Loss::Refused);
    R40 core Medium "reply-keyed-by-index-only": "tracks waiting clients by index only, without the term",
        source: "openraft 43dd8b6f",
        test: "register" under "partition-leader",
        finding: "an acknowledged write that is not the committed one (R-I5); lost updates",
        mutation: ProposalKey(|index, _| (index, Term::MAX));
    R41 more Medium "pipeline-positional-acks": "matches every response to the oldest append in flight",
        source: "hashicorp/raft 1.5.0 on pipelining",
        test: "append" under "packets",
        finding: "a commit without a majority (R-I6); lost updates",
        mutation: AckedByReply(|acked, oldest_in_flight| oldest_in_flight.unwrap_or(acked));
    R43 core Medium "entry-cache-not-truncated":
        "keeps truncated entries in the cache that it applies and replicates from",
        source: "CockroachDB #63302 and #63473",
        test: "append" under "partition-minority" with "prevote=off",
        finding: "two payloads for one index and term (R-I3), different states (R-I12)",
        mutation: CacheTruncation(|_| None);
    R95 more Hard "late-append-wraps": "uses only the low eight bits of an index to decide whether its snapshot covers an entry",
        source: "RFC 1982: serial numbers that wrap",
        test: "append" under "packets" with "snapshot-every=5", "snapshot-keep=0",
        finding: "a long-delayed append truncates committed entries (R-I8)",
        mutation: IsCovered(|index, base| (base.wrapping_sub(index) & 0xff) < 0x80);
    R98 more Hard "late-append-outside-window": "recognises only the last 256 entries that its snapshot covers, and treats older ones as new",
        source: "a deduplication window that is shorter than a packet's lifetime",
        test: "append" under "packets" with "snapshot-every=5", "snapshot-keep=0",
        finding: "a long-delayed append truncates committed entries",
        mutation: IsCovered(|index, base| index <= base && base - index < 256);
    R96 more Easy "answers-call-for-appends": "answers every append response with another append, even if the follower is up to date",
        source: "RFC 1123 §4.2.3.1: the sorcerer's apprentice",
        test: "register" under "none",
        finding: "far more messages than the operations need",
        mutation: HasNews(|next, last, idle| next <= last || idle);
}
