//! Bootstrap tokens, which nodes use to join a cluster. Each is stored in a Secret.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::constant_time::verify_slices_are_equal;

use super::token::{TokenAuthenticator, TokenUser, implicit_audiences};
use crate::user::User;

/// The namespace of bootstrap token Secrets.
pub const NAMESPACE: &str = "kube-system";
const SECRET_PREFIX: &str = "bootstrap-token-";
const SECRET_TYPE: &str = "bootstrap.kubernetes.io/token";
const USER_PREFIX: &str = "system:bootstrap:";
const GROUP: &str = "system:bootstrappers";
const ID_CHARACTERS: usize = 6;
const SECRET_CHARACTERS: usize = 16;
/// The maximum length of a group name after `system:bootstrappers:`.
const GROUP_CHARACTERS_MAX: usize = 256;

/// The fields of a Secret that authentication reads.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoredSecret {
    /// The Secret's `type`.
    pub secret_type: String,
    /// Whether the Secret has a `deletionTimestamp`.
    pub is_being_deleted: bool,
    /// The Secret's `data`, base64-decoded.
    pub data: BTreeMap<String, Vec<u8>>,
}

impl StoredSecret {
    fn text(&self, key: &str) -> &str {
        self.data.get(key).and_then(|bytes| std::str::from_utf8(bytes).ok()).unwrap_or_default()
    }
}

/// Looks up bootstrap token Secrets.
pub trait SecretLookup: Send + Sync {
    /// Returns the Secret with this name in [`NAMESPACE`].
    fn find(&self, name: &str) -> Option<StoredSecret>;
    /// Parses an RFC 3339 time into Unix seconds.
    fn unix_seconds(&self, time: &str) -> Option<i64>;
}

/// Authenticates bootstrap tokens.
pub struct BootstrapTokens<L> {
    /// Looks up the tokens' Secrets.
    pub secrets: L,
    /// The implicit audiences of these tokens (`--api-audiences`).
    pub api_audiences: Vec<String>,
}

impl<L: SecretLookup> BootstrapTokens<L> {
    /// Returns the token's user, if the token matches a valid Secret that has not expired.
    fn user(&self, token: &str, now_unix_seconds: i64) -> Option<User> {
        let (id, key) = split_token(token)?;
        let secret = self.secrets.find(&format!("{SECRET_PREFIX}{id}"))?;
        let stored = secret.data.get("token-secret").map(Vec::as_slice).unwrap_or_default();
        let expires = secret.text("expiration");
        // An expiration that does not parse counts as expired.
        let is_expired = !expires.is_empty()
            && self.secrets.unix_seconds(expires).is_none_or(|time| time <= now_unix_seconds);

        let is_good = !secret.is_being_deleted
            && secret.secret_type == SECRET_TYPE
            && verify_slices_are_equal(stored, key.as_bytes()).is_ok()
            && secret.text("token-id") == id
            && !is_expired
            && secret.text("usage-bootstrap-authentication") == "true";
        let groups = groups(secret.text("auth-extra-groups")).filter(|_| is_good)?;
        Some(User::new(format!("{USER_PREFIX}{id}")).with_groups(groups))
    }
}

impl<L: SecretLookup> TokenAuthenticator for BootstrapTokens<L> {
    fn authenticate_token(
        &self,
        token: &str,
        audiences: &[String],
        now_unix_seconds: i64,
    ) -> Result<Option<TokenUser>, String> {
        let Some(audiences) = implicit_audiences(&self.api_audiences, audiences) else {
            return Ok(None);
        };
        let user = self.user(token, now_unix_seconds);
        Ok(user.map(|user| TokenUser { user, audiences }))
    }
}

/// Splits a token into its ID and its secret. Returns `None` if the format is wrong.
fn split_token(token: &str) -> Option<(&str, &str)> {
    let (id, key) = token.split_once('.')?;
    let is_plain = |text: &str| text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    let fits = id.len() == ID_CHARACTERS && key.len() == SECRET_CHARACTERS;
    (fits && is_plain(id) && is_plain(key)).then_some((id, key))
}

/// Returns `system:bootstrappers` and the comma-separated `extra` groups, or `None` if one of these
/// is not a valid bootstrap group.
fn groups(extra: &str) -> Option<BTreeSet<String>> {
    let mut groups = BTreeSet::from([GROUP.to_owned()]);
    for group in extra.split(',').filter(|_| !extra.is_empty()) {
        let rest = group.strip_prefix(GROUP)?.strip_prefix(':')?;
        let is_known =
            |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b':' | b'-');
        let ends_well = rest.ends_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit());
        if rest.len() > GROUP_CHARACTERS_MAX || !rest.bytes().all(is_known) || !ends_well {
            return None;
        }
        groups.insert(group.to_owned());
    }
    Some(groups)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000;
    const TOKEN: &str = "abcdef.0123456789abcdef";

    struct Secrets(BTreeMap<String, StoredSecret>);

    impl SecretLookup for Secrets {
        fn find(&self, name: &str) -> Option<StoredSecret> {
            self.0.get(name).cloned()
        }

        fn unix_seconds(&self, time: &str) -> Option<i64> {
            time.parse().ok()
        }
    }

    fn secret(more: &[(&str, &str)]) -> StoredSecret {
        let usual = [
            ("token-id", "abcdef"),
            ("token-secret", "0123456789abcdef"),
            ("usage-bootstrap-authentication", "true"),
        ];
        let data = usual.iter().chain(more);
        let data = data.map(|(key, text)| ((*key).to_owned(), text.as_bytes().to_vec()));
        let secret_type = SECRET_TYPE.to_owned();
        StoredSecret { secret_type, is_being_deleted: false, data: data.collect() }
    }

    fn user(secret: StoredSecret, token: &str) -> Option<User> {
        let secrets = Secrets(BTreeMap::from([("bootstrap-token-abcdef".to_owned(), secret)]));
        let tokens = BootstrapTokens { secrets, api_audiences: vec!["api".to_owned()] };
        let found = tokens.authenticate_token(token, &["api".to_owned()], NOW).unwrap();
        assert_eq!(tokens.authenticate_token(token, &["x".to_owned()], NOW), Ok(None));
        found.map(|found| found.user)
    }

    #[test]
    fn the_user_gets_the_groups_of_the_secret() {
        let known = user(secret(&[]), TOKEN).unwrap();
        assert_eq!(
            (known.name.as_str(), known.groups),
            ("system:bootstrap:abcdef", vec![GROUP.to_owned()])
        );
        let extra = "system:bootstrappers:b:c-1,system:bootstrappers:a";
        let known = user(secret(&[("auth-extra-groups", extra), ("expiration", "1001")]), TOKEN);
        let groups =
            ["system:bootstrappers", "system:bootstrappers:a", "system:bootstrappers:b:c-1"];
        assert_eq!(known.unwrap().groups, groups);
    }

    #[test]
    fn an_invalid_secret_authenticates_no_user() {
        for wrong in [
            [("token-secret", "0123456789abcdeg")],
            [("token-id", "abcdeg")],
            [("usage-bootstrap-authentication", "false")],
            [("expiration", "1000")],
            [("expiration", "tomorrow")],
            [("auth-extra-groups", "system:masters")],
            [("auth-extra-groups", "system:bootstrappers:a,")],
            [("auth-extra-groups", "system:bootstrappers:a-")],
        ] {
            assert_eq!(user(secret(&wrong), TOKEN), None, "{wrong:?}");
        }
        assert_eq!(user(StoredSecret { is_being_deleted: true, ..secret(&[]) }, TOKEN), None);
        assert_eq!(
            user(StoredSecret { secret_type: "Opaque".to_owned(), ..secret(&[]) }, TOKEN),
            None
        );
        for token in ["abcdef", "abcdef.", "Abcdef.0123456789abcdef", "abcdeg.0123456789abcdef"] {
            assert_eq!(user(secret(&[]), token), None, "{token}");
        }
    }
}
