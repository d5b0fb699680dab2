//! What policies have in common, whether they refuse requests or change objects.

use serde_json::Value as Json;

use super::variables::Variables;
use super::{Conditions, Part};

/// What a `spec` has around its validations or mutations, compiled.
#[derive(Debug)]
pub(super) struct Frame {
    /// Whether what cannot be evaluated is refused.
    pub(super) fails: bool,
    pub(super) conditions: Conditions,
    pub(super) variables: Variables,
}

impl Frame {
    pub(super) fn compile(spec: &Json) -> Self {
        let has_params = spec["paramKind"].is_object();
        Self {
            fails: spec["failurePolicy"] != "Ignore",
            conditions: Conditions::compile(&spec["matchConditions"], has_params),
            variables: Variables::compile(spec),
        }
    }

    /// What does not compile: in which list, at which index, and why.
    pub(super) fn problems(&self) -> Vec<(Part, usize, &str)> {
        let conditions =
            self.conditions.problems().map(|(index, why)| (Part::Condition, index, why));
        let variables = self.variables.problems().map(|(index, why)| (Part::Variable, index, why));
        conditions.chain(variables).collect()
    }
}
