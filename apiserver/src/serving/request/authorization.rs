//! Authorizes a request. This is the only way to turn a [`SeatedRequest`] into an
//! [`AuthorizedRequest`].

use auth::authorize::{Attributes, Authorizer, Forbidden, Verdict, decide};

use super::{AuthenticatedRequest, AuthorizedRequest, RequestContext, SeatedRequest};

/// Proof that the authorizer allowed a request. The private field keeps every other module from
/// building one, so they can build an [`AuthorizedRequest`] only from an earlier authorization.
#[derive(Clone)]
pub(super) struct AuthorizationProof(());

/// Why a request is not authorized.
pub(crate) enum NotAuthorized {
    Forbidden(Forbidden),
    /// A webhook failed, and no other authorizer allowed the request.
    Failed(String),
}

impl SeatedRequest {
    /// Runs the authorizer. `observe` is called with the verdict, also for a denial, to record
    /// metrics and audit annotations.
    pub(crate) async fn authorize(
        self,
        authorizer: &dyn Authorizer,
        observe: impl FnOnce(&RequestContext, &Verdict),
    ) -> Result<AuthorizedRequest, NotAuthorized> {
        let Self(AuthenticatedRequest { request, user }) = &self;
        let attributes = Attributes::of_request(user, &request.info);
        let verdict = decide(authorizer, &attributes).await;
        observe(&request.received.record, &verdict);
        if verdict.authorization.is_allowed() {
            return Ok(AuthorizedRequest::new(self, AuthorizationProof(())));
        }
        Err(match verdict.failure {
            Some(why) => NotAuthorized::Failed(why),
            None => {
                NotAuthorized::Forbidden(Forbidden::new(&attributes, &verdict.authorization.reason))
            }
        })
    }
}
