//! Validates certificate policies by section 6.1 of RFC 5280. Any policy is acceptable, so only the
//! deepest level of the RFC's `valid_policy_tree` is kept.

use std::collections::BTreeSet;

use auth::pkix::ANY_POLICY;

use super::search::ComparisonBudget;
use super::{Certificate, ChainError};

/// Checks a chain that begins with the leaf and lacks its root.
pub(super) fn check(
    chain: &[&Certificate<'_>],
    budget: &mut ComparisonBudget,
) -> Result<(), ChainError> {
    // How many more certificates may lack a policy, map policies, and use `anyPolicy`.
    let [mut explicit, mut mapping, mut any] = [u64::MAX; 3];
    let mut valid = BTreeSet::from([ANY_POLICY]);

    for (position, certificate) in chain.iter().enumerate().rev() {
        let policies = &certificate.extensions().policies;
        budget.spend(valid.len() + policies.own.len() + policies.mappings.len())?;

        let is_exempt = position > 0 && certificate.subject() == certificate.issuer();
        let expected = std::mem::take(&mut valid);
        let is_expected = |it: &&[u8]| expected.contains(it) || expected.contains(ANY_POLICY);
        valid.extend(
            policies.own.iter().copied().filter(|it| *it != ANY_POLICY).filter(is_expected),
        );
        if policies.own.contains(ANY_POLICY) && (any > 0 || is_exempt) {
            valid.extend(expected);
        }

        if position == 0 {
            let is_required = explicit <= 1 || policies.require_explicit == Some(0);
            return if is_required && valid.is_empty() {
                Err(ChainError::NoPolicy)
            } else {
                Ok(())
            };
        }

        let mut mapped = Vec::new();
        for &(from, to) in &policies.mappings {
            if from == ANY_POLICY || to == ANY_POLICY {
                return Err(ChainError::NoPolicy);
            }
            if mapping > 0 && (valid.contains(from) || valid.contains(ANY_POLICY)) {
                mapped.push(to);
            }
        }
        for (from, _) in &policies.mappings {
            valid.remove(from);
        }
        valid.extend(mapped);

        let count = |left: u64, limit: Option<u64>| {
            left.saturating_sub((!is_exempt).into()).min(limit.unwrap_or(u64::MAX))
        };
        explicit = count(explicit, policies.require_explicit);
        mapping = count(mapping, policies.inhibit_mapping);
        any = count(any, policies.inhibit_any);
    }
    Ok(())
}
