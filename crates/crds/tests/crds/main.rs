//! Tests structural schemas with random inputs and against kube-apiserver's recorded responses.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]

mod properties;
mod recorded;
