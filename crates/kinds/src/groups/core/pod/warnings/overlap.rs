//! Warnings for overlapping file paths in a volume.

use api::json::Fields;
use api::quote::go_quote;
use serde_json::Value;
use validation::field::clipped;

use crate::kind::Warnings;

/// Each file is compared with at most this many earlier files, to bound the quadratic cost.
const COMPARED_MAX: usize = 1_000;

/// A file's path, and a description of its source.
#[derive(Debug, Clone, PartialEq, Eq)]
struct VolumeFile {
    path: String,
    source: String,
}

impl VolumeFile {
    fn new(path: &str, source: &str) -> Self {
        Self { path: path.trim_end_matches('/').to_owned(), source: clipped(source).to_owned() }
    }

    fn shown(&self) -> String {
        let path = go_quote(&self.path);
        if self.source.is_empty() { path } else { format!("{path} ({})", self.source) }
    }

    /// Whether the paths are equal or one is an ancestor directory of the other.
    fn overlaps(&self, other: &Self) -> bool {
        let is_around = |outer: &str, inner: &str| {
            let rest = inner.strip_prefix(outer).filter(|_| !outer.is_empty());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        is_around(&self.path, &other.path) || is_around(&other.path, &self.path)
    }
}

pub(super) fn of_volumes(volumes: &[Value], warnings: &mut Warnings) {
    for volume in volumes {
        for (field, described) in [
            (
                "configMap",
                format!("ConfigMap {}", go_quote(volume.member("configMap").text("name"))),
            ),
            ("secret", format!("Secret {}", go_quote(volume.member("secret").text("secretName")))),
            ("downwardAPI", "DownwardAPI".to_owned()),
        ] {
            check_files(volume, &described, &files(volume.member(field), ""), warnings);
        }
        if volume.has("projected") {
            of_projected(volume, warnings);
        }
    }
}

fn of_projected(volume: &Value, warnings: &mut Warnings) {
    let mut all = Vec::new();
    for source in volume.member("projected").items("sources") {
        let added = files_of_source(source);
        if source.as_object().is_none_or(serde_json::Map::is_empty) {
            let name = go_quote(volume.text("name"));
            warnings.say(format!("volume {name} (Projected) has no sources provided"));
        }
        for file in added {
            warn_of_overlaps(volume, "Projected", &file, &all, warnings);
            all.push(file);
        }
    }
}

fn files_of_source(source: &Value) -> Vec<VolumeFile> {
    let quoted = |field: &str, name: &str| go_quote(source.member(field).text(name));
    let has_items = |field: &str| !source.member(field).items("items").is_empty();

    if has_items("configMap") {
        let described = format!("ConfigMap {}", quoted("configMap", "name"));
        return files(source.member("configMap"), &described);
    }
    if has_items("secret") {
        let described = format!("Secret {}", quoted("secret", "name"));
        return files(source.member("secret"), &described);
    }
    if has_items("downwardAPI") {
        return files(source.member("downwardAPI"), "DownwardAPI");
    }
    if source.has("serviceAccountToken") {
        let path = source.member("serviceAccountToken").text("path");
        return vec![VolumeFile::new(path, "ServiceAccountToken")];
    }
    if source.has("clusterTrustBundle") {
        let bundle = source.member("clusterTrustBundle");
        let name = if bundle.has("name") { "name" } else { "signerName" };
        let described = format!("ClusterTrustBundle {}", go_quote(bundle.text(name)));
        return vec![VolumeFile::new(bundle.text("path"), &described)];
    }

    let certificate = source.member("podCertificate");
    let parts = [
        ("certificateChainPath", "PodCertificate chain"),
        ("keyPath", "PodCertificate key"),
        ("credentialBundlePath", "PodCertificate credential bundle"),
    ];
    let present = parts.into_iter().filter(|(field, _)| !certificate.text(field).is_empty());
    present.map(|(field, described)| VolumeFile::new(certificate.text(field), described)).collect()
}

fn files(source: &Value, described: &str) -> Vec<VolumeFile> {
    source.items("items").iter().map(|item| VolumeFile::new(item.text("path"), described)).collect()
}

fn check_files(volume: &Value, described: &str, files: &[VolumeFile], warnings: &mut Warnings) {
    for (index, file) in files.iter().enumerate() {
        warn_of_overlaps(volume, described, file, files.get(..index).unwrap_or_default(), warnings);
    }
}

fn warn_of_overlaps(
    volume: &Value,
    described: &str,
    file: &VolumeFile,
    before: &[VolumeFile],
    warnings: &mut Warnings,
) {
    for other in before.iter().take(COMPARED_MAX).filter(|other| other.overlaps(file)) {
        if warnings.is_full() {
            return;
        }
        warnings.say(format!(
            "volume {} ({described}): overlapping paths: {} with {}",
            go_quote(volume.text("name")),
            file.shown(),
            other.shown()
        ));
    }
}
