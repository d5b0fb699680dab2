//! The bytes that Go escapes in a URL.

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC};

/// All bytes except the unreserved characters of RFC 3986.
pub const RESERVED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// The bytes that Go escapes in a URL's path.
pub const ESCAPED_IN_PATH: &AsciiSet = &RESERVED
    .remove(b'/')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');
/// The bytes that Go accepts unescaped in a path, although no part of a URL may contain them. Like
/// every set, it includes the bytes that are not ASCII.
pub(crate) const NEVER_IN_URL: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');
