//! Backs the CEL variable `authorizer`.

use auth::User;
use auth::authorize::{Attributes, Authorizer, ResourceTarget, Target};
use auth::user::ServiceAccountName;
use expressions::admission::{Access, Authority, Principal, Verdict};

/// The requesting user and the authorizer.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'a> {
    pub(crate) user: &'a User,
    pub(crate) authorizer: &'a dyn Authorizer,
}

impl Authority for Sender<'_> {
    fn check(&self, who: Principal<'_>, verb: &str, access: Access<'_>) -> Verdict {
        let target = match access {
            Access::Path(path) => Target::NonResource { path },
            Access::Resource(resource) => Target::Resource(ResourceTarget {
                group: &resource.group,
                version: "*",
                resource: &resource.resource,
                subresource: &resource.subresource,
                namespace: &resource.namespace,
                name: &resource.name,
                field_selector: &resource.field_selector,
                label_selector: &resource.label_selector,
            }),
        };
        let decision = match who {
            Principal::Sender => {
                self.authorizer.authorize(&Attributes { user: self.user, verb, target })
            }
            Principal::ServiceAccount { namespace, name } => {
                let account = ServiceAccountName { namespace, name };
                let user = User::new(account.user_name()).with_groups(account.groups());
                self.authorizer.authorize(&Attributes { user: &user, verb, target })
            }
        };
        Verdict {
            allowed: decision.is_allowed(),
            reason: decision.reason.into_owned(),
            error: None,
        }
    }
}
