//! What policies have written into the audit log.

use std::collections::BTreeMap;

use serde::Serialize;

use super::super::request::Request;
use codec::json;

const FAILURES_KEY: &str = "validation.policy.admission.k8s.io/validation_failure";
/// How many failures of one request are told.
const FAILURES_MAX: usize = 50;
/// How many bytes of a note are kept.
const NOTE_BYTES_MAX: usize = 10 * 1024;

/// Something that a policy has against a request, where its binding says `Audit`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Failure {
    pub(super) message: String,
    pub(super) policy: String,
    pub(super) binding: String,
    pub(super) expression_index: usize,
    pub(super) validation_actions: Vec<String>,
}

/// Tells of all failures under one key.
pub(super) fn note_failures(request: &Request<'_>, failures: &[Failure]) {
    if failures.is_empty() {
        return;
    }
    let told = &failures[..failures.len().min(FAILURES_MAX)];
    let text = String::from_utf8_lossy(&json::to_vec(&told)).into_owned();
    request.annotate(FAILURES_KEY.to_owned(), text);
}

/// What a policy's `auditAnnotations` say, over all of its bindings.
#[derive(Debug, Default)]
pub(super) struct Notes(BTreeMap<String, Vec<String>>);

impl Notes {
    /// What was said before under the same key is not said again.
    pub(super) fn add(&mut self, key: String, mut value: String) {
        if value.len() > NOTE_BYTES_MAX {
            value.truncate(value.floor_char_boundary(NOTE_BYTES_MAX));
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
    fn notes_are_cut_and_said_once() {
        let mut notes = Notes::default();
        for value in ["a", "b", "a"] {
            notes.add("k".to_owned(), value.to_owned());
        }
        notes.add("long".to_owned(), "ä".repeat(NOTE_BYTES_MAX));
        assert_eq!(notes.0["k"], ["a", "b"]);
        assert_eq!(notes.0["long"][0].len(), NOTE_BYTES_MAX);
    }

    #[test]
    fn failures_are_written_as_kube_apiserver_writes_them() {
        let failure = Failure {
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
