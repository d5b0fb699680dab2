//! The `continue` token of a paginated list. Opaque to clients.

use api::decode::{Tree, parse_json};
use api::status::Status;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD, URL_SAFE_NO_PAD};
use base64::{DecodeError, Engine as _, alphabet};
use serde::Serialize;

/// A base64 decoder that, like Go's, accepts non-zero trailing bits in the last character.
const LENIENT_BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::URL_SAFE, NO_PAD.with_decode_allow_trailing_bits(true));

const VERSION: &str = "meta.k8s.io/v1";

/// The position at which a list resumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContinueToken {
    /// The revision of the list; `None` resumes at the latest one.
    pub revision: Option<u64>,
    /// The lowest key that the next page may contain, relative to the key prefix of the resource
    /// or, for a list in one namespace, of that namespace.
    pub start: String,
}

#[derive(Serialize)]
struct TokenJson {
    v: String,
    rv: i64,
    start: String,
}

impl TokenJson {
    fn read(tree: &Tree) -> Result<Self, String> {
        if !matches!(tree, Tree::Object(_) | Tree::Null) {
            let found = tree.kind();
            return Err(format!(
                "json: cannot unmarshal {found} into Go value of type storage.continueToken"
            ));
        }

        let wrong = |member: &str, found: &str, expected: &str| {
            format!(
                "json: cannot unmarshal {found} into Go struct field continueToken.{member} of type \
                 {expected}"
            )
        };
        let text = |member: &str| match tree.member(member) {
            None | Some(Tree::Null) => Ok(String::new()),
            Some(Tree::String(text)) => Ok(text.clone()),
            Some(other) => Err(wrong(member, other.kind(), "string")),
        };

        let rv = match tree.member("rv") {
            None | Some(Tree::Null) => 0,
            Some(Tree::Number(number)) => {
                number.as_i64().ok_or_else(|| wrong("rv", &format!("number {number}"), "int64"))?
            }
            Some(other) => return Err(wrong("rv", other.kind(), "int64")),
        };

        Ok(Self { v: text("v")?, rv, start: text("start")? })
    }
}

impl ContinueToken {
    /// A token that resumes after `key`.
    #[must_use]
    pub fn after(key: &str, revision: Option<u64>) -> Self {
        Self { revision, start: format!("{key}\0") }
    }

    /// Encodes the token as the string that clients receive.
    #[must_use]
    pub fn encode(&self) -> String {
        let rv = self.revision.map_or(-1, |revision| i64::try_from(revision).unwrap_or(i64::MAX));
        // The key is encoded with a leading slash, which is optional when decoding.
        let wire = TokenJson { v: VERSION.to_owned(), rv, start: format!("/{}", self.start) };
        URL_SAFE_NO_PAD.encode(serde_json::to_vec(&wire).unwrap_or_default())
    }

    /// Decodes a token that a client sent.
    ///
    /// # Errors
    ///
    /// A 400 Status if the token is malformed.
    pub fn decode(token: &str) -> Result<Self, Status> {
        Self::read(token).map_err(|why| {
            Status::bad_request(format!("invalid continue token: continue key is not valid: {why}"))
        })
    }

    fn read(token: &str) -> Result<Self, String> {
        let bytes = LENIENT_BASE64.decode(token).map_err(|error| {
            let at = match error {
                DecodeError::InvalidByte(at, _)
                | DecodeError::InvalidLastSymbol { offset: at, .. } => at,
                // The offset of the incomplete base64 group.
                DecodeError::InvalidLength(_) => token.len() / 4 * 4,
                DecodeError::InvalidPadding => token.trim_end_matches('=').len(),
            };
            format!("illegal base64 data at input byte {at}")
        })?;

        let tree = parse_json(&bytes).map_err(|error| error.to_string())?;
        let wire = TokenJson::read(&tree)?;

        if wire.v != VERSION {
            return Err(format!("server does not recognize this encoded version {}", wire.v));
        }
        if wire.rv == 0 {
            return Err(format!("incorrect encoded start resourceVersion (version {VERSION})"));
        }
        if wire.start.is_empty() {
            return Err(format!("encoded start key empty (version {VERSION})"));
        }

        let relative = wire.start.trim_start_matches('/');
        let escapes =
            relative.split('/').any(|part| part.is_empty() || part == "." || part == "..");
        if escapes {
            return Err(wire.start);
        }

        Ok(Self { revision: u64::try_from(wire.rv).ok(), start: relative.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_round_trip() {
        for revision in [Some(7), None] {
            let token = ContinueToken::after("a", revision);
            assert_eq!(ContinueToken::decode(&token.encode()), Ok(token));
        }
    }

    #[test]
    fn encoding_matches_kube_apiserver() {
        assert_eq!(
            ContinueToken::after("l-1", Some(960)).encode(),
            "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6OTYwLCJzdGFydCI6Ii9sLTFcdTAwMDAifQ"
        );
    }

    #[test]
    fn errors_match_kube_apiserver() {
        let array = URL_SAFE_NO_PAD.encode("[]");
        let text = URL_SAFE_NO_PAD.encode(r#"{"v":"meta.k8s.io/v1","rv":"1"}"#);
        let other = URL_SAFE_NO_PAD.encode(r#"{"v":"v2"}"#);

        for (token, why) in [
            ("garbage", "invalid character '\\u0081' looking for beginning of value"),
            ("a", "illegal base64 data at input byte 0"),
            ("ew", "unexpected end of JSON input"),
            (
                array.as_str(),
                "json: cannot unmarshal array into Go value of type storage.continueToken",
            ),
            (
                text.as_str(),
                "json: cannot unmarshal string into Go struct field continueToken.rv of type int64",
            ),
            (other.as_str(), "server does not recognize this encoded version v2"),
            ("e30", "server does not recognize this encoded version "),
            (
                "eyJ2IjoibWV0YS5rOHMuaW8vdjEifQ",
                "incorrect encoded start resourceVersion (version meta.k8s.io/v1)",
            ),
        ] {
            assert_eq!(
                ContinueToken::decode(token).unwrap_err().message,
                format!("invalid continue token: continue key is not valid: {why}")
            );
        }
    }
}
