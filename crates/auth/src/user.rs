//! The identity that a request acts with (upstream: `user.Info`).

use std::collections::BTreeMap;

use api::quote::go_quote;
use validation::format::{Unit, dns_label, dns_subdomain};

/// The user name of anonymous requests.
pub const ANONYMOUS: &str = "system:anonymous";
/// The group of all authenticated users.
pub const AUTHENTICATED_GROUP: &str = "system:authenticated";
/// The group of anonymous requests.
pub const UNAUTHENTICATED_GROUP: &str = "system:unauthenticated";
/// The group whose members may do everything.
pub const MASTERS_GROUP: &str = "system:masters";
/// Group of the kubelets.
pub const NODES_GROUP: &str = "system:nodes";
/// Group of all service accounts.
pub const SERVICE_ACCOUNTS_GROUP: &str = "system:serviceaccounts";
/// Extra key that identifies the credential that was used.
pub const CREDENTIAL_ID_KEY: &str = "authentication.kubernetes.io/credential-id";
/// Extra key with the node that a service account's token is bound to, or the node of its pod.
pub(crate) const NODE_NAME_KEY: &str = "authentication.kubernetes.io/node-name";
/// Extra key with the UID of the node that `NODE_NAME_KEY` names.
pub(crate) const NODE_UID_KEY: &str = "authentication.kubernetes.io/node-uid";
/// Extra key with the pod that a service account's token is bound to.
pub(crate) const POD_NAME_KEY: &str = "authentication.kubernetes.io/pod-name";
/// Extra key with the UID of the pod that a service account's token is bound to.
pub(crate) const POD_UID_KEY: &str = "authentication.kubernetes.io/pod-uid";

pub(crate) const NODE_PREFIX: &str = "system:node:";
const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";

/// A user. The field order is that of kube-apiserver's log and error messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct User {
    /// The user name, such as `alice` or `system:serviceaccount:ns:name`. It is unique among
    /// current users, but may be reused later.
    pub name: String,
    /// An ID that distinguishes users who have had the same name; empty if the credential has none.
    pub uid: String,
    /// Groups, in the credential's order.
    pub groups: Vec<String>,
    /// Additional attributes from the authenticator.
    pub extra: BTreeMap<String, Vec<String>>,
}

impl User {
    /// The user as the `UserInfo` JSON of reviews, such as TokenReviews and AdmissionReviews.
    #[must_use]
    pub fn info(&self) -> serde_json::Value {
        let mut info = serde_json::json!({ "username": self.name });
        if !self.uid.is_empty() {
            info["uid"] = serde_json::json!(self.uid);
        }
        if !self.groups.is_empty() {
            info["groups"] = serde_json::json!(self.groups);
        }
        if !self.extra.is_empty() {
            info["extra"] = serde_json::json!(self.extra);
        }
        info
    }

    /// A user with a name and nothing else.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// The user of anonymous requests.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::new(ANONYMOUS).with_groups([UNAUTHENTICATED_GROUP])
    }

    /// Replaces the user's groups.
    #[must_use]
    pub fn with_groups<G: Into<String>>(mut self, groups: impl IntoIterator<Item = G>) -> Self {
        self.groups = groups.into_iter().map(Into::into).collect();
        self
    }

    /// Whether the user is in a group.
    #[must_use]
    pub fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }

    /// Appends a group, unless the user is already in it.
    pub fn ensure_group(&mut self, group: &str) {
        if !self.is_in(group) {
            self.groups.push(group.to_owned());
        }
    }

    /// Adds `system:authenticated`, unless the user already has it, is anonymous, or is in
    /// `system:unauthenticated`.
    pub(crate) fn ensure_authenticated(&mut self) {
        if self.name != ANONYMOUS && !self.is_in(UNAUTHENTICATED_GROUP) {
            self.ensure_group(AUTHENTICATED_GROUP);
        }
    }

    /// Formats the user as Go's `%#v` does, including nil slices and maps. One of kube-apiserver's
    /// impersonation errors contains this text.
    #[must_use]
    pub fn go_syntax(&self) -> String {
        format!(
            "&user.DefaultInfo{{Name:{}, UID:{}, Groups:{}, Extra:{}}}",
            go_quote(&self.name),
            go_quote(&self.uid),
            go_strings(&self.groups),
            go_extra(&self.extra)
        )
    }
}

fn go_strings(texts: &[String]) -> String {
    if texts.is_empty() {
        return "[]string(nil)".to_owned();
    }
    let quoted: Vec<String> = texts.iter().map(|text| go_quote(text)).collect();
    format!("[]string{{{}}}", quoted.join(", "))
}

fn go_extra(extra: &BTreeMap<String, Vec<String>>) -> String {
    if extra.is_empty() {
        return "map[string][]string(nil)".to_owned();
    }
    let entries: Vec<String> = extra
        .iter()
        .map(|(key, values)| format!("{}:{}", go_quote(key), go_strings(values)))
        .collect();
    format!("map[string][]string{{{}}}", entries.join(", "))
}

/// A service account by namespace and name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceAccountName<'a> {
    /// The service account's namespace.
    pub namespace: &'a str,
    /// The service account's name.
    pub name: &'a str,
}

impl<'a> ServiceAccountName<'a> {
    /// Parses `system:serviceaccount:<namespace>:<name>`; `None` if either name is invalid.
    #[must_use]
    pub fn from_user_name(user_name: &'a str) -> Option<Self> {
        let (namespace, name) = user_name.strip_prefix(SERVICE_ACCOUNT_PREFIX)?.split_once(':')?;
        (is_dns_label(namespace) && is_dns_subdomain(name)).then_some(Self { namespace, name })
    }

    /// The user name, `system:serviceaccount:<namespace>:<name>`.
    #[must_use]
    pub fn user_name(self) -> String {
        format!("{SERVICE_ACCOUNT_PREFIX}{}:{}", self.namespace, self.name)
    }

    /// The groups `system:serviceaccounts` and `system:serviceaccounts:<namespace>`.
    #[must_use]
    pub fn groups(self) -> [String; 2] {
        let of_namespace = format!("{SERVICE_ACCOUNTS_GROUP}:{}", self.namespace);
        [SERVICE_ACCOUNTS_GROUP.to_owned(), of_namespace]
    }
}

/// Whether a user name is a service account's.
#[must_use]
pub(crate) fn is_service_account(user_name: &str) -> bool {
    ServiceAccountName::from_user_name(user_name).is_some()
}

/// The node in a kubelet's user name, `system:node:<name>`.
#[must_use]
pub fn node_name(user_name: &str) -> Option<&str> {
    user_name.strip_prefix(NODE_PREFIX).filter(|name| is_dns_subdomain(name))
}

fn is_dns_label(text: &str) -> bool {
    dns_label(text, Unit::Characters).is_empty()
}

fn is_dns_subdomain(text: &str) -> bool {
    dns_subdomain(text, Unit::Characters).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_syntax_shows_nil_slices_and_maps() {
        let user = User::default().with_groups(["dev"]);
        assert_eq!(
            user.go_syntax(),
            r#"&user.DefaultInfo{Name:"", UID:"", Groups:[]string{"dev"}, Extra:map[string][]string(nil)}"#
        );
    }

    #[test]
    fn go_syntax_sorts_extra_keys() {
        let mut user = User { uid: "77".to_owned(), ..User::default() };
        user.extra.insert("b".to_owned(), vec!["2".to_owned(), "3".to_owned()]);
        user.extra.insert("a".to_owned(), vec!["1".to_owned()]);
        assert_eq!(
            user.go_syntax(),
            "&user.DefaultInfo{Name:\"\", UID:\"77\", Groups:[]string(nil), \
             Extra:map[string][]string{\"a\":[]string{\"1\"}, \"b\":[]string{\"2\", \"3\"}}}"
        );
    }

    #[test]
    fn authenticated_group_is_added_once_and_never_beside_unauthenticated() {
        let groups_after = |name: &str, groups: &[&str]| {
            let mut user = User::new(name).with_groups(groups.iter().copied());
            user.ensure_authenticated();
            user.groups
        };
        assert_eq!(groups_after("a", &["dev"]), ["dev", AUTHENTICATED_GROUP]);
        assert_eq!(groups_after("a", &[AUTHENTICATED_GROUP]), [AUTHENTICATED_GROUP]);
        assert_eq!(groups_after("a", &[UNAUTHENTICATED_GROUP]), [UNAUTHENTICATED_GROUP]);
        assert_eq!(groups_after(ANONYMOUS, &[]), [""; 0]);
    }

    #[test]
    fn service_account_names_are_read_strictly() {
        let account = ServiceAccountName::from_user_name("system:serviceaccount:ns1:sa.1");
        assert_eq!(account, Some(ServiceAccountName { namespace: "ns1", name: "sa.1" }));
        for not_one in [
            "system:serviceaccount:ns1",
            "system:serviceaccount::a",
            "a:b",
            "alice",
            "system:serviceaccount:ns.1:a",
            "system:serviceaccount:ns:a:b",
        ] {
            assert_eq!(ServiceAccountName::from_user_name(not_one), None, "{not_one}");
        }
    }

    #[test]
    fn node_names_are_read_strictly() {
        assert_eq!(node_name("system:node:n1"), Some("n1"));
        assert_eq!(node_name("system:node:"), None);
        assert_eq!(node_name("system:node:N1"), None);
    }
}
