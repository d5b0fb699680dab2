//! Builds the URI that axum routes on.
//!
//! axum matches a path without decoding it, but a request is authorized by its decoded path. So
//! `pods/p%2Fexec` must be routed as `pods/p/exec`. Handlers still see the URI that was sent.

use http::Uri;

/// Besides the paths of API groups, kube-apiserver serves these with any number of trailing
/// slashes.
const SLASH_TOLERANT: [&str; 4] =
    ["/api", "/version", "/openid/v1/jwks", "/.well-known/openid-configuration"];
/// No route has more segments than this, or a fixed segment longer than `SEGMENT_BYTES_MAX`.
const SEGMENTS_MAX: usize = 10;
const SEGMENT_BYTES_MAX: usize = 32;
/// Replaces a segment that only a route's parameter can match.
const PLACEHOLDER: &str = "_";

/// Returns a short, valid URI that matches the same route as the decoded `path`, or `None` if the
/// path has no leading slash, such as `*`.
pub(super) fn routed_uri(path: &str) -> Option<Uri> {
    let trimmed = path.trim_end_matches('/');
    let ignores_trailing_slashes = trimmed.starts_with("/api/")
        || trimmed.starts_with("/apis/")
        || SLASH_TOLERANT.contains(&trimmed);
    let path = if ignores_trailing_slashes { trimmed } else { path };

    let mut routed = String::with_capacity(128);
    for segment in path.strip_prefix('/')?.split_terminator('/').take(SEGMENTS_MAX) {
        routed.push('/');
        routed.push_str(if may_be_fixed(segment) { segment } else { PLACEHOLDER });
    }
    if path.ends_with('/') {
        routed.push('/');
    }
    routed.try_into().ok()
}

/// Whether a route could have this segment as a fixed one.
fn may_be_fixed(segment: &str) -> bool {
    (1..=SEGMENT_BYTES_MAX).contains(&segment.len())
        && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_segments_that_choose_a_route_are_kept() {
        for (path, expected) in [
            ("/", Some("/")),
            ("//", Some("/_/")),
            ("/version//", Some("/version")),
            ("/healthz/", Some("/healthz/")),
            ("/apis/", Some("/apis/")),
            ("/api/v1/namespaces//pods//", Some("/api/v1/namespaces/_/pods")),
            ("/api/v1/nodes/\u{fffd}/status", Some("/api/v1/nodes/_/status")),
            ("/metrics?x#y", Some("/_")),
            ("/%61pi", Some("/_")),
            ("//host/api", Some("/_/host/api")),
            ("*", None),
        ] {
            assert_eq!(routed_uri(path).as_ref().map(Uri::path), expected, "{path}");
        }
    }

    #[test]
    fn a_path_of_any_length_is_routed() {
        let name = "a".repeat(70_000);
        let routed = routed_uri(&format!("/api/v1/nodes/{name}/proxy{}", "/a".repeat(70_000)));
        assert_eq!(routed.unwrap(), "/api/v1/nodes/_/proxy/a/a/a/a/a");
    }
}
