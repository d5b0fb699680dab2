//! The request attributes that admission plugins receive.

use std::sync::Arc;

use api::loggable::HIDDEN;
use api::meta::GroupVersionKind;
use api::status::Status;
use auth::User;
use serde_json::Value;

use crate::Registry;
use crate::objects::metadata;
use crate::options::DeleteOptions;
use crate::resources::Resource;

/// The operation that admission sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// An object is created, or posted to a subresource.
    Create,
    /// An object is updated or patched.
    Update,
    /// An object is deleted.
    Delete,
    /// A client connects through a subresource such as `exec`.
    Connect,
}

impl Operation {
    /// The name used in admission rules and AdmissionReviews.
    pub fn name(self) -> &'static str {
        match self {
            Self::Create => "CREATE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Connect => "CONNECT",
        }
    }
}

/// Collects the warnings and audit annotations of a request.
pub trait Recorder: std::fmt::Debug + Send + Sync {
    /// Adds a warning to the response.
    fn warn(&self, text: String);
    /// Like [`Self::warn`], and gives the log `loggable` in place of `text`, which may quote values.
    fn warn_and_log_as(&self, text: String, _loggable: &str) {
        self.warn(text);
    }
    /// Adds an annotation to the audit events.
    fn annotate(&self, key: String, value: String);
    /// Called with `true` before a write reserves quota or addresses, and with `false` once the
    /// reservations are committed or cancelled. The write must not be dropped in between: that
    /// would leak quota, or let a node port be allocated twice. The calls come in pairs, which may
    /// nest.
    fn set_committing(&self, _is_committing: bool) {}
    /// Whether the request is a PATCH. Additional permission checks use this to choose between the
    /// verbs `patch` and `update`.
    fn is_patch(&self) -> bool {
        false
    }
    /// Whether the request is the server's own call to a webhook, through a `proxy` subresource.
    fn is_forwarded_webhook_call(&self) -> bool {
        false
    }
}

/// A request as admission plugins see it. The new object is passed separately.
#[derive(Clone, Copy)]
pub struct Attributes<'a> {
    /// Gives access to other objects.
    pub registry: &'a Registry,
    /// The resource, in the version of the request.
    pub resource: &'a Arc<Resource>,
    /// Empty for the main resource.
    pub subresource: &'a str,
    /// The kind of the object in the request. For a subresource such as `scale`, it differs from
    /// the resource's own kind.
    pub kind: &'a GroupVersionKind,
    /// The operation.
    pub operation: Operation,
    /// Empty for cluster-scoped resources.
    pub namespace: &'a str,
    /// The object's name. With `generateName`, it is empty until the name has been generated.
    pub name: &'a str,
    /// The stored object, in updates and in deletions after [`super::Phase::Restrict`].
    pub old: Option<&'a Value>,
    /// The requesting user; `None` when the server writes on its own behalf, rather than as a
    /// simulated controller.
    pub user: Option<&'a User>,
    /// Collects warnings and audit annotations; `None` for most of the server's own writes.
    pub recorder: Option<&'a dyn Recorder>,
    /// Whether the request is a dry run, which stores nothing.
    pub dry_run: bool,
    /// The `fieldManager` option, if the client sent one.
    pub field_manager: Option<&'a str>,
    /// The `fieldValidation` option, if the client sent one.
    pub field_validation: Option<&'a str>,
    /// The options of a deletion.
    pub delete_options: Option<&'a DeleteOptions>,
    /// Whether the write is part of a subresource request that has already passed admission.
    pub is_admitted: bool,
}

impl<'a> Attributes<'a> {
    /// Builds the attributes of a request that the server itself makes: no user and no subresource.
    #[must_use]
    pub fn new(
        registry: &'a Registry,
        resource: &'a Arc<Resource>,
        operation: Operation,
        namespace: &'a str,
        name: &'a str,
    ) -> Self {
        Self {
            registry,
            resource,
            subresource: "",
            kind: &resource.kind,
            operation,
            namespace,
            name,
            old: None,
            user: None,
            recorder: None,
            dry_run: false,
            field_manager: None,
            field_validation: None,
            delete_options: None,
            is_admitted: false,
        }
    }

    /// The group and kind of the resource.
    #[must_use]
    pub fn group_kind(&self) -> (&'a str, &'a str) {
        (&self.resource.kind.group, &self.resource.kind.kind)
    }

    /// Sets `self.name` back to the name that the client sent, because a webhook that renames a new
    /// object must not change the request's name. If the client used `generateName`, the generated
    /// name is kept. The exception is a Namespace: there the name is cleared, so that the generated
    /// name does not become the request's namespace.
    pub(crate) fn restore_request_name(&mut self, sent_name: &'a str) {
        if !sent_name.is_empty() || self.group_kind() == ("", "Namespace") {
            self.name = sent_name;
        }
    }

    /// Whether the object is a Node with `spec.configSource`. The strategy drops that field, so
    /// NodeRestriction has to run earlier than usual to see it.
    pub(crate) fn needs_early_node_restriction(&self, object: &Value) -> bool {
        self.group_kind() == ("", "Node") && !object["spec"]["configSource"].is_null()
    }

    /// Whether the request is a create or an update whose object has the resource's own kind. This
    /// is false for a Scale or a Binding, for example.
    #[must_use]
    pub fn writes_object(&self) -> bool {
        matches!(self.operation, Operation::Create | Operation::Update)
            && *self.kind == self.resource.kind
    }

    /// Builds the 403 Forbidden that a built-in plugin returns to reject the request. `why` may be
    /// logged, unless it quotes a value that a pod has in place of a name.
    #[must_use]
    pub fn forbidden(&self, object: &Value, why: &str) -> Status {
        let names =
            [self.name, metadata::text(object, "name"), metadata::text(object, "generateName")];
        let name = names.into_iter().find(|name| !name.is_empty()).unwrap_or("Unknown");
        let status = Status::denied_by_server(self.resource.group_resource(), name, why);
        match kinds::admission::quoted_value_in_reference(object, why) {
            Some(field) => status.with_loggable_cause(format!("{field}: {HIDDEN} is not a name")),
            None => status,
        }
    }
}
