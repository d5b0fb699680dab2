//! Migrations of what is stored to another version.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};
use validation::format::{self, Unit};

use super::admission::dns_1035_label;

/// The rules of a migration: it says of which resource.
pub(crate) fn create(migration: &Value, errors: &mut ErrorList) {
    let resource = migration.member("spec").member("resource");
    let path = Path::new("spec").child("resource");
    let (name, name_path) = (resource.text("resource"), path.child("resource"));
    let wrong = dns_1035_label(name);
    if name.is_empty() {
        errors.push(Error::required(&name_path, "resource is required to be set"));
    } else if !wrong.is_empty() {
        errors.push(Error::invalid(&name_path, name, wrong.join(",")));
    }
    let group = resource.text("group");
    let wrong = format::dns_subdomain(group, Unit::Characters);
    if !group.is_empty() && !wrong.is_empty() {
        errors.push(Error::invalid(&path.child("group"), group, wrong.join(",")));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rules::checks::texts;

    #[test]
    fn a_migration_says_of_what() {
        let told = texts(create, &json!({"spec": {"resource": {"group": "apps"}}}));
        assert_eq!(
            told,
            ["spec.resource.resource: Required value: resource is required to be set"]
        );
        let known = json!({"spec": {"resource": {"group": "apps", "resource": "deployments"}}});
        assert!(texts(create, &known).is_empty());
    }
}
