//! Shows the server's own writes to webhooks and policies.
//!
//! Such a write has no user, so it needs no permissions. Where Kubernetes makes it through the API, it
//! runs under a [`ControllerUser`], whom webhooks and policies see as its user. That is a task-local
//! value, because the released types of a write cannot gain a field.
//!
//! Such a user's uid and credential id are derived from its name, and belong to no real credential.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use auth::User;
use auth::internal::controller_user;
use auth::user::{AUTHENTICATED_GROUP, MASTERS_GROUP};

use crate::Registry;
use crate::admission::{Attributes, Operation, unstored};
use crate::resources::Resource;
use crate::write::WriteContext;

tokio::task_local! {
    static CURRENT: Option<&'static ControllerUser>;
}

/// kube-apiserver's loopback client.
pub static SERVER: ControllerUser = ControllerUser::new(None, false);

/// The user under which Kubernetes makes one of the server's own writes.
#[derive(Debug)]
pub struct ControllerUser {
    /// A service account in `kube-system`.
    account: Option<&'static str>,
    /// Whether it deletes with `deletecollection`, so that admission gets no name and no preconditions.
    pub deletes_collections: bool,
    user: OnceLock<User>,
}

impl ControllerUser {
    const fn new(account: Option<&'static str>, deletes_collections: bool) -> Self {
        Self { account, deletes_collections, user: OnceLock::new() }
    }

    /// The controller of kube-controller-manager that has this service account.
    #[must_use]
    pub const fn controller(account: &'static str) -> Self {
        Self::new(Some(account), false)
    }

    /// Like [`Self::controller`], for one that deletes whole collections.
    #[must_use]
    pub const fn collection_deleter(account: &'static str) -> Self {
        Self::new(Some(account), true)
    }

    /// The user of the running future's writes.
    #[must_use]
    pub fn current() -> Option<&'static Self> {
        CURRENT.try_with(|user| *user).ok().flatten()
    }

    /// The user that admission and the authorizers see.
    pub fn user(&self) -> &User {
        self.user.get_or_init(|| {
            let Some(name) = self.account else {
                let user =
                    User::new("system:apiserver").with_groups([AUTHENTICATED_GROUP, MASTERS_GROUP]);
                return User { uid: uuid::Uuid::new_v4().to_string(), ..user };
            };
            controller_user(name)
        })
    }

    /// Runs a future whose writes are this user's.
    pub fn writes<F: Future>(&'static self, future: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(Some(self), future)
    }
}

/// Runs a future whose writes no webhook or policy sees.
pub fn without_admission<F: Future>(future: F) -> impl Future<Output = F::Output> {
    CURRENT.scope(None, future)
}

/// With `false`, promises that there are no webhooks and no policies, so that no plugin need be asked.
pub fn set_may_review(registry: &Registry, may_review: bool) {
    registry.catalog.may_review.store(may_review, Ordering::Release);
}

/// Whether the rules of a webhook or policy match, whatever its selectors say.
fn needs_admission(request: &Attributes<'_>) -> bool {
    request.registry.catalog.may_review.load(Ordering::Acquire)
        && CURRENT.sync_scope(Some(&SERVER), || unstored::is_shown(request))
}

/// Whether a webhook or policy may delay or deny a create or an update with this target.
#[must_use]
pub fn write_needs_admission(write: &WriteContext<'_>) -> bool {
    let create = write.attributes(write.name, None);
    needs_admission(&create)
        || needs_admission(&Attributes { operation: Operation::Update, ..create })
}

/// Whether a webhook or policy may delay or deny a deletion.
#[must_use]
pub fn deletion_needs_admission(
    registry: &Registry,
    resource: &Arc<Resource>,
    (namespace, name): (&str, &str),
) -> bool {
    needs_admission(&Attributes::new(registry, resource, Operation::Delete, namespace, name))
}
