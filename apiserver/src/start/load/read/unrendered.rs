//! Recognises kustomizations and Helm charts, which a tool must render before they can be loaded.

use std::io;
use std::path::{Path, PathBuf};

use api::json::Fields as _;
use serde_json::Value;
use system::manifests::documents::Text;
use system::manifests::files;

/// If a `--load` source is a kustomization or Helm chart, returns a message that says how to render
/// it. `listed` are the source's manifest files.
pub(super) fn advice(source: &Path, listed: &[PathBuf]) -> Option<String> {
    if listed.is_empty() {
        // Check for `Kustomization` separately, because files without an extension are not listed.
        return advice_for_file(&source.join("Kustomization"));
    }
    listed.iter().find_map(|file| advice_for_file(file))
}

fn advice_for_file(file: &Path) -> Option<String> {
    let (what, command) = match file.file_name()?.to_str()? {
        "kustomization.yaml" | "kustomization.yml" | "Kustomization" => {
            ("a kustomization", "kubectl kustomize")
        }
        "Chart.yaml" => ("a Helm chart", "helm template --include-crds"),
        _ => return None,
    };
    let document = first_document(file)?;
    let api_version = document.text("apiVersion");
    // Flux has a custom resource Kustomization, whose file may have the same name.
    let is_manifest = document.has("kind")
        && !api_version.is_empty()
        && !api_version.starts_with("kustomize.config.k8s.io/");
    if is_manifest {
        return None;
    }
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = system::shell::quoted(parent.unwrap_or(Path::new(".")));
    Some(format!("{what} must be rendered first: {command} {directory} | apiserver … --load -"))
}

fn first_document(file: &Path) -> Option<Value> {
    // Skip pipes: reading one here would consume the manifests.
    if !file.is_file() {
        return None;
    }
    let bytes = files::read(file, &mut io::empty()).ok()?;
    Some(Text::new(&bytes).documents().next()?.content.ok()?.into_value())
}
