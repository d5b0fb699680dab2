//! Reads the `AuthorizationConfiguration` of `--authorization-config`, which lists the authorizers
//! in place of `--authorization-mode`.

mod webhook;

use std::collections::BTreeSet;
use std::path::Path;

use api::Schema;
use api::decode::null_as_empty;
use api::json::Fields as _;
use auth::authorize::AuthorizationMode;
use delegation::AccessWebhook;
use features::Features;
use https::watched_file::WatchedFile;
use serde::{Deserialize, Serialize};
use validation::field::{Error, ErrorList, Path as FieldPath};
use validation::format::{Unit, dns_subdomain};

use self::webhook::WebhookConfiguration;
use crate::files::{self, ConfigFileError};

const KIND: &str = "AuthorizationConfiguration";
/// kube-apiserver's authorizer types, in the order in which its errors list them.
const TYPES: [&str; 6] = ["ABAC", "AlwaysAllow", "AlwaysDeny", "Node", "RBAC", "Webhook"];
const WEBHOOK: &str = "Webhook";

/// The contents of `--authorization-config`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct AuthorizationConfiguration {
    /// `AuthorizationConfiguration`
    kind: String,
    /// `apiserver.config.k8s.io/v1`, `…/v1beta1` or `…/v1alpha1`, which have the same fields.
    api_version: String,
    /// The authorizers, in the order in which they are consulted.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    authorizers: Vec<AuthorizerConfiguration>,
}

/// The configuration of one authorizer.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct AuthorizerConfiguration {
    /// The authorizer type, such as `RBAC`.
    #[serde(rename = "type")]
    kind: String,
    /// The authorizer's name in metrics.
    name: String,
    /// The settings for the type `Webhook`.
    #[serde(skip_serializing_if = "Option::is_none")]
    webhook: Option<WebhookConfiguration>,
}

/// An authorizer that was built from the configuration file.
pub enum Configured {
    /// A built-in authorizer.
    Mode(AuthorizationMode),
    /// A webhook.
    Webhook(Box<AccessWebhook>),
}

/// The result of loading a valid `AuthorizationConfiguration`.
pub struct Loaded {
    /// The authorizers, in the file's order.
    pub authorizers: Vec<Configured>,
    /// The authorizers as the file declares them, to detect changes on reload.
    pub declared: Declared,
    /// The errors for webhook settings that kube-apiserver may accept but this server does not
    /// support. Each affected webhook denies every request that it is asked about.
    pub restriction: Option<ConfigFileError>,
}

/// The parsed authorizers of a file. Files that differ only in layout and comments compare equal.
#[derive(Default, PartialEq)]
pub struct Declared(Vec<AuthorizerConfiguration>);

/// Builds the authorizers of a file, and reads the kubeconfigs of its webhooks.
///
/// # Errors
///
/// One line with all errors.
pub fn load(file: &WatchedFile, features: Features) -> Result<Loaded, ConfigFileError> {
    let path = file.path();
    let bytes = file.content().map_err(|why| content_error(path, why))?;
    let text = api::text::decode(bytes).map_err(|why| content_error(path, &why))?;
    parse(text.as_bytes(), path, features)
}

fn parse(text: &[u8], path: &Path, features: Features) -> Result<Loaded, ConfigFileError> {
    let configuration: AuthorizationConfiguration = files::parse(text, path, KIND)?;
    if let Some(field) = blank_duration(text) {
        return Err(content_error(path, &format!("{field}: time: invalid duration \"\"")));
    }
    let mut restrictions = ErrorList::default();
    let (authorizers, errors) = check(&configuration.authorizers, features, &mut restrictions);
    let restriction = restrictions.aggregate().map(|why| content_error(path, &why));
    match errors.aggregate() {
        None => {
            Ok(Loaded { authorizers, declared: Declared(configuration.authorizers), restriction })
        }
        Some(errors) => Err(content_error(path, &errors)),
    }
}

/// Finds an optional duration that is null or empty, which decoding takes for an absent one.
fn blank_duration(text: &[u8]) -> Option<&'static str> {
    let file = codec::yaml::parse(text).ok()?.into_value();
    ["authorizedTTL", "unauthorizedTTL"].into_iter().find(|field| {
        let mut given = file.items("authorizers").iter().filter_map(|it| it["webhook"].get(field));
        given.any(|value| value.is_null() || value == "")
    })
}

fn content_error(path: &Path, why: &impl ToString) -> ConfigFileError {
    ConfigFileError::Content { path: path.to_owned(), why: why.to_string() }
}

fn check(
    authorizers: &[AuthorizerConfiguration],
    features: Features,
    restrictions: &mut ErrorList,
) -> (Vec<Configured>, ErrorList) {
    let root = FieldPath::new("authorizers");
    let mut errors = ErrorList::default();
    let mut modes = Vec::new();
    let mut types = BTreeSet::new();
    let mut names = BTreeSet::new();

    if authorizers.is_empty() {
        let detail = "at least one authorization mode must be defined";
        errors.push(Error::required(&root, detail));
    }

    for (index, AuthorizerConfiguration { kind, name, webhook }) in authorizers.iter().enumerate() {
        let path = root.index(index);
        let at = path.child("type");
        if kind.is_empty() {
            errors.push(Error::required(&at, ""));
            continue;
        }
        if !TYPES.contains(&kind.as_str()) {
            errors.push(Error::not_supported(&at, kind, &TYPES));
            continue;
        }
        if !types.insert(kind) && kind != WEBHOOK {
            errors.push(Error::duplicate(&at, kind));
            continue;
        }

        check_name(name, &mut names, &path.child("name"), &mut errors);
        match (kind.parse(), webhook) {
            (Ok(mode), _) => modes.push(Configured::Mode(mode)),
            (Err(_), _) if kind != WEBHOOK => {
                errors.push(Error::invalid(&at, kind, "not supported by this server"));
            }
            (Err(_), None) => {
                errors.push(Error::required(&path.child("webhook"), "required when type=Webhook"));
            }
            (Err(_), Some(webhook)) => modes.extend(
                webhook
                    .build(features, &path, &mut errors, restrictions)
                    .map(Box::new)
                    .map(Configured::Webhook),
            ),
        }

        if webhook.is_some() && kind != WEBHOOK {
            let detail = "may only be specified when type=Webhook";
            errors.push(Error::invalid(&path.child("webhook"), "non-null", detail));
        }
    }

    (modes, errors)
}

fn check_name<'n>(
    name: &'n str,
    names: &mut BTreeSet<&'n str>,
    path: &FieldPath,
    errors: &mut ErrorList,
) {
    if name.is_empty() {
        errors.push(Error::required(path, ""));
    } else if !names.insert(name) {
        errors.push(Error::duplicate(path, name));
    } else {
        let problems = dns_subdomain(name, Unit::Characters);
        if !problems.is_empty() {
            let detail = format!("authorizer name is invalid: {}", problems.join(", "));
            errors.push(Error::invalid(path, name, detail));
        }
    }
}

#[cfg(test)]
mod tests {
    use auth::authorize::{Attributes, Decision, RemoteAuthorizer as _, Target};
    use delegation::{Chain, Link};
    use serde_json::json;

    use super::*;

    fn read(authorizers: &str) -> Result<Vec<Configured>, String> {
        let text = format!(
            "apiVersion: apiserver.config.k8s.io/v1\nkind: {KIND}\nauthorizers: {authorizers}\n"
        );
        parse(text.as_bytes(), Path::new("authz.yaml"), Features::default())
            .map(|it| it.authorizers)
            .map_err(|why| why.to_string())
    }

    #[test]
    fn authorizers_keep_their_order() {
        let modes = read("[{ type: Node, name: node }, { type: RBAC, name: rbac }]").unwrap();
        assert!(matches!(
            modes[..],
            [Configured::Mode(AuthorizationMode::Node), Configured::Mode(AuthorizationMode::Rbac)]
        ));
    }

    #[test]
    fn errors_match_kube_apiserver() {
        for (authorizers, error) in [
            ("[]", "authorizers: Required value: at least one authorization mode must be defined"),
            ("[{ name: a }]", "authorizers[0].type: Required value"),
            (
                "[{ type: Magic, name: a }]",
                "authorizers[0].type: Unsupported value: \"Magic\": supported values: \"ABAC\", \
                 \"AlwaysAllow\", \"AlwaysDeny\", \"Node\", \"RBAC\", \"Webhook\"",
            ),
            (
                "[{ type: RBAC, name: a }, { type: RBAC, name: b }]",
                "authorizers[1].type: Duplicate value: \"RBAC\"",
            ),
            (
                "[{ type: RBAC, name: a, webhook: {} }, { type: Node, name: a }]",
                "[authorizers[0].webhook: Invalid value: \"non-null\": may only be specified when \
                 type=Webhook, authorizers[1].name: Duplicate value: \"a\"]",
            ),
            (
                "[{ type: Webhook, name: a, webhook: { timeout: 3s } }]",
                "[authorizers[0].subjectAccessReviewVersion: Required value, authorizers[0].failurePolicy: \
                 Required value, authorizers[0].connectionInfo.type: Required value]",
            ),
        ] {
            assert_eq!(read(authorizers).err().unwrap(), format!("authz.yaml: {error}"));
        }
    }

    #[tokio::test]
    async fn a_webhook_that_only_this_server_rejects_denies() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let deep = format!("request.user.matches('{}a{}')", "(".repeat(300), ")".repeat(300));
        let short = concat!(env!("CARGO_MANIFEST_DIR"), "/../../apiserver/tests/data/rsa-1024.pem");
        for (user, condition, expected) in [
            (
                json!({"client-certificate": short, "client-key": short}),
                "true",
                Some(Decision::Deny),
            ),
            (json!({"as": "a"}), "true", Some(Decision::Deny)),
            (json!({"as": "a"}), "false", Some(Decision::NoOpinion)),
            (json!({}), deep.as_str(), Some(Decision::Deny)),
            (json!({"as": "a"}), "request.user.matches('(')", None),
            (json!({"tokenFile": "missing/token"}), "true", None),
        ] {
            let kubeconfig = json!({"current-context": "c", "users": [{"name": "u", "user": user}],
                "clusters": [{"name": "c", "cluster": {"server": "https://a.invalid"}}],
                "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]});
            std::fs::write(file.path(), kubeconfig.to_string()).unwrap();
            let authorizers = json!([{"type": "Webhook", "name": "a", "webhook": {"timeout": "3s",
                "subjectAccessReviewVersion": "v1", "matchConditionSubjectAccessReviewVersion": "v1",
                "failurePolicy": "NoOpinion", "matchConditions": [{"expression": condition}],
                "connectionInfo": {"type": "KubeConfigFile", "kubeConfigFile": file.path()}}}]);

            let found = read(&authorizers.to_string()).unwrap_or_default().pop();
            let Some(Configured::Webhook(webhook)) = found else {
                assert_eq!(expected, None, "{user} {condition}");
                continue;
            };

            let sender = auth::User::default();
            let target = Target::NonResource { path: "/" };
            let attributes = Attributes { user: &sender, verb: "get", target };
            let verdict = Chain(vec![Link::Webhook(webhook.into())]).decide(&attributes).await;
            assert_eq!(Some(verdict.authorization.decision), expected, "{user} {condition}");
        }
    }
}
