//! Validation of ValidatingAdmissionPolicy, MutatingAdmissionPolicy and their bindings.

use std::collections::BTreeSet;

use api::json::Fields;
use expressions::admission::{Mutations, Part, Policy, is_identifier};
use expressions::format::label_problem;
use features::Change;
use serde_json::Value;
use validation::field::{Detail, Error, Path, Shown};
use validation::format;

use super::match_conditions::check_conditions;
use super::validation::validate_rule;
use crate::common::Errors;
use crate::common::{checks, selector};

/// The operations that a mutating policy may match. DELETE has no object to mutate.
const MUTABLE_OPERATIONS: [&str; 4] = ["*", "CONNECT", "CREATE", "UPDATE"];
const REASONS: [&str; 3] = ["Forbidden", "Invalid", "RequestEntityTooLarge"];
const ANNOTATIONS_MAX: usize = 20;
const ANNOTATION_BYTES_MAX: usize = 5 * 1024;

/// A policy's CEL compile errors: the kind of expression, its list index and the message.
struct CompileErrors<'p>(Vec<(Part, usize, &'p str)>);

impl<'p> CompileErrors<'p> {
    /// Sorts the errors by index, so that `check` need not scan them for each expression.
    fn new(mut errors: Vec<(Part, usize, &'p str)>) -> Self {
        errors.sort_by_key(|(_, index, _)| *index);
        Self(errors)
    }

    fn of_conditions(&self) -> Vec<(usize, &'p str)> {
        let conditions = self.0.iter().filter(|(part, ..)| *part == Part::Condition);
        conditions.map(|(_, index, problem)| (*index, *problem)).collect()
    }

    /// Reports the compile error, if any, of the expression at `part` and `index`.
    fn check(&self, errors: &mut Errors, part: Part, index: usize, path: &Path, text: &str) {
        let first = self.0.partition_point(|(_, at, _)| *at < index);
        let mut at_index = self.0[first..].iter().take_while(|(_, at, _)| *at == index);
        if let Some((_, _, problem)) = at_index.find(|(other, ..)| *other == part) {
            let detail = Detail::of_compile_error(text, (*problem).to_owned());
            errors.push(Error::invalid(path, text, detail));
        }
    }
}

/// Upstream: `ValidateValidatingAdmissionPolicy`.
pub(super) fn validate_policy(errors: &mut Errors, policy: &Value) {
    let spec = policy.member("spec");
    let path = Path::new("spec");
    let compiled = Policy::compile(spec, errors.release());
    let problems = CompileErrors::new(compiled.problems());
    check_common(errors, spec, &path);
    check_conditions(errors, spec, &path, &problems.of_conditions());
    check_variables(errors, spec, &path, &problems);

    if spec.is_blank("validations") && spec.is_blank("auditAnnotations") {
        let detail = "validations or auditAnnotations must contain at least one item";
        for list in ["validations", "auditAnnotations"] {
            errors.push(Error::required(&path.child(list), detail));
        }
    }

    for (index, validation) in spec.items("validations").iter().enumerate() {
        let path = path.child("validations").index(index);
        check_validation(errors, validation, &path, index, &problems);
    }
    check_annotations(errors, policy, &path.child("auditAnnotations"), &problems);
}

/// Upstream: `ValidateMutatingAdmissionPolicy`.
pub(super) fn validate_mutating_policy(errors: &mut Errors, policy: &Value) {
    let spec = policy.member("spec");
    let path = Path::new("spec");
    let compiled = Mutations::compile(spec, errors.release());
    let problems = CompileErrors::new(compiled.problems());
    check_common(errors, spec, &path);
    check_operations(errors, spec.member("matchConstraints"), &path.child("matchConstraints"));
    check_conditions(errors, spec, &path, &problems.of_conditions());
    check_variables(errors, spec, &path, &problems);
    if spec.is_blank("mutations") {
        let detail = "mutations must contain at least one item";
        errors.push(Error::required(&path.child("mutations"), detail));
    }
    for (index, mutation) in spec.items("mutations").iter().enumerate() {
        check_mutation(errors, mutation, &path.child("mutations").index(index), index, &problems);
    }
    checks::one_of(errors, spec, &path, "reinvocationPolicy", &["IfNeeded", "Never"]);
}

/// Upstream: `ValidateValidatingAdmissionPolicyBinding`.
pub(super) fn validate_policy_binding(errors: &mut Errors, binding: &Value) {
    let spec = binding.member("spec");
    let path = Path::new("spec");
    check_binding(errors, spec, &path);

    let actions = spec.items("validationActions");
    let path = path.child("validationActions");
    let mut seen = BTreeSet::new();
    for (index, action) in actions.iter().enumerate() {
        let known = ["Audit", "Deny", "Warn"];
        if !known.iter().any(|known| action == known) {
            errors.push(Error::not_supported(&path.index(index), Shown::json(action), &known));
        }
        if !seen.insert(action.as_str()) {
            errors.push(Error::duplicate(&path.index(index), Shown::json(action)));
        }
    }

    let has = |action: &str| actions.iter().any(|each| each == action);
    if has("Deny") && has("Warn") {
        let detail = "must not contain both Deny and Warn (repeating the same validation failure \
            information in the API response and headers serves no purpose)";
        errors.push(Error::invalid(&path, Shown::json(&actions), detail));
    }

    require_policy_name(errors, spec);
    if actions.is_empty() {
        let detail = if errors.features.has(Change::BetaValidationTags) {
            ""
        } else {
            "at least one validation action is required"
        };
        errors.push(Error::required(&path, detail));
    }
}

/// Upstream: `ValidateMutatingAdmissionPolicyBinding`.
pub(super) fn validate_mutating_binding(errors: &mut Errors, binding: &Value) {
    let spec = binding.member("spec");
    let path = Path::new("spec");
    check_binding(errors, spec, &path);
    check_operations(errors, spec.member("matchResources"), &path.child("matchResources"));
    require_policy_name(errors, spec);
}

fn check_common(errors: &mut Errors, spec: &Value, path: &Path) {
    checks::one_of_if_any(errors, spec, path, "failurePolicy", &["Fail", "Ignore"]);
    if spec.has("paramKind") {
        check_param_kind(errors, spec.member("paramKind"), &path.child("paramKind"));
    }
    let matched = spec.member("matchConstraints");
    let path = path.child("matchConstraints");
    if matched.is_null() {
        errors.push(Error::required(&path, ""));
        return;
    }
    check_match_resources(errors, matched, &path);
    if matched.is_blank("resourceRules") {
        errors.push(Error::required(&path.child("resourceRules"), ""));
    }
}

fn check_match_resources(errors: &mut Errors, matched: &Value, path: &Path) {
    if matched.is_null() {
        return;
    }
    checks::one_of_if_any(errors, matched, path, "matchPolicy", &["Equivalent", "Exact"]);
    for field in ["namespaceSelector", "objectSelector"] {
        selector::validate(errors, matched.member(field), &path.child(field));
    }
    for list in ["resourceRules", "excludeResourceRules"] {
        for (index, rule) in matched.items(list).iter().enumerate() {
            check_named_rule(errors, rule, &path.child(list).index(index));
        }
    }
}

fn check_named_rule(errors: &mut Errors, rule: &Value, path: &Path) {
    let names = rule.items("resourceNames");
    let mut seen = BTreeSet::new();
    for (index, name) in names.iter().enumerate() {
        let path = path.child("resourceNames").index(index);
        let text = name.as_text();
        errors.push_invalid(&path, text, format::path_segment(text));
        if !seen.insert(text) {
            errors.push(Error::duplicate(&path, text));
        }
    }
    validate_rule(errors, rule, path);
}

/// Rejects operations that cannot be mutated. kube-apiserver omits the rule's index from the path.
fn check_operations(errors: &mut Errors, matched: &Value, path: &Path) {
    let rules = matched.items("resourceRules").iter();
    for operation in rules.flat_map(|rule| rule.items("operations")) {
        if !MUTABLE_OPERATIONS.iter().any(|known| operation == known) {
            let path = path.child("resourceRules").child("operations");
            errors.push(Error::not_supported(&path, Shown::json(operation), &MUTABLE_OPERATIONS));
        }
    }
}

fn check_param_kind(errors: &mut Errors, kind: &Value, path: &Path) {
    if checks::required(errors, kind, path, "apiVersion") {
        check_api_version(errors, kind.text("apiVersion"), &path.child("apiVersion"));
    }
    if checks::required(errors, kind, path, "kind") {
        let name = kind.text("kind");
        let problem = label_problem(&name.to_lowercase());
        if !problem.is_empty() {
            let detail = format!("may have mixed case, but should otherwise match: {problem}");
            errors.push(Error::invalid(&path.child("kind"), name, detail));
        }
    }
}

fn check_api_version(errors: &mut Errors, text: &str, path: &Path) {
    let (group, version) = match text.split('/').collect::<Vec<_>>()[..] {
        [version] => ("", version),
        [group, version] => (group, version),
        _ => {
            let detail = format!("unexpected GroupVersion string: {text}");
            errors.push(Error::invalid(path, text, detail));
            return;
        }
    };
    if !group.is_empty() {
        let violations = format::dns_subdomain(group, format::Unit::Characters);
        if !violations.is_empty() {
            errors.push(Error::invalid(path, group, violations.join(",")));
        }
    }
    let problem = label_problem(version);
    if version.is_empty() {
        errors.push(Error::invalid(path, text, "version must be specified"));
    } else if !problem.is_empty() {
        errors.push(Error::invalid(path, version, problem));
    }
}

fn check_variables(errors: &mut Errors, spec: &Value, path: &Path, problems: &CompileErrors<'_>) {
    for (index, variable) in spec.items("variables").iter().enumerate() {
        let path = path.child("variables").index(index);
        let name = variable.text("name");
        let name_path = path.child("name");
        if name.trim().is_empty() {
            errors.push(Error::required(&name_path, "name is not specified"));
        } else if !is_identifier(name) {
            errors.push(Error::invalid(&name_path, name, "must be a valid CEL identifier"));
        }
        let text = variable.text("expression");
        let path = path.child("expression");
        if text.trim().is_empty() {
            errors.push(Error::required(&path, "expression is not specified"));
        } else {
            problems.check(errors, Part::Variable, index, &path, text);
        }
    }
}

fn check_validation(
    errors: &mut Errors,
    validation: &Value,
    path: &Path,
    index: usize,
    problems: &CompileErrors<'_>,
) {
    let blank = |field: &str| validation.text(field).trim().is_empty();
    let given = |field: &str| !validation.text(field).is_empty();
    let not_blank = "must be non-empty if specified";

    let text = validation.text("expression");
    let at = path.child("expression");
    if blank("expression") {
        errors.push(Error::required(&at, "expression is not specified"));
    } else {
        problems.check(errors, Part::Validation, index, &at, text);
    }

    let text = validation.text("messageExpression");
    let at = path.child("messageExpression");
    if !blank("messageExpression") {
        problems.check(errors, Part::Message, index, &at, text);
    } else if given("messageExpression") {
        errors.push(Error::invalid(&at, text, not_blank));
    }

    let text = validation.text("message");
    let at = path.child("message");
    if given("message") && blank("message") {
        errors.push(Error::invalid(&at, text, not_blank));
    } else if text.trim().contains(['\n', '\r']) {
        errors.push(Error::invalid(&at, text, "must not contain line breaks"));
    }

    checks::one_of_if_any(errors, validation, path, "reason", &REASONS);
}

fn check_annotations(
    errors: &mut Errors,
    policy: &Value,
    path: &Path,
    problems: &CompileErrors<'_>,
) {
    let list = policy.member("spec").items("auditAnnotations");
    if list.len() > ANNOTATIONS_MAX {
        // kube-apiserver prints the bad value with Go field names.
        let shown = list.iter().map(|each| {
            serde_json::json!({ "Key": each.text("key"),
                "ValueExpression": each.text("valueExpression") })
        });
        let shown: Vec<Value> = shown.collect();
        let detail =
            Detail::rule(format!("must not have more than {ANNOTATIONS_MAX} auditAnnotations"));
        errors.push(Error::invalid(path, Shown::json(&shown), detail));
    }

    let policy_name = policy.member("metadata").text("name");
    let mut seen = BTreeSet::new();
    for (index, annotation) in list.iter().enumerate() {
        let path = path.index(index);
        let key = annotation.text("key");
        if policy_name.is_empty() {
            let detail = "requires metadata.name be non-empty";
            errors.push(Error::invalid(&path.child("key"), key, detail));
        } else {
            let name = format!("{policy_name}/{key}");
            let violations = format::qualified_name(&name);
            errors.push_invalid(&path.child("key"), &name, violations);
        }

        let text = annotation.text("valueExpression");
        let at = path.child("valueExpression");
        if text.trim().is_empty() {
            errors.push(Error::required(&at, "valueExpression is not specified"));
        } else if text.trim().len() > ANNOTATION_BYTES_MAX {
            let detail = format!("must not exceed {ANNOTATION_BYTES_MAX} bytes in length");
            errors.push(Error::required(&at, detail));
        } else {
            problems.check(errors, Part::Annotation, index, &at, text);
        }

        if !seen.insert(key) {
            errors.push(Error::duplicate(&path.child("key"), key));
        }
    }
}

fn check_mutation(
    errors: &mut Errors,
    mutation: &Value,
    path: &Path,
    index: usize,
    problems: &CompileErrors<'_>,
) {
    let known = ["ApplyConfiguration", "JSONPatch"];
    let (own, other, part) = match mutation.text("patchType") {
        "JSONPatch" => ("jsonPatch", "applyConfiguration", Part::Patch),
        "ApplyConfiguration" => ("applyConfiguration", "jsonPatch", Part::Apply),
        _ => return checks::one_of(errors, mutation, path, "patchType", &known),
    };

    let patch_type = mutation.text("patchType");
    if mutation.has(own) {
        let text = mutation.member(own).text("expression").trim();
        let at = path.child(own);
        let at = at.child("expression");
        if text.is_empty() {
            errors.push(Error::required(&at, ""));
        } else {
            problems.check(errors, part, index, &at, text);
        }
    } else {
        let detail = format!("must be specified when patchType is {patch_type}");
        errors.push(Error::required(&path.child(own), detail));
    }

    if mutation.has(other) {
        let detail = format!("must not be specified when patchType is {patch_type}");
        errors.push(Error::invalid(&path.child(other), &format!("{{{other}}}"), detail));
    }
}

fn check_binding(errors: &mut Errors, spec: &Value, path: &Path) {
    if !spec.is_blank("policyName") {
        checks::subdomain(errors, &path.child("policyName"), spec.text("policyName"));
    }
    if spec.has("paramRef") {
        check_param_ref(errors, spec.member("paramRef"), &path.child("paramRef"));
    }
    check_match_resources(errors, spec.member("matchResources"), &path.child("matchResources"));
}

/// Called after the rules that are handwritten in kube-apiserver, which checks a validating binding
/// for a missing `policyName` with a validation tag, and runs tags last.
fn require_policy_name(errors: &mut Errors, spec: &Value) {
    checks::required(errors, spec, &Path::new("spec"), "policyName");
}

fn check_param_ref(errors: &mut Errors, reference: &Value, path: &Path) {
    let exclusive = "name and selector are mutually exclusive";
    let name = reference.text("name");
    let has_selector = reference.has("selector");
    if !name.is_empty() {
        let at = path.child("name");
        errors.push_invalid(&at, name, format::path_segment(name));
        if has_selector {
            errors.push(Error::forbidden(&at, exclusive));
        }
    }
    if has_selector {
        let at = path.child("selector");
        selector::validate(errors, reference.member("selector"), &at);
        if !name.is_empty() {
            errors.push(Error::forbidden(&at, exclusive));
        }
    } else if name.is_empty() {
        errors.push(Error::required(path, "one of name or selector must be specified"));
    }
    checks::one_of(errors, reference, path, "parameterNotFoundAction", &["Deny", "Allow"]);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages_of;

    fn policy(spec: &Value) -> Value {
        let mut policy = json!({ "metadata": { "name": "p" }, "spec": {
            "failurePolicy": "Fail", "reinvocationPolicy": "Never",
            "matchConstraints": { "matchPolicy": "Equivalent", "resourceRules": [
                { "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
                    "resources": ["pods"] }] } } });
        for (field, value) in spec.as_object().unwrap() {
            policy["spec"][field] = value.clone();
        }
        policy
    }

    #[test]
    fn policy_expressions_are_type_checked() {
        let object = policy(&json!({
            "variables": [{ "name": "v", "expression": "params.x" },
                { "name": "in", "expression": "" }],
            "validations": [{ "expression": "object.x" }, { "expression": "'a'" },
                { "expression": "true", "message": " ", "messageExpression": "1" }],
            "auditAnnotations": [{ "key": "k", "valueExpression": "1" }],
        }));

        let texts = messages_of(validate_policy, &object);
        let ends = [
            "undeclared reference to 'params' (in container '')\n | params.x\n | ^",
            "spec.variables[1].name: Invalid value: \"in\": must be a valid CEL identifier",
            "spec.variables[1].expression: Required value: expression is not specified",
            "spec.validations[0].expression: Invalid value: \"object.x\": must evaluate to bool but \
             got dyn",
            "must evaluate to bool but got string",
            "must evaluate to string but got int",
            "spec.validations[2].message: Invalid value: \" \": must be non-empty if specified",
            "spec.auditAnnotations[0].valueExpression: Invalid value: \"1\": must evaluate to one \
             of [string null_type] but got int",
        ];

        assert_eq!(texts.len(), ends.len(), "{texts:#?}");
        for (text, end) in texts.iter().zip(ends) {
            assert!(text.ends_with(end), "{text}");
        }
    }

    #[test]
    fn expressions_are_compiled_in_the_emulated_version() {
        let object = policy(&json!({
            "validations": [{ "expression": "unknown" }],
            "mutations": [{ "patchType": "JSONPatch", "jsonPatch": { "expression": "unknown" } }],
        }));

        for (version, expected) in [
            ("1.37", "undeclared reference to 'unknown' (in container '')\n"),
            ("1.38", "undeclared reference to 'unknown'\n"),
        ] {
            for validate in [validate_policy, validate_mutating_policy] {
                let release = features::Release::containing(version).unwrap();
                let texts = crate::common::testing::messages(|errors| {
                    errors.features = features::Features::of(release);
                    validate(errors, &object);
                });
                assert!(texts.iter().any(|text| text.contains(expected)), "{version}: {texts:?}");
            }
        }
    }

    #[test]
    fn a_mutation_must_match_its_patch_type() {
        let apply = json!({ "expression": "Object{}" });
        let object = policy(&json!({ "mutations": [{}, { "patchType": "JSONPatch" },
            { "patchType": "JSONPatch", "applyConfiguration": apply,
                "jsonPatch": { "expression": " [JSONPatch{}] " } },
            { "patchType": "ApplyConfiguration", "applyConfiguration": apply }] }));
        assert_eq!(
            messages_of(validate_mutating_policy, &object),
            [
                "spec.mutations[0].patchType: Required value",
                "spec.mutations[1].jsonPatch: Required value: must be specified when patchType is \
                 JSONPatch",
                "spec.mutations[2].applyConfiguration: Invalid value: \"{applyConfiguration}\": must \
                 not be specified when patchType is JSONPatch",
            ]
        );
    }

    #[test]
    fn param_ref_name_and_selector_are_exclusive() {
        let object = json!({ "spec": { "policyName": "p", "paramRef": { "name": "x/y",
            "selector": {} }, "matchResources": { "matchPolicy": "Exact", "resourceRules": [
            { "operations": ["DELETE"], "apiGroups": [""], "apiVersions": ["v1"],
                "resources": ["*"] }] } } });
        assert_eq!(
            messages_of(validate_mutating_binding, &object),
            [
                "spec.paramRef.name: Invalid value: \"x/y\": may not contain '/'",
                "spec.paramRef.name: Forbidden: name and selector are mutually exclusive",
                "spec.paramRef.selector: Forbidden: name and selector are mutually exclusive",
                "spec.paramRef.parameterNotFoundAction: Required value",
                "spec.matchResources.resourceRules.operations: Unsupported value: \"DELETE\": \
                 supported values: \"*\", \"CONNECT\", \"CREATE\", \"UPDATE\"",
            ]
        );
    }

    #[test]
    fn param_kind_needs_a_valid_api_version_and_kind() {
        let error_count = |api_version: &str, kind: &str| {
            let kind = json!({ "apiVersion": api_version, "kind": kind });
            let object = policy(&json!({ "paramKind": kind,
                "validations": [{ "expression": "true" }] }));
            messages_of(validate_policy, &object).len()
        };
        assert_eq!(
            [error_count("v1", "ConfigMap"), error_count("a.b/v1", "X"), error_count("", "")],
            [0, 0, 2]
        );
        assert_eq!(
            [error_count("a/b/c", "x y"), error_count("A_/B", "X"), error_count("g/", "X")],
            [2, 2, 1]
        );
    }
}
