//! What the kustomizations and Helm charts of a repository say about its files.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use api::json::Fields as _;
use serde_json::Value;
use system::manifests::documents::Text;
use system::manifests::files::{self, STDIN};

use crate::subcommands::inputs::Input;

const KUSTOMIZATIONS: [&str; 3] = ["kustomization.yaml", "kustomization.yml", "Kustomization"];

/// The fields of a kustomization that list files, by name or as `path`.
const LISTS: [(&str, FileRole); 7] = [
    ("resources", FileRole::Resource),
    ("patches", FileRole::Patch),
    ("patchesStrategicMerge", FileRole::Patch),
    ("configurations", FileRole::Data),
    ("generators", FileRole::Data),
    ("transformers", FileRole::Data),
    ("validators", FileRole::Data),
];

/// What a file is used for. If it has several uses, the variant that is declared first wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileRole {
    Resource,
    Patch,
    /// The input of Helm or of a kustomize plugin such as a generator, whatever it looks like.
    Data,
}

/// The roles and namespaces of a repository's files. All paths are canonical.
#[derive(Default)]
pub(super) struct Layout {
    roles: BTreeMap<PathBuf, FileRole>,
    /// The `namespace` of the kustomization that lists a file.
    namespaces: BTreeMap<PathBuf, String>,
    /// The `templates` directories of charts.
    templates: BTreeSet<PathBuf>,
}

impl Layout {
    /// Reads the kustomizations and charts in all directories above the inputs, so that they also
    /// apply to a file that is checked alone.
    pub(super) fn around(inputs: &[Input]) -> Self {
        let files: Vec<_> = inputs.iter().filter_map(canonical).collect();
        let directories: BTreeSet<_> = files.iter().flat_map(|it| it.ancestors().skip(1)).collect();
        let mut layout = Self::default();
        for directory in directories {
            if directory.join("Chart.yaml").is_file() {
                layout.templates.insert(directory.join("templates"));
            }
            let Some(kustomization) = kustomization(directory) else { continue };
            for (name, role) in listed(&kustomization) {
                if let Ok(file) = directory.join(name).canonicalize() {
                    if let Some(namespace) = kustomization.member("namespace").as_str() {
                        layout.namespaces.insert(file.clone(), namespace.to_owned());
                    }
                    layout.roles.entry(file).and_modify(|it| *it = role.min(*it)).or_insert(role);
                }
            }
        }
        layout
    }

    pub(super) fn namespace(&self, input: &Input) -> Option<&str> {
        self.namespaces.get(&canonical(input)?).map(String::as_str).filter(|it| !it.is_empty())
    }

    pub(super) fn role(&self, input: &Input) -> Option<FileRole> {
        let file = canonical(input)?;
        let bytes = input.bytes.as_ref().ok()?;
        let is_template = file.ancestors().any(|directory| self.templates.contains(directory))
            && Text::new(bytes).contains("{{");
        self.roles.get(&file).copied().or(is_template.then_some(FileRole::Data))
    }
}

fn canonical(input: &Input) -> Option<PathBuf> {
    Path::new(&input.name).canonicalize().ok().filter(|_| input.name != STDIN)
}

fn kustomization(directory: &Path) -> Option<Value> {
    let file = KUSTOMIZATIONS.iter().map(|name| directory.join(name)).find(|it| it.is_file())?;
    let bytes = files::read(&file, &mut io::empty()).ok()?;
    Some(Text::new(&bytes).documents().next()?.content.ok()?.into_value())
}

fn listed(kustomization: &Value) -> impl Iterator<Item = (&str, FileRole)> {
    let named = LISTS.into_iter().flat_map(|(field, role)| {
        let items = kustomization.items(field).iter();
        items.map(move |item| (item.as_str().unwrap_or(item.text("path")), role))
    });
    let generators = ["configMapGenerator", "secretGenerator"].map(|it| kustomization.items(it));
    let sources = generators.into_iter().flatten().flat_map(|generator| generator.items("files"));
    // A source is `FILE` or `KEY=FILE`.
    named.chain(sources.filter_map(|it| Some((it.as_str()?.rsplit('=').next()?, FileRole::Data))))
}
