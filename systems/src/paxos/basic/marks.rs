//! Coverage marks: the rare code paths that a campaign should reach.

use crate::marks::marks;

marks! {
    LowBallotRefused = "low-ballot-refused": "an acceptor rejects a Prepare below its promised ballot",
    AcceptRefused = "accept-refused": "an acceptor rejects an Accept below its promised ballot",
    ValueAdopted = "value-adopted": "a proposer proposes a reported value instead of its client's",
    ReportsDiffer = "reports-differ": "promises report different ballots, and the highest counts",
    VoteChanged = "vote-changed": "an acceptor accepts in a higher ballot than it had accepted in",
    LatePromise = "late-promise": "a promise arrives for a finished ballot",
    BallotGivenUp = "ballot-given-up": "a proposer abandons a ballot and backs off",
    ReadUnwritten = "read-unwritten": "a read returns nil after a quorum of promises without a vote",
    ReadFinishes = "read-finishes": "a read proposes the value that it found, to get it chosen",
    LearnedFromVotes = "learned-from-votes": "a learner sees a quorum's votes in one ballot",
    LearnedFromOther = "learned-from-other": "a node is notified of the chosen value",
    ChosenAnswersPrepare = "chosen-answers-prepare": "a node responds to a proposer with the chosen value",
    RepeatedPromise = "repeated-promise": "an acceptor responds to a duplicate Prepare",
    AmnesiacSilent = "amnesiac-silent": "an acceptor with an unregistered disk does not respond",
}
