//! Items for the other crates of the workspace. They may change in any commit.

use api::meta::ObjectMeta;
use features::Release;

use crate::bootstrap::{autoupdate, flow_schemas_in};

/// Whether a stored FlowSchema was a bootstrap object of another version and has to be deleted.
#[must_use]
pub fn is_obsolete_flow_schema_in(release: Release, metadata: &ObjectMeta) -> bool {
    autoupdate(metadata) == Some(true)
        && flow_schemas_in(release).all(|object| object.name != metadata.name)
}
