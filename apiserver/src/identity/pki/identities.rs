//! The users in the generated kubeconfig: an administrator who is exempt from API Priority and
//! Fairness, and ordinary users who are not.

/// The group of the context `developer`. It may do everything by RBAC: the server binds it to the
/// ClusterRole `cluster-admin`. It is not `system:masters`, so its requests are classified, queued
/// and limited like everyone else's.
pub(crate) const ADMINISTRATORS: &str = "apiserver:administrators";

/// The group of the context `reader`, which the server binds to read-only roles.
pub(crate) const READERS: &str = "apiserver:readers";

/// The name of the kubeconfig context that authenticates with a service account token.
pub(crate) const SERVICE_ACCOUNT_CONTEXT: &str = "service-account";

/// The identity in a client certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CertificateIdentity {
    /// The name of the kubeconfig's context; the files are `client-<context>`.
    pub context: &'static str,
    /// The user's name: the certificate's common name.
    pub user: &'static str,
    /// The user's group: the certificate's organization.
    pub group: &'static str,
}

/// The identities that get certificates. The first is the kubeconfig's current context.
pub(crate) const CERTIFICATE_IDENTITIES: [CertificateIdentity; 4] = [
    identity("admin", "admin", "system:masters"),
    identity("developer", "developer", ADMINISTRATORS),
    identity("reader", "reader", READERS),
    identity("node", "system:node:node-1", "system:nodes"),
];

const fn identity(
    context: &'static str,
    user: &'static str,
    group: &'static str,
) -> CertificateIdentity {
    CertificateIdentity { context, user, group }
}
