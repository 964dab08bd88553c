//! Mutants of rumour spreading and anti-entropy.

crate::skeleton::rules::planted_bugs! { "gossip":
    G06 core Medium "biased-peer-selection": "never draws the last of the others",
        source: "memberlist 4558696, 8c0d992: a shuffle that leaves one out",
        test: "view" under "none" with "exchange=push", "rumours=off", "partners=1",
        finding: "a node that nobody tells anything (C-CONV)",
        mistake: Peer(|drawn, peers| drawn % peers.saturating_sub(1).max(1));
    G07 core Easy "pushpull-omits-reply-half": "does not send what the other one wants once they have compared",
        source: "Demers et al., 1987, §1.3: push and pull",
        test: "view" under "partition",
        finding: "a request that was not answered (G-I8)",
        mistake: AnswersWants(|| false);
    G09 core Medium "rumor-dies-early": "counts how often it told a rumour, not how many had known it",
        source: "Demers et al., 1987, §1.4: blind against feedback",
        test: "view" under "none",
        finding: "a rumour that ends before enough know it (G-I7)",
        mistake: Tires(|_| true);
    G11 core Medium "rumor-without-backup": "leaves keys whose rumour is over out of comparisons",
        source: "Demers et al., 1987, §1.5",
        test: "view" under "partition",
        finding: "nodes that never agree (G-I8, C-CONV)",
        mistake: IsCompared(|cooled| !cooled);
    G08 more Medium "pull-digest-stale": "computes its digest once and keeps it",
        source: "Demers et al., 1987, §1.3",
        test: "view" under "none" with "exchange=push-pull",
        finding: "nodes that differ after an exchange (G-I8)",
        mistake: RebuildsDigest(|_| false);
}
