//! Certificates, authentication and authorization.
//!
//! `pki` has the CA and the kubeconfig, `jwt` the external token issuers, and `access` builds all
//! authenticators and authorizers.

pub(crate) mod access;
pub(crate) mod jwt;
pub(crate) mod pki;
pub(crate) mod reloading;
