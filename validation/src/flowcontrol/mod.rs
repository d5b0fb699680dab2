//! Validation of FlowSchemas and PriorityLevelConfigurations.
//! Upstream: `pkg/apis/flowcontrol/validation`.

mod conditions;
mod fixed_spec;
mod flow_schema;
mod internal;
pub(crate) mod kind;
mod priority_level;
pub(crate) mod tag;
mod walk;

pub use flow_schema::validate_rules;

use std::sync::LazyLock;

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::schema::Described;
use serde_json::Value;

use crate::field::ErrorList;
use crate::lifecycle::{Observer, Silent};
use kind::FlowControlKind;

/// The feature gates that decide which rules are enforced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gates {
    /// `DeclarativeValidationBeta`: whether beta validation tags are enforced.
    pub declarative_beta: bool,
}

impl Default for Gates {
    fn default() -> Self {
        Self { declarative_beta: true }
    }
}

/// Returns the validator for the kind `name`. It uses the validation tags on the Rust type, which
/// match Kubernetes 1.37.
fn validator_for_kind(name: &str) -> &'static FlowControlKind {
    static FLOW_SCHEMA: LazyLock<FlowControlKind> = LazyLock::new(build_validator::<FlowSchema>);
    static PRIORITY_LEVEL: LazyLock<FlowControlKind> =
        LazyLock::new(build_validator::<PriorityLevelConfiguration>);
    if name == "FlowSchema" { &FLOW_SCHEMA } else { &PRIORITY_LEVEL }
}

#[expect(clippy::expect_used, reason = "both kinds are structs")]
fn build_validator<K: Described>() -> FlowControlKind {
    FlowControlKind::new(K::type_def().expect("a struct"))
}

/// The feature gates and the observer for one validation.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The feature gates.
    pub gates: Gates,
    /// Receives mismatches between declarative and handwritten validation.
    pub observer: &'a dyn Observer,
}

/// Validates a new object of `kind`, which is `FlowSchema` or `PriorityLevelConfiguration`.
#[must_use]
pub fn validate_create(kind: &str, object: &Value, gates: Gates) -> ErrorList {
    validate_create_observed(kind, object, Context { gates, observer: &Silent })
}

/// Validates an update of an object.
#[must_use]
pub fn validate_update(kind: &str, object: &Value, old: &Value, gates: Gates) -> ErrorList {
    validate_update_observed(kind, object, old, Context { gates, observer: &Silent })
}

/// Validates an update of the `status` subresource.
#[must_use]
pub fn validate_status_update(kind: &str, object: &Value, old: &Value, gates: Gates) -> ErrorList {
    validate_status_update_observed(kind, object, old, Context { gates, observer: &Silent })
}

/// Like [`validate_create`], but reports mismatches to an observer.
#[must_use]
pub fn validate_create_observed(kind: &str, object: &Value, context: Context<'_>) -> ErrorList {
    validator_for_kind(kind).create(object, context)
}

/// Like [`validate_update`], but reports mismatches to an observer.
#[must_use]
pub fn validate_update_observed(
    kind: &str,
    object: &Value,
    old: &Value,
    context: Context<'_>,
) -> ErrorList {
    validator_for_kind(kind).update(object, old, "", context)
}

/// Like [`validate_status_update`], but reports mismatches to an observer.
#[must_use]
pub fn validate_status_update_observed(
    kind: &str,
    object: &Value,
    old: &Value,
    context: Context<'_>,
) -> ErrorList {
    validator_for_kind(kind).update(object, old, STATUS, context)
}

const STATUS: &str = "status";

#[cfg(test)]
mod tests;
