//! CEL as Kubernetes uses it.
//!
//! [`cel`] type-checks expressions, estimates their cost and evaluates them. [`admission`],
//! [`authentication`] and [`authorization`] declare the variables of policies, JWT authenticators
//! and authorization webhooks.
//! [`pattern`] and [`mod@format`] hold the regular expressions and string formats that CEL shares
//! with CRD schemas.
//!
//! The crate does no I/O and reads no clock. No expression or input makes it panic, and the cost of
//! an evaluation is bounded.
//!
//! The third-party `cel` crate is used only to parse, because costs and errors must be
//! kube-apiserver's.

pub mod admission;
pub mod authentication;
pub mod authorization;
pub mod cel;
mod declared;
pub mod format;
pub mod go_url;
mod mail;
pub mod own_limit;
pub mod pattern;
