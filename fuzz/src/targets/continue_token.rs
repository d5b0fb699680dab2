//! Continue tokens: `MODE TOKEN`. The first byte selects whether to base64-encode the token first.
//!
//! What must hold: a decoded token names no key outside the resource, and round-trips.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use codec::continue_token::ContinueToken;

use crate::{bounded, choice_and_texts};

pub(super) fn run(data: &[u8]) {
    let Some((mode, [text])) = choice_and_texts(data) else { return };
    let inside = mode % 2 == 1;
    let token = if inside { URL_SAFE_NO_PAD.encode(text) } else { text.to_owned() };
    bounded(|| {
        let decoded = match ContinueToken::decode(&token) {
            Ok(decoded) => decoded,
            Err(status) => {
                assert_eq!(status.code, 400);
                return;
            }
        };
        // The start key cannot escape the resource's key prefix.
        let ContinueToken { start, .. } = &decoded;
        assert!(!start.starts_with('/') && !start.is_empty());
        assert!(start.split('/').all(|part| !matches!(part, "" | "." | "..")));
        assert_eq!(ContinueToken::decode(&decoded.encode()), Ok(decoded.clone()));
    });
}
