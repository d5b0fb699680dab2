//! The request attributes that API Priority and Fairness uses. Upstream: `RequestDigest`.

/// Who sent a request and what it asks for. With impersonation, the user is the impersonated user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestDigest<'a> {
    /// The user's name.
    pub user_name: &'a str,
    /// The groups the user belongs to.
    pub groups: &'a [String],
    /// The resource or path that is requested.
    pub target: Target<'a>,
}

/// The resource or path that a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target<'a> {
    /// A resource request.
    Resource(ResourceTarget<'a>),
    /// A non-resource request, such as `/healthz`.
    NonResource {
        /// The HTTP method in lower case.
        verb: &'a str,
        /// The URL path, without the query. The server passes it with its escapes decoded.
        path: &'a str,
    },
}

/// The attributes of a resource request. Any of the strings may be empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceTarget<'a> {
    /// The API verb, such as `get`, `list`, `watch` or `create`.
    pub verb: &'a str,
    /// The API group; empty for the core group.
    pub api_group: &'a str,
    /// The plural resource name.
    pub resource: &'a str,
    /// The subresource.
    pub subresource: &'a str,
    /// The namespace; empty if there is none. For a Namespace object, this is the object's name.
    pub namespace: &'a str,
    /// The object's name, taken from the path or from a field selector on `metadata.name`.
    pub name: &'a str,
}

/// Whether a request is read-only or mutating, for in-flight limits and metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestKind {
    /// Verb `get`, `list` or `watch`.
    ReadOnly,
    /// Every other verb, including `head` on a non-resource path.
    Mutating,
}

impl RequestKind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::ReadOnly, Self::Mutating];

    /// The kind of a request with this verb.
    #[must_use]
    pub fn of_verb(verb: &str) -> Self {
        if matches!(verb, "get" | "list" | "watch") { Self::ReadOnly } else { Self::Mutating }
    }

    /// The value of the metric label `request_kind`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ReadOnly => "readOnly",
            Self::Mutating => "mutating",
        }
    }

    pub(crate) const fn index(self) -> usize {
        match self {
            Self::ReadOnly => 0,
            Self::Mutating => 1,
        }
    }
}

impl<'a> RequestDigest<'a> {
    /// The request's API verb, or its lowercase HTTP method if it is not for a resource.
    #[must_use]
    pub fn verb(&self) -> &'a str {
        self.target.verb()
    }
}

impl<'a> Target<'a> {
    /// The request's API verb, or its lowercase HTTP method if it is not for a resource.
    #[must_use]
    pub fn verb(&self) -> &'a str {
        match self {
            Self::Resource(target) => target.verb,
            Self::NonResource { verb, .. } => verb,
        }
    }

    /// The namespace; empty if there is none.
    #[must_use]
    pub fn namespace(&self) -> &'a str {
        match self {
            Self::Resource(target) => target.namespace,
            Self::NonResource { .. } => "",
        }
    }
}
