//! Validation of a CRD's name.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};
use validation::format::{self, Unit};

/// Checks that `name` and `generateName`, where set, are `<plural>.<group>`.
pub(super) fn validate_name(definition: &Value, errors: &mut ErrorList) {
    let metadata = definition.member("metadata");
    let spec = definition.member("spec");
    let expected = format!("{}.{}", spec.member("names").text("plural"), spec.text("group"));
    for key in ["generateName", "name"] {
        let name = metadata.text(key);
        let path = Path::new("metadata").child(key);
        if name.is_empty() {
            continue;
        }
        let problems = format::dns_subdomain(name.trim_end_matches('-'), Unit::Characters);
        errors.push_invalid(&path, name, problems);
        if name != expected {
            let detail = "must be spec.names.plural+\".\"+spec.group";
            errors.push(Error::invalid(&path, name, detail));
        }
    }
}
