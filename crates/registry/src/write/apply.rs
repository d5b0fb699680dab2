//! Server-side apply.

use api::decode::Tree;
use api::status::Status;
use serde_json::Value;

use super::update::desired_state;
use super::{UpdatedObject, WriteContext};
use crate::errors;
use crate::objects::metadata;

impl WriteContext<'_> {
    /// What an apply makes of the live object.
    pub fn applied(
        &self,
        live: Option<&Value>,
        applied: &Value,
        force: bool,
    ) -> Result<UpdatedObject, Status> {
        let mut object = self
            .with_endpoint(|endpoint, writer| {
                patch::managed::apply(endpoint, live, applied, writer, force)
            })
            .map_err(errors::apply)?;
        if self.resource.is_typed() {
            (object, _) = self.decode(object).map_err(Status::other)?;
        } else {
            // Metadata has a type, whatever the rest has.
            let only = serde_json::json!({ "metadata": object["metadata"].take() });
            let mut decoded = self.resource.decode(Tree::from(only)).map_err(Status::other)?;
            object["metadata"] = decoded.value["metadata"].take();
            // Defaults that only this version has are never stored, and would be new each time.
            if live.is_none_or(|live| desired_state(live, false) != desired_state(&object, false)) {
                self.resource.strategy.fill_defaults(&mut object);
            }
        }
        // The stored version is a condition only if the body names one: that of the object as it
        // was found always holds.
        let named = |object: &Value| Some(metadata::text(object, "resourceVersion").to_owned());
        let version = named(applied).filter(|version| !version.is_empty());
        let version = version.or_else(|| live.and_then(named));
        metadata::set(&mut object, "resourceVersion", version.map_or(Value::Null, Value::from));
        Ok(UpdatedObject { object, applied: true, uid: None })
    }
}
