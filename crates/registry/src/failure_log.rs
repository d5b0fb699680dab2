//! The log of `--log-failures`: one line for each thing that may explain a failing test.
//!
//! These lines end up in CI logs, which many people can read. Error messages and warnings can quote
//! whole Secrets, so callers pass only text that the server has built from names.

use std::time::Duration;

use api::json::Fields as _;
use api::loggable::shown_name;
use api::quote::leading_string;
use api::status::Status;
use api::text::{printable, without_log_commands};
use https::log_limit::LogLimit;
use serde_json::Value;

/// The `tracing` target of these lines. Users filter by it, so it stays if this module moves.
pub const TARGET: &str = "registry::failure_log";

/// A wait of this length is worth a line. The pytest plugin waits for as long after a failed test.
pub const LASTING: Duration = Duration::from_secs(2);

/// The maximum number of characters in a field of a line. Clients choose most of the names.
const FIELD_CHARACTERS_MAX: usize = 500;

/// The cause of a refusal lists several fields, each with its rule.
const CAUSE_CHARACTERS_MAX: usize = 2500;

/// Tests that expect refusals cause hundreds of distinct lines, which must not hide the next cause.
type FailureLimit = LogLimit<1000>;

/// One server's rate limits, one for each kind of line. A limit's subject is the line without the
/// object's name, so that a thousand pods with the same problem get one line.
#[derive(Debug, Default)]
pub struct FailureLog {
    refusals: FailureLimit,
    warnings: FailureLimit,
    ignored_patches: FailureLimit,
    events: FailureLimit,
    excused_pods: FailureLimit,
    unused_claims: FailureLimit,
    held_namespaces: FailureLimit,
}

/// What a line says about a request. Empty fields are left out.
#[derive(Debug)]
pub struct LoggedRequest<'a> {
    /// The verb, as the authorizer sees it.
    pub verb: &'a str,
    /// The resource with its group and subresource, or else the path.
    pub resource: &'a str,
    /// The object's namespace.
    pub namespace: &'a str,
    /// The object's name.
    pub name: &'a str,
    /// The user's name.
    pub user: &'a str,
}

impl LoggedRequest<'_> {
    fn subject(&self, text: &str) -> String {
        let Self { verb, resource, namespace, user, .. } = *self;
        subject(&[verb, resource, namespace, user, text])
    }
}

impl FailureLog {
    /// Logs a refused request. `status` supplies the reason and, if it has one, the loggable cause.
    pub fn refusal(&self, request: &LoggedRequest<'_>, status: &Status) {
        let code = status.code;
        let reason = status.reason.map(|reason| format!("{reason:?}")).unwrap_or_default();
        let cause = status.loggable_cause().unwrap_or_default();
        let subject = request.subject(&format!("{code} {reason} {cause}"));
        let Some(skipped) = self.refusals.admit(&subject) else { return };

        tracing::warn!(
            target: TARGET,
            code = code,
            reason = field(&reason),
            verb = field(request.verb),
            resource = field(request.resource),
            namespace = field(request.namespace),
            name = field(request.name),
            user = field(request.user),
            skipped = (skipped > 0).then_some(skipped),
            cause = field_of_at_most(cause, CAUSE_CHARACTERS_MAX).map(tracing::field::display),
            "a request was refused"
        );
    }

    /// Logs a warning that a client gets. `text` is what may be logged of it.
    pub fn warning(&self, request: &LoggedRequest<'_>, text: &str) {
        let Some(skipped) = self.warnings.admit(&request.subject(text)) else { return };
        tracing::warn!(
            target: TARGET,
            verb = field(request.verb),
            resource = field(request.resource),
            namespace = field(request.namespace),
            name = field(request.name),
            user = field(request.user),
            skipped = (skipped > 0).then_some(skipped),
            warning = field(text).map(tracing::field::display),
            "a request got a warning"
        );
    }

    /// Logs that a patch of only `status` went to the main resource, which has ignored it.
    pub fn ignored_status(&self, request: &LoggedRequest<'_>) {
        let Some(skipped) = self.ignored_patches.admit(&request.subject("")) else { return };
        tracing::warn!(
            target: TARGET,
            resource = field(request.resource),
            namespace = field(request.namespace),
            name = field(request.name),
            user = field(request.user),
            skipped = (skipped > 0).then_some(skipped),
            "a patch of status was ignored, because it was not sent to the status subresource"
        );
    }

    /// Logs a new Event of either API group, if it is a Warning. `cause` stands for its message,
    /// and is empty if nothing of that may be logged. Returns whether a line was written.
    pub fn event(&self, event: &Value, cause: &str) -> bool {
        if event.text("type") != "Warning" {
            return false;
        }
        let cause = before_value(cause);
        let object = event.get("regarding").unwrap_or(event.member("involvedObject"));
        let [kind, namespace, name, uid] =
            ["kind", "namespace", "name", "uid"].map(|member| object.text(member));
        let reason = shown_name(event.text("reason"));
        let container = container_in(object.text("fieldPath")).unwrap_or_default();

        // A kubelet's messages name their pod in this form.
        let nameless_cause = cause.replace(&format!("{name}_{namespace}({uid})"), "");
        let subject = subject(&[kind, namespace, container, reason, &nameless_cause]);
        let Some(skipped) = self.events.admit(&subject) else { return false };

        tracing::warn!(
            target: TARGET,
            reason = field(reason),
            kind = field(kind),
            namespace = field(namespace),
            name = field(name),
            container = field(container),
            skipped = (skipped > 0).then_some(skipped),
            cause = field_of_at_most(cause, CAUSE_CHARACTERS_MAX).map(tracing::field::display),
            "a Warning Event was recorded"
        );
        true
    }

    /// Lets each line about an Event be logged once more, although its period has not ended.
    pub fn allow_events_again(&self) {
        self.events.end_period();
    }

    /// Logs that a claim with the binding mode `WaitForFirstConsumer` is still waiting.
    pub fn claim_without_consumer(&self, namespace: &str, name: &str) {
        if self.unused_claims.admit(&subject(&[namespace, name])).is_some() {
            tracing::warn!(
                target: TARGET,
                namespace = field(namespace),
                name = field(name),
                "a claim is still Pending, because it waits for a pod as its first consumer"
            );
        }
    }

    /// Logs that a namespace is still terminating, because an object in it has `finalizer`.
    pub fn namespace_held_by(&self, namespace: &str, finalizer: &str) {
        if self.held_namespaces.admit(&subject(&[namespace, finalizer])).is_some() {
            tracing::warn!(
                target: TARGET,
                namespace = field(namespace),
                finalizer = field(shown_name(finalizer)),
                "a namespace is still Terminating, because an object in it has a finalizer"
            );
        }
    }

    /// Logs that a simulated pod starts although it needs the Secret or ConfigMap `name`, which is
    /// missing. `kind` is the kind of that object.
    pub fn pod_started_without(&self, namespace: &str, pod: &str, kind: &str, name: &str) {
        let missing = format!("{kind} {name}");
        let Some(skipped) = self.excused_pods.admit(&subject(&[namespace, &missing])) else {
            return;
        };
        tracing::warn!(
            target: TARGET,
            pod = field(&format!("{namespace}/{pod}")),
            missing = field(&missing),
            skipped = (skipped > 0).then_some(skipped),
            "a pod starts without an object that it needs, because a service account might have \
             written it"
        );
    }
}

/// The container that an Event's `fieldPath` names, as `spec.initContainers{db}` does.
fn container_in(field_path: &str) -> Option<&str> {
    let (list, name) = field_path.strip_suffix('}')?.split_once('{')?;
    ["spec.containers", "spec.initContainers", "spec.ephemeralContainers"]
        .contains(&list)
        .then_some(name)
}

/// Cuts the message of a simulated Event before an annotation's value, a host path, or an image that
/// may hold a password.
fn before_value(message: &str) -> &str {
    if message.starts_with("annotation ") {
        return message.split_once(": ").map_or(message, |(annotation, _)| annotation);
    }
    for start in ["Failed to pull image ", "Failed to apply default image tag "] {
        if let Some((before, rest)) = message.split_once(start)
            && leading_string(rest).is_none_or(may_hold_password)
        {
            return message[..before.len() + start.len()].trim_end();
        }
    }
    message.split_once(" but received provided ").map_or(message, |(before, _)| before)
}

fn may_hold_password(image: &str) -> bool {
    // The kubelet's message cuts an image of this length, perhaps before its `@`.
    image.len() >= FIELD_CHARACTERS_MAX
        || image.rsplit_once('/').is_some_and(|(start, _)| start.contains('@'))
}

fn subject(fields: &[&str]) -> String {
    fields.iter().map(|text| format!("{text:.CAUSE_CHARACTERS_MAX$}\n")).collect()
}

/// Shortens and escapes a field; `None` if it is empty. The program's own subscriber escapes lines
/// too, but a `TestServer` logs to the subscriber of its user.
fn field(text: &str) -> Option<String> {
    field_of_at_most(text, FIELD_CHARACTERS_MAX)
}

fn field_of_at_most(text: &str, characters: usize) -> Option<String> {
    let short = format!("{text:.characters$}");
    (!text.is_empty()).then(|| without_log_commands(&printable(&short)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_one_short_line_without_commands() {
        assert_eq!(field("é\n##[error]").unwrap(), r"é\n##\x5berror]");
        assert_eq!(field(&"é".repeat(9000)).unwrap(), "é".repeat(FIELD_CHARACTERS_MAX));
        assert_eq!(field(""), None);
    }

    #[test]
    fn an_image_is_shown_unless_it_may_hold_a_password() {
        let message = |image: &str| format!("Failed to pull image {image:?}: {image}: not found");
        let with_digest = message("example.com/app@sha256:ab");
        assert_eq!(before_value(&with_digest), with_digest);
        for image in ["robot:é\"@example.com/app", &"a".repeat(500)] {
            assert_eq!(before_value(&message(image)), "Failed to pull image");
        }
    }
}
