//! The variants of CEL that Kubernetes compiles.

/// What an expression may use beyond the common language.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Nothing.
    Plain,
    /// The literals `Object` and `JSONPatch`, for mutating admission policies.
    Mutations,
    /// The macro `cel.bind`, for DRA device selectors.
    DeviceSelector,
}
