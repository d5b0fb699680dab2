//! The admission attributes of requests whose object is not stored, such as an Eviction.

use api::meta::GroupVersionKind;
use registry::admission::{Attributes, Operation};

use super::ResourceRequest;
use super::options::sent_field_validation;
use crate::serving::request::AuthorizedRequest;

/// Returns the admission attributes `target` with the request's user and options filled in.
pub(super) fn with_user_and_options<'a>(
    request: &'a AuthorizedRequest,
    target: &Attributes<'a>,
) -> Attributes<'a> {
    Attributes {
        field_manager: Some(request.query.text("fieldManager")).filter(|name| !name.is_empty()),
        field_validation: sent_field_validation(&request.query),
        user: Some(&request.user),
        recorder: Some(&*request.record),
        ..*target
    }
}

impl ResourceRequest {
    /// The admission attributes for an object of `kind` that is sent to a subresource. The
    /// operation is `Create`.
    pub(super) fn attributes<'a>(
        &'a self,
        subresource: &'a str,
        kind: &'a GroupVersionKind,
        dry_run: bool,
    ) -> Attributes<'a> {
        let Self { server, resource, namespace, name, .. } = self;
        let target =
            Attributes::new(&server.registry, resource, Operation::Create, namespace, name);
        Attributes { subresource, kind, dry_run, ..with_user_and_options(&self.request, &target) }
    }
}
