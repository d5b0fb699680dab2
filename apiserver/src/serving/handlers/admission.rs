//! Admission of requests for subresources that take an object of another kind, such as a Scale.

use api::meta::GroupVersionKind;
use api::status::Status;
use registry::admission::{Attributes, Operation};
use registry::objects::metadata;
use serde_json::Value;

use super::Call;
use super::options::sent_field_validation;

/// A request for such a subresource.
pub(super) struct SubresourceRequest<'a> {
    pub(super) operation: Operation,
    pub(super) subresource: &'a str,
    pub(super) kind: &'a GroupVersionKind,
    pub(super) object: &'a Value,
    pub(super) old: Option<&'a Value>,
}

impl<'a> SubresourceRequest<'a> {
    pub(super) fn create(
        subresource: &'a str,
        kind: &'a GroupVersionKind,
        object: &'a Value,
    ) -> Self {
        Self { operation: Operation::Create, subresource, kind, object, old: None }
    }
}

impl Call<'_> {
    pub(super) fn attributes<'a>(&'a self, request: &SubresourceRequest<'a>) -> Attributes<'a> {
        let SubresourceRequest { operation, subresource, kind, old, .. } = *request;
        Attributes {
            subresource,
            kind,
            old,
            field_manager: Some(self.request.query.text("fieldManager"))
                .filter(|name| !name.is_empty()),
            field_validation: sent_field_validation(&self.request.query),
            user: Some(&self.request.user),
            recorder: Some(&*self.request.record),
            ..Attributes::new(
                &self.server.registry,
                &self.resource,
                operation,
                &self.namespace,
                &self.name,
            )
        }
    }

    /// Runs the plugins that reject a request before its object is validated.
    pub(super) async fn restrict(&self, request: &SubresourceRequest<'_>) -> Result<(), Status> {
        self.server
            .registry
            .admission
            .restrict_async(&self.attributes(request), request.object)
            .await
    }

    /// Runs the mutating and validating plugins. Returns the object if they changed it.
    pub(super) async fn admit(
        &self,
        request: &SubresourceRequest<'_>,
        dry_run: bool,
    ) -> Result<Option<Value>, Status> {
        let attributes = Attributes { dry_run, ..self.attributes(request) };
        let mut object = request.object.clone();
        // A client must not hide the namespace from a webhook by naming it only in the path.
        if request.operation == Operation::Create {
            metadata::set(&mut object, "namespace", self.namespace.as_str().into());
        }
        Box::pin(self.server.registry.admission.admit_unstored(&attributes, &object)).await
    }
}
