//! The audit annotations of validating policies.

use std::collections::BTreeMap;

use features::Change;
use serde::Serialize;

use super::super::request::Request;
use codec::json;

const FAILURES_KEY: &str = "validation.policy.admission.k8s.io/validation_failure";
/// The most failures recorded for one request.
const FAILURES_MAX: usize = 50;
/// Annotation values are truncated to this length.
const VALUE_BYTES_MAX: usize = 10 * 1024;

/// A failed validation under a binding with the `Audit` action.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AuditedFailure {
    pub(super) message: String,
    pub(super) policy: String,
    pub(super) binding: String,
    pub(super) expression_index: usize,
    pub(super) validation_actions: Vec<String>,
}

/// Records the failures in one annotation.
pub(super) fn annotate_failures(request: &Request<'_>, failures: &[AuditedFailure]) {
    if failures.is_empty() {
        return;
    }
    let most = if request.release.has(Change::AllPolicyFailuresAudited) { FAILURES_MAX } else { 1 };
    let recorded = &failures[..failures.len().min(most)];
    let text = String::from_utf8_lossy(&json::to_vec(&recorded)).into_owned();
    request.annotate(FAILURES_KEY.to_owned(), text);
}

/// A policy's `auditAnnotations`, collected over all its bindings.
#[derive(Debug, Default)]
pub(super) struct AuditAnnotations(BTreeMap<String, Vec<String>>);

impl AuditAnnotations {
    /// Adds a value, unless the key already has it.
    pub(super) fn add(&mut self, key: String, mut value: String) {
        if value.len() > VALUE_BYTES_MAX {
            value.truncate(value.floor_char_boundary(VALUE_BYTES_MAX));
        }
        let values = self.0.entry(key).or_default();
        if !values.contains(&value) {
            values.push(value);
        }
    }

    pub(super) fn publish(self, policy: &str, request: &Request<'_>) {
        for (key, values) in self.0 {
            request.annotate(format!("{policy}/{key}"), values.join(", "));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_are_truncated_and_deduplicated() {
        let mut annotations = AuditAnnotations::default();
        for value in ["a", "b", "a"] {
            annotations.add("k".to_owned(), value.to_owned());
        }
        annotations.add("long".to_owned(), "ä".repeat(VALUE_BYTES_MAX));
        assert_eq!(annotations.0["k"], ["a", "b"]);
        assert_eq!(annotations.0["long"][0].len(), VALUE_BYTES_MAX);
    }

    #[test]
    fn failures_are_written_as_kube_apiserver_writes_them() {
        let failure = AuditedFailure {
            message: "1 < 2".to_owned(),
            policy: "p".to_owned(),
            binding: "b".to_owned(),
            expression_index: 0,
            validation_actions: vec!["Audit".to_owned()],
        };
        assert_eq!(
            String::from_utf8(json::to_vec(&[failure])).unwrap(),
            r#"[{"message":"1 \u003c 2","policy":"p","binding":"b","expressionIndex":0,"validationActions":["Audit"]}]"#
        );
    }
}
