//! Records the requesting user in a new CertificateSigningRequest, overwriting any values that the
//! client sent.

use api::json::Fields as _;
use api::status::Status;
use serde_json::{Value, json};

use super::ResourceHook;
use crate::write::WriteContext;

pub(super) struct CsrRequesterHook;

impl ResourceHook for CsrRequesterHook {
    fn prepare(
        &self,
        write: &WriteContext<'_>,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        let (None, Some(user)) = (old, &write.options.user) else { return Ok(()) };
        let Some(spec) = object.get_mut("spec").filter(|spec| spec.is_object()) else {
            return Ok(());
        };

        spec["username"] = json!(user.name);
        for (field, value, is_empty) in [
            ("uid", json!(user.uid), user.uid.is_empty()),
            ("groups", json!(user.groups), user.groups.is_empty()),
            ("extra", json!(user.extra), user.extra.is_empty()),
        ] {
            if is_empty {
                spec.take_member(field);
            } else {
                spec[field] = value;
            }
        }

        write.resource.type_def().put_in_order(object);
        Ok(())
    }
}
