//! Decides whether the holder of a leader election Lease is alive.
//!
//! As in client-go, a Lease lasts for its duration from when it was last seen to change, so the
//! holder's clock need not agree with this server's. Unlike in client-go, `renewTime` can shorten
//! the wait when the Lease is first seen, or was written by `--load`. Otherwise every start would
//! wait for a holder that is long gone.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use api::json::Fields as _;
use api::time::Clock;
use serde_json::Value;
use tokio::time::Instant;

use crate::Client;

/// The field manager of `--load`.
pub const LOAD_FIELD_MANAGER: &str = "apiserver-load";

/// A warning is logged if a Lease can keep this server's controllers stopped for longer than this
/// without being renewed.
const SILENT_WAIT_MAX: Duration = Duration::from_secs(60);

/// What one observer has seen of one Lease.
#[derive(Default)]
pub(crate) struct ObservedLease {
    /// The latest `spec`, which is null for a missing Lease, and when it runs out.
    latest: Option<(Value, Instant)>,
    /// Whether the latest `spec` exceeds `SILENT_WAIT_MAX`. The warning is then not repeated for
    /// renewals.
    is_long: bool,
}

impl ObservedLease {
    /// Who holds the Lease, unless it has run out. Call this often, also while the Lease is
    /// missing: a renewal counts from the call that first sees it. `stored` returns the Lease with
    /// its managedFields, and is called only after a change.
    pub(crate) fn live_holder<'a>(
        &mut self,
        lease: &'a Value,
        stored: impl FnOnce() -> Value,
        clock: &dyn Clock,
    ) -> Option<&'a str> {
        let spec = lease.member("spec");
        let now = Instant::now();
        let end = match &self.latest {
            Some((seen, end)) if seen == spec => *end,
            earlier => {
                let lasts = match earlier {
                    Some((seen, _)) if !is_changed_by_load(seen, &stored()) => duration(spec),
                    _ => time_left_by_renew_time(spec, clock),
                };
                self.warn_if_long(lease, lasts);
                self.latest.insert((spec.clone(), now + lasts)).1
            }
        };
        holder(lease).filter(|_| now < end)
    }

    fn warn_if_long(&mut self, lease: &Value, lasts: Duration) {
        let was_long = self.is_long;
        self.is_long = holder(lease).is_some() && lasts > SILENT_WAIT_MAX;
        if self.is_long && !was_long {
            let name = lease.member("metadata").text("name");
            let seconds = lasts.as_secs();
            tracing::warn!(
                "the Lease kube-system/{name} keeps this server from doing its holder's work for \
                 {seconds} s, even if it is not renewed. If its holder is gone, delete it"
            );
        }
    }
}

/// The cached Lease with this name in `kube-system`; null if there is none.
pub(crate) fn peek(client: &Client, name: &str) -> Value {
    client.served().object("coordination.k8s.io", "leases", "kube-system", name).unwrap_or_default()
}

/// Whether `--load` has set every field of the Lease's `spec` that differs from the spec `seen`.
fn is_changed_by_load(seen: &Value, lease: &Value) -> bool {
    let entries = lease.member("metadata").items("managedFields");
    let Some(loaded) = entries.iter().find(|it| it.text("manager") == LOAD_FIELD_MANAGER) else {
        return false;
    };
    let loaded = loaded.member("fieldsV1").member("f:spec");
    let mut fields = lease.member("spec").as_object().into_iter().flatten();
    fields.all(|(name, value)| seen.member(name) == value || loaded.has(&format!("f:{name}")))
}

/// Whom the Lease names as its holder, whether or not it has run out.
pub(crate) fn holder(lease: &Value) -> Option<&str> {
    Some(lease.member("spec").text("holderIdentity")).filter(|holder| !holder.is_empty())
}

fn duration(spec: &Value) -> Duration {
    let seconds = spec.int("leaseDurationSeconds").and_then(|it| u32::try_from(it).ok());
    Duration::from_secs(seconds.unwrap_or(0).into())
}

/// The time that a Lease has left according to its `renewTime`, but at most its duration.
fn time_left_by_renew_time(spec: &Value, clock: &dyn Clock) -> Duration {
    let end = renew_time(spec).map(|renewed| renewed + duration(spec));
    let left = end.and_then(|end| end.duration_since(clock.now()).ok());
    left.unwrap_or_default().min(duration(spec))
}

fn renew_time(spec: &Value) -> Option<SystemTime> {
    let renewed: jiff::Timestamp = spec.text("renewTime").parse().ok()?;
    Some(UNIX_EPOCH + Duration::from_secs(renewed.as_second().try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tokio::time::advance;

    use super::*;

    const NOW: i64 = 1_800_000_000;
    const SECOND: Duration = Duration::from_secs(1);

    struct FixedClock;

    impl Clock for FixedClock {
        fn now(&self) -> SystemTime {
            UNIX_EPOCH + Duration::from_secs(NOW.unsigned_abs())
        }
    }

    /// A Lease for 15 s, whose `renewTime` is `ahead` seconds ahead of the observer's clock.
    fn lease(holder: &str, ahead: i64) -> Value {
        let renewed = jiff::Timestamp::from_second(NOW + ahead).unwrap().to_string();
        json!({"spec": {"holderIdentity": holder, "leaseDurationSeconds": 15, "renewTime": renewed}})
    }

    fn live_holder<'a>(observed: &mut ObservedLease, lease: &'a Value) -> Option<&'a str> {
        observed.live_holder(lease, || lease.clone(), &FixedClock)
    }

    async fn seconds_until_it_runs_out(observed: &mut ObservedLease, lease: &Value) -> u32 {
        let mut seconds = 0;
        while seconds < 100 && live_holder(observed, lease).is_some() {
            advance(SECOND).await;
            seconds += 1;
        }
        seconds
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_lasts_for_its_duration_after_each_renewal_whatever_its_date() {
        for ahead in [-3600, -60, 0, 3600] {
            let mut observed = ObservedLease::default();
            assert_eq!(live_holder(&mut observed, &Value::Null), None);
            for renewal in 0..2 {
                let mut lease = lease("a", ahead + renewal);
                assert_eq!(seconds_until_it_runs_out(&mut observed, &lease).await, 15, "{ahead}");

                lease["metadata"] = json!({"labels": {"edited": ""}});
                assert_eq!(live_holder(&mut observed, &lease), None, "{ahead}");
            }
            assert_eq!(live_holder(&mut observed, &lease("", ahead)), None, "released");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn renew_time_can_only_shorten_the_first_wait() {
        for (ahead, expected) in [(-3600, 0), (-15, 0), (-10, 5), (0, 15), (3600, 15)] {
            let mut observed = ObservedLease::default();
            let seconds = seconds_until_it_runs_out(&mut observed, &lease("a", ahead)).await;
            assert_eq!(seconds, expected, "{ahead}");
            assert_eq!(live_holder(&mut observed, &lease("a", ahead + 1)), Some("a"));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_from_a_manifest_is_judged_by_its_date_until_another_client_writes_it() {
        let loaded = |holder, ahead| {
            let mut lease = lease(holder, ahead);
            let spec =
                json!({"f:holderIdentity": {}, "f:leaseDurationSeconds": {}, "f:renewTime": {}});
            lease["metadata"]["managedFields"] =
                json!([{"manager": LOAD_FIELD_MANAGER, "fieldsV1": {"f:spec": spec}}]);
            lease
        };
        let mut observed = ObservedLease::default();
        assert_eq!(live_holder(&mut observed, &Value::Null), None);
        for (holder, ahead, expected) in
            [("a", -99, 0), ("a", -98, 0), ("b", -98, 0), ("b", -10, 5)]
        {
            let seconds = seconds_until_it_runs_out(&mut observed, &loaded(holder, ahead)).await;
            assert_eq!(seconds, expected, "{holder} {ahead}");
        }

        let mut edited = loaded("b", -10);
        edited["spec"]["leaseTransitions"] = json!(1);
        assert_eq!(seconds_until_it_runs_out(&mut observed, &edited).await, 15);
    }
}
