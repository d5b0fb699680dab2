//! Validation of CEL device selectors.

use std::sync::{Arc, LazyLock};

use api::json::Fields;
use expressions::cel::Dialect;
use expressions::cel::{
    CompileError, DynValues, FieldType, MapType, ObjectType, Program, Type, Variable,
};
use serde_json::Value;
use validation::field::{Detail, Error, Path};

use super::device_names;
use crate::common::Errors;

const SELECTORS_MAX: usize = 32;
const EXPRESSION_BYTES_MAX: usize = 10 * 1024;
pub(super) const COST_MAX: u64 = 1_000_000;

/// The CEL variable `device`, with a ResourceSlice's size limits for cost estimation.
static DEVICE: LazyLock<Variable> = LazyLock::new(|| {
    let map = |key, value| Type::Map(Arc::new(MapType { key: Type::Text(key), value, max: 32 }));
    let by_domain = |value| map(63, map(32, value));
    let fields = [
        ("driver", Type::Text(63)),
        ("allowMultipleAllocations", Type::Bool),
        ("attributes", by_domain(Type::Dyn(64, DynValues::Any))),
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
                let problem = problem(text, &path, errors.release());
                errors.extend(problem);
            } else {
                errors.push(Error::required(&path.child("cel"), ""));
            }
        },
    );
}

fn problem(text: &str, path: &Path, release: features::Release) -> Option<Error> {
    let program = match compile(text, path, release) {
        Ok(program) => program,
        Err(error) => return Some(*error),
    };
    if !matches!(program.result_type, Type::Bool | Type::Dyn(..)) {
        let detail =
            format!("must evaluate to bool or the unknown type, not {}", program.result_type);
        return Some(Error::invalid(path, text, detail));
    }
    cost_problem(&program, path)
}

/// Compiles a CEL expression that can use the variable `device`.
pub(super) fn compile(
    text: &str,
    path: &Path,
    release: features::Release,
) -> Result<Program, Box<Error>> {
    if text.len() > EXPRESSION_BYTES_MAX {
        return Err(Box::new(Error::too_long(path, EXPRESSION_BYTES_MAX)));
    }
    let invalid = |error: CompileError| {
        Box::new(Error::invalid(path, text, Detail::of_compile_error(text, error.to_string())))
    };
    // Check against the Kubernetes release only if the expression contains `includes`. The other
    // CEL functions became available to device selectors earlier than to other expressions.
    if text.contains("includes") {
        expressions::cel::check_release(text, release).map_err(invalid)?;
    }
    Program::compile(text, std::slice::from_ref(&DEVICE), Dialect::DeviceSelector, release)
        .map_err(invalid)
}

pub(super) fn cost_problem(program: &Program, path: &Path) -> Option<Error> {
    (program.cost_max > COST_MAX).then(|| Error::forbidden(path, "too complex, exceeds cost limit"))
}
