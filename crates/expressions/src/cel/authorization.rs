//! `authorizer` in expressions: what the sender of a request may do.

use std::fmt;
use std::sync::Arc;

/// Who is asked about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Principal<'q> {
    /// The sender of the request.
    Sender,
    /// A service account.
    ServiceAccount {
        /// Its namespace.
        namespace: &'q str,
        /// Its name.
        name: &'q str,
    },
}

/// What is asked about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access<'q> {
    /// A path that is no resource.
    Path(&'q str),
    /// A resource.
    Resource(&'q ResourceAccess),
}

/// A resource; texts that are not given are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResourceAccess {
    /// API group.
    pub group: String,
    /// Plural.
    pub resource: String,
    /// Subresource.
    pub subresource: String,
    /// Namespace.
    pub namespace: String,
    /// Name of an object.
    pub name: String,
    /// Field selector as written.
    pub field_selector: String,
    /// Label selector as written.
    pub label_selector: String,
}

/// An answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Whether it may be done.
    pub allowed: bool,
    /// Why; may be empty.
    pub reason: String,
    /// Why it is not known.
    pub error: Option<String>,
}

/// Knows what may be done. It answers at once.
pub trait Authority: Sync {
    /// Whether somebody may do something.
    fn check(&self, who: Principal<'_>, verb: &str, access: Access<'_>) -> Verdict;
}

/// Whom to ask, about whom.
#[derive(Clone)]
pub struct Asked<'v> {
    authority: &'v dyn Authority,
    /// Namespace and name; the sender if there is none.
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

/// The values that a question is put together from.
#[derive(Debug, Clone)]
pub enum Question<'v> {
    /// `authorizer`
    Authorizer(Asked<'v>),
    /// What `path` gives.
    Path(Asked<'v>, Arc<str>),
    /// What `group` gives.
    Group(Asked<'v>, Arc<str>),
    /// What `resource` gives, and all that narrows it down.
    Resource(Asked<'v>, Arc<ResourceAccess>),
    /// What `check` gives.
    Verdict(Arc<Verdict>),
}

impl Question<'_> {
    /// The answer; `None` if nothing is asked yet.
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
