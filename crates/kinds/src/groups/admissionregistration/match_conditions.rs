//! Validation of the CEL `matchConditions` of webhooks and admission policies.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields;
use serde_json::Value;
use validation::field::{Detail, Error, Path};
use validation::format;

use crate::common::Errors;
use crate::common::checks;

const CONDITIONS_MAX: usize = 64;

/// `problems` holds the CEL compile errors by condition index. Upstream: `validateMatchConditions`.
pub(super) fn check_conditions(
    errors: &mut Errors,
    of: &Value,
    path: &Path,
    problems: &[(usize, &str)],
) {
    check_release(errors, of, path);
    let list = of.items("matchConditions");
    let path = path.child("matchConditions");
    if list.len() > CONDITIONS_MAX {
        errors.push(Error::too_many(&path, list.len(), CONDITIONS_MAX));
    }

    let mut seen = BTreeSet::new();
    let problems: BTreeMap<_, _> = problems.iter().copied().collect();
    for (index, condition) in list.iter().enumerate() {
        let path = path.index(index);
        let text = condition.text("expression").trim();
        let at = path.child("expression");
        if text.is_empty() {
            errors.push(Error::required(&at, ""));
        } else if let Some(problem) = problems.get(&index) {
            let detail = Detail::of_compile_error(text, (*problem).to_owned());
            errors.push(Error::invalid(&at, text, detail));
        }

        if !checks::required(errors, condition, &path, "name") {
            continue;
        }
        let name = condition.text("name");
        let path = path.child("name");
        errors.push_invalid(&path, name, format::qualified_name(name));
        if !seen.insert(name) {
            errors.push(Error::duplicate(&path, name));
        }
    }
}

/// Rejects the CEL expressions of a policy or webhook that need a later Kubernetes release or a
/// disabled feature gate.
fn check_release(errors: &mut Errors, parent: &Value, path: &Path) {
    for (name, value) in parent.as_object().into_iter().flatten() {
        match (name.as_str(), value) {
            ("expression" | "messageExpression" | "valueExpression", Value::String(text)) => {
                let error = expressions::cel::check_features(text.trim(), errors.features).err();
                let detail = error.map(|error| Detail::of_compile_error(text, error.to_string()));
                errors.extend(detail.map(|it| Error::invalid(&path.child(name), text.trim(), it)));
            }
            ("applyConfiguration" | "jsonPatch", _) => {
                check_release(errors, value, &path.child(name));
            }
            (_, Value::Array(items)) => {
                for (index, item) in items.iter().enumerate() {
                    check_release(errors, item, &path.child(name).index(index));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use expressions::admission::Conditions;
    use serde_json::json;

    use super::*;

    #[test]
    fn compile_errors_are_reported_at_the_condition() {
        let webhook = json!({ "matchConditions": [
            { "name": "a", "expression": "params.x == 1" },
            { "name": "a b", "expression": "1" },
            { "name": "a", "expression": "" },
        ] });
        let mut errors = Errors::default();
        let conditions = Conditions::compile(&webhook["matchConditions"], false, errors.release());
        let problems: Vec<_> = conditions.problems().collect();
        check_conditions(&mut errors, &webhook, &Path::new("webhooks").index(0), &problems);
        let fields: Vec<String> = errors
            .iter()
            .map(|error| error.to_string().split(": ").next().unwrap_or_default().to_owned())
            .collect();
        let at = |end: &str| format!("webhooks[0].matchConditions{end}");
        let expected =
            ["[0].expression", "[1].expression", "[1].name", "[2].expression", "[2].name"];
        assert_eq!(fields, expected.map(at));
    }
}
