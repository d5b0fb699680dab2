//! Tests structural schemas with random inputs and against kube-apiserver's recorded responses.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]
#![expect(deprecated, reason = "tests may assume the default Kubernetes version")]

mod properties;
mod recorded;
