//! Implements the functions named by Kubernetes' `customValidation` tags.

use std::sync::LazyLock;

use api::json::Fields as _;
use expressions::pattern::Pattern;
use serde_json::Value;
use validation::field::{Error, ErrorList, PathRef};
use validation::rules::CustomRules;

const REFERENCE_FORM: &str = "<registry>/<repository>@<algorithm>:<digest>";
// Values longer than the next two limits are skipped here, because `maxLength` tags report them.
const REFERENCE_CHARACTERS_MAX: usize = 1024;
const PROFILE_CHARACTERS_MAX: usize = 4096;
const REPOSITORY_BYTES_MAX: usize = 255;

pub(super) fn register(rules: CustomRules) -> CustomRules {
    rules
        .with("Condition_LastTransitionTime", transition_time)
        .with("EvictionResponder_Name", responder_name)
        .with("EvictionResponder_Priority", responder_priority)
        .with("SecurityProfileOCI_Ref", profile_reference)
        .with("SecurityProfileOCIBase_LocalhostProfile", base_profile)
}

fn transition_time(path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
    new.is_null().then(|| Error::required(path, "")).into_iter().collect()
}

fn responder_name(path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
    let name = new.as_text();
    let domain = name.split('/').next().unwrap_or_default().trim().to_lowercase();
    let mut labels = domain.trim_end_matches('.').rsplit('.');
    let is_reserved =
        labels.next() == Some("io") && matches!(labels.next(), Some("k8s" | "kubernetes"));
    let detail = "domain names *.k8s.io, *.kubernetes.io are reserved";
    is_reserved.then(|| Error::invalid(path, name, detail)).into_iter().collect()
}

fn responder_priority(path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
    let reserved = new.as_i64().filter(|priority| (0..1000).contains(priority));
    let detail = "priorities 0-999 are reserved for responders with *.k8s.io suffix";
    reserved.map(|priority| Error::invalid(path, priority, detail)).into_iter().collect()
}

fn profile_reference(path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
    let text = new.as_text();
    if text.is_empty() || text.chars().count() > REFERENCE_CHARACTERS_MAX {
        return ErrorList::default();
    }
    reference_problem(text).map(|detail| Error::invalid(path, text, detail)).into_iter().collect()
}

fn reference_problem(text: &str) -> Option<String> {
    static REFERENCE: LazyLock<Option<Pattern>> = LazyLock::new(|| {
        let label = "[[:alnum:]]+(-+[[:alnum:]]+)*";
        let registry = format!(r"({label}(\.{label})*|\[[[:xdigit:]:]+\])(:[0-9]+)?");
        let segment = r"[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*";
        let digest = "sha256:[0-9a-f]{64}|sha384:[0-9a-f]{96}|sha512:[0-9a-f]{128}";
        Pattern::compile(&format!(r"^{registry}(/{segment})*(:[\w.-]+)?(@({digest}))?$")).ok()
    });

    let malformed = |why| {
        Some(format!(
            "must be a digest-pinned reference in canonical form ({REFERENCE_FORM}): {why}"
        ))
    };
    if !REFERENCE.as_ref().is_some_and(|pattern| pattern.is_match(text)) {
        return malformed("invalid reference format");
    }

    let (name, digest) = text.split_once('@').unwrap_or((text, ""));
    let (registry, repository) = name.split_once('/').unwrap_or(("", name));
    // A short name, which a container runtime would expand to a Docker Hub name, is not canonical.
    let is_canonical = match registry {
        "localhost" => true,
        "docker.io" => repository.contains('/'),
        "index.docker.io" => false,
        _ => registry.contains(['.', ':']) || registry.contains(char::is_uppercase),
    };

    if !is_canonical {
        malformed("repository name must be canonical")
    } else if repository.contains(':') {
        Some("must not contain a tag".to_owned())
    } else if repository.len() > REPOSITORY_BYTES_MAX {
        malformed("repository name must not be more than 255 characters")
    } else {
        digest.is_empty().then(|| format!("must be pinned by digest ({REFERENCE_FORM})"))
    }
}

fn base_profile(path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
    let mut errors = ErrorList::default();
    let Some(file) = new.as_str().filter(|it| it.chars().count() <= PROFILE_CHARACTERS_MAX) else {
        return errors;
    };
    if file.is_empty() {
        errors.push(Error::required(path, "must not be empty"));
    }
    if file.starts_with('/') {
        errors.push(Error::invalid(path, file, "must be a relative path"));
    }
    if file.split('/').any(|segment| segment == "..") {
        errors.push(Error::invalid(path, file, "must not contain '..'"));
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_has_a_registry_and_a_digest_but_no_tag() {
        let pinned = |name| reference_problem(&format!("{name}@sha256:{}", "0".repeat(64)));
        for name in ["a.io/b", "localhost/b", "a:1/b__c/d--e", "[::1]:1/b", "docker.io/a/b"] {
            assert_eq!(pinned(name), None, "{name}");
        }
        for name in ["a", "a.io", "a/b", "docker.io/a", "a.io/B", "a.io/b:c", "a.io//b"] {
            assert!(pinned(name).is_some(), "{name}");
        }
        for text in ["a.io/b", "a.io/b@", "a.io/b@sha256:0"] {
            assert!(reference_problem(text).is_some(), "{text}");
        }
    }
}
