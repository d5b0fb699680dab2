//! The users that Kubernetes' own components have in a kubeadm cluster.
//!
//! The controllers here have no credentials, but a policy that reads a missing `uid` or `extra` fails to
//! evaluate. So these are derived from the name, which keeps them the same across restarts and replicas.

use crate::User;
use crate::authenticate::{credential_id, sha256_hex};
use crate::user::{AUTHENTICATED_GROUP, CREDENTIAL_ID_KEY, ServiceAccountName};

/// The user of a token for this service account in `kube-system`.
#[must_use]
pub fn controller_user(name: &str) -> User {
    let account = ServiceAccountName { namespace: "kube-system", name };
    let digits = sha256_hex(name.as_bytes());
    let (uid, token) = digits.split_at(32);
    let mut user = User::new(account.user_name()).with_groups(account.groups());
    user.uid = as_uuid(uid);
    authenticated(user, format!("JTI={}", as_uuid(token)))
}

/// The user of a client certificate, who has no uid.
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

/// Gives 32 digits the form of a random UUID.
fn as_uuid(hex: &str) -> String {
    format!("{}-{}-4{}-8{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
