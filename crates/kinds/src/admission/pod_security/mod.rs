//! PodSecurity: what pods must not be, by the labels of their namespace.
//!
//! `checks` is the table of all checks of Kubernetes 1.37; `crates/kinds/tests/data/pod-security.jsonl`
//! holds what it answered to each of them, release by release. `plugin` decides who is asked.

mod check;
mod checks;
mod existing;
mod level;
mod plugin;
mod pod;
mod policy;

pub use check::{Finding, check, details, reasons};
pub use existing::first_of_each;
pub use level::{Level, NoLevel, NoVersion, Standard, Version};
pub use plugin::{ANNOTATION_PREFIX, NamespaceVerdict, Place, PodSecurity, Verdict};
pub use pod::Pod;
pub use policy::Policy;
