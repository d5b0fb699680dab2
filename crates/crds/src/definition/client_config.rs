//! Validation of the `clientConfig` of conversion and admission webhooks.

use api::json::Fields;
use expressions::go_url::parse_url_in;
use features::Release;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path};
use validation::format::{self, Unit};

/// Checks that a webhook has either a valid URL or a valid Service reference.
pub fn validate_client_config(
    errors: &mut ErrorList,
    client: &Value,
    path: &Path,
    release: Release,
) {
    let service = client.member("service");
    if client.has("url") == service.is_object() {
        let detail = "exactly one of url or service is required";
        errors.push(Error::required(path, detail));
    } else if client.has("url") {
        validate_url(errors, client.text("url"), &path.child("url"), release);
    } else {
        validate_service(errors, service, &path.child("service"));
    }
}

/// Upstream: `ValidateWebhookURL`.
fn validate_url(errors: &mut ErrorList, text: &str, path: &Path, release: Release) {
    let form = "; desired format: https://host[/path]";
    let url = match parse_url_in(text, release) {
        Ok(url) => url,
        Err(error) => {
            let text = format!("url must be a valid URL: {error}{form}");
            let detail = Detail::with_rule(text, format!("url must be a valid URL{form}"));
            errors.push(Error::required(path, detail).private());
            return;
        }
    };

    let scheme = url.scheme.to_ascii_lowercase();
    if scheme != "https" {
        let detail = Detail::rule(format!("'https' is the only allowed URL scheme{form}"));
        errors.push(Error::invalid(path, &scheme, detail));
    }
    if url.host.is_empty() {
        errors.push(Error::invalid(
            path,
            "",
            Detail::rule(format!("host must be specified{form}")),
        ));
    }

    // An unescaped `#` or `?` in a password begins the fragment or the query.
    let mut forbid = |part: &str, detail: &'static str| {
        errors.push(Error::invalid(path, part, detail).private());
    };
    if let Some(user) = url.escaped_user() {
        forbid(&user, "user information is not permitted in the URL");
    }
    if !url.fragment.is_empty() {
        forbid(&url.unescaped_fragment(), "fragments are not permitted in the URL");
    }
    if !url.query.is_empty() {
        forbid(url.query, "query parameters are not permitted in the URL");
    }
}

/// Upstream: `ValidateWebhookService`.
fn validate_service(errors: &mut ErrorList, service: &Value, path: &Path) {
    // kube-apiserver swaps the two fields: a missing name is reported under `namespace`.
    for (field, reported) in [("namespace", "name"), ("name", "namespace")] {
        if service.text(field).is_empty() {
            errors.push(Error::required(&path.child(reported), ""));
        }
    }
    validate_service_port(errors, service, path);
    validate_path(errors, service.text("path"), &path.child("path"));
}

/// Checks the port in the Service reference of a webhook or an APIService.
pub fn validate_service_port(errors: &mut ErrorList, service: &Value, path: &Path) {
    if let Some(port) = service.int("port").filter(|port| !(1..=65535).contains(port)) {
        let detail = "port is not valid: must be between 1 and 65535, inclusive";
        errors.push(Error::invalid(&path.child("port"), port, detail));
    }
}

fn validate_path(errors: &mut ErrorList, text: &str, path: &Path) {
    let mut fail = |detail: String| errors.push(Error::invalid(path, text, detail));
    if text == "/" || text.is_empty() {
        return;
    }
    if text == "//" {
        fail("segment[0] may not be empty".to_owned());
        return;
    }
    if !text.starts_with('/') {
        fail("must start with a '/'".to_owned());
    }

    // The first byte is skipped even if it is not a slash.
    let to_check = String::from_utf8_lossy(&text.as_bytes()[1..]);
    let to_check = to_check.strip_suffix('/').unwrap_or(&to_check);
    for (index, segment) in to_check.split('/').enumerate() {
        if segment.is_empty() {
            fail(format!("segment[{index}] may not be empty"));
            continue;
        }
        for problem in format::dns_subdomain(segment, Unit::Characters) {
            fail(format!("segment[{index}]: {problem}"));
        }
    }
}
