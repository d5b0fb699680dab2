//! The served groups, versions and resources, which the registry supplies for all documents.

use std::fmt;
use std::sync::Arc;

use api::meta::ListMeta;
use api::schema::{
    Described, Field, FieldParts, List, ListType, Presence, Shape, TypeDef, TypeRef,
};

use serde_json::Value;

use crate::digest;

/// An API group and a version of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupVersion {
    /// The group; empty for the core group.
    pub group: String,
    /// The version, such as `v1`.
    pub version: String,
}

impl GroupVersion {
    /// Creates a group version; `group` is empty for the core group.
    pub fn new(group: impl Into<String>, version: impl Into<String>) -> Self {
        Self { group: group.into(), version: version.into() }
    }

    /// The URL prefix of its resources, without outer slashes: `api/v1`, `apis/apps/v1`.
    #[must_use]
    pub fn root(&self) -> String {
        if self.group.is_empty() {
            format!("api/{}", self.version)
        } else {
            format!("apis/{}/{}", self.group, self.version)
        }
    }
}

/// Formats as an `apiVersion`: `v1`, `apps/v1`.
impl fmt::Display for GroupVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.group.is_empty() {
            write!(f, "{}/", self.group)?;
        }
        f.write_str(&self.version)
    }
}

/// A group with its versions, the preferred one first.
#[derive(Debug, Clone)]
pub struct Group {
    /// The group's name; empty for the core group.
    pub name: String,
    /// The versions, the preferred one first.
    pub versions: Vec<Version>,
}

/// A version of a group and its resources.
#[derive(Debug, Clone)]
pub struct Version {
    /// The version, such as `v1`.
    pub name: String,
    /// The resources, in any order; the documents sort them as needed.
    pub resources: Vec<Resource>,
}

impl Group {
    /// Iterates over the versions, each with its [`GroupVersion`].
    pub fn group_versions(&self) -> impl Iterator<Item = (GroupVersion, &Version)> {
        self.versions.iter().map(|version| (GroupVersion::new(&self.name, &version.name), version))
    }
}

/// An API verb.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the variant names are self-explanatory")]
pub enum Verb {
    Create,
    Delete,
    DeleteCollection,
    Get,
    List,
    Patch,
    Update,
    Watch,
}

impl Verb {
    /// All verbs, in the order in which discovery lists them for built-in resources.
    pub const ALL: [Self; 8] = [
        Self::Create,
        Self::Delete,
        Self::DeleteCollection,
        Self::Get,
        Self::List,
        Self::Patch,
        Self::Update,
        Self::Watch,
    ];

    /// The verb's name in discovery and authorization.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Delete => "delete",
            Self::DeleteCollection => "deletecollection",
            Self::Get => "get",
            Self::List => "list",
            Self::Patch => "patch",
            Self::Update => "update",
            Self::Watch => "watch",
        }
    }
}

/// A served resource, as discovery and the OpenAPI documents describe it.
#[derive(Debug, Clone)]
pub struct Resource {
    /// The plural in URLs, such as `flowschemas`.
    pub plural: String,
    /// The singular, such as `flowschema`.
    pub singular: String,
    /// The kind, such as `FlowSchema`.
    pub kind: String,
    /// The kind of a list, such as `FlowSchemaList`.
    pub list_kind: String,
    /// Whether the resource is namespaced.
    pub namespaced: bool,
    /// The supported verbs, in discovery order.
    pub verbs: Vec<Verb>,
    /// Short names that kubectl accepts for the resource.
    pub short_names: Vec<String>,
    /// The categories that the resource belongs to, such as `all` in `kubectl get all`.
    pub categories: Vec<String>,
    /// The type of the resource's objects. That of a custom resource has only the fields that all
    /// objects have.
    pub type_def: Arc<TypeDef>,
    /// The group and version that objects are stored in; `None` for kinds that are not stored.
    pub storage: Option<GroupVersion>,
    /// Whether the documented response to a delete is the deleted object instead of a Status.
    pub returns_deleted_object: bool,
    /// The subresources.
    pub subresources: Vec<Subresource>,
    /// A custom resource's OpenAPI schema, more detailed than `type_def`; `None` if built in.
    pub published: Option<Arc<dyn Published>>,
}

/// A custom resource's schema for the OpenAPI documents. Each `$ref` in it must point to a
/// `meta/v1` type, such as ObjectMeta, that a field of the resource's [`TypeDef`] has.
pub trait Published: fmt::Debug + Send + Sync {
    /// The schema for OpenAPI v2.
    fn v2(&self) -> &Value;

    /// The schema for OpenAPI v3.
    fn v3(&self) -> &Value;

    /// A short text that differs between any two schemas of a type, and is cheap to get.
    fn fingerprint(&self) -> String;

    /// An owned copy of [`Self::v2`]. Override it to build the schema without also caching it.
    fn to_v2(&self) -> Value {
        self.v2().clone()
    }

    /// An owned copy of [`Self::v3`]. Override it to build the schema without also caching it.
    fn to_v3(&self) -> Value {
        self.v3().clone()
    }
}

impl Resource {
    /// Whether the resource has a route for this verb.
    #[must_use]
    pub fn offers(&self, verb: Verb) -> bool {
        // A custom resource keeps all its routes, even while discovery omits write verbs.
        self.published.is_some() || self.verbs.contains(&verb)
    }

    /// The `storageVersionHash` in discovery; `None` for kinds that are not stored.
    #[must_use]
    pub fn storage_version_hash(&self) -> Option<String> {
        let storage = self.storage.as_ref()?;
        Some(digest::storage_version_hash(&storage.group, &storage.version, &self.kind))
    }

    /// The OpenAPI name of the list kind, which is in the same package as the kind.
    #[must_use]
    pub(crate) fn list_openapi_name(&self) -> String {
        let package = self.type_def.openapi_name.strip_suffix(&self.type_def.name);
        format!("{}{}", package.unwrap_or_default(), self.list_kind)
    }

    /// Builds the type of the list kind: `kind`, `apiVersion`, `metadata` and `items`.
    #[must_use]
    pub(crate) fn list_type_def(&self) -> TypeDef {
        let item = Shape::Struct(TypeRef::Owned(Arc::clone(&self.type_def)));
        let items =
            Shape::List(Box::new(List { item, list_type: ListType::Unset, patch_merge: None }));

        TypeDef {
            name: self.list_kind.clone(),
            openapi_name: self.list_openapi_name(),
            description: format!("{} is a list of {}", self.list_kind, self.kind),
            fields: vec![
                list_field(
                    "kind",
                    "The list's type, such as `PodList`.",
                    text(),
                    Presence::OmitZero,
                    0,
                ),
                list_field(
                    "apiVersion",
                    "The API group and version this list is written in.",
                    text(),
                    Presence::OmitZero,
                    0,
                ),
                list_field(
                    "metadata",
                    "The list's revision and pagination.",
                    ListMeta::shape(),
                    Presence::Always,
                    1,
                ),
                list_field("items", "The listed objects.", items, Presence::Nullable, 2),
            ],
            atomic: false,
            open: false,
            unions: Vec::new(),
            rules: Vec::new(),
        }
    }
}

fn text() -> Shape {
    Shape::String(&[])
}

fn list_field(
    name: &'static str,
    description: &'static str,
    shape: Shape,
    presence: Presence,
    number: u32,
) -> Field {
    let required = name == "items";
    Field::described(FieldParts {
        name,
        description,
        shape,
        presence,
        number,
        required,
        default: None,
    })
}

/// A subresource, such as `status`.
#[derive(Debug, Clone)]
pub struct Subresource {
    /// The URL segment after the object's name.
    pub name: String,
    /// The kind that is read or written; for a connect subresource, the kind of its options.
    pub kind: String,
    /// The kind's group and version if they differ from the parent resource's, as for `scale`.
    pub foreign: Option<GroupVersion>,
    /// The supported verbs, in discovery order.
    pub verbs: Vec<Verb>,
    /// The content of requests and responses.
    pub serves: Serves,
}

/// The content of a subresource's requests and responses.
#[derive(Debug, Clone)]
pub enum Serves {
    /// Objects of a kind.
    Object(Arc<TypeDef>),
    /// Plain text, such as a pod's log, with the query parameters that select it.
    Text(Vec<QueryParameter>),
    /// A streaming or proxied connection, such as `exec` or `proxy`.
    Connection {
        /// The query parameters.
        options: Vec<QueryParameter>,
        /// Whether this is a proxy: it forwards the rest of the URL and accepts any HTTP method.
        proxies: bool,
    },
}

impl Subresource {
    /// The `status` subresource of a kind.
    #[must_use]
    pub fn status(kind: &str, type_def: &Arc<TypeDef>) -> Self {
        Self {
            name: "status".to_owned(),
            kind: kind.to_owned(),
            foreign: None,
            verbs: vec![Verb::Get, Verb::Patch, Verb::Update],
            serves: Serves::Object(Arc::clone(type_def)),
        }
    }
}

/// A query parameter of a subresource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueryParameter {
    /// The parameter's name.
    pub name: String,
    /// The type of the parameter's value.
    pub value: ParameterType,
    /// The description in OpenAPI documents.
    pub description: String,
}

/// The type of a parameter's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variant names are self-explanatory")]
pub enum ParameterType {
    String,
    Integer,
    Boolean,
}
