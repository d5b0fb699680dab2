//! The line of the field that an error is about.

use super::report::Problem;
use codec::yaml::Outline;

/// The error's 0-based line in its document. `items` are the object's indexes in enclosing Lists.
pub(in crate::subcommands) fn of(problem: &Problem, document: &Outline, items: &[usize]) -> usize {
    let object = items.iter().fold(document, |list, index| list.list_item(*index).unwrap_or(list));
    let field = match problem.hidden_path.as_ref().unwrap_or(&problem.field).as_str() {
        "" => object.nearest(quoted_field(&problem.message)),
        // Errors of `oneOf` and the like: `Invalid value: "": "spec.a" must validate ...`
        "<nil>" => object.nearest(problem.message.split('"').nth(3).unwrap_or_default()),
        // If all versions of a CRD share a schema, errors name it by the internal type's path.
        path => match path.strip_prefix("spec.validation.openAPIV3Schema") {
            Some(rest) => object.nearest(&format!("spec.versions[0].schema.openAPIV3Schema{rest}")),
            None => object.nearest(path),
        },
    };
    field.line
}

/// The path in `unknown field "a.b"` or `duplicate field "a.b"`; empty for any other message.
fn quoted_field(message: &str) -> &str {
    let (_, quoted) = message.split_once(" field \"").unwrap_or_default();
    quoted.rsplit_once('"').map_or(quoted, |(path, _)| path)
}
