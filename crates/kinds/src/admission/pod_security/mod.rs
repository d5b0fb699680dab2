//! The PodSecurity plugin, which applies the Pod Security Standards set by namespace labels.
//!
//! `checks` lists the checks of Kubernetes 1.38, and `plugin` decides which requests are checked.
//! `crates/kinds/tests/data/pod-security.jsonl` has kube-apiserver's results for every version.

mod check;
mod checks;
mod existing;
mod fields;
mod level;
mod plugin;
mod pod;
mod policy;

pub use check::{Finding, check, details, reasons};
pub use existing::first_of_each;
pub use fields::{read_fields, tested_fields};
pub use level::{Level, NoLevel, NoVersion, Standard, Version};
pub use plugin::{ANNOTATION_PREFIX, NamespaceVerdict, Place, PodSecurity, Verdict};
pub use pod::Pod;
pub use policy::Policy;
