//! Reloads `--authorization-config` when it changes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use auth::authorize::{AuthorizationMode, Authorizer, Decision, Union};
use delegation::AccessWebhook;
use delegation::Policy;
use features::Features;
use https::watched_file::WatchedFile;
use parking_lot::Mutex;
use settings::files::authorization::{self, Configured, Declared, Loaded};
use settings::files::{ConfigFileError, exceeds_own_limit};

use super::authorizers::{BuiltInAuthorizers, modes_of, non_blocking_authorizer};
use super::replaceable::ReplaceableAuthorizer;
use crate::identity::reloading::ReloadedFiles;

/// The reasons why reloading the authorization configuration can fail.
#[derive(Debug, thiserror::Error)]
enum AuthorizationReloadError {
    #[error(transparent)]
    Unusable(#[from] ConfigFileError),
    #[error("{0}; requests are denied until the file is repaired")]
    BeyondLimit(ConfigFileError),
    #[error("missing required types: [{}]", .0.join(" "))]
    Removed(Vec<&'static str>),
    #[error("authorizer type {0} is not allowed if it was not enabled at initial server startup")]
    Added(&'static str),
}

/// The `--authorization-config` file, and the authorizers built from its last usable content.
pub(crate) struct AuthorizationFile {
    source: Mutex<AuthorizationFileState>,
    built_in: BuiltInAuthorizers,
    features: Features,
    chain: Arc<ReplaceableAuthorizer>,
    union: Arc<ReplaceableAuthorizer>,
}

struct AuthorizationFileState {
    file: WatchedFile,
    in_force: Declared,
    /// Whether a webhook denies requests because this server does not support its configuration.
    is_restricted: bool,
}

impl AuthorizationFile {
    pub(super) fn new(
        file: WatchedFile,
        loaded: Loaded,
        built_in: BuiltInAuthorizers,
        features: Features,
    ) -> Self {
        let chain = built_in.chain(loaded.authorizers);
        Self {
            source: Mutex::new(AuthorizationFileState {
                file,
                in_force: loaded.declared,
                is_restricted: false,
            }),
            built_in,
            features,
            union: Arc::new(ReplaceableAuthorizer::new(Arc::new(chain.union()))),
            chain: Arc::new(ReplaceableAuthorizer::new(non_blocking_authorizer(chain))),
        }
    }

    pub(super) fn chain(&self) -> Arc<dyn Authorizer> {
        Arc::clone(&self.chain) as _
    }

    pub(super) fn union(&self) -> Union {
        Union::new(vec![Arc::clone(&self.union) as _])
    }

    /// Reloads the file, and returns whether the authorizers were replaced. Replacing them also
    /// drops the webhooks' cached decisions.
    fn refresh(&self) -> Result<bool, AuthorizationReloadError> {
        let mut source = self.source.lock();
        let is_changed = source.file.refresh();
        // If a webhook's configuration was unsupported, reload even if this file is unchanged. The
        // cause may be in the webhook's kubeconfig, which may have been completed or fixed since.
        if !is_changed && !source.is_restricted {
            return Ok(false);
        }

        let Loaded { authorizers, declared, restriction } =
            match authorization::load(&source.file, self.features) {
                Err(_) if !is_changed => return Ok(false),
                // The file exceeds a limit that only this server has. kube-apiserver might load it
                // and revoke permissions, so deny requests instead of keeping the old authorizers.
                Err(why) if exceeds_own_limit(source.file.content()) => {
                    self.replace_authorizers(vec![deny_all_webhook()]);
                    source.in_force = Declared::default();
                    source.is_restricted = false;
                    return Err(AuthorizationReloadError::BeyondLimit(why));
                }
                loaded => loaded?,
            };

        let is_new = if declared == source.in_force {
            source.is_restricted && restriction.is_none()
        } else {
            is_changed
        };
        if !is_new {
            return Ok(false);
        }

        check_modes(&self.built_in.modes, &modes_of(&authorizers))?;
        source.is_restricted = restriction.is_some();
        // The new authorizers are used even if a webhook is unsupported. kube-apiserver would load
        // this file, so the old authorizers must not stay active.
        if let Some(why) = restriction {
            tracing::error!(%why, "an authorization webhook is not supported, so it denies");
        }

        self.replace_authorizers(authorizers);
        source.in_force = declared;
        tracing::info!("reloaded the authorization configuration");
        Ok(true)
    }

    fn replace_authorizers(&self, authorizers: Vec<Configured>) {
        let chain = self.built_in.chain(authorizers);
        self.union.replace(Arc::new(chain.union()));
        self.chain.replace(non_blocking_authorizer(chain));
    }
}

impl ReloadedFiles for Arc<AuthorizationFile> {
    const INTERVAL: Duration = WatchedFile::INTERVAL;
    const FAILURE: &str = "the authorization configuration is not used";

    async fn reload(&mut self) -> Result<bool, String> {
        let file = Self::clone(self);
        let refreshed = tokio::task::spawn_blocking(move || file.refresh()).await;
        refreshed.map_err(|panic| panic.to_string())?.map_err(|why| why.to_string())
    }
}

/// Returns a webhook authorizer that denies every request. `AlwaysDeny` is not enough: it returns
/// "no opinion", which does not always stop the built-in controllers.
fn deny_all_webhook() -> Configured {
    let policy = Policy {
        authorized_ttl: Duration::ZERO,
        unauthorized_ttl: Duration::ZERO,
        on_failure: Decision::Deny,
        conditions: Vec::new(),
    };
    let why = "the authorization configuration exceeds a limit of this server";
    Configured::Webhook(Box::new(AccessWebhook::denying(why.to_owned(), policy)))
}

/// As in kube-apiserver, a reload must keep the modes that the server started with, and cannot add
/// a mode that needs a controller.
fn check_modes(
    at_start: &BTreeSet<AuthorizationMode>,
    wanted: &BTreeSet<AuthorizationMode>,
) -> Result<(), AuthorizationReloadError> {
    if !at_start.is_subset(wanted) {
        return Err(AuthorizationReloadError::Removed(
            at_start.difference(wanted).copied().map(type_name).collect(),
        ));
    }
    let mut added = wanted.difference(at_start).copied();
    match added.find(|mode| matches!(mode, AuthorizationMode::Node | AuthorizationMode::Rbac)) {
        Some(mode) => Err(AuthorizationReloadError::Added(type_name(mode))),
        None => Ok(()),
    }
}

fn type_name(mode: AuthorizationMode) -> &'static str {
    match mode {
        AuthorizationMode::AlwaysAllow => "AlwaysAllow",
        AuthorizationMode::AlwaysDeny => "AlwaysDeny",
        AuthorizationMode::Node => "Node",
        AuthorizationMode::Rbac => "RBAC",
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;
    use std::fs;
    use std::path::Path;

    use auth::authorize::{Attributes, Decision, Target};
    use serde_json::{Value, json};
    use settings::flags::parse_temporary;

    use super::super::authorizers::Authorizers;

    #[tokio::test]
    async fn a_denying_webhook_is_replaced_when_its_kubeconfig_is_repaired() {
        let directory = tempfile::tempdir().unwrap();
        let [path, kubeconfig] = ["authz", "kubeconfig"].map(|name| directory.path().join(name));

        let write = |name: &str, users: Value| {
            let connection = json!({"current-context": "c", "users": users,
                "clusters": [{"name": "c", "cluster": {"server": "https://a.invalid"}}],
                "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]});
            fs::write(&kubeconfig, connection.to_string()).unwrap();
            let rules = json!({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthorizationConfiguration",
                "authorizers": [{"type": "Webhook", "name": name, "webhook": {"timeout": "3s",
                "subjectAccessReviewVersion": "v1", "failurePolicy": "NoOpinion",
                "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig}}}]});
            fs::write(&path, rules.to_string()).unwrap();
        };

        let whole = json!([{"name": "u", "user": {}}]);
        write("first", whole.clone());
        let file = start_with(&path).unwrap().file.unwrap();

        for (users, is_restricted) in [(json!([]), true), (whole, false)] {
            write("second", users);
            assert!(file.refresh().unwrap());
            assert_eq!(file.source.lock().is_restricted, is_restricted);
            assert!(!file.refresh().unwrap());
        }
    }

    #[tokio::test]
    async fn requests_are_denied_while_the_config_file_exceeds_the_limits() {
        let path = tempfile::NamedTempFile::new().unwrap();
        let valid = "{apiVersion: apiserver.config.k8s.io/v1, kind: AuthorizationConfiguration, \
                     authorizers: [{type: AlwaysAllow, name: a}]}";
        fs::write(&path, valid).unwrap();
        let file = start_with(path.path()).unwrap().file.unwrap();
        let user = auth::User::default();
        let target = Target::NonResource { path: "/" };
        let attributes = Attributes { user: &user, verb: "get", target };
        let deep = "[".repeat(200) + &"]".repeat(200);
        let merged = "{<<: ".repeat(200) + valid + &"}".repeat(200);
        let cases = [("{", true), (deep.as_str(), true), (merged.as_str(), false), (valid, true)];
        for (text, is_allowed) in cases {
            fs::write(&path, text).unwrap();
            assert_eq!(file.refresh().is_ok(), text == valid);
            assert_eq!(file.chain().authorize(&attributes).decision == Decision::Allow, is_allowed);
        }
    }

    fn config_text(authorizers: &[Value]) -> String {
        let config = json!({"apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "AuthorizationConfiguration", "authorizers": authorizers});
        config.to_string()
    }

    fn start_with(path: &Path) -> Result<Authorizers, String> {
        let flag = format!("--authorization-config={}", path.display());
        Authorizers::new(&parse_temporary(vec![OsString::from(flag)]).unwrap())
    }

    #[tokio::test]
    async fn a_reload_cannot_remove_a_mode_or_add_one_that_needs_a_controller() {
        let path = tempfile::NamedTempFile::new().unwrap();
        let write = |types: &[&str]| {
            let entries = types.iter().map(|it| json!({"type": it, "name": it.to_lowercase()}));
            fs::write(&path, config_text(&Vec::from_iter(entries))).unwrap();
        };
        write(&["AlwaysDeny"]);
        let file = start_with(path.path()).unwrap().file.unwrap();
        let user = auth::User::default();
        let target = Target::NonResource { path: "/" };
        let attributes = Attributes { user: &user, verb: "get", target };

        for (types, expected) in [
            (&["AlwaysAllow"][..], "missing required types: [AlwaysDeny]"),
            (&["AlwaysAllow", "AlwaysDeny", "RBAC"], "authorizer type RBAC is not allowed"),
            (&["Node", "AlwaysAllow", "AlwaysDeny"], "authorizer type Node is not allowed"),
        ] {
            write(types);
            let error = file.refresh().unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
            assert!(file.chain().authorize(&attributes).decision != Decision::Allow, "{types:?}");
        }
    }

    #[tokio::test]
    async fn an_unsupported_webhook_ends_the_start() {
        let directory = tempfile::tempdir().unwrap();
        let [path, kubeconfig] = ["authz", "kubeconfig"].map(|name| directory.path().join(name));
        let webhook = json!({"type": "Webhook", "name": "a", "webhook": {"timeout": "3s",
            "subjectAccessReviewVersion": "v1", "failurePolicy": "NoOpinion",
            "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": kubeconfig}}});
        fs::write(&path, config_text(&[webhook])).unwrap();

        // This server does not support a context whose user is missing.
        for (users, starts) in [(json!([{"name": "u", "user": {}}]), true), (json!([]), false)] {
            let connection = json!({"current-context": "c", "users": users,
                "clusters": [{"name": "c", "cluster": {"server": "https://a.invalid"}}],
                "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]});
            fs::write(&kubeconfig, connection.to_string()).unwrap();
            assert_eq!(start_with(&path).is_ok(), starts);
        }
    }
}
