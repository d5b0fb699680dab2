//! Policy parameters: the objects that a binding's `paramRef` selects.

use std::sync::Arc;

use api::selector::Selector;
use serde_json::Value;

use super::super::request::Request;
use registry::objects::{ObjectStore, metadata};
use registry::resources::Resource;

/// The kind of a policy's parameters.
#[derive(Debug)]
pub(in crate::dynamic) struct ParamKind {
    api_version: String,
    kind: String,
}

/// A binding's `paramRef`.
#[derive(Debug)]
pub(in crate::dynamic) struct ParamRef {
    /// Empty means the request's namespace.
    namespace: String,
    selection: Selection,
    /// Whether `parameterNotFoundAction` is `Allow`.
    allows_none: bool,
}

#[derive(Debug)]
enum Selection {
    Named(String),
    Selected(Selector),
}

/// Parameters of a binding.
pub(in crate::dynamic) enum Params {
    /// The binding has no `paramRef`.
    Unbound,
    /// The policy is evaluated once for each.
    Found(Vec<Value>),
}

/// A failed parameter lookup, with kube-apiserver's messages.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(in crate::dynamic) enum ParamError {
    /// The `paramKind` is not served.
    #[error("failed to find resource referenced by paramKind: '{api_version}, Kind={kind}'")]
    UnknownKind {
        /// Group and version.
        api_version: String,
        /// The kind.
        kind: String,
    },
    /// `paramRef.namespace` is set for a cluster-scoped kind.
    #[error("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")]
    Namespaced,
    /// `paramRef.namespace` is empty, and the request is cluster-scoped.
    #[error(
        "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"
    )]
    NoNamespace,
    /// No parameters match, and `parameterNotFoundAction` is `Deny`.
    #[error("no params found for policy binding with `Deny` parameterNotFoundAction")]
    NotFound,
}

impl ParamError {
    /// Whether the policy is at fault, not the binding.
    pub(in crate::dynamic) fn is_policy_error(&self) -> bool {
        matches!(self, Self::UnknownKind { .. })
    }
}

impl ParamRef {
    pub(in crate::dynamic) fn of(reference: &Value) -> Option<Self> {
        let text = |field: &str| reference[field].as_str().unwrap_or_default().to_owned();
        let selection = match reference["selector"].is_object() {
            true => Selection::Selected(Selector::from_json(&reference["selector"])),
            false => Selection::Named(text("name")),
        };
        reference.is_object().then(|| Self {
            namespace: text("namespace"),
            selection,
            allows_none: reference["parameterNotFoundAction"] == "Allow",
        })
    }
}

impl ParamKind {
    pub(in crate::dynamic) fn of(kind: &Value) -> Option<Self> {
        let text = |field: &str| kind[field].as_str().unwrap_or_default().to_owned();
        kind.is_object().then(|| Self { api_version: text("apiVersion"), kind: text("kind") })
    }

    /// The served resource of this kind.
    ///
    /// # Errors
    ///
    /// [`ParamError::UnknownKind`]
    pub(in crate::dynamic) fn resource(
        &self,
        request: &Request<'_>,
    ) -> Result<Arc<Resource>, ParamError> {
        self.find(request).map(|(resource, _)| resource)
    }

    /// The parameters for a request.
    pub(in crate::dynamic) fn params(
        &self,
        reference: Option<&ParamRef>,
        request: &Request<'_>,
    ) -> Result<Params, ParamError> {
        let (resource, store) = self.find(request)?;
        let Some(reference) = reference else { return Ok(Params::Unbound) };
        let namespace = match (resource.described.namespaced, reference.namespace.as_str()) {
            (true, "") if request.namespace.is_empty() => return Err(ParamError::NoNamespace),
            (true, "") => request.namespace,
            (true, namespace) => namespace,
            (false, "") => "",
            (false, _) => return Err(ParamError::Namespaced),
        };
        let found = match &reference.selection {
            Selection::Named(name) => {
                let entry = store.cache.peek(&resource.key(namespace, name));
                entry.iter().map(|entry| entry.object.value(&resource)).collect()
            }
            Selection::Selected(selector) => selected(&resource, &store, namespace, selector),
        };
        match (found.is_empty(), reference.allows_none) {
            (true, false) => Err(ParamError::NotFound),
            _ => Ok(Params::Found(found)),
        }
    }

    fn find(&self, request: &Request<'_>) -> Result<(Arc<Resource>, Arc<ObjectStore>), ParamError> {
        let served = request.catalog.now();
        let resource = served.resources.of_kind(&self.api_version, &self.kind);
        let found = resource.and_then(|resource| Some((resource, served.stores.of(resource)?)));
        let found = found.map(|(resource, store)| (Arc::clone(resource), Arc::clone(store)));
        found.ok_or_else(|| ParamError::UnknownKind {
            api_version: self.api_version.clone(),
            kind: self.kind.clone(),
        })
    }
}

fn selected(
    resource: &Resource,
    store: &ObjectStore,
    namespace: &str,
    selector: &Selector,
) -> Vec<Value> {
    let objects = store.peek_in(namespace).into_iter().map(|entry| entry.object.value(resource));
    let mut found: Vec<Value> =
        objects.filter(|object| selector.matches(&object["metadata"]["labels"])).collect();
    found.sort_by_cached_key(|object| metadata::text(object, "name").to_owned());
    found
}
