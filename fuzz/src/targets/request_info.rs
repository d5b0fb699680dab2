//! `RequestInfo` resolution: `METHOD \0 PATH \0 QUERY`.
//!
//! What must hold: a resource request has a known verb or an empty one; its namespace and
//! subresource come from the path; a list or watch has a name only from the path or the field
//! selector.

use auth::request_info::RequestInfo;

use crate::{bounded, texts};

const VERBS: [&str; 10] = [
    "get",
    "list",
    "watch",
    "create",
    "update",
    "patch",
    "delete",
    "deletecollection",
    "proxy",
    "",
];

pub(super) fn run(data: &[u8]) {
    let Some([method, path, query]) = texts(data) else { return };
    let Ok(info) = bounded(|| RequestInfo::resolve(method, path, Some(query))) else { return };

    if !path.contains('%') {
        assert_eq!(info.path, path);
    }
    if !info.is_resource_request {
        assert_eq!(info.verb, method.to_ascii_lowercase());
        assert!(info.resource.is_empty() && info.name.is_empty() && info.namespace.is_empty());
        return;
    }

    assert!(VERBS.contains(&info.verb.as_str()), "{info:?}");
    // The version is empty only if the path has an empty segment.
    assert!(!info.api_version.is_empty() || info.path.contains("//"), "{info:?}");

    // The namespace and subresource to authorize must come from the path.
    assert!(info.path.contains(&info.namespace) && info.path.contains(&info.subresource));
    // A list or watch has a name only if the request selects one object.
    if info.verb == "list" || info.verb == "watch" {
        assert!(
            info.name.is_empty()
                || info.field_selector.contains("metadata.name")
                || info.path.contains(&info.name),
            "{info:?}"
        );
    }
    assert!(info.is_long_running() || info.is_subject_to_flow_control());
}
