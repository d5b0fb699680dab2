//! Certificates, authentication and authorization.
//!
//! `pki` has the CA and the kubeconfig, `jwt` the external token issuers, and `access` builds all
//! authenticators and authorizers.

pub mod access;
pub mod jwt;
pub mod pki;
pub(crate) mod reloading;
