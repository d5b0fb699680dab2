//! Limits on one YAML document. The number of nodes that do not come from aliases is limited only
//! by the size of the text.

/// The maximum nesting of collections, as in JSON.
pub(super) const DEPTH_MAX: usize = 127;

/// The maximum number of bytes of scalars that aliases may add to a document.
pub(super) const ALIASED_BYTES_MAX: usize = 32 << 20;

/// go-yaml's limit on the share of nodes that come from aliases. It is 99 % for up to 400,000
/// nodes, and falls linearly to 10 % at 4,000,000 nodes. Small documents are not limited.
pub(super) fn is_excessive_aliasing(aliased: usize, visited: usize) -> bool {
    if aliased <= 100 || visited <= 1_000 {
        return false;
    }
    let aliased = aliased as f64;
    let visited = visited as f64;
    let progress = ((visited - 400_000.0) / 3_600_000.0).clamp(0.0, 1.0);
    aliased / visited > 0.99 - 0.89 * progress
}
