//! Keeps the API of earlier releases: paths of items that have moved to `expressions`, and
//! deprecated functions.

use std::collections::BTreeSet;

use features::Release;
use serde_json::Value;
use validation::field::ErrorList;

use crate::definition::{unrecognized_formats_in, validate_create_in, validate_update_in};
use crate::{Definition, DefinitionError, Version};

pub use expressions::format::label_problem;
pub use expressions::{admission, authentication};

/// [`expressions::cel`], with timestamps as `jiff::Timestamp`.
pub mod cel {
    pub use expressions::cel::compat::{Program, Value};
    pub use expressions::cel::*;
}

/// [`unrecognized_formats_in`] for the default release.
#[must_use]
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `custom::definition::unrecognized_formats_in`"
)]
pub fn unrecognized_formats(definition: &Value) -> BTreeSet<&str> {
    unrecognized_formats_in(definition, Release::default())
}

/// [`validate_create_in`] for the default release.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `custom::definition::validate_create_in`"
)]
pub fn validate_create(definition: &Value, errors: &mut ErrorList) {
    validate_create_in(errors, definition, Release::default());
}

/// [`validate_update_in`] for the default release.
#[deprecated(
    since = "0.1.5",
    note = "assumes Kubernetes 1.37; use `custom::definition::validate_update_in`"
)]
pub fn validate_update(definition: &Value, old: &Value, errors: &mut ErrorList) {
    validate_update_in(errors, definition, old, Release::default());
}

impl Definition {
    /// Parses a defaulted CRD, including the versions that are not served, and compiles its CEL
    /// rules.
    ///
    /// # Errors
    ///
    /// If it has no spec, or a schema or rule does not compile. [`validate_create`] rejects such a
    /// CRD.
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `custom::Definition::parse_valid_in` after `validate_create_in`, which checks the CEL rules"
    )]
    pub fn parse(definition: &Value) -> Result<Self, DefinitionError> {
        let definition = Self::parse_valid_in(definition, Release::default())?;
        for Version { name, schema, .. } in &definition.versions {
            let failed = |source| DefinitionError::Schema { version: name.clone(), source };
            schema.compile_rules().map_err(failed)?;
        }
        Ok(definition)
    }

    /// [`Self::parse_valid_in`] for the default release.
    #[deprecated(
        since = "0.1.5",
        note = "assumes Kubernetes 1.37; use `custom::Definition::parse_valid_in`"
    )]
    pub fn parse_valid(definition: &Value) -> Result<Self, DefinitionError> {
        Self::parse_valid_in(definition, Release::default())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::cel::{EvalError, Program, Type, Value, Variable};

    fn compile(text: &str) -> Program {
        let when = Variable { name: "when".to_owned(), value_type: Type::Timestamp };
        Program::compile(text, &[when]).unwrap()
    }

    #[test]
    fn timestamps_convert_to_and_from_jiff() {
        let program = compile("[when + duration('1h'), timestamp('1970-01-01T03:00:00+02:00')]");
        let (result, _) = program.evaluate(vec![Value::Timestamp(jiff::Timestamp::UNIX_EPOCH)], 99);
        let Ok(Value::List(items)) = result else { panic!("{result:?}") };
        let items: Vec<Value<'_>> = Arc::unwrap_or_clone(items);
        let hour = jiff::Timestamp::from_second(3600).unwrap();
        assert!(
            matches!(items[..], [Value::Timestamp(a), Value::Timestamp(b)] if [a, b] == [hour; 2]),
            "{items:?}"
        );
    }

    #[test]
    fn a_result_beyond_jiffs_range_is_an_error() {
        let program = compile("timestamp('9999-12-31T23:59:59Z')");
        let (result, _) = program.evaluate(Vec::new(), 99);
        assert_eq!(result.unwrap_err(), EvalError::Other("timestamp overflow".to_owned()));
    }
}
