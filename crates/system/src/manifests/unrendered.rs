//! Recognises kustomizations and Helm charts, which a tool must render before they are applied.

use std::io;
use std::path::{Path, PathBuf};

use api::decode::Tree;
use api::json::Fields as _;
use serde_json::Value;

use super::documents::Text;
use super::files;

const KUSTOMIZE: [&str; 2] = ["a kustomization", "kubectl kustomize"];
/// Without a cluster, Helm knows no kinds, so it would omit a template that asks for one.
const HELM: [&str; 2] = [
    "a Helm chart",
    "helm template --include-crds --skip-tests \
     --api-versions flowcontrol.apiserver.k8s.io/v1/FlowSchema \
     --api-versions flowcontrol.apiserver.k8s.io/v1/PriorityLevelConfiguration -n NAMESPACE",
];

/// The file that marks a directory, what the directory then is, and the command that renders it.
const MARKERS: [(&str, [&str; 2]); 4] = [
    ("Chart.yaml", HELM),
    ("kustomization.yaml", KUSTOMIZE),
    ("kustomization.yml", KUSTOMIZE),
    ("Kustomization", KUSTOMIZE),
];

/// A kustomization or a Helm chart.
pub struct Unrendered {
    /// The file that makes its directory one, such as `Chart.yaml`.
    pub marker: PathBuf,
    /// Says that it must be rendered, and ends with the command that does so.
    pub advice: String,
}

impl Unrendered {
    /// Recognises a directory, or the file that marks one.
    pub fn at(path: &Path) -> Option<Self> {
        if path == files::STDIN || !path.is_dir() {
            return Self::marked_by(path);
        }
        MARKERS.iter().find_map(|(name, _)| Self::marked_by(&path.join(name)))
    }

    fn marked_by(file: &Path) -> Option<Self> {
        let (_, [what, command]) = MARKERS.iter().find(|(name, _)| file.ends_with(name))?;
        // Skip pipes: reading one here would consume the manifests.
        if !file.is_file() || is_manifest(&first_document(file)?) {
            return None;
        }
        let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
        let directory = crate::shell::quoted(parent.unwrap_or(Path::new(".")));
        let advice = format!("{what} must be rendered first: {command} {directory}");
        Some(Self { marker: file.to_owned(), advice })
    }
}

/// Flux has a custom resource Kustomization, whose file may have the name of a kustomization.
/// Helm ignores a `kind` in a `Chart.yaml`, but requires a `name` beside it.
fn is_manifest(document: &Value) -> bool {
    let api_version = document.text("apiVersion");
    document.has("kind")
        && !document.has("name")
        && !api_version.is_empty()
        && !api_version.starts_with("kustomize.config.k8s.io/")
}

/// Null if it cannot be parsed, as in a `Chart.yaml` with a placeholder for its version.
fn first_document(file: &Path) -> Option<Value> {
    let bytes = files::read(file, &mut io::empty()).ok()?;
    Some(Text::new(&bytes).documents().next()?.content.map_or(Value::Null, Tree::into_value))
}
