//! The legal habits that a case can have.

/// Legal behaviour of the store, its driver or its system file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Habit {
    /// A body is the result itself, so a missing key is the document `null`.
    BareBodies,
    MissingIs404,
    MissingIs400,
    MissingIsEmptyObject,
    EmptyIs204,
    NumbersAsStrings,
    /// IDs, offsets, revisions and tokens do not fit into a double.
    LargeNumbers,
    OffsetGaps,
    /// Polls return messages without their offsets.
    BareMessages,
    /// The file has an `ok` rule that names the statuses.
    OkRule,
    /// Some responses are `200 {"error": …}`, before or after the operation took effect.
    ErrorBodies,
    /// The same with `failure`, which needs an `ok` rule.
    FailureBodies,
    ErrorsAfterEffect,
    CutOffResponses,
    /// Bodies have no length and arrive in pieces, so the end of the process truncates them.
    UnframedResponses,
    RejectingFollowers,
    /// Followers return 503, which no rule classifies.
    UnavailableFollowers,
    RedirectingFollowers,
    /// The node that was restarted becomes the leader.
    LeaderMoves,
    /// A restarted follower's rejections contain the word "timeout".
    RejectionsMentionTimeout,
    /// Followers lag, and the file declares `eventual`.
    EventualLag,
    /// The same with `sequential`.
    SequentialLag,
    /// Lagging followers take longer than the recovery limit for the first key, and only then apply the others.
    Backlog,
    /// Lagging followers drop their data during the final reads, and copy it again for longer than the recovery limit.
    Resync,
    DeclaresRegular,
    LateRedelivery,
    /// Redelivery takes 20 s, which the recovery limit allows.
    VeryLateRedelivery,
    /// There is one queue, whatever the key.
    IgnoresKey,
    Compaction,
    FencingTokens,
    SlowStart,
    UnreadyAtFirst,
    ReadOnlyAfterRestart,
    NoReadyCheck,
    /// The file or driver has `read` and `write` besides the operations of the workload.
    ExtraOperations,
    /// `--nodes` overrides `count = 1`.
    CountOverridden,
    /// n1 is a storage node that clients never use.
    StorageRole,
    SlowDriver,
    DriverHangs,
    DriverExits,
    /// The driver reports some requests that it never sent as both `ok` and `info`.
    DriverContradictsItself,
    CheckerCrashes,
    /// The file has `replica_state` and `integrity`. At first, a restarted node lags and its check is busy.
    DataChecks,
    /// The nodes exchange heartbeats, and replace a silent leader. Followers forward requests, unless another habit applies.
    Elections,
    /// A leader hands over every second or two.
    ShortTerms,
    HandoverInRecovery,
    HandoverInFinalReads,
    /// Followers reject a request only if its key is absent.
    FollowersServeExistingKeys,
    /// The file has `leader`.
    ReportsLeader,
    /// A dequeue from the workload's queue waits for a message until its client gives up.
    BlockingDequeues,
    /// Some responses are `200 {"success": false, …}`, which the file does not describe.
    UndeclaredRejections,
    /// Updates have request IDs, so clients resend them.
    Idempotent,
    /// The file has `create`.
    CreatesObjects,
    /// Requests need a token from `setup`.
    Login,
    /// Reads need no token.
    PublicReads,
    /// A restart of any node invalidates the tokens.
    SessionsInMemory,
    TokensExpire,
    DenialIs400,
    /// The file has `renew_login`.
    RenewsLogin,
    /// Each client gets its token with `login`.
    ClientsLogIn,
    /// A read without a valid token finds nothing.
    GuestsSeeNothing,
    /// Every request gets 429, 402 or 400 after a while.
    Quota,
    /// A list has its first few elements, and a link to the next page.
    Pages,
    /// The file has no `[node]`, and the store is already running. Only a simulation has this.
    RunningService,
    /// There is no `--keys`, so registers get fresh keys.
    DefaultKeys,
    /// Only the workload's own keys can be written, and the file does not say so.
    FixedKeys,
    /// The store fills up with fresh keys.
    LimitedRoom,
    /// There are no time limits, so faults wait for failovers.
    DefaultTiming,
    /// Successes have a field with the number of the node.
    NamesItsNode,
    /// They have a number that grows with each restart.
    ReportsTerm,
    /// They have the number of the key's versions.
    ReportsVersion,
    /// They have a duration of a few milliseconds, which resembles a code.
    ReportsDuration,
    /// Those to updates have a flag for a key that had no value.
    FlagsNewKeys,
    CreatedIs201,
    DeleteOfNothingIs404,
    /// The file does not claim that scans are atomic.
    NonAtomicScans,
    SingleNode,
    /// The file has `compare_responses = false`. A case gets it by following a hint.
    DeclaresFormsNormal,
    /// The test has `--overlap`.
    OverlappingFaults,
    /// The control node gets a fifth of a processor. Only a simulation has this.
    Overloaded,
}

/// Each habit, with its probability in percent where it applies.
pub const HABITS: &[(Habit, u64)] = &[
    (Habit::SingleNode, 12),
    (Habit::VeryLateRedelivery, 25),
    (Habit::UndeclaredRejections, 10),
    (Habit::BareBodies, 35),
    (Habit::MissingIs404, 25),
    (Habit::MissingIs400, 12),
    (Habit::MissingIsEmptyObject, 20),
    (Habit::EmptyIs204, 35),
    (Habit::NumbersAsStrings, 25),
    (Habit::LargeNumbers, 35),
    (Habit::OffsetGaps, 40),
    (Habit::BareMessages, 40),
    (Habit::OkRule, 35),
    (Habit::ErrorBodies, 25),
    (Habit::FailureBodies, 10),
    (Habit::ErrorsAfterEffect, 15),
    (Habit::CutOffResponses, 15),
    (Habit::UnframedResponses, 20),
    (Habit::StorageRole, 15),
    (Habit::EventualLag, 30),
    (Habit::SequentialLag, 25),
    (Habit::DeclaresRegular, 25),
    (Habit::RejectingFollowers, 15),
    (Habit::UnavailableFollowers, 4),
    (Habit::RedirectingFollowers, 15),
    (Habit::LeaderMoves, 40),
    (Habit::RejectionsMentionTimeout, 60),
    (Habit::LateRedelivery, 40),
    (Habit::IgnoresKey, 25),
    (Habit::Compaction, 30),
    (Habit::FencingTokens, 50),
    (Habit::SlowStart, 15),
    (Habit::UnreadyAtFirst, 15),
    (Habit::ReadOnlyAfterRestart, 35),
    (Habit::NoReadyCheck, 20),
    (Habit::ExtraOperations, 40),
    (Habit::CountOverridden, 8),
    (Habit::SlowDriver, 25),
    (Habit::DriverHangs, 12),
    (Habit::DriverExits, 6),
    (Habit::DriverContradictsItself, 12),
    (Habit::CheckerCrashes, 15),
    (Habit::DataChecks, 30),
    (Habit::Idempotent, 40),
    (Habit::CreatesObjects, 40),
    (Habit::Login, 20),
    (Habit::PublicReads, 50),
    (Habit::SessionsInMemory, 70),
    (Habit::TokensExpire, 40),
    (Habit::DenialIs400, 50),
    (Habit::RenewsLogin, 65),
    (Habit::DefaultKeys, 40),
    (Habit::FixedKeys, 25),
    (Habit::LimitedRoom, 30),
    (Habit::ReportsLeader, 50),
    (Habit::ShortTerms, 15),
    (Habit::DefaultTiming, 20),
    (Habit::Overloaded, 8),
    (Habit::NamesItsNode, 40),
    (Habit::ReportsTerm, 40),
    (Habit::ReportsVersion, 20),
    (Habit::ReportsDuration, 15),
    (Habit::FlagsNewKeys, 20),
    (Habit::CreatedIs201, 20),
    (Habit::DeleteOfNothingIs404, 35),
    (Habit::NonAtomicScans, 30),
    (Habit::OverlappingFaults, 50),
];

/// The same for the habits of web services, which have their own random stream.
pub const WEB_HABITS: &[(Habit, u64)] = &[
    (Habit::ClientsLogIn, 75),
    (Habit::GuestsSeeNothing, 70),
    (Habit::Quota, 6),
    (Habit::Pages, 20),
    (Habit::RunningService, 60),
];

/// These need several nodes.
pub const CLUSTER_HABITS: &[Habit] = &[
    Habit::RejectingFollowers,
    Habit::UnavailableFollowers,
    Habit::RedirectingFollowers,
    Habit::EventualLag,
    Habit::SequentialLag,
    Habit::CountOverridden,
    Habit::StorageRole,
    Habit::DataChecks,
];
pub const FOLLOWER_HABITS: &[Habit] = &[
    Habit::RejectingFollowers,
    Habit::UnavailableFollowers,
    Habit::RedirectingFollowers,
];
pub const LAG_HABITS: &[Habit] = &[Habit::EventualLag, Habit::SequentialLag];
pub const BROKEN_TOOLS: &[Habit] = &[
    Habit::DriverHangs,
    Habit::DriverExits,
    Habit::DriverContradictsItself,
    Habit::CheckerCrashes,
];
