//! Mutants of half messages.

crate::skeleton::rules::declare_mutants! { "mq":
    T48 core Easy "half-message-visible": "delivers a half message before its transaction has committed",
        source: "RocketMQ, half messages; lecture notes on transactional messages",
        test: "orders" under "none",
        finding: "a rejected order takes effect (validity)",
        mutation: HalfIsHidden(|| false);
    T49 core Medium "checkback-unknown-commits": "treats a producer's undecided check-back as a commit",
        source: "RocketMQ, check-back",
        test: "orders" under "pause" at "publish" with "work-ms=100", "vote-timeout-ms=20",
        finding: "a rejected order takes effect (validity)",
        mutation: UndecidedHappens(|| true);
}
