//! Validation of API objects: field errors, string formats, object metadata, validation tags, and
//! the flow control kinds.
//!
//! There are two styles of validation, as in Kubernetes. *Handwritten* rules are ordinary
//! functions. *Declarative* rules are *validation tags* on a type's fields, such as
//! `+k8s:minimum=1`.
//!
//! Objects must be in canonical form, as returned by `api::decode`, with defaults applied. The
//! crate does no I/O and never reads the clock. Error messages match kube-apiserver's byte for
//! byte, except that very long error lists and very long names in field paths are truncated.

pub mod field;
pub mod flowcontrol;
pub mod format;
pub mod label_selector;
pub mod lifecycle;
pub mod object_meta;
pub mod rules;
pub mod text;
mod value_checks;
mod view;

/// Internal API for the other crates in this workspace, with no stability guarantee.
#[doc(hidden)]
pub mod internal {
    pub use validation_tags::{Format, info};

    pub use crate::flowcontrol::kind::FlowControlKind;
    pub use crate::flowcontrol::tag::ApfTag;
    pub use crate::value_checks::{at_least, label, one_of, subdomain};

    /// Checks the characters of a status condition's `reason`, and returns the error messages. Its
    /// length is not checked.
    #[must_use]
    pub fn condition_reason(text: &str) -> Vec<String> {
        crate::format::condition_reason(text)
    }

    /// The requirements of a label selector, in the order in which they are written.
    ///
    /// # Errors
    ///
    /// Returns the same error message as kube-apiserver if the selector is invalid.
    pub fn label_requirements(selector: &str) -> Result<Vec<api::selector::Requirement>, String> {
        crate::label_selector::requirements(selector)
    }

    /// Returns the rejected value as it appears in the error message.
    #[must_use]
    pub fn shown_text(value: &crate::field::Shown) -> &str {
        value.text()
    }
}

/// Runs the examples in the guides as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../docs/development/adding-a-validation-rule.md")]
#[doc = include_str!("../../docs/development/adding-a-validation-tag.md")]
pub struct Documentation;

/// Checks that a validation tag on a field of the wrong type is a compile error. The tests in
/// `api-derive` check the text and position of each such error.
///
/// ```
/// #[derive(serde::Serialize, api::Schema)]
/// #[k8s(package = "example.v1")]
/// struct T { #[k8s(validate(required, minimum = 1))] f: i32 }
/// ```
///
/// ```compile_fail
/// #[derive(serde::Serialize, api::Schema)]
/// #[k8s(package = "example.v1")]
/// struct T { #[k8s(validate(required, minimum = 1))] f: String }
/// ```
#[cfg(doctest)]
struct MisplacedTag;

/// Checks that rustc warns about a tag that serde hides, unless the field allows that.
///
/// ```
/// #![deny(deprecated)]
/// #[derive(serde::Serialize, api::Schema)]
/// #[k8s(package = "example.v1")]
/// struct T { #[allow(deprecated)] #[serde(skip)] #[k8s(validate(required))] f: i32 }
/// ```
///
/// ```compile_fail
/// #![deny(deprecated)]
/// #[derive(serde::Serialize, api::Schema)]
/// #[k8s(package = "example.v1")]
/// struct T { #[serde(skip)] #[k8s(validate(required))] f: i32 }
/// ```
#[cfg(doctest)]
struct HiddenTag;
