//! Tokens with which machines join a cluster: secrets of a type of their own.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::constant_time::verify_slices_are_equal;

use super::token::{TokenAuthenticator, TokenUser, implicit_audiences};
use crate::user::User;

/// Where the secrets are.
pub const NAMESPACE: &str = "kube-system";
const SECRET_PREFIX: &str = "bootstrap-token-";
const SECRET_TYPE: &str = "bootstrap.kubernetes.io/token";
const USER_PREFIX: &str = "system:bootstrap:";
const GROUP: &str = "system:bootstrappers";
const ID_CHARACTERS: usize = 6;
const SECRET_CHARACTERS: usize = 16;
/// How many characters a group may have behind `system:bootstrappers:`.
const GROUP_CHARACTERS_MAX: usize = 256;

/// A secret, as far as it matters.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StoredSecret {
    /// Its type.
    pub secret_type: String,
    /// Whether it is on its way out.
    pub is_being_deleted: bool,
    /// What is in it, decoded.
    pub data: BTreeMap<String, Vec<u8>>,
}

impl StoredSecret {
    fn text(&self, key: &str) -> &str {
        self.data.get(key).and_then(|bytes| std::str::from_utf8(bytes).ok()).unwrap_or_default()
    }
}

/// Finds secrets.
pub trait SecretLookup: Send + Sync {
    /// The secret of that name in [`NAMESPACE`].
    fn find(&self, name: &str) -> Option<StoredSecret>;
    /// The time that a text in RFC 3339 names, in seconds since 1970.
    fn unix_seconds(&self, time: &str) -> Option<i64>;
}

/// Tells users by such tokens.
pub struct BootstrapTokens<L> {
    /// Finds their secrets.
    pub secrets: L,
    /// What the tokens count as meant for.
    pub api_audiences: Vec<String>,
}

impl<L: SecretLookup> BootstrapTokens<L> {
    /// The user of a token whose secret is in order.
    fn user(&self, token: &str, now_unix_seconds: i64) -> Option<User> {
        let (id, key) = parts(token)?;
        let secret = self.secrets.find(&format!("{SECRET_PREFIX}{id}"))?;
        let stored = secret.data.get("token-secret").map(Vec::as_slice).unwrap_or_default();
        let expires = secret.text("expiration");
        // A time that cannot be read has passed.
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

/// The id and the secret part of a token.
fn parts(token: &str) -> Option<(&str, &str)> {
    let (id, key) = token.split_once('.')?;
    let is_plain = |text: &str| text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    let fits = id.len() == ID_CHARACTERS && key.len() == SECRET_CHARACTERS;
    (fits && is_plain(id) && is_plain(key)).then_some((id, key))
}

/// The groups of a token; `None` if one of the additional ones is not for such tokens.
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
    fn a_secret_makes_a_user_in_the_groups_that_it_names() {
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
    fn everything_about_the_secret_has_to_be_right() {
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
