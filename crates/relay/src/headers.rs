//! The headers that are not passed on.

use std::borrow::Cow;

use http::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, EXPECT, HOST};
use http::{HeaderMap, HeaderName};

const HOP_BY_HOP: [&str; 9] = [
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// Prefixes of the headers with which a client could claim a different user, method or path than
/// the ones that were authorized.
const SPOOFING_PREFIXES: [&str; 7] = [
    "impersonate-",
    "x-forwarded-",
    "x-http-method",
    "x-method-override",
    "x-original-ur",
    "x-remote-",
    "x-rewrite-url",
];

/// Removes a client's `Authorization`, the headers with which it could claim another user, method
/// or path, the hop-by-hop headers, and `Host`, `Content-Length` and `Expect`.
pub fn remove_from_request(headers: &mut HeaderMap) {
    remove_hop_by_hop(headers);
    let is_claim = |name: &&HeaderName| {
        // Servers with a CGI-like interface do not tell `_` from `-`.
        let name = name.as_str().replace('_', "-");
        SPOOFING_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    };
    let claimed: Vec<_> = headers.keys().filter(is_claim).cloned().collect();
    for name in claimed.into_iter().chain([AUTHORIZATION, HOST, CONTENT_LENGTH, EXPECT]) {
        headers.remove(name);
    }
}

/// Removes a backend's hop-by-hop headers and CORS permissions. With those permissions, a web page
/// could read the backend with its visitor's credentials.
pub fn remove_from_response(headers: &mut HeaderMap) {
    remove_hop_by_hop(headers);
    let is_permission = |name: &&HeaderName| name.as_str().starts_with("access-control-allow-");
    for name in Vec::from_iter(headers.keys().filter(is_permission).cloned()) {
        headers.remove(name);
    }
}

/// Removes the hop-by-hop headers, including the ones that `Connection` names.
pub(crate) fn remove_hop_by_hop(headers: &mut HeaderMap) {
    let named: Vec<_> = listed(headers, &CONNECTION).map(Cow::into_owned).collect();
    for name in named.iter().map(String::as_str).chain(HOP_BY_HOP) {
        headers.remove(name);
    }
}

/// The items of a comma-separated header, across all its occurrences.
pub fn listed<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
) -> impl Iterator<Item = Cow<'a, str>> + use<'a> {
    let lists = headers.get_all(name).into_iter();
    let items = lists.flat_map(|list| list.as_bytes().split(|byte| *byte == b','));
    items.map(|item| String::from_utf8_lossy(item.trim_ascii()))
}
