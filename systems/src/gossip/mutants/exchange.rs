//! Mutants of rumour spreading and anti-entropy.

crate::skeleton::rules::declare_mutants! { "gossip":
    G06 core Medium "biased-peer-selection": "never selects the last peer",
        source: "memberlist 4558696, 8c0d992: a shuffle that leaves one out",
        test: "view" under "none" with "exchange=push", "rumours=off", "partners=1",
        finding: "one node receives no updates (C-CONV)",
        mutation: Peer(|drawn, peers| drawn % peers.saturating_sub(1).max(1));
    G07 core Easy "pushpull-omits-reply-half": "does not send the entries that its peer requests in an exchange",
        source: "Demers et al., 1987, §1.3: push and pull",
        test: "view" under "partition",
        finding: "a request for entries goes unanswered (G-I8)",
        mutation: AnswersWants(|| false);
    G09 core Medium "rumor-dies-early": "counts how often it sent a rumour, not how many peers already knew it",
        source: "Demers et al., 1987, §1.4: blind against feedback",
        test: "view" under "none",
        finding: "a rumour ends too early (G-I7)",
        mutation: Tires(|_| true);
    G11 core Medium "rumor-without-backup": "excludes keys whose rumour has ended from anti-entropy",
        source: "Demers et al., 1987, §1.5",
        test: "view" under "partition",
        finding: "nodes never converge (G-I8, C-CONV)",
        mutation: IsCompared(|cooled| !cooled);
    G08 more Medium "pull-digest-stale": "never rebuilds its cached digest",
        source: "Demers et al., 1987, §1.3",
        test: "view" under "none" with "exchange=push-pull",
        finding: "nodes differ after an exchange (G-I8)",
        mutation: RebuildsDigest(|_| false);
}
