//! The line of the field that an error is about.

use super::report::Problem;
use codec::yaml::Outline;

/// The error's 0-based line in its document. `items` are the object's indexes in enclosing Lists.
pub(in crate::subcommands) fn of(problem: &Problem, document: &Outline, items: &[usize]) -> usize {
    let object = items.iter().fold(document, |list, index| list.list_item(*index).unwrap_or(list));
    let field = match problem.hidden_path.as_ref().unwrap_or(&problem.field).as_str() {
        "" => in_message(&problem.message, object).unwrap_or(object),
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

/// Finds the field of a decoding error, which names it only in the message.
fn in_message<'o>(message: &str, object: &'o Outline) -> Option<&'o Outline> {
    if let Some((_, quoted)) = message.split_once(" field \"") {
        return Some(object.nearest(quoted.rsplit_once('"').map_or(quoted, |(path, _)| path)));
    }
    let (found, location) =
        message.strip_prefix("json: cannot unmarshal ")?.split_once(" into Go struct field ")?;
    let (owner, path) = location.split(' ').next()?.split_once('.')?;
    let mut names: Vec<_> = path.split('.').collect();
    // The metadata of a custom resource is decoded separately.
    if owner == "ObjectMeta" && !names.contains(&"metadata") {
        names.insert(0, "metadata");
    }
    object.of_type(&names, found.split(' ').next()?)
}
