//! The users that Kubernetes' own components have in a kubeadm cluster.
//!
//! This server's controllers have no credentials, but a CEL policy that reads a missing `uid` or
//! `extra` fails to evaluate. So the UID and the credential ID are derived from the user's name,
//! which keeps them the same across restarts and replicas.

use crate::User;
use crate::authenticate::{credential_id, sha256_hex};
use crate::user::{AUTHENTICATED_GROUP, CREDENTIAL_ID_KEY, ServiceAccountName};

/// The user that a token for this service account in `kube-system` would authenticate.
#[must_use]
pub fn controller_user(name: &str) -> User {
    let account = ServiceAccountName { namespace: "kube-system", name };
    let digits = sha256_hex(name.as_bytes());
    let (uid, token) = digits.split_at(32);
    let mut user = User::new(account.user_name()).with_groups(account.groups());
    user.uid = as_uuid(uid);
    authenticated(user, format!("JTI={}", as_uuid(token)))
}

/// The user that a client certificate would authenticate. It has no UID.
#[must_use]
pub fn certificate_user(name: &str, groups: &[&str]) -> User {
    let user = User::new(name).with_groups(groups.iter().copied());
    authenticated(user, credential_id(name.as_bytes()))
}

fn authenticated(mut user: User, credential: String) -> User {
    user.ensure_group(AUTHENTICATED_GROUP);
    user.extra.insert(CREDENTIAL_ID_KEY.to_owned(), vec![credential]);
    user
}

/// Formats 32 hexadecimal digits as a version 4 UUID.
fn as_uuid(hex: &str) -> String {
    format!("{}-{}-4{}-8{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
