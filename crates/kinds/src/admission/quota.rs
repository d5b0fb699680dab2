//! The ResourceQuota plugin, and the usage sums for a quota's status.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use api::quantity::Quantity;
use api::time::Timestamp;
use serde_json::{Map, Value};

use super::Refusal;
pub use super::devices::{ClaimRelatives, extended_usage};
use super::limits::quantities;
use super::scopes;
use super::usage::COUNTED_BY_PLURAL;
pub use super::usage::{Amounts, Counted};

/// The resources that every container must specify if a quota limits them.
const REQUIRED_IN_CONTAINERS: [&str; 6] =
    ["cpu", "limits.cpu", "limits.memory", "memory", "requests.cpu", "requests.memory"];

/// The increase in usage from `old` to `new`. Resources that did not grow are left out.
#[must_use]
pub fn added(new: &Amounts, old: &Amounts) -> Amounts {
    let grown = new.iter().map(|(name, quantity)| {
        let before = old.get(name).copied().unwrap_or(Quantity::ZERO);
        (name.clone(), quantity.less(before))
    });
    grown.filter(|(_, quantity)| quantity.sign().is_gt()).collect()
}

/// Whether an object matches the scopes of a quota.
#[must_use]
pub fn concerns(quota: &Value, counted: Counted<'_>, object: &Value) -> bool {
    scopes::matches(quota, counted, object)
}

/// Returns the quota's `status.used` with `delta` added, or `None` if the quota does not apply to
/// `object` or no resource that it limits grows.
///
/// # Errors
///
/// The quota would be exceeded, its usage is unknown, or a container omits a limited resource.
pub fn charge(
    quota: &Value,
    counted: Counted<'_>,
    object: &Value,
    delta: &Amounts,
) -> Result<Option<Value>, Refusal> {
    add_usage(quota, counted, object, delta, false)
}

/// Like [`charge`], for a status update. A status reports resources that are already in use, so the
/// charge may exceed the quota's limits.
///
/// # Errors
///
/// The quota's usage is unknown, or a container omits a limited resource.
pub fn charge_status(
    quota: &Value,
    counted: Counted<'_>,
    object: &Value,
    delta: &Amounts,
) -> Result<Option<Value>, Refusal> {
    add_usage(quota, counted, object, delta, true)
}

fn add_usage(
    quota: &Value,
    counted: Counted<'_>,
    object: &Value,
    delta: &Amounts,
    may_exceed: bool,
) -> Result<Option<Value>, Refusal> {
    let status = quota.member("status");
    let name = quota.member("metadata").text("name");
    let hard = quantities(status.member("hard"));
    let mut used = quantities(status.member("used"));

    let is_relevant = |name: &&String| {
        counted.matches_quota_resource(name)
            || (counted.is_resource_claim() && delta.contains_key(*name))
    };
    let relevant: Vec<&String> = hard.keys().filter(is_relevant).collect();
    if relevant.is_empty() || !scopes::matches(quota, counted, object) {
        return Ok(None);
    }

    if counted.is_core("pods") {
        check_containers(object, &relevant)
            .map_err(|message| Refusal(format!("failed quota: {name}: {message}")))?;
    }
    if relevant.iter().any(|name| !used.contains_key(*name)) {
        let unknown = relevant.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(",");
        return Err(Refusal(format!("status unknown for quota: {name}, resources: {unknown}")));
    }

    let requested: Amounts = delta
        .iter()
        .filter(|(name, quantity)| hard.contains_key(*name) && quantity.sign().is_gt())
        .map(|(name, quantity)| (name.clone(), *quantity))
        .collect();
    if requested.is_empty() {
        return Ok(None);
    }

    let of =
        |quantities: &Amounts, name: &str| quantities.get(name).copied().unwrap_or(Quantity::ZERO);
    let exceeded: BTreeSet<&String> = requested
        .iter()
        .filter(|(name, quantity)| of(&used, name).plus(**quantity) > of(&hard, name))
        .map(|(name, _)| name)
        .collect();
    if !exceeded.is_empty() && !may_exceed {
        let shown = |quantities: &Amounts| {
            let shown = exceeded.iter().map(|name| format!("{name}={}", of(quantities, name)));
            shown.collect::<Vec<_>>().join(",")
        };
        return Err(Refusal(format!(
            "exceeded quota: {name}, requested: {}, used: {}, limited: {}",
            shown(&requested),
            shown(&used),
            shown(&hard)
        )));
    }

    for (name, quantity) in requested {
        let sum = of(&used, &name).plus(quantity);
        used.insert(name, sum);
    }
    Ok(Some(to_json(&used)))
}

/// Checks that every container specifies the CPU and memory requests and limits that the quota
/// restricts. Pods with pod-level resources are exempt.
fn check_containers(pod: &Value, relevant: &[&String]) -> Result<(), String> {
    let required: Vec<&str> = REQUIRED_IN_CONTAINERS
        .into_iter()
        .filter(|name| relevant.iter().any(|c| c == name))
        .collect();
    let spec = pod.member("spec");
    if ["limits", "requests"].iter().any(|list| !spec.member("resources").is_blank(list)) {
        return Ok(());
    }

    let mut missing: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for container in spec.items("containers").iter().chain(spec.items("initContainers")) {
        for name in &required {
            let (field, resource) = match name.split_once('.') {
                Some(("limits", resource)) => ("limits", resource),
                Some((_, resource)) => ("requests", resource),
                None => ("requests", *name),
            };
            if !container.member("resources").member(field).has(resource) {
                missing.entry(name).or_default().insert(container.text("name"));
            }
        }
    }

    if missing.is_empty() {
        return Ok(());
    }
    let parts = missing.into_iter().map(|(name, containers)| {
        format!("{name} for: {}", containers.into_iter().collect::<Vec<_>>().join(","))
    });
    Err(format!("must specify {}", parts.collect::<Vec<_>>().join("; ")))
}

/// Returns the quota with a usage of zero for the number of these objects, if it limits that number
/// and has no usage for it.
#[must_use]
pub fn with_known_count<'q>(quota: &'q Value, counted: Counted<'_>) -> Cow<'q, Value> {
    let name = counted.count_name();
    let status = quota.member("status");
    let mut quota = Cow::Borrowed(quota);
    if status.member("hard").has(&name) && !status.member("used").has(&name) {
        quota.to_mut().ensure("status").ensure("used").set(&name, "0");
    }
    quota
}

/// The status of a quota with the usage `counted`, or `None` if its status is up to date. A limit
/// that has never been counted has no usage, which is how a misspelt resource shows.
#[must_use]
pub fn counted_status(quota: &Value, counted: &Amounts) -> Option<Value> {
    let hard = quota.member("spec").member("hard");
    let earlier = quota.member("status").member("used");
    let used = quantities(hard).into_keys().filter_map(|name| {
        let quantity = counted.get(&name).copied().or(earlier.has(&name).then_some(Quantity::ZERO));
        Some((name, quantity?))
    });
    let used: Amounts = used.collect();
    let status = quota.member("status");
    // An empty `used` is not stored.
    let has_same_usage =
        if used.is_empty() { status.is_blank("used") } else { *earlier == to_json(&used) };
    if status.member("hard") == hard && has_same_usage {
        return None;
    }
    let mut status = Map::new();
    if !hard.is_null() {
        status.insert("hard".to_owned(), hard.clone());
        status.insert("used".to_owned(), to_json(&used));
    }
    Some(Value::Object(status))
}

/// Adds an object's usage to `sums` if it matches the quota's scopes.
pub fn count(
    quota: &Value,
    counted: Counted<'_>,
    object: &Value,
    now: Timestamp,
    sums: &mut Amounts,
) {
    if !scopes::matches(quota, counted, object) {
        return;
    }
    for (name, quantity) in counted.usage_at(object, now) {
        let sum = sums.get(&name).map_or(quantity, |sum| sum.plus(quantity));
        sums.insert(name, sum);
    }
}

/// Records in `sums` that `number` objects exist, for a resource whose usage does not depend on
/// the objects' content. Does nothing if the quota has scopes.
pub fn count_many(quota: &Value, counted: Counted<'_>, number: usize, sums: &mut Amounts) {
    if scopes::has_scopes(quota) {
        return;
    }
    let number = Quantity::of_count(number);
    sums.insert(counted.count_name(), number);
    if COUNTED_BY_PLURAL.iter().any(|plural| counted.is_core(plural)) {
        sums.insert(counted.plural.to_owned(), number);
    }
}

fn to_json(quantities: &Amounts) -> Value {
    quantities
        .iter()
        .map(|(name, quantity)| (name.clone(), Value::from(quantity.to_string())))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PODS: Counted<'_> = Counted { group: "", plural: "pods" };

    fn quota(hard: &Value, used: &Value) -> Value {
        json!({"metadata": {"name": "q"}, "spec": {"hard": hard},
            "status": {"hard": hard, "used": used}})
    }

    fn pod(requests: &Value) -> Value {
        json!({"spec": {"containers": [{"name": "c", "resources": {"requests": requests}}]}})
    }

    fn charged(quota: &Value, pod: &Value) -> Result<Option<Value>, String> {
        let delta = added(&PODS.usage(pod), &Amounts::new());
        charge(quota, PODS, pod, &delta).map_err(|refusal| refusal.0)
    }

    #[test]
    fn usage_within_the_quota_is_charged() {
        let quota = quota(&json!({"pods": "2", "cpu": "1"}), &json!({"pods": "1", "cpu": "500m"}));
        let used = charged(&quota, &pod(&json!({"cpu": "250m"}))).unwrap();
        assert_eq!(used, Some(json!({"cpu": "750m", "pods": "2"})));
    }

    #[test]
    fn exceeding_the_quota_is_rejected_with_kube_apiservers_message() {
        let quota = quota(
            &json!({"pods": "1", "requests.memory": "1Gi", "requests.cpu": "9"}),
            &json!({"pods": "1", "requests.memory": "512Mi", "requests.cpu": "1"}),
        );
        assert_eq!(
            charged(&quota, &pod(&json!({"memory": "1Gi", "cpu": "1"}))).unwrap_err(),
            "exceeded quota: q, requested: pods=1,requests.memory=1Gi, used: \
             pods=1,requests.memory=512Mi, limited: pods=1,requests.memory=1Gi"
        );
    }

    #[test]
    fn containers_must_specify_limited_resources() {
        let quota = quota(&json!({"cpu": "1", "memory": "1"}), &json!({"cpu": "0", "memory": "0"}));
        assert_eq!(
            charged(&quota, &pod(&json!({}))).unwrap_err(),
            "failed quota: q: must specify cpu for: c; memory for: c"
        );
    }

    #[test]
    fn unknown_usage_rejects_and_an_empty_status_admits() {
        let mut quota = quota(&json!({"pods": "1"}), &json!({}));
        assert_eq!(
            charged(&quota, &pod(&json!({}))).unwrap_err(),
            "status unknown for quota: q, resources: pods"
        );
        quota["status"] = json!({});
        assert_eq!(charged(&quota, &pod(&json!({}))), Ok(None));
    }

    #[test]
    fn only_growth_counts() {
        let quantities =
            |quantity: &str| Amounts::from([("a".to_owned(), quantity.parse().unwrap())]);
        assert_eq!(added(&quantities("3"), &quantities("1"))["a"].to_string(), "2");
        assert!(added(&quantities("1"), &quantities("3")).is_empty());
    }

    #[test]
    fn an_overdue_pod_counts_only_as_a_stored_object() {
        let quota = quota(&json!({"count/pods": "5", "pods": "5", "cpu": "5"}), &json!({}));
        let zero = |name: &str| (name.to_owned(), Quantity::ZERO);
        let mut pod = pod(&json!({"cpu": "1"}));
        pod["metadata"] =
            json!({"deletionTimestamp": "2026-01-01T00:00:30Z", "deletionGracePeriodSeconds": 30});

        for (now, used) in [("2026-01-01T00:00:59Z", "1"), ("2026-01-01T00:01:00Z", "0")] {
            let mut sums = Amounts::from(["cpu", "pods"].map(zero));
            count(&quota, PODS, &pod, now.parse().unwrap(), &mut sums);
            let status = counted_status(&quota, &sums).unwrap();
            assert_eq!(status["used"], json!({"count/pods": "1", "cpu": used, "pods": used}));
        }
    }

    #[test]
    fn a_limit_that_was_never_counted_has_no_usage() {
        let hard = json!({"count/new.example.com": "1", "count/former.example.com": "1"});
        let former = quota(&hard, &json!({"count/former.example.com": "1"}));
        let status = counted_status(&former, &Amounts::new()).unwrap();
        assert_eq!(status["used"], json!({"count/former.example.com": "0"}));
        assert_eq!(counted_status(&quota(&hard, &Value::Null), &Amounts::new()), None);
    }

    #[test]
    fn a_limit_on_the_limits_of_an_extended_resource_needs_no_usage() {
        let quota = quota(&json!({"limits.example.com/gpu": "1"}), &json!({}));
        let pod = pod(&json!({}));
        assert!(matches!(charge(&quota, PODS, &pod, &PODS.usage(&pod)), Ok(None)));
    }

    #[test]
    fn the_status_has_the_usage_of_the_limited_resources() {
        let quota = quota(&json!({"pods": "5", "memory": "2Gi"}), &json!({}));
        let mut sums = Amounts::new();
        for _ in 0..2 {
            count(&quota, PODS, &pod(&json!({"memory": "512Mi"})), Timestamp::default(), &mut sums);
        }
        let status = counted_status(&quota, &sums).unwrap();
        assert_eq!(status["used"], json!({"memory": "1Gi", "pods": "2"}));
        let mut quota = quota;
        quota["status"] = status;
        assert_eq!(counted_status(&quota, &sums), None);
    }
}
