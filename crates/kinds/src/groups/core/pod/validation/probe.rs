//! Validation of probes and lifecycle hooks.

use api::json::Fields;
use features::Gate;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::common::checks;

/// Validates a container's hooks and probes. `grace_seconds` is the pod's termination grace period,
/// which limits `sleep` hooks.
pub(super) fn validate(errors: &mut Errors, container: &Value, path: &Path, grace_seconds: i64) {
    if container.has("lifecycle") {
        let path = path.child("lifecycle");
        for hook in ["postStart", "preStop"] {
            let handler = container.member("lifecycle").member(hook);
            if !handler.is_null() {
                validate_handler(
                    errors,
                    handler,
                    &path.child(hook),
                    &["exec", "httpGet", "tcpSocket", "sleep"],
                );
                let is_first =
                    !["exec", "httpGet", "tcpSocket"].iter().any(|action| handler.has(action));
                if is_first {
                    validate_sleep(errors, handler, &path.child(hook), grace_seconds);
                }
            }
        }
    }

    for name in ["livenessProbe", "readinessProbe", "startupProbe"] {
        let probe = container.member(name);
        if probe.is_null() {
            continue;
        }
        let path = path.child(name);
        validate_probe(errors, probe, &path);

        let successes = probe.int("successThreshold").unwrap_or(0);
        if name != "readinessProbe" && successes != 1 {
            errors.push(Error::invalid(&path.child("successThreshold"), successes, "must be 1"));
        }
        let grace = probe.int("terminationGracePeriodSeconds");
        if let Some(grace) = grace.filter(|_| name == "readinessProbe") {
            errors.push(Error::invalid(
                &path.child("terminationGracePeriodSeconds"),
                grace,
                "must not be set for readinessProbes",
            ));
        }
    }
}

fn validate_sleep(errors: &mut Errors, handler: &Value, path: &Path, grace_seconds: i64) {
    let seconds = handler.member("sleep").int("seconds").unwrap_or(0);
    let allows_zero = errors.features.on(Gate::PodLifecycleSleepActionAllowZero);
    if !handler.has("sleep") || (i64::from(!allows_zero)..=grace_seconds).contains(&seconds) {
        return;
    }
    let limit = format!("less than terminationGracePeriodSeconds ({grace_seconds})");
    let detail = if allows_zero {
        format!("must be non-negative and {limit}")
    } else {
        format!(
            "must be greater than 0 and {limit}. Enable AllowPodLifecycleSleepActionZeroValue \
             feature gate for zero sleep."
        )
    };
    errors.push(Error::invalid(&path.child("sleep"), seconds, detail));
}

fn validate_probe(errors: &mut Errors, probe: &Value, path: &Path) {
    validate_handler(errors, probe, path, &["exec", "httpGet", "tcpSocket", "grpc"]);
    // Checked here, not by a validation tag, because this error must precede the caller's
    // "must be 1" error for the same field.
    checks::not_negative(errors, probe, path, &["successThreshold"]);
    if let Some(grace) = probe.int("terminationGracePeriodSeconds").filter(|grace| *grace <= 0) {
        let path = path.child("terminationGracePeriodSeconds");
        errors.push(Error::invalid(&path, grace, "must be greater than 0"));
    }
}

/// Requires exactly one of `actions`. Upstream: `validateHandler`.
fn validate_handler(errors: &mut Errors, handler: &Value, path: &Path, actions: &[&str]) {
    let mut first = true;
    for action in actions {
        let details = handler.member(action);
        let path = path.child(action);
        if details.is_null() {
            continue;
        }
        if !first {
            errors.push(checks::forbidden_whole(&path, "may not specify more than 1 handler type"));
            continue;
        }
        first = false;
        match *action {
            "exec" => drop(checks::required(errors, details, &path, "command")),
            "httpGet" => validate_http_get(errors, details, &path),
            "grpc" => checks::one_of_if_any(errors, details, &path, "mode", &["Plaintext", "TLS"]),
            _ => {}
        }
    }
    if first {
        errors.push(Error::required(path, "must specify a handler type"));
    }
}

fn validate_http_get(errors: &mut Errors, get: &Value, path: &Path) {
    checks::required(errors, get, path, "path");
    checks::port(errors, &path.child("port"), get.member("port"));
    checks::one_of_if_any(errors, get, path, "scheme", &["HTTP", "HTTPS"]);

    for header in get.items("httpHeaders") {
        let name = header.text("name");
        let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-".contains(&byte);
        if name.is_empty() || !name.bytes().all(known) {
            // kube-apiserver omits the header's index from the path.
            let path = path.child("httpHeaders");
            let detail = "a valid HTTP header must consist of alphanumeric characters or '-' (e.g. \
                'X-Header-Name', regex used for validation is '[-A-Za-z0-9]+')";
            errors.push(Error::invalid(&path, name, detail));
        }
    }

    checks::one_of_if_any(errors, get, path, "protocol", &["HTTP1", "HTTP2"]);
    if get.text("protocol") != "HTTP2" {
        return;
    }
    if get.text("scheme") != "HTTP" {
        let detail = "is only supported with HTTP (H2C)";
        errors.push(Error::invalid(&path.child("protocol"), "HTTP2", detail));
    } else if !get.is_blank("host") {
        let detail = "must be empty when `protocol` is \"HTTP2\"";
        errors.push(Error::invalid(&path.child("host"), get.text("host"), detail));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    #[test]
    fn probe_needs_exactly_one_handler() {
        let container = json!({
            "livenessProbe": {"successThreshold": 2},
            "readinessProbe": {"exec": {"command": ["x"]}, "tcpSocket": {"port": 0}},
        });
        let texts = messages(|errors| validate(errors, &container, &Path::new("c"), 30));
        assert_eq!(
            texts,
            [
                "c.livenessProbe: Required value: must specify a handler type",
                "c.livenessProbe.successThreshold: Invalid value: 2: must be 1",
                "c.readinessProbe.tcpSocket: Forbidden: may not specify more than 1 handler type",
            ]
        );
    }
}
