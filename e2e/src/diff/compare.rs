//! Finds what differs between two responses.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::{Value, json};

use crate::error::Error;
use crate::harness::items;
use crate::http::Response;
use crate::normalise::compile;

/// Matches values that each server generates itself: UIDs, the current time (mutants use years
/// before 2024), generated names, cluster IPs, node ports, tokens, and the addresses and
/// resourceVersions in printed Go values.
static GENERATED: LazyLock<Regex> = LazyLock::new(|| {
    compile(concat!(
        r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|20(2[4-9]|[3-9][0-9])-[0-9-]{5}T[0-9:.]+Z|",
        r"(kube-api-access|generated)-\w{5}|:3[0-9]{4}/|(in object meta:|in record) \(?[0-9]+\b|",
        r#"10\.0\.0\.[0-9]+|^eyJ.*|0x[0-9a-f]{8,}|(esourceVersion|odePort)\\*": ?\\*"?[0-9]+"#
    ))
});

/// Matches the parts of a message that come from the mutant, such as quoted values and numbers.
static VALUES: LazyLock<Regex> = LazyLock::new(|| {
    compile(r#"(?s)"(\\.|[^"\\])*"|\{.*\}|\[[^ ]*\]|-?[0-9][0-9.]*|(spec|template|jobTemplate)\."#)
});

static INDEXES: LazyLock<Regex> = LazyLock::new(|| compile(r"\[[^\]]*\]|/[0-9]+"));

/// The number of characters of a message that go into a signature.
const SIGNATURE_CHARS: usize = 90;

/// The number of trailing segments of a field path that go into a signature. It is small, so that
/// a difference in a type that several kinds share has one signature.
const SIGNATURE_PARTS: usize = 2;

/// How two responses differ, worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// The server under test accepts a request that kube-apiserver rejects.
    Accepts,
    /// The server under test rejects a request that kube-apiserver accepts.
    Rejects,
    /// Both accept or both reject, but with different status codes.
    Code,
    /// One error has a cause (field and reason) that the other lacks.
    Causes,
    /// The objects differ.
    Object,
    /// The warnings differ.
    Warnings,
    /// The causes are the same, but their messages differ.
    Wording,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) code: u16,
    pub(super) body: Value,
    pub(super) warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Cause {
    field: String,
    reason: String,
    message: String,
}

impl Outcome {
    pub(super) fn of(response: &Response) -> Self {
        let mut body = serde_json::from_slice(&response.body).ok().filter(Value::is_object);
        // kube-apiserver lists the rules of a SelfSubjectRulesReview in the order of a Go map.
        for rules in ["/status/resourceRules", "/status/nonResourceRules"] {
            if let Some(Value::Array(rules)) =
                body.as_mut().and_then(|body| body.pointer_mut(rules))
            {
                rules.sort_by_cached_key(Value::to_string);
            }
        }
        let headers = response.head.headers.iter();
        let warnings = headers.filter(|(name, _)| name.eq_ignore_ascii_case("warning"));
        Self {
            code: response.head.status,
            body: body.unwrap_or_else(|| json!({"message": response.text()})),
            warnings: warnings.map(|(_, value)| value.clone()).collect(),
        }
    }

    pub(super) fn without_response(why: &Error) -> Self {
        Self { code: 0, body: json!({"message": why.to_string()}), warnings: Vec::new() }
    }

    pub(super) fn has_response(&self) -> bool {
        self.code != 0
    }

    pub(super) fn is_accepted(&self) -> bool {
        (200..300).contains(&self.code)
    }

    pub(super) fn message(&self) -> &str {
        self.body["message"].as_str().unwrap_or_default()
    }

    /// The causes of an error, as a set: kube-apiserver's order sometimes depends on Go map
    /// iteration.
    fn causes(&self) -> BTreeSet<Cause> {
        let cause = |value: &Value| {
            let text = |name: &str| value[name].as_str().unwrap_or_default().to_owned();
            Cause { field: text("field"), reason: text("reason"), message: text("message") }
        };
        match items(&self.body["details"]["causes"]) {
            [] => BTreeSet::from([cause(&self.body)]),
            causes => causes.iter().map(cause).collect(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) class: Class,
    /// A cause's field, or a JSON pointer into the object.
    pub(super) field: String,
    pub(super) reference: String,
    pub(super) candidate: String,
}

/// A key that is equal for differences that probably have the same root cause.
pub(super) type Signature = (Class, String);

impl Difference {
    fn new(class: Class, field: &str, reference: &str, candidate: &str) -> Self {
        let reference = reference.to_owned();
        let candidate = candidate.to_owned();
        Self { class, field: field.to_owned(), reference, candidate }
    }

    pub(super) fn signature(&self) -> Signature {
        let field = INDEXES.replace_all(&self.field, "");
        let parts: Vec<_> = field.rsplit(['.', '/']).take(SIGNATURE_PARTS).collect();
        let outline = |text: &str| -> String {
            match self.class {
                Class::Object => text.is_empty().to_string(),
                Class::Warnings => {
                    let text = text.trim_start_matches("299 - \"");
                    let text = text.rsplit(": ").next().unwrap_or_default().replace('\\', "");
                    VALUES.replace_all(&text, "").chars().take(SIGNATURE_CHARS).collect()
                }
                _ => VALUES.replace_all(text, "").chars().take(SIGNATURE_CHARS).collect(),
            }
        };
        (self.class, format!("{parts:?}|{}|{}", outline(&self.reference), outline(&self.candidate)))
    }
}

fn same_text(a: &str, b: &str) -> bool {
    a == b || GENERATED.replace_all(a, "") == GENERATED.replace_all(b, "")
}

pub(super) fn differences([reference, candidate]: &[Outcome; 2]) -> Vec<Difference> {
    let mut found = Vec::new();
    match (reference.is_accepted(), candidate.is_accepted()) {
        (false, true) => {
            let missed = |c: Cause| Difference::new(Class::Accepts, &c.field, &c.message, "");
            return reference.causes().into_iter().map(missed).collect();
        }
        (true, false) => {
            let added = |c: Cause| Difference::new(Class::Rejects, &c.field, "", &c.message);
            return candidate.causes().into_iter().map(added).collect();
        }
        _ if reference.code != candidate.code => {
            let summary = |outcome: &Outcome| {
                let cause = outcome.causes().pop_first().map(|cause| cause.message);
                format!("{} {}", outcome.code, cause.unwrap_or_default())
            };
            return vec![Difference::new(
                Class::Code,
                "",
                &summary(reference),
                &summary(candidate),
            )];
        }
        (true, true) => objects("", Some(&reference.body), Some(&candidate.body), &mut found),
        (false, false) => causes(&reference.causes(), &candidate.causes(), &mut found),
    }

    let lacks =
        |outcome: &Outcome, text: &str| !outcome.warnings.iter().any(|w| same_text(w, text));
    for warning in reference.warnings.iter().filter(|text| lacks(candidate, text)) {
        found.push(Difference::new(Class::Warnings, "", warning, ""));
    }
    for warning in candidate.warnings.iter().filter(|text| lacks(reference, text)) {
        found.push(Difference::new(Class::Warnings, "", "", warning));
    }
    found
}

fn causes(reference: &BTreeSet<Cause>, candidate: &BTreeSet<Cause>, found: &mut Vec<Difference>) {
    let alike = |a: &Cause, b: &Cause| a.field == b.field && a.reason == b.reason;
    let only = |these: &BTreeSet<Cause>, others: &BTreeSet<Cause>| -> Vec<Cause> {
        let is_in =
            |a: &Cause| others.iter().any(|b| alike(a, b) && same_text(&a.message, &b.message));
        these.difference(others).filter(|cause| !is_in(cause)).cloned().collect()
    };

    let mut added = only(candidate, reference);
    for cause in only(reference, candidate) {
        let (class, other) = match added.iter().position(|other| alike(&cause, other)) {
            Some(at) => (Class::Wording, added.remove(at).message),
            None => (Class::Causes, String::new()),
        };
        found.push(Difference::new(class, &cause.field, &cause.message, &other));
    }
    found.extend(added.iter().map(|c| Difference::new(Class::Causes, &c.field, "", &c.message)));
}

pub(super) fn objects(at: &str, a: Option<&Value>, b: Option<&Value>, found: &mut Vec<Difference>) {
    match (a, b) {
        _ if a == b => {}
        (Some(a), Some(b)) if [a, b].into_iter().any(has_unsorted_finalizers) => {
            let [a, b] = [a, b].map(with_sorted_finalizers);
            objects(at, Some(&a), Some(&b), found);
        }
        (Some(Value::Array(a)), Some(Value::Array(b)))
            if at.ends_with("/metadata/managedFields") =>
        {
            // The order of managedFields entries depends on the second in which each was written.
            let by_manager = |entries: &[Value]| -> Value {
                let key = |entry: &Value| {
                    let parts = ["manager", "operation", "subresource"];
                    parts.map(|part| entry[part].as_str().unwrap_or_default()).join(":")
                };
                entries.iter().map(|entry| (key(entry), entry.clone())).collect()
            };
            objects(at, Some(&by_manager(a)), Some(&by_manager(b)), found);
        }
        (Some(Value::Object(a)), Some(Value::Object(b))) => {
            for key in a.keys().chain(b.keys().filter(|key| !a.contains_key(*key))) {
                if a.get(key) != b.get(key) {
                    let at = format!("{at}/{}", key.replace('~', "~0").replace('/', "~1"));
                    objects(&at, a.get(key), b.get(key), found);
                }
            }
        }
        (Some(Value::Array(a)), Some(Value::Array(b))) if a.len() == b.len() => {
            for (index, (a, b)) in a.iter().zip(b).enumerate() {
                objects(&format!("{at}/{index}"), Some(a), Some(b), found);
            }
        }
        (Some(_), Some(_))
            if at.ends_with("/metadata/resourceVersion") || at.ends_with("odePort") => {}
        (Some(Value::String(a)), Some(Value::String(b))) if same_text(a, b) => {}
        _ => {
            let text = |value: Option<&Value>| value.map(Value::to_string).unwrap_or_default();
            found.push(Difference::new(Class::Object, at, &text(a), &text(b)));
        }
    }
}

/// Whether this is a terminating Namespace with unsorted finalizers. kube-apiserver's delete leaves
/// them in the order of a Go map.
fn has_unsorted_finalizers(object: &Value) -> bool {
    let metadata = &object["metadata"];
    object["status"]["phase"] == "Terminating"
        && !items(&metadata["finalizers"]).is_sorted_by_key(Value::to_string)
}

fn with_sorted_finalizers(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(Value::Array(finalizers)) = object.pointer_mut("/metadata/finalizers") {
        finalizers.sort_by_key(Value::to_string);
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepted(body: Value) -> Outcome {
        Outcome { code: 201, body, warnings: Vec::new() }
    }

    fn rejected(causes: &[(&str, &str)]) -> Outcome {
        let cause = |(field, text): &(&str, &str)| json!({"field": field, "message": text});
        let causes: Vec<_> = causes.iter().map(cause).collect();
        Outcome { code: 422, ..accepted(json!({"details": {"causes": causes}})) }
    }

    fn classes(reference: &Outcome, candidate: &Outcome) -> Vec<Class> {
        differences(&[reference.clone(), candidate.clone()]).iter().map(|d| d.class).collect()
    }

    #[test]
    fn each_class_is_detected() {
        let good = accepted(json!({"a": 1}));
        let bad = rejected(&[("a", "x")]);
        assert_eq!(classes(&bad, &good), [Class::Accepts]);
        assert_eq!(classes(&good, &bad), [Class::Rejects]);
        assert_eq!(classes(&bad, &Outcome { code: 400, ..bad.clone() }), [Class::Code]);
        assert_eq!(classes(&bad, &rejected(&[("b", "x"), ("a", "x")])), [Class::Causes]);
        assert_eq!(classes(&good, &accepted(json!({"a": 2}))), [Class::Object]);
        let warned = Outcome { warnings: vec!["w".to_owned()], ..good.clone() };
        assert_eq!(classes(&good, &warned), [Class::Warnings]);
        assert_eq!(classes(&bad, &rejected(&[("a", "y")])), [Class::Wording]);
    }

    #[test]
    fn generated_values_are_ignored_but_a_sent_time_is_compared() {
        let object = |digit: u8, year: u16| {
            accepted(json!({"metadata": {
                "uid": format!("0000000{digit}-0000-4000-8000-000000000000"),
                "resourceVersion": digit.to_string(),
                "creationTimestamp": format!("{year}-01-02T03:04:0{digit}Z"),
            }}))
        };
        assert_eq!(classes(&object(1, 2030), &object(2, 2030)), []);
        assert_eq!(classes(&object(1, 2020), &object(2, 2020)), [Class::Object]);
    }

    #[test]
    fn one_rule_has_one_signature_whatever_the_value_and_the_kind() {
        let signature = |field, text| Difference::new(Class::Accepts, field, text, "").signature();
        let pod = signature("spec.volumes[0].name", r#"Invalid value: "A": no"#);
        assert_eq!(
            pod,
            signature("spec.template.spec.volumes[3].name", r#"Invalid value: "": no"#)
        );
        assert_ne!(pod, signature("spec.volumes[0].name", "Required value"));
        assert_ne!(pod, signature("spec.containers[0].name", r#"Invalid value: "A": no"#));
    }
}
