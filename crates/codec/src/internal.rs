//! Items for the other crates of the workspace. They may change in any commit.

use std::sync::Arc;

use api::meta::GroupVersionKind;
use api::schema::TypeDef;
use features::Release;

pub use crate::json::projection::Projection;
pub use crate::protobuf::envelope::push_watch_event;
use crate::protobuf::known;
pub use crate::protobuf::list::ListEnvelope;
pub use crate::protobuf::partial::leading_metadata;
pub use crate::protobuf::transcode::message_of_text;
pub use crate::yaml::hints::{describe_yaml_error, parse_yaml_file};

/// The type of a built-in kind in a release.
#[must_use]
pub fn type_in(release: Release, kind: &GroupVersionKind) -> Option<Arc<TypeDef>> {
    known::type_in(release, kind)
}

/// The type of a built-in kind for protobuf, with the fields of all releases.
#[must_use]
pub fn wire_type(kind: &GroupVersionKind) -> Option<Arc<TypeDef>> {
    known::wire_type(kind)
}

/// Whether a YAML body is rejected for a limit that is lower than go-yaml's.
#[must_use]
pub fn exceeds_yaml_limit(text: &[u8]) -> bool {
    crate::yaml::exceeds_own_limit(text)
}

/// Like [`exceeds_yaml_limit`], for a shallow type whose strict decoding rejects a deep value anyway.
#[must_use]
pub fn exceeds_strict_yaml_limit(text: &[u8]) -> bool {
    crate::yaml::exceeds_own_limit_if_strict(text)
}
