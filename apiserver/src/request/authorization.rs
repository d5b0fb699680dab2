//! The only way from [`Admitted`] to [`Authorized`].

use auth::authorize::{Attributes, Authorization, Authorizer as _, Forbidden, Union};

use super::{Admitted, Authenticated, Authorized, Record};

/// Proof that the authorizer allowed a request. The private field keeps every other module from
/// building one, and so from building an [`Authorized`].
pub(super) struct Allowed(());

impl Admitted {
    pub(crate) fn attributes(&self) -> Attributes<'_> {
        let Self(Authenticated { request, user }) = self;
        Attributes::of_request(user, &request.info)
    }

    /// Asks the authorizer. `observe` sees the decision, whichever it is, for metrics and audit.
    pub(crate) fn authorize(
        self,
        authorizer: &Union,
        observe: impl FnOnce(&Record, &Authorization),
    ) -> Result<Authorized, Forbidden> {
        let attributes = self.attributes();
        let authorization = authorizer.authorize(&attributes);
        observe(&self.0.request.received.record, &authorization);
        if !authorization.is_allowed() {
            return Err(Forbidden::new(&attributes, &authorization.reason));
        }
        Ok(Authorized::new(self, Allowed(())))
    }
}
