//! Work estimates for lists and initial watch events. Upstream: `listWorkEstimator`.

use features::{Change, Release};

use super::{Estimator, EstimatorConfig, ListQuery, ObjectStatistics, WorkEstimate};
use crate::digest::ResourceTarget;

const MAX_SEATS_BY_SIZE: u64 = 100;
const MAX_SEATS_BY_COUNT: u64 = 10;
const BYTES_PER_SEAT: u64 = 100_000;
/// A list served from the watch cache is assumed to hold at most this many bytes in memory at once.
const CACHE_LIST_BYTES: u64 = 1_000_000;
const OBJECTS_PER_SEAT: u64 = 100;
/// The object count assumed when the statistics are stale.
const INFINITE_COUNT: u64 = 1_000_000_000;
/// The object size assumed when it is unknown.
const ASSUMED_BYTES: u64 = 1_500_000;

/// The inputs for estimating how many seats a list request needs.
struct ListCost {
    count: u64,
    average_bytes: u64,
    limit: u64,
    single: bool,
    from_cache: bool,
    selects: bool,
}

impl Estimator<'_> {
    pub(super) fn estimate_list(
        &self,
        release: Release,
        target: &ResourceTarget<'_>,
        query: &str,
    ) -> WorkEstimate {
        let by_size = self.config.size_based_list_cost_estimate;
        let cap = self.seat_cap(if by_size { MAX_SEATS_BY_SIZE } else { MAX_SEATS_BY_COUNT });
        let Ok(query) = ListQuery::decode(query) else {
            return WorkEstimate::with_initial_seats(cap);
        };

        let is_watch = target.verb == "watch";
        let is_charged = query.send_initial_events
            || (release.has(Change::LegacyWatchesCostAsLists)
                && query.watch_sends_initial_events());
        if is_watch && !is_charged {
            return WorkEstimate::ONE_SEAT;
        }

        let (count, average_bytes) =
            match self.objects.object_statistics(target.api_group, target.resource) {
                ObjectStatistics::Unknown => return WorkEstimate::ONE_SEAT,
                ObjectStatistics::Stale => (INFINITE_COUNT, ASSUMED_BYTES),
                ObjectStatistics::Known { count, average_bytes: 0 } if count > 0 => {
                    (count, ASSUMED_BYTES)
                }
                ObjectStatistics::Known { count, average_bytes } => (count, average_bytes),
            };

        let cost = ListCost {
            count,
            average_bytes,
            limit: u64::try_from(query.limit).unwrap_or_default(),
            single: !target.name.is_empty(),
            from_cache: is_watch || !is_served_from_storage(&query, self.config),
            selects: query.selects,
        };

        let seats = if by_size { cost.seats_by_size() } else { cost.seats_by_count() };
        WorkEstimate::with_initial_seats(seats.clamp(1, cap))
    }
}

/// Whether the estimate assumes that a list is served from storage and not from the watch cache.
fn is_served_from_storage(query: &ListQuery, config: EstimatorConfig) -> bool {
    match query.resource_version_match.as_str() {
        "NotOlderThan" => false,
        "" if query.continues => true,
        "" if query.resource_version.is_empty() => !config.consistent_read_from_cache,
        "" => query.limit > 0 && query.resource_version != "0",
        _ => true,
    }
}

impl ListCost {
    /// The object count, capped by the request's `limit`.
    fn count_within_limit(&self) -> u64 {
        if self.limit > 0 { self.limit.min(self.count) } else { self.count }
    }

    fn seats_by_size(&self) -> u64 {
        let objects = match self {
            Self { single: true, .. } => 1,
            Self { from_cache: false, selects: true, .. } => {
                self.count_within_limit().max(self.count / 2)
            }
            _ => self.count_within_limit(),
        };
        let bytes = objects.saturating_mul(self.average_bytes);
        let bytes = if self.from_cache { bytes.min(CACHE_LIST_BYTES) } else { bytes };
        bytes.div_ceil(BYTES_PER_SEAT)
    }

    fn seats_by_count(&self) -> u64 {
        let objects = match self {
            Self { single: true, .. } => 1,
            Self { from_cache: true, .. } => self.count,
            Self { selects: true, .. } => self.count + self.count_within_limit(),
            _ => 2 * self.count_within_limit(),
        };
        objects.div_ceil(OBJECTS_PER_SEAT)
    }
}
