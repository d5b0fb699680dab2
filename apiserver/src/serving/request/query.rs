//! Limits the number of query parameters in a request URL.

/// The maximum number of query parameters. It bounds memory use: a parameter of two bytes takes
/// about 60 bytes once parsed.
pub(crate) const PARAMETERS_MAX: usize = 1000;

pub(crate) fn has_too_many_parameters(raw: &str) -> bool {
    raw.split('&').nth(PARAMETERS_MAX).is_some()
}
