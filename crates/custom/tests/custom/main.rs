//! Structural schemas against random inputs and what kube-apiserver answered.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]
#![expect(deprecated, reason = "tests may assume the default Kubernetes version")]

mod properties;
mod recorded;
