//! The only way from [`Admitted`] to [`Authorized`].

use auth::authorize::{Attributes, Authorizer, Forbidden, Verdict, decide};

use super::{Admitted, Authenticated, Authorized, Record};

/// Proof that the authorizer allowed a request. The private field keeps every other module from
/// building one, and so from building an [`Authorized`].
#[derive(Clone)]
pub(super) struct Allowed(());

/// Why a request is not authorized.
pub(crate) enum NotAuthorized {
    Forbidden(Forbidden),
    /// A webhook failed, and no other authorizer allowed the request.
    Failed(String),
}

impl Admitted {
    /// Asks the authorizer. `observe` sees the verdict, whichever it is, for metrics and audit.
    pub(crate) async fn authorize(
        self,
        authorizer: &dyn Authorizer,
        observe: impl FnOnce(&Record, &Verdict),
    ) -> Result<Authorized, NotAuthorized> {
        let Self(Authenticated { request, user }) = &self;
        let attributes = Attributes::of_request(user, &request.info);
        let verdict = decide(authorizer, &attributes).await;
        observe(&request.received.record, &verdict);
        if verdict.authorization.is_allowed() {
            return Ok(Authorized::new(self, Allowed(())));
        }
        Err(match verdict.failure {
            Some(why) => NotAuthorized::Failed(why),
            None => {
                NotAuthorized::Forbidden(Forbidden::new(&attributes, &verdict.authorization.reason))
            }
        })
    }
}
