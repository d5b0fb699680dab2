//! Delegation to other servers: authentication, authorization and audit webhooks, and aggregated
//! APIs.

pub mod aggregation;
mod audit;
mod authentication;
mod authorization;
mod cache;
mod endpoint;
mod kubeconfig;
mod review;
mod selectors;
mod trust;

pub use audit::AuditWebhook;
pub use authentication::TokenWebhook;
pub use authorization::{AccessWebhook, Chain, Link, Policy, Resolved};
pub use endpoint::{Endpoint, Version};
pub use kubeconfig::{KubeconfigError, admission_credentials};
