//! The only way from [`SeatedRequest`] to [`AuthorizedRequest`].

use auth::authorize::{Attributes, Authorizer, Forbidden, Verdict, decide};

use super::{AuthenticatedRequest, AuthorizedRequest, RequestContext, SeatedRequest};

/// Proof that the authorizer allowed a request. The private field keeps every other module from
/// building one, and so from building an [`AuthorizedRequest`].
#[derive(Clone)]
pub(super) struct AuthorizationProof(());

/// Why a request is not authorized.
pub(crate) enum NotAuthorized {
    Forbidden(Forbidden),
    /// A webhook failed, and no other authorizer allowed the request.
    Failed(String),
}

impl SeatedRequest {
    /// Asks the authorizer. `observe` sees the verdict, whichever it is, for metrics and audit.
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
