//! Authentication, impersonation and authorization as plain functions.
//!
//! This crate neither serves nor sends HTTP requests: callers pass headers, a verified certificate
//! and the current time, and get a decision. Only the caches of tokens and of distributed JWT
//! claims also read the monotonic clock. The request pipeline uses the modules in this order:
//! [`request_info`], [`authenticate`], [`impersonate`], [`authorize`].

pub mod authenticate;
pub mod authorize;
pub mod component_users;
pub mod impersonate;
pub mod pem;
pub mod pkix;
pub mod request_info;
pub mod user;

pub use user::User;
