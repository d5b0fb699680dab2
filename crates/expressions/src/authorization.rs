//! CEL in an `AuthorizationConfiguration`: the match conditions of a webhook.

use std::sync::LazyLock;

use features::{Features, Gate};
use serde_json::Value as Json;

use crate::cel::Value;
use crate::cel::{Dialect, EvalError, Program, Type, Variable};
use crate::declared::{list, map, object, text};
use crate::own_limit::marked_if;

const COST_MAX: u64 = 1_000_000;

static REQUEST: LazyLock<Type> = LazyLock::new(|| request_type(true));

fn request_type(has_selectors: bool) -> Type {
    let texts = |names: &'static [&'static str]| names.iter().map(|name| (*name, text()));
    let resource =
        texts(&["namespace", "verb", "group", "version", "resource", "subresource", "name"]);

    let values = ("values", list(text()));
    let requirement =
        object("kubernetes.SelectorRequirement", texts(&["key", "operator"]).chain([values]));
    let selector =
        |name| object(name, [("rawSelector", text()), ("requirements", list(requirement.clone()))]);
    let selectors = [
        ("fieldSelector", selector("kubernetes.FieldSelectorAttributes")),
        ("labelSelector", selector("kubernetes.LabelSelectorAttributes")),
    ];
    let resource = resource.chain(selectors.into_iter().filter(|_| has_selectors));

    let fields = [
        ("resourceAttributes", object("kubernetes.ResourceAttributes", resource)),
        (
            "nonResourceAttributes",
            object("kubernetes.NonResourceAttributes", texts(&["path", "verb"])),
        ),
        ("groups", list(text())),
        ("extra", map(list(text()))),
    ];
    object("kubernetes.SubjectAccessReviewSpec", texts(&["user", "uid"]).chain(fields))
}

/// A condition on `request`, the spec of a SubjectAccessReview.
#[derive(Debug)]
pub struct MatchCondition {
    text: String,
    program: Program,
}

impl MatchCondition {
    /// Compiles an expression.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message for the compile error.
    pub fn compile(text: &str, features: Features) -> Result<Self, String> {
        // Without the feature gate no request has selectors. They are then not declared, because a
        // condition that tests them would always skip its webhook.
        let value_type = request_type(features.on(Gate::AuthorizeWithSelectors));
        let variable = Variable { name: "request".to_owned(), value_type };
        let program = Program::compile(text, &[variable], Dialect::Plain, features.release())
            .map_err(|error| error.to_string())?;
        if !matches!(program.result_type, Type::Bool) {
            return Err(format!("must evaluate to bool but got {}", program.result_type));
        }
        Ok(Self { text: text.to_owned(), program })
    }

    /// Whether the condition is true for a SubjectAccessReview spec. Empty strings must be present
    /// in `spec`, not omitted.
    ///
    /// # Errors
    ///
    /// Evaluation fails.
    pub fn holds(&self, spec: &Json) -> Result<bool, String> {
        let failed = |why: &dyn std::fmt::Display| {
            format!("cel evaluation error: expression '{}' resulted in error: {why}", self.text)
        };
        let request = Value::of_json(spec, &REQUEST).map_err(|error| failed(&error))?;
        let (value, spent) = self.program.measure(vec![request], None, COST_MAX);
        // kube-apiserver has the same limit on the CEL cost. The error is specific to this server
        // only if the evaluation was stopped below that cost.
        let is_own = matches!(value, Err(EvalError::TooCostly)) && spent.cost <= COST_MAX;
        let value = value.map_err(|error| marked_if(is_own, failed(&error)))?;
        Ok(matches!(value, Value::Bool(true)))
    }
}

#[cfg(test)]
mod tests {
    use features::Release;

    use super::*;

    #[test]
    fn a_condition_is_evaluated_as_in_its_release() {
        let spec = serde_json::json!({ "user": "https://a:1:2/" });
        for (name, expected) in [("1.34", true), ("1.37", false)] {
            let release = Release::containing(name).unwrap();
            let condition =
                MatchCondition::compile("isURL(request.user)", Features::of(release)).unwrap();
            assert_eq!(condition.holds(&spec), Ok(expected), "{name}");
        }
    }

    #[test]
    fn only_errors_from_own_limits_are_marked() {
        let condition =
            MatchCondition::compile("''.matches(request.user)", Features::default()).unwrap();
        for (user, is_own) in [("a".repeat(200_000), true), ("(".to_owned(), false)] {
            let why = condition.holds(&serde_json::json!({ "user": user })).unwrap_err();
            assert_eq!(crate::own_limit::is_own_limit(&why), is_own, "{why}");
        }
    }
}
