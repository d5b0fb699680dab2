//! Validation of CEL device selectors.

use std::sync::{Arc, LazyLock};

use api::json::Fields;
use expressions::cel::{FieldType, MapType, ObjectType, Program, Type, Variable};
use serde_json::Value;
use validation::field::{Error, Path};

use super::device_names;
use crate::common::Errors;

const SELECTORS_MAX: usize = 32;
const EXPRESSION_BYTES_MAX: usize = 10 * 1024;
const COST_MAX: u64 = 1_000_000;

/// The CEL variable `device`, with a ResourceSlice's size limits for cost estimation.
static DEVICE: LazyLock<Variable> = LazyLock::new(|| {
    let map = |key, value| Type::Map(Arc::new(MapType { key: Type::Text(key), value, max: 32 }));
    let by_domain = |value| map(63, map(32, value));
    let fields = [
        ("driver", Type::Text(63)),
        ("allowMultipleAllocations", Type::Bool),
        ("attributes", by_domain(Type::Dyn(64))),
        ("capacity", by_domain(Type::Opaque("kubernetes.Quantity"))),
    ];
    let fields = fields.map(|(name, value_type)| {
        (name.to_owned(), FieldType { json_name: name.to_owned(), value_type })
    });
    let device = ObjectType { name: "kubernetes.DRADevice".into(), fields: fields.into() };
    Variable { name: "device".to_owned(), value_type: Type::Object(Arc::new(device)) }
});

/// Validates the `selectors` of a device request or DeviceClass.
pub(super) fn validate(errors: &mut Errors, parent: &Value, path: &Path) {
    device_names::each(
        errors,
        parent,
        path,
        ("selectors", SELECTORS_MAX),
        |errors, selector, path| {
            if selector.has("cel") {
                let path = path.child("cel").child("expression");
                let text = selector.member("cel").text("expression");
                let problem = problem(text, &path, errors.features.release());
                errors.extend(problem);
            } else {
                errors.push(Error::required(&path.child("cel"), ""));
            }
        },
    );
}

fn problem(text: &str, path: &Path, release: features::Release) -> Option<Error> {
    if text.len() > EXPRESSION_BYTES_MAX {
        return Some(Error::too_long(path, EXPRESSION_BYTES_MAX));
    }
    // Selectors may use `cel.bind`, which our compiler lacks, so those are accepted unchecked.
    if text.contains("cel.bind(") {
        return None;
    }
    // Selectors got other functions earlier than the remaining expressions did.
    if text.contains("includes")
        && let Err(error) = expressions::cel::check_release(text, release)
    {
        return Some(Error::invalid(path, text, error.to_string()));
    }
    let program = match Program::compile(text, std::slice::from_ref(&DEVICE)) {
        Ok(program) => program,
        Err(error) => return Some(Error::invalid(path, text, error.to_string())),
    };
    if !matches!(program.result_type, Type::Bool | Type::Dyn(_)) {
        let detail =
            format!("must evaluate to bool or the unknown type, not {}", program.result_type);
        return Some(Error::invalid(path, text, detail));
    }
    (program.cost_max > COST_MAX).then(|| Error::forbidden(path, "too complex, exceeds cost limit"))
}
