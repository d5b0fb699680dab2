//! `--load`: applies manifests before the server is ready.
//!
//! `read` parses the files before anything is stored, `order` sorts the objects, and
//! [`ManifestLoader`] sends each object through the normal request path as a server-side apply. If
//! the store already has webhooks or policies, [`PendingManifestLoader`] calls the loader and
//! handles retries. Otherwise `foundations` and `first` call it. `references` and `dump` adapt the
//! output of `kubectl get -o yaml` to this server.

mod apply;
mod controller_waits;
mod crd_versions;
mod default_roles;
mod dependencies;
mod dump;
mod effects;
mod first;
mod foundations;
mod limits;
mod order;
mod pending;
mod read;
mod references;
mod reload;
mod response;

use std::fmt;
use std::path::PathBuf;

use api::json::Fields as _;
use api::quote::go_quote;
use serde_json::Value;
use settings::config::ManifestSource;

pub(crate) use apply::ManifestLoader;
pub(crate) use default_roles::leave_roles_to_manifests;
pub(crate) use first::apply_objects;
pub(crate) use foundations::apply_foundations;
pub(crate) use order::LoadPlan;
pub(crate) use reload::{PendingManifestLoader, RETRIES_MAX};

use registry::objects::metadata;

/// A manifest that cannot be read or that the server rejects.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{location}: {cause}")]
#[non_exhaustive]
pub struct ManifestError {
    /// The file and line of the manifest.
    pub location: Location,
    /// What is wrong with the manifest.
    pub cause: ManifestFault,
}

/// A file, and the line where a document starts or has a syntax error.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Location {
    /// The file; `<text N>` for the Nth [`ManifestSource::Text`].
    pub file: PathBuf,
    /// The line number, starting at 1; `None` if the error concerns the whole file.
    pub line: Option<usize>,
    /// The index among the `items` of a List.
    pub item: Option<usize>,
}

/// What is wrong with a manifest.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ManifestFault {
    /// The file or directory cannot be read.
    #[error("{0}")]
    Unreadable(String),
    /// The directory holds no manifest.
    #[error("the directory has no .yaml, .yml or .json file (subdirectories are not read)")]
    EmptyDirectory,
    /// The file, directory or text holds no objects, for example only comments or an empty List.
    #[error("no objects to apply")]
    NoObjects,
    /// The document is not valid YAML or JSON, is not a Kubernetes object, or has a name or
    /// namespace that cannot be part of a URL path.
    #[error("{0}")]
    Malformed(String),
    /// No served resource has this kind in this API version.
    #[error(
        "no matches for kind {} in version {}{}",
        go_quote(kind),
        go_quote(api_version),
        unknown_kind_hint(api_version, kind)
    )]
    UnknownKind {
        /// The document's `apiVersion`.
        api_version: String,
        /// The document's `kind`.
        kind: String,
    },
    /// The server rejected the object.
    #[error("{message}")]
    Rejected {
        /// The HTTP status code.
        code: u16,
        /// The message of the Status, or the log's wording if that may quote too much.
        message: String,
    },
    /// Either the object was stored but did not take effect (such as a CRD with conflicting names),
    /// or a webhook, policy or authorizer held it up for too long.
    #[error("{0}")]
    NotReady(String),
}

fn unknown_kind_hint(api_version: &str, kind: &str) -> &'static str {
    match (api_version.split_once('/'), kind) {
        (Some((rehearsal::GROUP, rehearsal::VERSION)), "Fault") => ": it needs --enable-rehearsal",
        (Some(("flowcontrol.apiserver.k8s.io", "v1beta1" | "v1beta2" | "v1beta3")), _) => {
            ": rewrite it with `apiserver convert --output-version=flowcontrol.apiserver.k8s.io/v1`"
        }
        _ => "",
    }
}

impl Location {
    fn error(&self, cause: ManifestFault) -> ManifestError {
        ManifestError { location: self.clone(), cause }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file.display())?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        self.item.map_or(Ok(()), |item| write!(f, ": item {item}"))
    }
}

/// Identifies an object independently of its API version.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ObjectKey {
    group: String,
    kind: String,
    namespace: String,
    name: String,
}

impl ObjectKey {
    fn new((group, kind): (&str, &str), namespace: &str, name: &str) -> Self {
        let [group, kind, namespace, name] = [group, kind, namespace, name].map(str::to_owned);
        Self { group, kind, namespace, name }
    }
}

/// One object of a manifest. It has an `apiVersion` and a `kind`.
#[derive(Debug, Clone)]
pub(crate) struct Manifest {
    location: Location,
    /// The object. A CRD's `spec.versions` is `null` here if `crd_versions` has it.
    object: Value,
    crd_versions: Option<crd_versions::CrdVersions>,
    /// The uid in the manifest file. If it is set, the object is treated as exported from a
    /// cluster.
    old_uid: Option<String>,
    references: Vec<references::UidReference>,
    /// Whether this is a pod or PVC that is bound to a node or volume which is also being loaded.
    is_bound_to_loaded: bool,
}

impl Manifest {
    fn api_version(&self) -> &str {
        self.object.text("apiVersion")
    }

    fn kind(&self) -> &str {
        self.object.text("kind")
    }

    fn group_kind(&self) -> (&str, &str) {
        (self.api_version().split_once('/').map_or("", |(group, _)| group), self.kind())
    }

    /// Whether it is a webhook configuration, a policy or a policy's binding.
    fn is_admission_rule(&self) -> bool {
        self.group_kind().0 == admission::dynamic::GROUP
    }

    /// Whether `dump::adapt` may change or skip it.
    fn needs_adapting(&self) -> bool {
        self.old_uid.is_some() || !self.references.is_empty()
    }

    fn name(&self) -> &str {
        metadata::text(&self.object, "name")
    }

    fn owners(&self) -> &[Value] {
        self.object.member("metadata").items("ownerReferences")
    }

    /// The manifest's namespace, or `default` if it has none. Meaningful only for namespaced kinds.
    fn namespace(&self) -> &str {
        match metadata::text(&self.object, "namespace") {
            "" => "default",
            namespace => namespace,
        }
    }
}
