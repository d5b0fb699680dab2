//! Policy parameters: the objects that a binding's `paramRef` selects.
//!
//! Upstream: `CollectParams` in `k8s.io/apiserver/pkg/admission/plugin/policy/generic`.
//!
//! If parameters need a conversion webhook, each revision is converted once, so a policy keeps its
//! verdicts while that webhook is down. With a `selector`, all objects of their kind in the
//! namespace are converted.

use std::sync::Arc;

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::selector::Selector;
use serde_json::Value;

use super::super::request::Request;
use registry::admission::unstored;
use registry::conversion::{ConvertingReader, Sharing};
use registry::objects::{ObjectEntry, ObjectStore};
use registry::resources::{Resource, Resources, is_disabled, is_version_missing};
use registry::serving::{self, KindLocation};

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
    selection: ParamSelection,
    /// Whether `parameterNotFoundAction` is `Allow`.
    allows_none: bool,
}

#[derive(Debug)]
enum ParamSelection {
    Named(String),
    Selected(Selector),
}

/// Parameters of a binding.
pub(in crate::dynamic) enum Params {
    /// The policy has no `paramKind`, or the binding has no `paramRef`.
    Unbound,
    /// The policy is evaluated once for each of these objects.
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
    /// An aggregated API server has the objects of the `paramKind`.
    #[error(
        "paramKind '{api_version}, Kind={kind}' is served by the APIService {api_service}, whose \
         objects cannot be read as parameters"
    )]
    Aggregated {
        /// Group and version.
        api_version: String,
        /// The kind.
        kind: String,
        /// The name of the APIService.
        api_service: String,
    },
    /// kube-apiserver finds the `paramKind`, but this server has no store for it.
    #[error("paramKind '{api_version}, Kind={kind}' cannot be read as parameters by this server")]
    Unstored {
        /// Group and version.
        api_version: String,
        /// The kind.
        kind: String,
    },
    /// A parameter exists, but is damaged or cannot be converted.
    #[error("failed to read params: {0}")]
    Unreadable(String),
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
    /// Whether the lookup fails only in this server, while kube-apiserver would evaluate the
    /// policy.
    pub(in crate::dynamic) fn is_limitation_of_this_server(&self) -> bool {
        matches!(self, Self::Aggregated { .. } | Self::Unstored { .. } | Self::Unreadable(_))
    }

    /// Whether the policy is at fault, not the binding.
    pub(in crate::dynamic) fn is_policy_error(&self) -> bool {
        matches!(self, Self::UnknownKind { .. } | Self::Aggregated { .. } | Self::Unstored { .. })
    }
}

impl ParamRef {
    pub(in crate::dynamic) fn of(reference: &Value) -> Option<Self> {
        let selection = match reference["selector"].is_object() {
            true => ParamSelection::Selected(Selector::from_json(&reference["selector"])),
            false => ParamSelection::Named(reference.text("name").to_owned()),
        };
        reference.is_object().then(|| Self {
            namespace: reference.text("namespace").to_owned(),
            selection,
            allows_none: reference["parameterNotFoundAction"] == "Allow",
        })
    }
}

impl ParamKind {
    pub(in crate::dynamic) fn of(kind: &Value) -> Option<Self> {
        kind.is_object().then(|| Self {
            api_version: kind.text("apiVersion").to_owned(),
            kind: kind.text("kind").to_owned(),
        })
    }

    /// The served resource of this kind.
    ///
    /// # Errors
    ///
    /// [`ParamError::UnknownKind`], [`ParamError::Aggregated`] or [`ParamError::Unstored`]
    pub(in crate::dynamic) fn resource(
        &self,
        request: &Request<'_>,
    ) -> Result<Arc<Resource>, ParamError> {
        self.find(request).map(|(resource, _)| resource)
    }

    /// Looks up the objects that a binding's `paramRef` selects for this request.
    pub(in crate::dynamic) async fn params(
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

        let mut entries = match &reference.selection {
            ParamSelection::Named(name) => {
                Vec::from_iter(store.cache.peek(&resource.key(namespace, name)))
            }
            ParamSelection::Selected(_) => store.peek_in(namespace),
        };

        // A conversion webhook may change the labels, so the selector is applied after it has run.
        let converts_first = resource.reviewed.is_some();
        if !converts_first {
            reference.selection.apply(&mut entries);
        }

        if let Some(entry) = entries.iter().find(|entry| entry.object.is_damaged()) {
            let why = format!("the stored value of {} is damaged", entry.key.as_str());
            return Err(ParamError::Unreadable(why));
        }

        let reader = ConvertingReader {
            registry: request.registry,
            store: &store,
            resource: &resource,
            sharing: Sharing::WithListsAndWatches,
        };
        let entries = reader.read(entries).await;
        let mut entries = entries.map_err(|status| ParamError::Unreadable(status.message))?;
        if converts_first {
            reference.selection.apply(&mut entries);
        }

        if entries.is_empty() && !reference.allows_none {
            return Err(ParamError::NotFound);
        }
        Ok(Params::Found(entries.iter().map(|entry| entry.object.value(&resource)).collect()))
    }

    fn is_unstored(&self, request: &Request<'_>, resources: &Resources) -> bool {
        let api_version = self.api_version.as_str();
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        unstored::resource_of(request.registry, &GroupVersionKind::new(group, version, &self.kind))
            .is_ok_and(|it| !is_disabled(resources, group, &it.described.plural))
            || is_version_missing(resources, group, version)
    }

    fn find(&self, request: &Request<'_>) -> Result<(Arc<Resource>, Arc<ObjectStore>), ParamError> {
        let named = || (self.api_version.clone(), self.kind.clone());
        let served = request.registry.served();
        match serving::locate(&served, &self.api_version, &self.kind) {
            KindLocation::Local(resource, store) => Ok((Arc::clone(resource), Arc::clone(store))),
            KindLocation::Aggregated(api_service) => {
                let (api_version, kind) = named();
                Err(ParamError::Aggregated { api_version, kind, api_service })
            }
            KindLocation::Unserved if self.is_unstored(request, &served.resources) => {
                let (api_version, kind) = named();
                Err(ParamError::Unstored { api_version, kind })
            }
            KindLocation::Unserved => {
                let (api_version, kind) = named();
                Err(ParamError::UnknownKind { api_version, kind })
            }
        }
    }
}

impl ParamSelection {
    /// Applies the label selector, if any, and sorts by name. Damaged objects are kept, because
    /// their labels cannot be read.
    fn apply(&self, entries: &mut Vec<ObjectEntry>) {
        let Self::Selected(selector) = self else { return };
        entries.retain(|entry| {
            entry.object.is_damaged() || selector.matches(&entry.object.metadata.labels)
        });
        entries.sort_by(|one, other| one.object.metadata.name.cmp(&other.object.metadata.name));
    }
}
