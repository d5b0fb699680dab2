//! Only namespaces with a label may ask for admin access to devices.

use api::json::Fields;
use api::status::Status;
use serde_json::Value;
use validation::field::{Error, Path};

use super::Hook;
use crate::errors;
use crate::write::WriteContext;

pub(super) const PLURALS: [&str; 2] = ["resourceclaims", "resourceclaimtemplates"];
const LABEL: &str = "resource.kubernetes.io/admin-access";

pub(super) struct AdminAccess;

impl Hook for AdminAccess {
    fn validate(
        &self,
        write: &WriteContext<'_>,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let spec = object.member("spec");
        let spec = if spec.has("spec") { spec.member("spec") } else { spec };
        let mut requests = spec.member("devices").items("requests").iter();
        // The spec is immutable, so only a create can ask.
        let asking = requests.position(|each| each.member("exactly").flag("adminAccess"));
        let Some(index) = asking.filter(|_| old.is_none()) else { return Ok(()) };
        let namespace = write.registry.served().stores.peek("", "namespaces", "", write.namespace);
        if namespace.is_some_and(|found| {
            serde_json::json!(found.object.metadata.labels).text(LABEL) == "true"
        }) {
            return Ok(());
        }
        let path =
            Path::new("spec").child("devices").child("requests").index(index).child("adminAccess");
        let detail = format!(
            "admin access to devices requires the `{LABEL}: true` label on the containing namespace"
        );
        let error = Error::forbidden(&path, detail);
        errors::invalid(
            write.resource,
            object.member("metadata").text("name"),
            &[error].into_iter().collect(),
        )
    }
}
