//! Validation of a CRD's `spec.conversion`, like Kubernetes' `validateCustomResourceConversion`.

use api::json::Fields;
use expressions::format::label_problem;
use features::Release;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path, Shown};

use super::client_config::validate_client_config;

const STRATEGIES: [&str; 2] = ["None", "Webhook"];
/// The supported versions of `ConversionReview`.
const REVIEW_VERSIONS: [&str; 2] = ["v1", "v1beta1"];

pub(super) fn validate(errors: &mut ErrorList, conversion: &Value, path: &Path, release: Release) {
    if !conversion.is_object() {
        return;
    }

    let strategy = conversion.text("strategy");
    let strategy_path = path.child("strategy");
    if strategy.is_empty() {
        errors.push(Error::required(&strategy_path, ""));
    } else if !STRATEGIES.contains(&strategy) {
        errors.push(Error::not_supported(&strategy_path, strategy, &STRATEGIES));
    }

    let webhook = conversion.member("webhook");
    let client = webhook.member("clientConfig");
    let client_path = path.child("webhookClientConfig");
    let versions = webhook.texts("conversionReviewVersions");
    let versions_path = path.child("conversionReviewVersions");
    if strategy != "Webhook" {
        let detail = "should not be set when strategy is not set to Webhook";
        if client.is_object() {
            errors.push(Error::forbidden(&client_path, detail));
        }
        if !versions.is_empty() {
            errors.push(Error::forbidden(&versions_path, detail));
        }
        return;
    }

    if client.is_object() {
        validate_client_config(errors, client, &client_path, release);
    } else {
        let detail = "required when strategy is set to Webhook";
        errors.push(Error::required(&client_path, detail));
    }
    validate_versions(errors, &versions, &versions_path);
}

fn validate_versions(errors: &mut ErrorList, versions: &[String], path: &Path) {
    if versions.is_empty() {
        errors.push(Error::required(path, ""));
        return;
    }
    for (index, version) in versions.iter().enumerate() {
        let problem = label_problem(version);
        if versions[..index].contains(version) {
            errors.push(Error::invalid(&path.index(index), version, "duplicate version"));
        } else if !problem.is_empty() {
            errors.push(Error::invalid(&path.index(index), version, problem));
        }
    }
    if !versions.iter().any(|version| REVIEW_VERSIONS.contains(&version.as_str())) {
        let detail =
            Detail::rule(format!("must include at least one of {}", REVIEW_VERSIONS.join(", ")));
        errors.push(Error::invalid(path, Shown::json(&versions), detail));
    }
}
