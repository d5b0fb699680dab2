//! The inputs of a request's CEL expressions.

use std::borrow::Cow;

use api::status::Status;
use expressions::admission::{ResourceAccess, Subject};
use serde_json::Value;

use super::request::{Objects, Request};
use super::sender::Sender;
use super::webhook::VersionedObjects;
use registry::objects::metadata;
use registry::resources::Resource;

/// A request and its objects, converted to the matched version.
pub(super) struct CelInputs<'r> {
    sender: &'r Sender<'r>,
    request_resource: ResourceAccess,
    object: Option<Value>,
    old: Option<Value>,
    described: Value,
    namespace: Option<Value>,
}

impl<'r> CelInputs<'r> {
    pub(super) async fn of(
        request: &'r Request<'r>,
        resource: &Resource,
        objects: Objects<'_>,
    ) -> Result<Self, Status> {
        let versioned = VersionedObjects::new(request, resource, objects).await?;
        Ok(Self {
            sender: &request.sender,
            request_resource: request.request_resource(),
            object: versioned.object.map(Cow::into_owned),
            old: versioned.old.map(Cow::into_owned),
            described: request_variable(request, resource),
            namespace: request.namespace_object(objects).map(namespace_variable),
        })
    }

    /// Binds the inputs to CEL variables.
    pub(super) fn subject(&self) -> Result<Subject<'_>, String> {
        let Self { object, old, described, namespace, .. } = self;
        let subject = Subject::new(object.as_ref(), old.as_ref(), described, namespace.as_ref());
        let subject = subject.map_err(|error| error.to_string())?;
        Ok(subject.with_authority(self.sender, self.request_resource.clone()))
    }
}

/// The variable `request`. As in kube-apiserver, it has the keys of the uid and the objects, but
/// not their values.
fn request_variable(request: &Request<'_>, resource: &Resource) -> Value {
    let mut described = Value::Object(request.described(resource));
    described["uid"] = "".into();
    described["object"] = Value::Null;
    described["oldObject"] = Value::Null;
    described
}

/// The variable `namespaceObject`, without the fields that kube-apiserver leaves out.
fn namespace_variable(mut namespace: Value) -> Value {
    if let Value::Object(fields) = &mut namespace {
        fields.retain(|name, _| name != "apiVersion" && name != "kind");
    }
    for name in ["managedFields", "ownerReferences", "selfLink"] {
        metadata::set(&mut namespace, name, Value::Null);
    }
    namespace
}
