//! What each release has. Numbers are minor versions: 34 is Kubernetes 1.34.

pub(crate) mod changes;
pub(crate) mod dependencies;
pub(crate) mod fields;
pub(crate) mod gates;
pub(crate) mod resources;

/// Each minor version, and the patch release that it stands for.
pub(crate) const RELEASES: [(u8, u8); 6] = [(33, 4), (34, 3), (35, 7), (36, 3), (37, 2), (38, 0)];
