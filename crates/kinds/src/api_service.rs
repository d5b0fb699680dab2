//! The `Available` condition of an APIService (upstream: the aggregator's availability
//! controllers).

use api::json::Fields;
use serde_json::{Value, json};

/// The content of an `Available` condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Availability {
    /// The condition's status.
    pub available: bool,
    /// The condition's reason, in CamelCase.
    pub reason: &'static str,
    /// The condition's message.
    pub message: String,
}

impl Availability {
    fn unavailable(reason: &'static str, message: String) -> Self {
        Self { available: false, reason, message }
    }
}

/// The namespace and name of an APIService's Service; `None` for a local APIService.
#[must_use]
pub fn service_of(api_service: &Value) -> Option<(&str, &str)> {
    let service = api_service.member("spec").member("service");
    service.is_object().then(|| (service.text("namespace"), service.text("name")))
}

/// Whether an APIService is available, given its Service and that Service's EndpointSlices.
///
/// The caller must still check that the backend responds.
#[must_use]
pub fn availability(
    api_service: &Value,
    service: Option<&Value>,
    slices: &[Value],
) -> Availability {
    let Some((namespace, name)) = service_of(api_service) else {
        let message = "Local APIServices are always available".to_owned();
        return Availability { available: true, reason: "Local", message };
    };
    let subject = format!("service/{name} in \"{namespace}\"");
    let Some(service) = service else {
        return Availability::unavailable("ServiceNotFound", format!("{subject} is not present"));
    };

    if service.member("spec").text("type") == "ClusterIP" {
        let wanted = api_service.member("spec").member("service").int("port").unwrap_or(443);
        let ports = service.member("spec").items("ports").iter();
        let Some(port) = ports.clone().find(|port| port.int("port") == Some(wanted)) else {
            let message = format!("{subject} is not listening on port {wanted}");
            return Availability::unavailable("ServicePortError", message);
        };

        if slices.is_empty() {
            let message = format!("cannot find endpointslices for {subject}");
            return Availability::unavailable("EndpointsNotFound", message);
        }
        let port = port.text("name");
        if !slices.iter().any(|slice| has_ready_endpoint(slice, port)) {
            let message =
                format!("endpointslices for {subject} have no addresses with port name \"{port}\"");
            return Availability::unavailable("MissingEndpoints", message);
        }
    }

    Availability { available: true, reason: "Passed", message: "all checks passed".to_owned() }
}

/// Whether an EndpointSlice has a ready endpoint and a port of this name.
fn has_ready_endpoint(slice: &Value, port: &str) -> bool {
    let is_ready =
        |endpoint: &Value| endpoint.member("conditions").member("ready") != &Value::Bool(false);
    let is_wanted = |each: &Value| each.member("name") == port && each.has("port");
    slice.items("endpoints").iter().any(is_ready) && slice.items("ports").iter().any(is_wanted)
}

/// Returns `status` with its `Available` condition updated, or `None` if it is up to date.
/// `lastTransitionTime` changes only when the condition's status does.
#[must_use]
pub fn status(status: &Value, availability: &Availability, now: &str) -> Option<Value> {
    let Availability { available, reason, message } = availability;
    let value = if *available { "True" } else { "False" };
    let mut condition = json!({
        "type": "Available",
        "status": value,
        "lastTransitionTime": now,
        "reason": reason,
        "message": message,
    });

    let mut conditions = status.items("conditions").to_vec();
    let known = conditions.iter_mut().find(|known| known.text("type") == "Available");
    match known {
        None => conditions.push(condition),
        Some(known) => {
            if known.text("status") == value {
                let same = known.text("reason") == *reason && known.text("message") == message;
                if same {
                    return None;
                }
                condition.set("lastTransitionTime", known.member("lastTransitionTime").clone());
            }
            *known = condition;
        }
    }

    let mut status = status.as_object().cloned().unwrap_or_default();
    status.insert("conditions".to_owned(), conditions.into());
    Some(Value::Object(status))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api_service() -> Value {
        json!({ "spec": { "service": { "namespace": "n", "name": "s", "port": 443 } } })
    }

    fn service(port: i64) -> Value {
        json!({ "spec": { "type": "ClusterIP", "ports": [{ "name": "p", "port": port }] } })
    }

    fn slice(port: &str, ready: bool) -> Value {
        json!({ "endpoints": [{ "addresses": ["10.0.0.1"], "conditions": { "ready": ready } }],
            "ports": [{ "name": port, "port": 8443 }] })
    }

    #[test]
    fn the_first_failed_check_is_reported() {
        for (service, slices, reason, message) in [
            (None, vec![], "ServiceNotFound", "service/s in \"n\" is not present"),
            (
                Some(service(80)),
                vec![],
                "ServicePortError",
                "service/s in \"n\" is not listening on port 443",
            ),
            (
                Some(service(443)),
                vec![],
                "EndpointsNotFound",
                "cannot find endpointslices for service/s in \"n\"",
            ),
            (
                Some(service(443)),
                vec![slice("p", false), slice("q", true)],
                "MissingEndpoints",
                "endpointslices for service/s in \"n\" have no addresses with port name \"p\"",
            ),
        ] {
            let found = availability(&api_service(), service.as_ref(), &slices);
            assert_eq!(found, Availability::unavailable(reason, message.to_owned()));
        }

        let found = availability(&api_service(), Some(&service(443)), &[slice("p", true)]);
        assert_eq!((found.available, found.reason), (true, "Passed"));
        let external = json!({ "spec": { "type": "ExternalName" } });
        let found = availability(&api_service(), Some(&external), &[]);
        assert_eq!(found.reason, "Passed");
    }

    #[test]
    fn a_local_api_service_is_always_available() {
        let found = availability(&json!({ "spec": {} }), None, &[]);
        assert_eq!((found.available, found.reason), (true, "Local"));
    }

    #[test]
    fn the_transition_time_changes_only_with_the_status() {
        let unavailable =
            |reason, message: &str| Availability::unavailable(reason, message.to_owned());
        let first = status(&json!({}), &unavailable("ServiceNotFound", "a"), "t1").unwrap();
        assert_eq!(status(&first, &unavailable("ServiceNotFound", "a"), "t2"), None);
        let second = status(&first, &unavailable("ServicePortError", "b"), "t2").unwrap();
        assert_eq!(second["conditions"][0]["lastTransitionTime"], "t1");
        let yes = Availability { available: true, reason: "Local", message: String::new() };
        let third = status(&second, &yes, "t3").unwrap();
        assert_eq!(third["conditions"][0]["lastTransitionTime"], "t3");
        assert_eq!(third["conditions"].as_array().unwrap().len(), 1);
    }
}
