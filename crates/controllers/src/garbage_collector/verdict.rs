//! Decides what to do with an object, given the state of its owners. Pure.

use super::graph::{Dependents, Uid};
use registry::options::Propagation;

/// The result of looking up an owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnerState {
    /// The owner exists and is not in foreground deletion.
    Solid,
    /// The owner is in foreground deletion.
    Waiting,
    /// No object has that name and uid.
    Absent,
    /// The owner's kind is namespaced but the dependent is cluster-scoped, so no lookup is
    /// possible.
    Unresolvable,
    /// The owner's kind is on an aggregated API server, which has not reported the owner as
    /// deleted.
    Aggregated,
    /// The owner is on an aggregated API server, and waits for its dependents to be orphaned.
    Orphaning,
    /// The owner's kind is not served, or the owner cannot be read.
    Unknown,
}

/// The object being checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Candidate {
    /// Whether it has a `deletionTimestamp`.
    pub(super) is_terminating: bool,
    /// The propagation policy that its finalizers imply.
    pub(super) propagation: Propagation,
    pub(super) dependents: Dependents,
}

/// What to do with the object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Leave the object as it is.
    Keep,
    /// Check again later.
    Recheck,
    /// Check again after asking the aggregated API servers for its dependents.
    Survey,
    /// Keep the object, but remove its references to these owners.
    Release(Vec<Uid>),
    /// Delete it.
    Delete(Propagation),
    /// There may be an ownership cycle: clear `blockOwnerDeletion` on the object's owner
    /// references, then delete it in the foreground.
    BreakCycle,
}

/// Decides what to do with an object, given the state of each of its owners.
pub(super) fn judge(candidate: Candidate, owners: &[(Uid, OwnerState)]) -> Verdict {
    let any = |state| owners.iter().any(|(_, found)| *found == state);
    if candidate.is_terminating || owners.is_empty() || any(OwnerState::Unresolvable) {
        return Verdict::Keep;
    }

    if any(OwnerState::Unknown) {
        return Verdict::Recheck;
    }

    let remains = |state: &OwnerState| matches!(state, OwnerState::Solid | OwnerState::Aggregated);
    if any(OwnerState::Orphaning) || owners.iter().any(|(_, state)| remains(state)) {
        let others = owners.iter().filter(|(_, state)| !remains(state));
        let others: Vec<Uid> = others.map(|(uid, _)| uid.clone()).collect();
        return match (others.is_empty(), any(OwnerState::Aggregated)) {
            (false, _) => Verdict::Release(others),
            (true, true) => Verdict::Recheck,
            (true, false) => Verdict::Keep,
        };
    }

    match (any(OwnerState::Waiting), candidate.dependents) {
        (true, Dependents::Waiting) => Verdict::BreakCycle,
        (true, Dependents::Unlisted) => Verdict::Survey,
        (true, Dependents::Some) => Verdict::Delete(Propagation::Foreground),
        (true, Dependents::None) | (false, _) => Verdict::Delete(candidate.propagation),
    }
}

#[cfg(test)]
mod tests {
    use super::OwnerState::{Absent, Aggregated, Solid, Unknown, Unresolvable, Waiting};
    use super::*;

    fn judged(dependents: Dependents, owners: &[OwnerState]) -> Verdict {
        let candidate =
            Candidate { is_terminating: false, propagation: Propagation::Background, dependents };
        let named = owners.iter().enumerate().map(|(at, state)| (at.to_string().into(), *state));
        judge(candidate, &named.collect::<Vec<_>>())
    }

    #[test]
    fn object_without_remaining_owners_is_deleted() {
        let background = Verdict::Delete(Propagation::Background);
        assert_eq!(judged(Dependents::None, &[Absent]), background);
        assert_eq!(judged(Dependents::Some, &[Absent, Absent]), background);
        assert_eq!(judged(Dependents::None, &[Waiting]), background);
        assert_eq!(judged(Dependents::None, &[]), Verdict::Keep);
    }

    #[test]
    fn one_remaining_owner_keeps_the_object() {
        assert_eq!(judged(Dependents::None, &[Solid]), Verdict::Keep);
        let released = Verdict::Release(vec!["1".into(), "2".into()]);
        assert_eq!(judged(Dependents::Some, &[Solid, Absent, Waiting]), released);
    }

    #[test]
    fn foreground_deletion_propagates_to_objects_with_dependents() {
        let foreground = Verdict::Delete(Propagation::Foreground);
        assert_eq!(judged(Dependents::Some, &[Waiting, Absent]), foreground);
        assert_eq!(judged(Dependents::Waiting, &[Waiting]), Verdict::BreakCycle);
    }

    #[test]
    fn only_a_deletion_below_a_waiting_owner_needs_the_aggregated_dependents() {
        let unlisted = |owners: &[OwnerState]| judged(Dependents::Unlisted, owners);
        assert_eq!(unlisted(&[Waiting, Absent]), Verdict::Survey);
        assert_eq!(unlisted(&[Absent]), Verdict::Delete(Propagation::Background));
        assert_eq!(unlisted(&[Waiting, Solid]), Verdict::Release(vec!["0".into()]));
    }

    #[test]
    fn unresolvable_owner_prevents_deletion() {
        assert_eq!(judged(Dependents::None, &[Absent, Unknown]), Verdict::Recheck);
        assert_eq!(judged(Dependents::None, &[Absent, Unresolvable]), Verdict::Keep);
    }

    #[test]
    fn aggregated_owner_keeps_the_object_without_blocking_other_owners() {
        assert_eq!(judged(Dependents::None, &[Aggregated]), Verdict::Recheck);
        let released = Verdict::Release(vec!["0".into(), "2".into()]);
        assert_eq!(judged(Dependents::None, &[Waiting, Aggregated, Absent]), released);
    }

    #[test]
    fn finalizers_select_the_propagation_policy() {
        let candidate = Candidate {
            is_terminating: false,
            propagation: Propagation::Orphan,
            dependents: Dependents::Some,
        };
        let owners = [("o".into(), Absent)];
        assert_eq!(judge(candidate, &owners), Verdict::Delete(Propagation::Orphan));
        assert_eq!(judge(Candidate { is_terminating: true, ..candidate }, &owners), Verdict::Keep);
    }
}
