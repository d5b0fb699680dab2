//! The credentials with which admission webhooks are called, chosen by host and port.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::client::{Identity, Token};

/// The credentials of one user of a kubeconfig. The default is anonymous.
#[derive(Clone, Default)]
pub struct Credentials {
    pub(super) identity: Option<Identity>,
    pub(super) token: Arc<Token>,
}

impl Credentials {
    /// A client certificate and a token, either of which may be absent.
    #[must_use]
    pub fn new(identity: Option<Identity>, token: Token) -> Self {
        Self { identity, token: Arc::new(token) }
    }
}

/// The users of a kubeconfig, named after the hosts that they are for. The default has none.
#[derive(Default)]
pub struct CredentialsByHost {
    users: BTreeMap<String, Credentials>,
    current_user: Option<String>,
}

impl CredentialsByHost {
    /// `current_user`, the user of the current context, is used for hosts that match no name.
    #[must_use]
    pub fn new(users: BTreeMap<String, Credentials>, current_user: Option<String>) -> Self {
        Self { users, current_user }
    }

    pub(super) fn get(&self, host: &str, port: u16) -> Credentials {
        self.user(host, port).map(|(_, credentials)| credentials.clone()).unwrap_or_default()
    }

    /// Finds the user for a host, in kube-apiserver's order: `host:port` and its wildcards, the
    /// same without the port if that is 443, `*`, and then the current user.
    fn user(&self, host: &str, port: u16) -> Option<(&String, &Credentials)> {
        let with_port = match host.contains(':') {
            true => format!("[{host}]:{port}"),
            false => format!("{host}:{port}"),
        };
        let targets = [with_port.as_str()].into_iter().chain((port == 443).then_some(host));
        let names = targets.flat_map(|target| {
            let wildcards = target.match_indices('.').map(|(at, _)| format!("*{}", &target[at..]));
            [target.to_owned()].into_iter().chain(wildcards)
        });
        let mut names = names.chain(["*".to_owned()]).chain(self.current_user.clone());
        names.find_map(|name| self.users.get_key_value(&name))
    }
}

impl fmt::Debug for CredentialsByHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.users.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(names: &[&str], host: &str, port: u16) -> Option<String> {
        let users = names.iter().map(|name| ((*name).to_owned(), Credentials::default()));
        let all = CredentialsByHost::new(users.collect(), Some("current".to_owned()));
        all.user(host, port).map(|(name, _)| name.clone())
    }

    #[test]
    fn the_most_specific_name_wins() {
        let names = [
            "a.b.svc:443",
            "*.b.svc:443",
            "*.svc:443",
            "a.b.svc",
            "*.b.svc",
            "*.svc",
            "*",
            "current",
        ];
        for first in 0..names.len() {
            assert_eq!(chosen(&names[first..], "a.b.svc", 443).unwrap(), names[first]);
        }
    }

    #[test]
    fn other_hosts_and_ports_get_no_credentials() {
        let names = ["a.b.svc", "*.b.svc", "[::1]:8443", "::1"];
        for (host, port) in [("a.b.svc", 8443), ("b.svc", 443), ("ab.svc", 443), ("a.b.svc.c", 443)]
        {
            assert_eq!(chosen(&names, host, port), None, "{host}:{port}");
        }
        assert_eq!(chosen(&names, "::1", 8443).unwrap(), "[::1]:8443");
        assert_eq!(chosen(&names, "::1", 443).unwrap(), "::1");
    }
}
