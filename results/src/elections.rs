//! Election times from the nodes' traces. The control node polls for the leader, so it may notice a new leader only after
//! that leader's first acknowledgement.

use perjury_verdict::{Election, Notice};

/// Moves the start of each leadership that the control node observed back to the leader's election.
pub(crate) fn backdate_leaders(notices: &mut Vec<Notice>, elections: &[Election]) {
    for &Election { at: elected, leader } in elections {
        let shows_it =
            |notice: &Notice| matches!(notice, Notice::View { view, .. } if view.leader == Some(leader));
        let Some(seen) = notices.iter().position(shows_it) else {
            continue;
        };
        let mut earliest = None;
        for (place, notice) in notices[..=seen].iter_mut().enumerate().rev() {
            let Notice::View { at, view } = notice else {
                continue;
            };
            // Do not overwrite a later term that was observed first.
            if view.leader.is_some_and(|(_, term)| term > leader.1) {
                earliest = None;
                break;
            }
            if *at > elected {
                view.leader = Some(leader);
                earliest = Some((place, view.clone()));
                continue;
            }
            if let Some((_, then)) = &mut earliest {
                then.up.clone_from(&view.up);
            }
            break;
        }
        if let Some((place, view)) = earliest {
            notices.insert(place, Notice::View { at: elected, view });
        }
    }
}

/// Earlier versions numbered the leaders of external systems, and stored the numbers as terms.
pub(crate) fn forget_terms(notices: &mut [Notice]) {
    for notice in notices {
        if let Notice::View { view, .. } = notice {
            view.leader = view.leader.map(|(node, _)| (node, 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use perjury_nemesis::Node;
    use perjury_verdict::ClusterView;

    use super::*;

    #[test]
    fn a_leader_is_backdated_to_its_election_and_other_changes_keep_their_times() {
        let (old, new) = ((Node(1), 1), (Node(2), 2));
        let view = |at, leader, up| {
            let up = (1..=up).map(Node).collect();
            let view = ClusterView { leader, up };
            Notice::View { at, view }
        };
        let mut notices = vec![view(10, Some(old), 3), view(60, None, 2), view(100, Some(new), 2)];
        let elections =
            [(10, old), (50, new), (70, (Node(3), 9))].map(|(at, leader)| Election { at, leader });
        backdate_leaders(&mut notices, &elections);
        let expected = [(10, old, 3), (50, new, 3), (60, new, 2), (100, new, 2)];
        assert_eq!(
            notices,
            expected.map(|(at, leader, up)| view(at, Some(leader), up))
        );
    }
}
