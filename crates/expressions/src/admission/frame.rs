//! The parts that validating and mutating admission policies share.

use features::Release;
use serde_json::Value as Json;

use super::variables::Variables;
use super::{Conditions, Part};

/// The compiled `matchConditions`, `variables` and `failurePolicy` of a policy.
#[derive(Debug)]
pub(super) struct PolicyFrame {
    /// Whether `failurePolicy` is `Fail`.
    pub(super) fails: bool,
    pub(super) conditions: Conditions,
    pub(super) variables: Variables,
}

impl PolicyFrame {
    pub(super) fn compile(spec: &Json, release: Release) -> Self {
        let has_params = spec["paramKind"].is_object();
        Self {
            fails: spec["failurePolicy"] != "Ignore",
            conditions: Conditions::compile(&spec["matchConditions"], has_params, release),
            variables: Variables::compile(spec, release),
        }
    }

    /// The compile errors, each with its list and index.
    pub(super) fn problems(&self) -> Vec<(Part, usize, &str)> {
        let conditions =
            self.conditions.problems().map(|(index, why)| (Part::Condition, index, why));
        let variables = self.variables.problems().map(|(index, why)| (Part::Variable, index, why));
        conditions.chain(variables).collect()
    }
}
