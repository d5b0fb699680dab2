//! Server-side apply.

use api::status::Status;
use patch::managed::ApplyError;
use serde_json::Value;
use validation::field::{Error, ErrorList, Shown};

use super::empty::respell_zero_deletion_times;
use super::update::desired_state;
use super::{UpdatedObject, WriteContext};
use crate::errors;
use crate::objects::metadata;

impl WriteContext<'_> {
    /// Merges an applied configuration into the live object.
    pub fn applied(
        &self,
        live: Option<&Value>,
        applied: &Value,
        force: bool,
    ) -> Result<UpdatedObject, Status> {
        let applying = self.with_endpoint(|endpoint, writer| {
            patch::managed::apply(endpoint, live, applied, writer, force)
        });
        let mut object = match applying {
            (Ok(_) | Err(ApplyError::Conflict(_)), Some(why)) => return Err(Status::other(why)),
            (result, _) => result.map_err(errors::apply)?,
        };
        if self.resource.is_typed() {
            let changed = live.filter(|live| !self.keeps_raw_texts(&object, live));
            respell_zero_deletion_times(&mut object);
            (object, _) = self.decode(object).map_err(Status::other)?;
            if let Some(live) = changed.filter(|live| self.keeps_raw_texts(&object, live)) {
                self.check_reencoding(live)?;
            }
        } else {
            self.replace_malformed_times(&mut object, live)?;
            // Metadata is typed even in a custom resource.
            let only = Value::from_iter([("metadata", object["metadata"].take())]);
            let mut decoded = self.resource.decode_in_place(only).map_err(Status::other)?;
            object["metadata"] = decoded.value["metadata"].take();
            self.resource.strategy.prune_applied(&mut object);
            // Skip defaults in a no-op: those of only this version are never stored, and would look
            // like a change each time.
            if live.is_none_or(|live| desired_state(live, false) != desired_state(&object, false)) {
                self.resource.strategy.fill_defaults(&mut object);
            }
        }
        // The resourceVersion is a precondition only if the body sets one. Otherwise use the live
        // object's, which always matches.
        let named = |object: &Value| Some(metadata::text(object, "resourceVersion").to_owned());
        let version = named(applied).filter(|version| !version.is_empty());
        let version = version.or_else(|| live.and_then(named));
        metadata::set(&mut object, "resourceVersion", version.map_or(Value::Null, Value::from));
        Ok(UpdatedObject { object, applied: true, uid: None })
    }

    /// A malformed time in a custom resource's metadata is an error only if the write would keep it.
    fn replace_malformed_times(
        &self,
        object: &mut Value,
        live: Option<&Value>,
    ) -> Result<(), Status> {
        for field in ["creationTimestamp", "deletionTimestamp"] {
            let Some(time) = object["metadata"].get(field) else { continue };
            let only = serde_json::json!({ "metadata": { field: time } });
            let Err(why) = self.resource.decode_in_place(only) else { continue };
            let stored = live.map(|live| live["metadata"][field].clone());
            if stored == Some(Value::Null) && self.subresource.is_none() {
                let error = Error::invalid(&"metadata", Shown::json(&object["metadata"]), why);
                return errors::invalid(self.resource, self.name, &ErrorList::from_iter([error]));
            }
            metadata::set(object, field, stored.unwrap_or_default());
        }
        Ok(())
    }
}
