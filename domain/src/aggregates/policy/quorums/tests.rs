//! Tests of quorums with several parts, each of which requires m approvals from one group. A user
//! who is in several groups counts toward only one part, so satisfying a quorum is a matching
//! problem. A property test compares the result with a brute-force search.

use super::*;
use proptest::prelude::*;
use uuid::Uuid;

fn users(ids: impl IntoIterator<Item = u128>) -> BTreeSet<UserId> {
    ids.into_iter().map(|id| UserId(Uuid::from_u128(id))).collect()
}

/// One part of a quorum: `approvals` of the users `ids`.
fn part(approvals: u8, ids: impl IntoIterator<Item = u128>) -> Quorum {
    Quorum { approvals, group: users(ids) }
}

#[test]
fn a_user_counts_for_one_part_only() {
    let both = Quorums(vec![part(1, [1, 2]), part(1, [2, 3])]);
    assert!(!both.satisfied_by(&users([2])));
    assert!(!both.satisfied_by(&users([1])));
    assert!(both.satisfied_by(&users([1, 2])));
    assert!(both.satisfied_by(&users([2, 3])), "user 2 counts toward the first part");
    assert!(both.satisfied_by(&users([1, 3])));
}

#[test]
fn users_of_no_group_do_not_count() {
    let two = Quorums(vec![part(2, [1, 2, 3])]);
    assert!(!two.satisfied_by(&users([1, 9])));
    assert!(two.satisfied_by(&users([1, 3, 9])));
}

#[test]
fn an_empty_quorum_is_never_reached() {
    assert!(!Quorums::default().satisfied_by(&users([1, 2, 3])));
    assert!(!Quorums(vec![part(0, [1, 2])]).satisfied_by(&users([1, 2])));
}

#[test]
fn a_quorum_needs_two_approvers_and_groups_of_two_to_ten() {
    for (parts, is_valid) in [
        (vec![part(2, 1..=3)], true),
        (vec![part(7, 1..=10)], true),
        (vec![part(1, [1, 2]), part(1, [3, 4])], true),
        (vec![part(1, [1, 2]), part(1, [1, 2])], true),
        (vec![part(2, [1, 2]), part(1, [1, 2])], false),
        (vec![part(1, [1, 2])], false),
        (vec![part(0, [1, 2]), part(2, [1, 2])], false),
        (vec![part(2, 1..=11)], false),
        (vec![part(1, [1]), part(1, [2, 3])], false),
        (vec![part(3, [1, 2])], false),
        (vec![], false),
    ] {
        assert_eq!(Quorums(parts.clone()).check().is_ok(), is_valid, "{parts:?}");
    }
}

#[test]
fn requirements_for_one_group_merge_into_the_highest() {
    let label = |text: &str| Label::try_from(text.to_owned()).expect("a label");
    let groups = Groups::from([(label("desk"), users([1, 2, 3]))]);
    let approvals_from = |approvals, group| Requirement { approvals, group: label(group) };
    let requirements =
        [approvals_from(1, "desk"), approvals_from(2, "desk"), approvals_from(1, "board")];
    let resolved = Quorums::resolve(&requirements, &groups);
    assert_eq!(resolved, Quorums(vec![part(1, []), part(2, [1, 2, 3])]));
    assert!(resolved.check().is_err(), "the group `board` has no members");
}

#[test]
fn a_requirement_names_a_count_and_a_group() {
    let two: Requirement = "2 of treasury".parse().expect("a requirement");
    assert_eq!((two.approvals, two.group.to_string().as_str()), (2, "treasury"));
    for wrong in ["treasury", "two of treasury", "2 of Treasury", "300 of treasury"] {
        assert!(wrong.parse::<Requirement>().is_err(), "{wrong}");
    }
}

/// Whether the approvers in `left` can satisfy `parts`, by trying every assignment of each approver
/// to a part or to none.
fn brute_force(parts: &[Quorum], left: &[UserId]) -> bool {
    let Some((user, rest)) = left.split_first() else {
        return parts.iter().all(|part| part.approvals == 0);
    };
    let try_part = |at: usize| {
        let mut next = parts.to_vec();
        let part = next.get_mut(at).expect("a part");
        let fits = part.approvals > 0 && part.group.contains(user);
        part.approvals = part.approvals.saturating_sub(1);
        fits && brute_force(&next, rest)
    };
    brute_force(parts, rest) || (0..parts.len()).any(try_part)
}

proptest! {
    #[test]
    fn matching_agrees_with_a_brute_force_search(
        parts in prop::collection::vec((1..=3_u8, prop::collection::btree_set(0..6_u128, 0..5)), 1..4),
        approvers in prop::collection::btree_set(0..6_u128, 0..6),
    ) {
        let parts: Vec<_> = parts.into_iter().map(|(m, ids)| part(m, ids)).collect();
        let approvers = users(approvers);
        let listed: Vec<_> = approvers.iter().copied().collect();
        let expected = brute_force(&parts, &listed);
        prop_assert_eq!(Quorums(parts).satisfied_by(&approvers), expected);
    }
}
