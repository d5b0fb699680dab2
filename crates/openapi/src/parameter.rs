//! The path and query parameters of operations.

use std::borrow::Cow;
use std::cmp::Ordering;

use crate::resource::{ParameterType, QueryParameter};

/// The location of a parameter: OpenAPI's `in`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Location {
    Path,
    Query,
}

impl Location {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Path => "path",
            Self::Query => "query",
        }
    }
}

/// An operation's parameter. Equality and order use only the name and location.
#[derive(Debug, Clone)]
pub(crate) struct Parameter {
    pub(crate) name: Cow<'static, str>,
    pub(crate) location: Location,
    pub(crate) value: ParameterType,
    pub(crate) description: Cow<'static, str>,
}

impl PartialEq for Parameter {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Parameter {}

impl PartialOrd for Parameter {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Parameter {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.name, self.location).cmp(&(&other.name, other.location))
    }
}

impl ParameterType {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Integer => "integer",
            Self::Boolean => "boolean",
        }
    }
}

impl From<&QueryParameter> for Parameter {
    fn from(parameter: &QueryParameter) -> Self {
        Self {
            name: Cow::Owned(parameter.name.clone()),
            location: Location::Query,
            value: parameter.value,
            description: Cow::Owned(parameter.description.clone()),
        }
    }
}

const fn query(name: &'static str, value: ParameterType, description: &'static str) -> Parameter {
    Parameter {
        name: Cow::Borrowed(name),
        location: Location::Query,
        value,
        description: Cow::Borrowed(description),
    }
}

const fn path(name: &'static str, description: &'static str) -> Parameter {
    Parameter {
        name: Cow::Borrowed(name),
        location: Location::Path,
        value: ParameterType::String,
        description: Cow::Borrowed(description),
    }
}

pub(crate) fn name(kind: &str) -> Parameter {
    Parameter { description: Cow::Owned(format!("The name of the {kind}.")), ..path("name", "") }
}

pub(crate) const NAMESPACE: Parameter = path("namespace", "The name of the namespace.");

/// The `{path}` parameter of a proxy subresource: the rest of the URL.
pub(crate) const PROXY_PATH: Parameter = path("path", "The path that the proxy requests.");

const DRY_RUN: Parameter = query(
    "dryRun",
    ParameterType::String,
    "`All`, the only valid value, processes the request without storing the result.",
);

/// The `pretty` parameter, which all resource operations except connect accept.
pub(crate) const PRETTY: Parameter = query(
    "pretty",
    ParameterType::String,
    "Set to `true` or `1` to indent the response. That is the default for browsers and curl.",
);

/// The query parameters of create, update and patch.
pub(crate) const WRITE: [Parameter; 3] = [
    DRY_RUN,
    query(
        "fieldManager",
        ParameterType::String,
        "The manager that is recorded for the changed fields, of at most 128 printable \
         characters. Required for server-side apply; otherwise defaults to the first part of the \
         User-Agent.",
    ),
    query(
        "fieldValidation",
        ParameterType::String,
        "How unknown and duplicate fields are handled: `Strict` rejects the request, `Warn` (the \
         default) drops them with a warning, and `Ignore` drops them silently.",
    ),
];

/// The additional query parameter of patch.
pub(crate) const FORCE: Parameter = query(
    "force",
    ParameterType::Boolean,
    "Whether server-side apply takes over fields that others manage instead of failing with a \
     conflict. Not allowed with other patches.",
);

/// The query parameters of delete and deletecollection.
pub(crate) const DELETE: [Parameter; 5] = [
    DRY_RUN,
    query(
        "gracePeriodSeconds",
        ParameterType::Integer,
        "The seconds that the object has to terminate; 0 means at once. The default depends on \
         the kind.",
    ),
    query(
        "ignoreStoreReadErrorWithClusterBreakingPotential",
        ParameterType::Boolean,
        "Deletes an object even if its stored data is unreadable. This skips finalizers and \
         preconditions, so cleanup may not happen.",
    ),
    query(
        "orphanDependents",
        ParameterType::Boolean,
        "Whether to keep dependents. Superseded by `propagationPolicy`; do not set both.",
    ),
    query(
        "propagationPolicy",
        ParameterType::String,
        "How dependents are handled: `Orphan` keeps them, `Background` deletes them afterwards, \
         `Foreground` deletes them first. The default depends on the kind.",
    ),
];

/// The query parameters that list, watch and deletecollection share.
pub(crate) const SELECT: [Parameter; 9] = [
    query(
        "continue",
        ParameterType::String,
        "The previous page's `metadata.continue`, to get the next page. Keep the other parameters \
         the same. An expired token gets a 410, which may include a new token.",
    ),
    query(
        "fieldSelector",
        ParameterType::String,
        "Selects objects by their fields, such as `metadata.name=a`. The default is all objects.",
    ),
    query(
        "labelSelector",
        ParameterType::String,
        "Selects objects by their labels, such as `app=a,tier in (b, c)`. The default is all \
         objects.",
    ),
    query(
        "limit",
        ParameterType::Integer,
        "The maximum number of objects on a page. If more remain, the response has a token in \
         `metadata.continue`. By default there is no limit.",
    ),
    query(
        "resourceVersion",
        ParameterType::String,
        "For a list, the revision to read; see `resourceVersionMatch`. For a watch, the revision \
         after which events start.",
    ),
    query(
        "resourceVersionMatch",
        ParameterType::String,
        "Whether the result must be at `resourceVersion` (`Exact`) or may be newer \
         (`NotOlderThan`).",
    ),
    query(
        "sendInitialEvents",
        ParameterType::Boolean,
        "Whether a watch begins with an `ADDED` event for each existing object, followed by a \
         bookmark. Requires `resourceVersionMatch=NotOlderThan`.",
    ),
    query(
        "shardSelector",
        ParameterType::String,
        "Selects a shard: the objects whose hash matches this expression.",
    ),
    query(
        "timeoutSeconds",
        ParameterType::Integer,
        "Ends the request after this many seconds, even if it is still active.",
    ),
];

/// The additional query parameters of list and watch.
pub(crate) const WATCH: [Parameter; 2] = [
    query(
        "allowWatchBookmarks",
        ParameterType::Boolean,
        "Whether a watch may send `BOOKMARK` events, which carry nothing but a revision.",
    ),
    query(
        "watch",
        ParameterType::Boolean,
        "Streams changes as they happen, instead of returning a list.",
    ),
];

/// The parameter for reading one object, which is published only for custom resources.
pub(crate) const READ_VERSION: Parameter =
    query("resourceVersion", ParameterType::String, "The oldest revision that may be read.");
