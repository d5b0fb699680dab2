//! Parses the `Impersonate-*` headers.

use api::query::decode_path;
use http::{HeaderMap, HeaderName};

use crate::user::User;

const USER: &str = "impersonate-user";
const UID: &str = "impersonate-uid";
const GROUP: &str = "impersonate-group";
const EXTRA_PREFIX: &str = "impersonate-extra-";

/// Groups, a UID or extras are requested without a user. The response is 400.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("requested {} without impersonating a user name", .requested.go_syntax())]
pub struct NoUserName {
    /// The requested groups, UID and extras.
    pub requested: User,
}

/// The user exactly as the headers request it; `None` if they request no impersonation.
///
/// # Errors
/// [`NoUserName`] if they ask for groups, a uid or extras without a user.
pub fn requested_user(headers: &HeaderMap) -> Result<Option<User>, NoUserName> {
    if !headers.keys().any(is_impersonation_header) {
        return Ok(None);
    }

    let first = |name: &str| headers.get(name).map(header_text).unwrap_or_default();
    let mut user = User { name: first(USER), uid: first(UID), ..User::default() };
    user.groups = headers.get_all(GROUP).iter().map(header_text).collect();
    for (name, value) in headers {
        if let Some(key) = name.as_str().strip_prefix(EXTRA_PREFIX) {
            user.extra.entry(extra_key(key)).or_default().push(header_text(value));
        }
    }

    let asks = !user.uid.is_empty() || !user.groups.is_empty() || !user.extra.is_empty();
    match (user.name.is_empty(), asks) {
        (false, _) => Ok(Some(user)),
        (true, false) => Ok(None),
        (true, true) => Err(NoUserName { requested: user }),
    }
}

/// Removes the impersonation headers, so that later handlers see an ordinary request.
pub fn strip_headers(headers: &mut HeaderMap) {
    let ours: Vec<HeaderName> =
        headers.keys().filter(|name| is_impersonation_header(name)).cloned().collect();
    for name in ours {
        headers.remove(name);
    }
}

fn is_impersonation_header(name: &HeaderName) -> bool {
    matches!(name.as_str(), USER | UID | GROUP) || name.as_str().starts_with(EXTRA_PREFIX)
}

/// Decodes the key of an `extra` attribute from the end of a header name, which the `http` crate
/// has lower-cased. A key with an invalid percent escape is returned unchanged.
pub(crate) fn extra_key(encoded: &str) -> String {
    decode_path(encoded).map_or_else(|_| encoded.to_owned(), std::borrow::Cow::into_owned)
}

/// A header's value as text; bytes that are not UTF-8 become U+FFFD.
pub(crate) fn header_text(value: &http::HeaderValue) -> String {
    String::from_utf8_lossy(value.as_bytes()).into_owned()
}
