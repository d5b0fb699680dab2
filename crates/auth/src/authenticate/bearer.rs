//! The `Authorization` header.

use std::borrow::Cow;

use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};

/// The warning for a bearer token that is ignored because more than one space precedes it.
pub(crate) const EXTRA_SPACE_WARNING: &str = "the provided Authorization header contains extra space \
                                       before the bearer token, and is ignored";

/// The parsed `Authorization` header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Bearer<'a> {
    /// No token: no header, another scheme, or nothing after the scheme.
    Absent,
    /// More than one space precedes the token.
    ExtraSpace,
    Token(Cow<'a, str>),
}

impl<'a> Bearer<'a> {
    pub(super) fn read(headers: &'a HeaderMap) -> Self {
        let value = headers.get(AUTHORIZATION).map(HeaderValue::as_bytes).unwrap_or_default();
        match String::from_utf8_lossy(value) {
            Cow::Borrowed(text) => Self::of(text),
            Cow::Owned(text) => match Bearer::of(&text) {
                Bearer::Absent => Self::Absent,
                Bearer::ExtraSpace => Self::ExtraSpace,
                Bearer::Token(token) => Self::Token(Cow::Owned(token.into_owned())),
            },
        }
    }

    fn of(value: &'a str) -> Self {
        let mut parts = value.trim().splitn(3, ' ');
        let is_bearer = parts.next().is_some_and(|scheme| scheme.eq_ignore_ascii_case("bearer"));
        match (is_bearer, parts.next(), parts.next()) {
            (true, Some(""), Some(_)) => Self::ExtraSpace,
            (true, Some(token), _) if !token.is_empty() => Self::Token(token.into()),
            _ => Self::Absent,
        }
    }

    pub(super) fn token(&self) -> Option<&str> {
        match self {
            Self::Token(token) => Some(token),
            Self::Absent | Self::ExtraSpace => None,
        }
    }

    pub(super) fn warning(&self) -> Option<&'static str> {
        (*self == Self::ExtraSpace).then_some(EXTRA_SPACE_WARNING)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn headers(value: &[u8]) -> HeaderMap {
        let value = HeaderValue::from_bytes(value).unwrap();
        HeaderMap::from_iter([(AUTHORIZATION, value)])
    }

    #[test]
    fn the_bearer_scheme_is_case_insensitive() {
        let token = Bearer::Token("t".into());
        for value in ["Bearer t", "bearer t", "BEARER t", " Bearer t ", "Bearer t more"] {
            assert_eq!(Bearer::read(&headers(value.as_bytes())), token, "{value}");
        }
    }

    #[test]
    fn other_schemes_and_empty_tokens_are_no_token() {
        for value in ["", "Bearer", "Bearer ", "Basic YWRtaW46YWRtaW4=", "nonsense", "Bearert x"] {
            assert_eq!(Bearer::read(&headers(value.as_bytes())), Bearer::Absent, "{value}");
        }
        assert_eq!(Bearer::read(&HeaderMap::new()), Bearer::Absent);
    }

    #[test]
    fn extra_space_is_warned_about() {
        let extra = headers(b"Bearer  t");
        let usual = headers(b"Bearer t");
        assert_eq!(Bearer::read(&extra).warning(), Some(EXTRA_SPACE_WARNING));
        assert_eq!(Bearer::read(&extra).token(), None);
        assert_eq!(Bearer::read(&usual).warning(), None);
    }

    #[test]
    fn a_token_that_is_not_utf_8_is_still_a_token() {
        assert_eq!(Bearer::read(&headers(b"Bearer \xff")).token(), Some("\u{fffd}"));
    }

    proptest! {
        #[test]
        fn any_header_is_read_without_a_panic(value in any::<Vec<u8>>()) {
            if HeaderValue::from_bytes(&value).is_ok() {
                let headers = headers(&value);
                prop_assert!(Bearer::read(&headers).token().is_none_or(|t| !t.contains(' ')));
            }
        }
    }
}
