//! Strict decoding of YAML or JSON configuration files, such as those of the group
//! `apiserver.config.k8s.io`.

pub mod admission;
pub mod authorization;
pub(crate) mod egress;
pub mod outgoing;

use std::io;
use std::path::{Path, PathBuf};

use api::decode::{Tree, decode, parse_json};
use api::meta::GroupVersionKind;
use api::schema::Described;
use serde::de::DeserializeOwned;

use codec::body::no_kind;
use codec::yaml::{
    Document, exceeds_strict_yaml_limit, line_after_first_document, parse_yaml_file,
};

/// The group, versions and kind that a file must declare.
#[derive(Debug, Clone, Copy)]
pub struct Expected {
    /// The group.
    pub group: &'static str,
    /// The accepted versions, which all have the same fields.
    pub versions: &'static [&'static str],
    /// The kind.
    pub kind: &'static str,
}

impl Expected {
    /// A kind in the group `apiserver.config.k8s.io`.
    pub const fn of_server(kind: &'static str) -> Self {
        Self { group: "apiserver.config.k8s.io", versions: &["v1", "v1beta1", "v1alpha1"], kind }
    }

    fn matches(self, api_version: &str, kind: &str) -> bool {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        (group, kind) == (self.group, self.kind) && self.versions.contains(&version)
    }
}

/// Older combinations of `apiVersion` and `kind` that kube-apiserver still accepts, each with the
/// current kind that it stands for.
const LEGACY_HEADERS: [(&str, Expected); 4] = [
    (
        "EncryptionConfiguration",
        Expected { group: "", versions: &["v1"], kind: "EncryptionConfig" },
    ),
    (
        "AdmissionConfiguration",
        Expected {
            group: "apiserver.k8s.io",
            versions: &["v1alpha1"],
            kind: "AdmissionConfiguration",
        },
    ),
    (
        "ResourceQuotaConfiguration",
        Expected {
            group: "resourcequota.admission.k8s.io",
            versions: &["v1beta1", "v1alpha1"],
            kind: "Configuration",
        },
    ),
    (
        "WebhookAdmissionConfiguration",
        Expected { versions: &["v1alpha1"], ..Expected::of_server("WebhookAdmission") },
    ),
];

/// A file that cannot be read as a configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigFileError {
    /// The file cannot be read.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file's content is invalid.
    #[error("{}: {why}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The error message, as kube-apiserver words it.
        why: String,
    },
}

/// Reads a text file, and returns its content as UTF-8.
///
/// # Errors
///
/// [`ConfigFileError::Unreadable`], also for files that are too large.
pub fn read(path: &Path) -> Result<Vec<u8>, ConfigFileError> {
    api::text::read(path)
        .map(String::into_bytes)
        .map_err(|source| ConfigFileError::Unreadable { path: path.to_owned(), source })
}

/// Whether a file exceeds a size or YAML limit that this server has and kube-apiserver does not.
pub fn exceeds_own_limit(content: Result<&[u8], &io::Error>) -> bool {
    content.map_or_else(|why| why.kind() == io::ErrorKind::FileTooLarge, exceeds_strict_yaml_limit)
}

/// Decodes `text` as an object of `kind`, rejecting unknown and duplicate fields.
///
/// # Errors
///
/// [`ConfigFileError::Content`]
pub fn parse<T: Described + DeserializeOwned>(
    text: &[u8],
    path: &Path,
    kind: &'static str,
) -> Result<T, ConfigFileError> {
    object(text, Expected::of_server(kind))
        .map_err(|why| ConfigFileError::Content { path: path.to_owned(), why })
}

/// Decodes `text` as the expected kind, rejecting unknown and duplicate fields.
pub fn object<T: Described + DeserializeOwned>(
    text: &[u8],
    expected: Expected,
) -> Result<T, String> {
    let (object, problems) = object_and_problems(text, expected)?;
    if problems.is_empty() {
        Ok(object)
    } else {
        Err(format!("strict decoding error: {}", problems.join(", ")))
    }
}

/// Decodes `text` as the expected kind, and also returns the strict decoding errors.
///
/// # Errors
///
/// kube-apiserver's error message.
pub fn object_and_problems<T: Described + DeserializeOwned>(
    text: &[u8],
    expected: Expected,
) -> Result<(T, Vec<String>), String> {
    let Document { tree, repeated_keys } = parse_document(text)?;
    check_kind(&tree, expected)?;
    let type_def = T::type_def().ok_or("this kind has no fields")?;
    let decoded = decode(type_def, tree).map_err(|mismatch| mismatch.to_string())?;
    let object = serde_json::from_value(decoded.value).map_err(|error| error.to_string())?;

    if let Some(line) = line_after_first_document(text) {
        tracing::warn!(
            line,
            "the file of the {} has a second document, which is ignored",
            expected.kind
        );
    }
    Ok((object, repeated_keys.message().into_iter().chain(decoded.problems).collect()))
}

/// Parses a file without decoding it, for a caller that passes on a changed copy.
///
/// # Errors
///
/// Also for the faults that the copy would no longer have, such as a repeated key.
pub fn parse_for_copy(text: &[u8]) -> Result<Tree, String> {
    let Document { tree, repeated_keys } = parse_document(text)?;
    repeated_keys.message().map_or(Ok(tree), Err)
}

fn parse_document(text: &[u8]) -> Result<Document, String> {
    if text.is_empty() {
        return Err("empty config data".to_owned());
    }
    // kube-apiserver reads such a file as JSON, which allows nothing after the object.
    let after_brace = text.trim_ascii_start().strip_prefix(b"{");
    if after_brace.is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\"")) {
        parse_json(text).map_err(|why| format!("json parse error: {why}"))?;
    }
    // Only this parser also finds the repeated keys of a plugin's inline configuration.
    parse_yaml_file(text)
}

fn check_kind(tree: &Tree, expected: Expected) -> Result<(), String> {
    let member = |name: &str| tree.text_member(name).unwrap_or_default();
    let found = member("kind");
    let api_version = member("apiVersion");
    for (name, value) in [("Kind", found), ("apiVersion", api_version)] {
        if value.is_empty() {
            return Err(format!("Object '{name}' is missing"));
        }
    }

    let former =
        LEGACY_HEADERS.into_iter().filter(|(kind, _)| *kind == expected.kind).map(|(_, it)| it);
    if !former.chain([expected]).any(|header| header.matches(api_version, found)) {
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        return Err(no_kind(&GroupVersionKind::new(group, version, found)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use api::Schema;
    use serde::{Deserialize, Serialize};

    use super::*;

    /// A file without settings.
    #[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
    #[serde(rename_all = "camelCase", default)]
    #[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
    struct Header {
        /// The kind.
        kind: String,
        /// The group and version.
        api_version: String,
    }

    /// The expected results are those of kube-apiserver 1.34.3.
    #[test]
    fn older_headers_are_read() {
        for (kind, api_version, is_read) in [
            ("AdmissionConfiguration", "apiserver.k8s.io/v1alpha1", true),
            ("AdmissionConfiguration", "apiserver.k8s.io/v1", false),
            ("AuthenticationConfiguration", "apiserver.config.k8s.io/v1alpha1", true),
            ("AuthenticationConfiguration", "apiserver.k8s.io/v1beta1", false),
            ("AuthorizationConfiguration", "apiserver.config.k8s.io/v1alpha1", true),
            ("AuthorizationConfiguration", "apiserver.k8s.io/v1beta1", false),
        ] {
            let text = format!("{{kind: {kind}, apiVersion: {api_version}}}");
            let read = parse::<Header>(text.as_bytes(), Path::new("file"), kind);
            assert_eq!(read.is_ok(), is_read, "{text}");
        }
    }
}
