//! Validates Rust structs by their validation tags, as Kubernetes validates its own types.
//!
//! | to | use |
//! |---|---|
//! | put tags on a struct | the derive [`api::Schema`] |
//! | compile the tags, and check a create or an update | [`rules::Validator`], [`rules::Request`] |
//! | add functions and tags of your own | [`rules::CustomRules`], [`rules::CustomTag`] |
//! | read or make errors | [`field::Error`], [`field::ErrorList`], [`field::PathRef`] |
//!
//! `examples/own_type.rs` is a whole program. The other modules hold the server's rules for string
//! formats, object metadata and the flow control kinds, and change with it.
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
pub mod value_checks;
mod view;

/// Runs the examples in the guides as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../docs/development/adding-a-validation-rule.md")]
#[doc = include_str!("../../docs/development/adding-a-validation-tag.md")]
pub(crate) struct Documentation;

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
