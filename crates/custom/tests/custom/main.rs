//! Structural schemas against random inputs and what kube-apiserver answered.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]
#![expect(clippy::disallowed_methods, reason = "tests may use the released shorthands")]

mod properties;
mod recorded;
