//! Items for the other crates of the workspace. They may change in any commit.

use crate::aggregation::Aggregator;

/// The plural of a kind on an available aggregated API server, and whether it is namespaced.
#[must_use]
pub fn resource_of_kind(
    aggregator: &Aggregator,
    api_service: &str,
    is_kind: &dyn Fn(&str) -> bool,
) -> Option<(String, bool)> {
    aggregator.listing().remote(api_service)?.resource_of_kind(is_kind)
}
