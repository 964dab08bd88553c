//! Mutants of half messages.

crate::skeleton::rules::planted_bugs! { "mq":
    T48 core Easy "half-message-visible": "delivers a message of which nobody knows yet whether it happens",
        source: "RocketMQ, half messages; lecture notes on transactional messages",
        test: "orders" under "none",
        finding: "an effect of an order that was refused (validity)",
        mistake: HalfIsHidden(|| false);
    T49 core Medium "checkback-unknown-commits": "takes it for a yes when a producer does not know yet",
        source: "RocketMQ, check-back",
        test: "orders" under "pause" at "publish" with "work-ms=100", "vote-timeout-ms=20",
        finding: "an effect of an order that was refused (validity)",
        mistake: UndecidedHappens(|| true);
}
