//! Tests the built-in kinds against their type tables and kube-apiserver's recorded responses.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod creates;
mod field_names;
mod gated_fields;
mod pod_security;
mod recorded;
mod refusals;
mod tables;
mod warnings;
mod writes;
