//! Reads the objects of YAML and JSON files.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::yaml;
use crate::error::Error;

#[derive(Debug, Default)]
pub(super) struct Manifests {
    pub(super) objects: Vec<Value>,
    /// Files that are not YAML, such as templates, with the reason.
    pub(super) unreadable: Vec<(PathBuf, String)>,
}

impl Manifests {
    /// Adds a file, or all manifests below a folder in the order of their names.
    pub(super) fn read(&mut self, path: &Path) -> Result<(), Error> {
        if !path.is_dir() {
            match yaml::documents(&std::fs::read(path).map_err(Error::file(path))?) {
                Ok(documents) => {
                    for document in documents {
                        self.add(document);
                    }
                }
                Err(why) => self.unreadable.push((path.into(), why.to_string())),
            }
            return Ok(());
        }

        let mut paths = Vec::new();
        for entry in std::fs::read_dir(path).map_err(Error::file(path))? {
            let entry = entry.map_err(Error::file(path))?;
            let path = entry.path();
            let extension = path.extension().and_then(|extension| extension.to_str());
            // Links to folders are not followed: they may form a cycle.
            if entry.file_type().is_ok_and(|kind| kind.is_dir())
                || (path.is_file() && matches!(extension, Some("yaml" | "yml" | "json")))
            {
                paths.push(path);
            }
        }

        paths.sort();
        paths.iter().try_for_each(|path| self.read(path))
    }

    fn add(&mut self, mut document: Value) {
        let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
        if is_list && let Some(Value::Array(items)) = document.get_mut("items").map(Value::take) {
            for item in items {
                self.add(item);
            }
        } else if document["kind"].is_string() && document["apiVersion"].is_string() {
            self.objects.push(document);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_flattened_and_invalid_files_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name, text| std::fs::write(folder.path().join(name), text).unwrap();
        write("a.json", r#"{"kind": "List", "items": [{"apiVersion": "v1", "kind": "Pod"}, 1]}"#);
        write("b.yaml", "a: [");
        write("c.txt", "{apiVersion: v1, kind: Node}");
        let mut manifests = Manifests::default();
        manifests.read(folder.path()).unwrap();
        assert_eq!(manifests.objects, [serde_json::json!({"apiVersion": "v1", "kind": "Pod"})]);
        assert!(matches!(&manifests.unreadable[..], [(path, _)] if path.ends_with("b.yaml")));
        assert!(matches!(manifests.read(&folder.path().join("absent")), Err(Error::File { .. })));
    }
}
