//! The `webhook` field of an authorizer.

use std::collections::BTreeSet;
use std::path::Path as FilePath;
use std::time::Duration;

use api::Schema;
use api::decode::null_as_empty;
use auth::authorize::Decision;
use delegation::{AccessWebhook, Endpoint, Policy, Version};
use expressions::authorization::MatchCondition;
use expressions::own_limit::is_compile_limit;
use features::{Features, Gate};
use serde::{Deserialize, Serialize};
use validation::field::{Error, ErrorList, Path};

const TIMEOUT_MAX: Duration = Duration::from_secs(30);
const AUTHORIZED_TTL: Duration = Duration::from_secs(300);
const UNAUTHORIZED_TTL: Duration = Duration::from_secs(30);
const CONDITIONS_MAX: usize = 64;

/// The settings of an authorization webhook.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
pub(super) struct WebhookConfiguration {
    /// How long an authorized response is cached.
    #[serde(rename = "authorizedTTL")]
    authorized_ttl: String,
    /// Whether authorized responses are cached.
    #[serde(skip_serializing_if = "Option::is_none")]
    cache_authorized_requests: Option<bool>,
    /// How long an unauthorized response is cached.
    #[serde(rename = "unauthorizedTTL")]
    unauthorized_ttl: String,
    /// Whether unauthorized responses are cached.
    #[serde(skip_serializing_if = "Option::is_none")]
    cache_unauthorized_requests: Option<bool>,
    /// How long a call may take.
    timeout: String,
    /// `v1` or `v1beta1`.
    subject_access_review_version: String,
    /// `v1`
    match_condition_subject_access_review_version: String,
    /// `NoOpinion` or `Deny`.
    failure_policy: String,
    /// The connection to the webhook.
    connection_info: WebhookConnectionInfo,
    /// The conditions that a request must match to be sent to the webhook.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    match_conditions: Vec<WebhookMatchCondition>,
}

/// The connection settings of a webhook.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct WebhookConnectionInfo {
    /// `KubeConfigFile`
    #[serde(rename = "type")]
    kind: String,
    /// An absolute path.
    kube_config_file: String,
}

/// A condition on a request.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct WebhookMatchCondition {
    /// A CEL expression.
    expression: String,
}

impl WebhookConfiguration {
    /// Validates the settings and builds the webhook. Returns `None` only after adding an error.
    /// Errors that kube-apiserver may not have go to `restrictions` instead. If there are any, the
    /// returned webhook denies every request that it is asked about.
    pub(super) fn build(
        &self,
        features: Features,
        path: &Path,
        errors: &mut ErrorList,
        restrictions: &mut ErrorList,
    ) -> Option<AccessWebhook> {
        let timeout = duration(&self.timeout, &path.child("timeout"), errors);
        match timeout {
            Some(Duration::ZERO) => errors.push(Error::required(&path.child("timeout"), "")),
            Some(timeout) if timeout > TIMEOUT_MAX => errors.push(Error::invalid(
                &path.child("timeout"),
                &*self.timeout,
                "must be > 0s and <= 30s",
            )),
            _ => {}
        }

        let mut ttl = |text, member, is_kept: Option<bool>, default| {
            let given =
                duration(text, &path.child(member), errors).filter(|given| !given.is_zero());
            if is_kept == Some(false) { Duration::ZERO } else { given.unwrap_or(default) }
        };
        let authorized_ttl = ttl(
            &self.authorized_ttl,
            "authorizedTTL",
            self.cache_authorized_requests,
            AUTHORIZED_TTL,
        );
        let unauthorized_ttl = ttl(
            &self.unauthorized_ttl,
            "unauthorizedTTL",
            self.cache_unauthorized_requests,
            UNAUTHORIZED_TTL,
        );

        one_of(
            &self.subject_access_review_version,
            &["v1", "v1beta1"],
            &path.child("subjectAccessReviewVersion"),
            errors,
        );
        let condition_version = &self.match_condition_subject_access_review_version;
        if !(self.match_conditions.is_empty() && condition_version.is_empty()) {
            one_of(
                condition_version,
                &["v1"],
                &path.child("matchConditionSubjectAccessReviewVersion"),
                errors,
            );
        }
        one_of(&self.failure_policy, &["NoOpinion", "Deny"], &path.child("failurePolicy"), errors);
        let on_failure =
            if self.failure_policy == "NoOpinion" { Decision::NoOpinion } else { Decision::Deny };
        let version = Version::named(&self.subject_access_review_version).unwrap_or(Version::V1);

        let mut own = ErrorList::default();
        let endpoint = self.connection_info.read(
            version,
            timeout.unwrap_or_default(),
            features.on(Gate::ClientsAllowCARotation),
            &path.child("connectionInfo"),
            errors,
            &mut own,
        );
        let conditions =
            self.conditions(features, &path.child("matchConditions"), errors, &mut own);

        let policy = Policy { authorized_ttl, unauthorized_ttl, on_failure, conditions };
        if own.is_empty() {
            return Some(AccessWebhook::new(endpoint?, policy));
        }

        restrictions.extend(own);
        Some(AccessWebhook::denying(
            format!("{path}: the webhook is not supported by this server"),
            policy,
        ))
    }

    fn conditions(
        &self,
        features: Features,
        path: &Path,
        errors: &mut ErrorList,
        restrictions: &mut ErrorList,
    ) -> Vec<MatchCondition> {
        if self.match_conditions.len() > CONDITIONS_MAX {
            errors.push(Error::too_many(path, self.match_conditions.len(), CONDITIONS_MAX));
            return Vec::new();
        }

        let mut seen = BTreeSet::new();
        let mut compiled = Vec::new();
        for (index, WebhookMatchCondition { expression }) in
            self.match_conditions.iter().enumerate()
        {
            let path = path.index(index).child("expression");
            match MatchCondition::compile(expression, features) {
                _ if expression.trim().is_empty() => errors.push(Error::required(&path, "")),
                _ if !seen.insert(expression) => errors.push(Error::duplicate(&path, expression)),
                Ok(condition) => compiled.push(condition),
                Err(why) if is_compile_limit(&why) => {
                    restrictions.push(Error::invalid(&path, expression, why));
                }
                Err(why) => errors.push(Error::invalid(&path, expression, why)),
            }
        }
        compiled
    }
}

impl WebhookConnectionInfo {
    fn read(
        &self,
        version: Version,
        timeout: Duration,
        reloads_ca: bool,
        path: &Path,
        errors: &mut ErrorList,
        restrictions: &mut ErrorList,
    ) -> Option<Endpoint> {
        if !one_of(&self.kind, &["KubeConfigFile"], &path.child("type"), errors) {
            return None;
        }

        let file = FilePath::new(&self.kube_config_file);
        let path = path.child("kubeConfigFile");
        let invalid = |why: String| Error::invalid(&path, &*self.kube_config_file, why);
        if !file.is_absolute() {
            errors.push(invalid("must be an absolute path".to_owned()));
            return None;
        }

        match Endpoint::read(file, version, timeout, reloads_ca) {
            Ok(endpoint) => Some(endpoint),
            Err(why) => {
                let list = if why.is_restriction() { restrictions } else { errors };
                list.push(invalid(format!("error loading file: {why}")));
                None
            }
        }
    }
}

/// Parses a Go duration. An empty string is zero.
fn duration(text: &str, path: &Path, errors: &mut ErrorList) -> Option<Duration> {
    let nanos = if text.is_empty() { Some(0) } else { api::time::parse_go_duration(text).ok() };
    let duration = nanos.and_then(|nanos| nanos.try_into().ok()).map(Duration::from_nanos);
    if duration.is_none() {
        errors.push(Error::invalid(path, text, "must be > 0s"));
    }
    duration
}

fn one_of(text: &str, supported: &[&str], path: &Path, errors: &mut ErrorList) -> bool {
    match text {
        _ if supported.contains(&text) => return true,
        "" => errors.push(Error::required(path, "")),
        _ => errors.push(Error::not_supported(path, text, supported)),
    }
    false
}
