//! Reads an audit policy file, in YAML or JSON.

use std::path::Path;

use audit::Policy;
use audit::policy::PolicyDocument;
use settings::files::{self, Expected};

const POLICY: Expected = Expected { group: "audit.k8s.io", versions: &["v1"], kind: KIND };
const KIND: &str = "Policy";

/// Reads and validates a policy file.
///
/// # Errors
///
/// All errors in one line, with kube-apiserver's messages.
pub(super) fn read(path: &Path) -> Result<Policy, String> {
    let text = files::read(path)
        .map_err(|error| format!("loading audit policy file: failed to read file path: {error}"))?;
    from_text(&text)
        .map_err(|why| format!("loading audit policy file: {why}: from file {}", path.display()))
}

/// Parses and validates the contents of a policy file.
///
/// # Errors
///
/// All errors, with kube-apiserver's messages.
pub fn from_text(text: &[u8]) -> Result<Policy, String> {
    let (document, problems) = files::object_and_problems::<PolicyDocument>(text, POLICY)
        .map_err(|why| format!("failed decoding: {why}"))?;
    if !problems.is_empty() {
        // As in kube-apiserver, unknown and repeated fields are only a warning.
        tracing::warn!(
            problems = problems.join(", "),
            "the audit policy has unknown or repeated fields"
        );
    }
    document.check()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Result<Policy, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        read(file.path()).map_err(|why| why.replace(&file.path().display().to_string(), "FILE"))
    }

    const HEAD: &str = "apiVersion: audit.k8s.io/v1\nkind: Policy\n";

    #[test]
    fn a_policy_is_read_from_yaml() {
        read_text(&format!("{HEAD}rules:\n- level: None\n  nonResourceURLs: [/livez*]\n")).unwrap();
    }

    #[test]
    fn unknown_fields_are_ignored() {
        read_text(&format!("{HEAD}nope: 1\nrules:\n- level: None\n")).unwrap();
    }

    #[test]
    fn an_invalid_policy_gives_a_one_line_error() {
        for (text, why) in [
            (format!("{HEAD}rules: []\n"), "loaded illegal policy with 0 rules: from file FILE"),
            (
                format!("{HEAD}rules: [{{level: Nope}}]\n"),
                "rules[0].level: Unsupported value: \"Nope\": supported values: \"None\", \
                 \"Metadata\", \"Request\", \"RequestResponse\": from file FILE",
            ),
            (
                "apiVersion: audit.k8s.io/v1beta1\nkind: Policy\nrules: [{level: None}]\n"
                    .to_owned(),
                "failed decoding: no kind \"Policy\" is registered for version \
                 \"audit.k8s.io/v1beta1\"",
            ),
        ] {
            let found = read_text(&text).unwrap_err();
            assert!(found.starts_with(&format!("loading audit policy file: {why}")), "{found}");
        }
        let missing = read(Path::new("/nonexistent/policy.yaml")).unwrap_err();
        assert!(missing.contains("/nonexistent/policy.yaml: No such file"), "{missing}");
    }
}
