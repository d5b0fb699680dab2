//! Decides what to do with an object, given the state of its owners. Pure.

use super::graph::{Dependents, OwnerHistory, Uid};
use registry::options::Propagation;

/// The result of looking up an owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnerState {
    /// The owner exists and is not in foreground deletion.
    Present,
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

impl OwnerHistory {
    /// Corrects the result of an owner's lookup. If its foreground deletion has yet to reach the
    /// object, the owner counts as waiting, even if it is gone or held only by another finalizer.
    pub(super) fn state_of(&self, owner: &Uid, found: OwnerState) -> OwnerState {
        let is_known = matches!(found, OwnerState::Present | OwnerState::Absent);
        if is_known && self.in_foreground.contains(owner) { OwnerState::Waiting } else { found }
    }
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
pub(super) enum CollectionDecision {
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
pub(super) fn judge(candidate: Candidate, owners: &[(Uid, OwnerState)]) -> CollectionDecision {
    let any = |state| owners.iter().any(|(_, found)| *found == state);
    if candidate.is_terminating || owners.is_empty() || any(OwnerState::Unresolvable) {
        return CollectionDecision::Keep;
    }

    if any(OwnerState::Unknown) {
        return CollectionDecision::Recheck;
    }

    let remains =
        |state: &OwnerState| matches!(state, OwnerState::Present | OwnerState::Aggregated);
    if any(OwnerState::Orphaning) || owners.iter().any(|(_, state)| remains(state)) {
        let others = owners.iter().filter(|(_, state)| !remains(state));
        let others: Vec<Uid> = others.map(|(uid, _)| uid.clone()).collect();
        return match (others.is_empty(), any(OwnerState::Aggregated)) {
            (false, _) => CollectionDecision::Release(others),
            (true, true) => CollectionDecision::Recheck,
            (true, false) => CollectionDecision::Keep,
        };
    }

    match (any(OwnerState::Waiting), candidate.dependents) {
        (true, Dependents::Waiting) => CollectionDecision::BreakCycle,
        (true, Dependents::Unlisted) => CollectionDecision::Survey,
        (true, Dependents::Some) => CollectionDecision::Delete(Propagation::Foreground),
        (true, Dependents::None) | (false, _) => CollectionDecision::Delete(candidate.propagation),
    }
}

#[cfg(test)]
mod tests {
    use super::OwnerState::{Absent, Aggregated, Present, Unknown, Unresolvable, Waiting};
    use super::*;

    fn judged(dependents: Dependents, owners: &[OwnerState]) -> CollectionDecision {
        let candidate =
            Candidate { is_terminating: false, propagation: Propagation::Background, dependents };
        let named = owners.iter().enumerate().map(|(at, state)| (at.to_string().into(), *state));
        judge(candidate, &named.collect::<Vec<_>>())
    }

    #[test]
    fn object_without_remaining_owners_is_deleted() {
        let background = CollectionDecision::Delete(Propagation::Background);
        assert_eq!(judged(Dependents::None, &[Absent]), background);
        assert_eq!(judged(Dependents::Some, &[Absent, Absent]), background);
        assert_eq!(judged(Dependents::None, &[Waiting]), background);
        assert_eq!(judged(Dependents::None, &[]), CollectionDecision::Keep);
    }

    #[test]
    fn one_remaining_owner_keeps_the_object() {
        assert_eq!(judged(Dependents::None, &[Present]), CollectionDecision::Keep);
        let released = CollectionDecision::Release(vec!["1".into(), "2".into()]);
        assert_eq!(judged(Dependents::Some, &[Present, Absent, Waiting]), released);
    }

    #[test]
    fn foreground_deletion_propagates_to_objects_with_dependents() {
        let foreground = CollectionDecision::Delete(Propagation::Foreground);
        assert_eq!(judged(Dependents::Some, &[Waiting, Absent]), foreground);
        assert_eq!(judged(Dependents::Waiting, &[Waiting]), CollectionDecision::BreakCycle);
    }

    #[test]
    fn only_a_deletion_below_a_waiting_owner_needs_the_aggregated_dependents() {
        let unlisted = |owners: &[OwnerState]| judged(Dependents::Unlisted, owners);
        assert_eq!(unlisted(&[Waiting, Absent]), CollectionDecision::Survey);
        assert_eq!(unlisted(&[Absent]), CollectionDecision::Delete(Propagation::Background));
        assert_eq!(unlisted(&[Waiting, Present]), CollectionDecision::Release(vec!["0".into()]));
    }

    #[test]
    fn unresolvable_owner_prevents_deletion() {
        assert_eq!(judged(Dependents::None, &[Absent, Unknown]), CollectionDecision::Recheck);
        assert_eq!(judged(Dependents::None, &[Absent, Unresolvable]), CollectionDecision::Keep);
    }

    #[test]
    fn aggregated_owner_keeps_the_object_without_blocking_other_owners() {
        assert_eq!(judged(Dependents::None, &[Aggregated]), CollectionDecision::Recheck);
        let released = CollectionDecision::Release(vec!["0".into(), "2".into()]);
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
        assert_eq!(judge(candidate, &owners), CollectionDecision::Delete(Propagation::Orphan));
        assert_eq!(
            judge(Candidate { is_terminating: true, ..candidate }, &owners),
            CollectionDecision::Keep
        );
    }
}
