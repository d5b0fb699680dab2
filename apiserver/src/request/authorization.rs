//! The only way from [`Admitted`] to [`Authorized`].

use auth::authorize::{Attributes, Authorization, Authorizer as _, Forbidden, Union};

use super::{Admitted, Authenticated, Authorized, Record};

/// Proof that the authorizer allowed a request. The private field keeps every other module from
/// building one, and so from building an [`Authorized`].
pub(super) struct Allowed(());

impl Admitted {
    /// Asks the authorizer. `observe` sees the decision, whichever it is, for metrics and audit.
    pub(crate) fn authorize(
        self,
        authorizer: &Union,
        observe: impl FnOnce(&Record, &Authorization),
    ) -> Result<Authorized, Forbidden> {
        let Self(Authenticated { request, user }) = &self;
        let attributes = Attributes::of_request(user, &request.info);
        let authorization = authorizer.authorize(&attributes);
        observe(&request.received.record, &authorization);
        if !authorization.is_allowed() {
            return Err(Forbidden::new(&attributes, &authorization.reason));
        }
        Ok(Authorized::new(self, Allowed(())))
    }
}
