//! Names ending in `.static.k8s.io`, which Kubernetes reserves for admission configuration that is
//! loaded from manifest files.

use api::json::Fields;
use features::{Change, Gate};
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::kind::Warnings;

const RESERVED: &str = r#"names ending with ".static.k8s.io" are reserved for static manifest-based configurations and cannot be managed via the API"#;

fn reserved_name(object: &Value) -> Option<&str> {
    let name = object.member("metadata").text("name");
    name.ends_with(".static.k8s.io").then_some(name)
}

pub(super) fn validate(errors: &mut Errors, object: &Value) {
    if errors.features.on(Gate::ManifestBasedAdmissionControlConfig)
        && let Some(name) = reserved_name(object)
    {
        errors.push(Error::invalid(&Path::new("metadata").child("name"), name, RESERVED));
    }
}

pub(super) fn warn(object: &Value, _old: Option<&Value>, warnings: &mut Warnings) {
    if warnings.features.has(Change::StaticPolicyNames) && reserved_name(object).is_some() {
        warnings.at(&Path::new("metadata").child("name"), RESERVED);
    }
}

#[cfg(test)]
mod tests {
    use features::Features;
    use serde_json::json;

    use super::super::KINDS;
    use super::*;

    #[test]
    fn every_kind_rejects_a_new_reserved_name_and_warns_of_a_stored_one() {
        for (name, count) in [("a.static.k8s.io", 1), ("static.k8s.io", 0)] {
            let object = json!({"metadata": {"name": name}});
            for kind in KINDS {
                let mut errors = Errors::new(Features::default());
                let mut warnings = Warnings::default();
                (kind.validate_new_name)(&mut errors, &object);
                (kind.warnings)(&object, Some(&object), &mut warnings);
                assert_eq!([errors.iter().count(), warnings.list.len()], [count; 2], "{name}");
            }
        }
    }
}
