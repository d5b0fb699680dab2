//! Applies the kubeadm patches of a cluster or a node, as kind does.

use api::json::Fields as _;
use serde_json::{Value, json};
use system::manifests::documents::{Remark, Text};

use super::file::JsonPatch;
use super::kubeadm::V1BETA4;
use super::{ConfigError, Warnings};

/// The merge patches, and then the JSON patches.
pub(super) struct Patches(Vec<Patch>);

struct Patch {
    kind: String,
    /// If empty, any version matches.
    api_version: String,
    is_merge: bool,
    content: Value,
}

impl Patches {
    pub(super) fn parse(
        merges: &[String],
        steps: &[JsonPatch],
        warnings: &mut Warnings,
    ) -> Result<Self, ConfigError> {
        let mut patches = Vec::new();
        for text in merges {
            for content in documents(text, warnings)? {
                if !content.is_object() {
                    return Err(ConfigError::PatchSyntax(format!("{content} is no mapping")));
                }
                let [kind, api_version] = ["kind", "apiVersion"].map(|it| content.text(it).into());
                patches.push(Patch { kind, api_version, is_merge: true, content });
            }
        }

        for JsonPatch { group, version, kind, patch } in steps {
            patches.push(Patch {
                kind: kind.clone(),
                api_version: if group.is_empty() {
                    version.clone()
                } else {
                    format!("{group}/{version}")
                },
                is_merge: false,
                content: documents(patch, warnings)?
                    .into_iter()
                    .next()
                    .unwrap_or_else(|| json!([])),
            });
        }

        Ok(Self(patches))
    }

    pub(super) fn kinds(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|patch| patch.kind.as_str())
    }

    pub(super) fn apply(
        &self,
        documents: &mut [Value],
        warnings: &mut Warnings,
    ) -> Result<(), ConfigError> {
        for patch in &self.0 {
            let Patch { kind, api_version, .. } = patch;
            match documents.iter_mut().find(|document| document["kind"] == *kind) {
                Some(document) if api_version.is_empty() || document["apiVersion"] == *api_version => {
                    *document = patch.apply(document.take(), warnings)?;
                }
                Some(document) => warnings.add(format!(
                    "as in kind, the patch of {kind} for {api_version} is not applied: this \
                     release has {}",
                    document.text("apiVersion")
                )),
                None => warnings.add(format!(
                    "as in kind, a patch with the kind {kind:?} is not applied: nothing has that kind"
                )),
            }
        }
        Ok(())
    }
}

impl Patch {
    fn apply(&self, mut document: Value, warnings: &mut Warnings) -> Result<Value, ConfigError> {
        let mut content = self.content.clone();
        let patched = if self.is_merge {
            let uses_flag_lists = document["apiVersion"] == V1BETA4;
            self.merge_lists(&mut document, &mut content, uses_flag_lists, warnings);
            patch::merge_patch(document, content.into())
        } else {
            patch::json_patch(document, content.into())
        };
        patched.map(|it| it.value).map_err(|error| ConfigError::Patch(self.kind.clone(), error))
    }

    /// Merges `certSANs` and lists of flags into the document as kind does, and removes them from
    /// the patch. A plain merge patch would replace these lists.
    fn merge_lists(
        &self,
        document: &mut Value,
        patch: &mut Value,
        uses_flag_lists: bool,
        warnings: &mut Warnings,
    ) {
        let (Some(document), Some(patch)) = (document.as_object_mut(), patch.as_object_mut())
        else {
            return;
        };
        patch.retain(|key, added| {
            match key.as_str() {
                "certSANs" => merge_names(document.entry(key).or_insert(Value::Null), added),
                "extraArgs" | "kubeletExtraArgs" if !uses_flag_lists => return true,
                "extraArgs" | "kubeletExtraArgs"
                    if added.is_object() && !self.api_version.is_empty() =>
                {
                    warnings.add(format!(
                        "as in kind, a map under {key} is not applied: {V1BETA4} needs a list"
                    ));
                }
                "extraArgs" | "kubeletExtraArgs" => {
                    merge_flags(document.entry(key).or_insert(Value::Null), added.take());
                }
                _ if added.is_object() => {
                    let below = document.entry(key).or_insert_with(|| json!({}));
                    self.merge_lists(below, added, uses_flag_lists, warnings);
                    return true;
                }
                _ => return true,
            }
            false
        });
    }
}

fn merge_names(names: &mut Value, added: &Value) {
    let mut merged = names.as_array().cloned().unwrap_or_default();
    for name in added.as_array().into_iter().flatten() {
        if !merged.contains(name) {
            merged.push(name.clone());
        }
    }
    *names = merged.into();
}

/// An added flag replaces the first flag of the same name, or removes it if its value is null.
fn merge_flags(flags: &mut Value, added: Value) {
    let mut merged = as_list(flags.take());
    for flag in as_list(added).into_iter().filter(|flag| flag["name"].is_string()) {
        match (merged.iter().position(|it| it["name"] == flag["name"]), flag["value"].is_null()) {
            (Some(at), true) => drop(merged.remove(at)),
            (Some(at), false) => merged[at] = flag,
            (None, true) => {}
            (None, false) => merged.push(flag),
        }
    }
    *flags = merged.into();
}

fn as_list(flags: Value) -> Vec<Value> {
    match flags {
        Value::Array(flags) => flags,
        Value::Object(flags) => {
            flags.into_iter().map(|(name, value)| json!({ "name": name, "value": value })).collect()
        }
        _ => Vec::new(),
    }
}

fn documents(text: &str, warnings: &mut Warnings) -> Result<Vec<Value>, ConfigError> {
    let text = Text::new(text.as_bytes());
    let mut values = Vec::new();
    let place = |it: Remark| format!("line {}: {}", it.line, it.message);
    for document in text.documents() {
        let tree = document.content.map_err(|it| ConfigError::PatchSyntax(place(it)))?;
        values.push(tree.into_value());
        for repeated in document.repeated_keys.into_iter().map(place) {
            warnings.add(format!("as in kind, a patch's last value of a key counts: {repeated}"));
        }
    }
    Ok(values)
}
