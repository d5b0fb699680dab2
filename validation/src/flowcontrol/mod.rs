//! Validation of FlowSchemas and PriorityLevelConfigurations.
//! Upstream: `pkg/apis/flowcontrol/validation`.

mod conditions;
mod fixed_spec;
mod flow_schema;
mod go_format;
mod kind;
mod priority_level;
mod tag;
mod walk;

pub use flow_schema::validate_rules;
pub use kind::FlowControlKind;
pub use tag::ApfTag;

use crate::lifecycle::Observer;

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

/// The feature gates and the observer for one validation.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The feature gates.
    pub gates: Gates,
    /// Receives mismatches between declarative and handwritten validation.
    pub observer: &'a dyn Observer,
}

const STATUS: &str = "status";

#[cfg(test)]
mod tests;
