//! The `authorizer` variable: authorization checks from within expressions.

use std::fmt;
use std::sync::Arc;

/// The user whose permissions are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Principal<'q> {
    /// The user who made the request.
    Sender,
    /// A service account.
    ServiceAccount {
        /// Its namespace.
        namespace: &'q str,
        /// Its name.
        name: &'q str,
    },
}

/// The target of an authorization check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access<'q> {
    /// A non-resource path.
    Path(&'q str),
    /// A resource.
    Resource(&'q ResourceAccess),
}

/// Resource attributes; unset ones are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResourceAccess {
    /// The API group.
    pub group: String,
    /// The plural name of the resource.
    pub resource: String,
    /// The subresource.
    pub subresource: String,
    /// The namespace.
    pub namespace: String,
    /// The name of the object.
    pub name: String,
    /// The unparsed field selector.
    pub field_selector: String,
    /// The unparsed label selector.
    pub label_selector: String,
}

/// An authorization decision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Whether the action is allowed.
    pub allowed: bool,
    /// The authorizer's reason; may be empty.
    pub reason: String,
    /// The authorizer's error, if it failed.
    pub error: Option<String>,
}

/// The authorizer behind `authorizer`. Checks are synchronous.
pub trait Authority: Sync {
    /// Decides whether `who` may perform `verb` on the target.
    fn check(&self, who: Principal<'_>, verb: &str, access: Access<'_>) -> Verdict;
}

/// An authorizer, and the principal to check.
#[derive(Clone)]
pub struct Asked<'v> {
    authority: &'v dyn Authority,
    /// The namespace and name of a service account; `None` for the requesting user.
    account: Option<Arc<(String, String)>>,
}

impl fmt::Debug for Asked<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Asked").field(&self.account).finish()
    }
}

impl<'v> Asked<'v> {
    pub(crate) fn new(authority: &'v dyn Authority) -> Self {
        Self { authority, account: None }
    }

    pub(super) fn about(&self, namespace: &str, name: &str) -> Self {
        let account = Arc::new((namespace.to_owned(), name.to_owned()));
        Self { account: Some(account), ..self.clone() }
    }

    fn check(&self, verb: &str, access: Access<'_>) -> Verdict {
        let who = match self.account.as_deref() {
            None => Principal::Sender,
            Some((namespace, name)) => Principal::ServiceAccount { namespace, name },
        };
        self.authority.check(who, verb, access)
    }
}

/// The intermediate values of a chain such as `authorizer.group(…).resource(…).check(…)`.
#[derive(Debug, Clone)]
pub enum Question<'v> {
    /// `authorizer`
    Authorizer(Asked<'v>),
    /// The result of `path()`.
    Path(Asked<'v>, Arc<str>),
    /// The result of `group()`.
    Group(Asked<'v>, Arc<str>),
    /// The result of `resource()`, and of the calls that refine it.
    Resource(Asked<'v>, Arc<ResourceAccess>),
    /// The result of `check()`.
    Verdict(Arc<Verdict>),
}

impl Question<'_> {
    /// Runs the check; `None` unless this is a path or a resource.
    pub(super) fn check(&self, verb: &str) -> Option<Verdict> {
        match self {
            Self::Path(asked, path) => Some(asked.check(verb, Access::Path(path))),
            Self::Resource(asked, resource) => Some(asked.check(verb, Access::Resource(resource))),
            _ => None,
        }
    }

    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Authorizer(_) => super::types::AUTHORIZER,
            Self::Path(..) => super::types::PATH_CHECK,
            Self::Group(..) => super::types::GROUP_CHECK,
            Self::Resource(..) => super::types::RESOURCE_CHECK,
            Self::Verdict(_) => super::types::DECISION,
        }
    }
}
