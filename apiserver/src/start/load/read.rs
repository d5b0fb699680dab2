//! Reads manifests from files, directories and strings.

use std::io;
use std::path::{Path, PathBuf};

use api::decode::kind_of;
use serde_json::Value;
use system::manifests::documents::{Remark, Text};
use system::manifests::unrendered::Unrendered;
use system::manifests::{files, objects};

use super::{Location, Manifest, ManifestError, ManifestFault, ManifestSource};
use registry::objects::metadata;

/// Reads the objects of all sources, in their original order.
pub(super) fn all(sources: &[ManifestSource]) -> Result<Vec<Manifest>, ManifestError> {
    let mut manifests = Vec::new();
    let mut texts = 0;
    for source in sources {
        let before = manifests.len();
        let name = match source {
            ManifestSource::Text(text) => {
                texts += 1;
                let name = PathBuf::from(format!("<text {texts}>"));
                parse(&name, text.as_bytes(), &mut manifests)?;
                name
            }
            ManifestSource::Path(path) => {
                for file in list(path)? {
                    let content = files::read(&file, &mut io::stdin());
                    let content = content.map_err(|error| unreadable(&file, &error))?;
                    parse(&file, &content, &mut manifests)?;
                }
                path.clone()
            }
            _ => unreachable!("a new kind of source must be read here"),
        };

        // An empty source usually means that a command such as `helm template` failed.
        if manifests.len() == before {
            return Err(whole_file_location(&name).error(ManifestFault::NoObjects));
        }
    }
    Ok(manifests)
}

fn whole_file_location(file: &Path) -> Location {
    Location { file: file.to_owned(), line: None, item: None }
}

fn unreadable(file: &Path, error: &io::Error) -> ManifestError {
    whole_file_location(file).error(ManifestFault::Unreadable(error.to_string()))
}

/// Lists the manifest files at `path`. Like `kubectl apply -f`, it skips subdirectories.
fn list(path: &Path) -> Result<Vec<PathBuf>, ManifestError> {
    let listed = files::list(path, false, &|_| false).map_err(|error| unreadable(path, &error))?;
    if let Some(unrendered) = Unrendered::at(path) {
        let advice = format!("{} | apiserver … --load -", unrendered.advice);
        return Err(whole_file_location(path).error(ManifestFault::Malformed(advice)));
    }
    if listed.is_empty() {
        return Err(whole_file_location(path).error(ManifestFault::EmptyDirectory));
    }
    Ok(listed)
}

fn parse(file: &Path, content: &[u8], manifests: &mut Vec<Manifest>) -> Result<(), ManifestError> {
    let at = |line, item| Location { file: file.to_owned(), line: Some(line), item };
    for document in Text::new(content).documents() {
        let unreadable =
            |remark: Remark| at(remark.line, None).error(ManifestFault::Malformed(remark.message));
        let tree = document.content.map_err(unreadable)?;
        for Remark { line, message } in document.repeated_keys {
            tracing::warn!("{}: {message}; the last value is used", at(line, None));
        }

        for object in objects::of(tree) {
            let location = at(document.line, object.items.first().copied());
            let fault = object.fault.map(|fault| fault.to_string());
            let mut object = object.tree.into_value();
            if let Some(why) = fault.or_else(|| metadata_type_error(&object["metadata"])) {
                return Err(location.error(ManifestFault::Malformed(why)));
            }

            let old_uid = metadata::uid(&object);
            // Drop the fields that the server sets, so that `kubectl get -o yaml` output loads.
            for field in metadata::SERVER_OWNED.into_iter().chain(["resourceVersion"]) {
                metadata::set(&mut object, field, Value::Null);
            }
            manifests.push(Manifest {
                location,
                object,
                old_uid,
                references: Vec::new(),
                is_bound_to_loaded: false,
            });
        }
    }
    Ok(())
}

/// Checks the fields from which the request path is made; the server checks the rest.
fn metadata_type_error(metadata: &Value) -> Option<String> {
    let fields = [
        ("metadata", metadata, "object"),
        ("metadata.name", &metadata["name"], "string"),
        ("metadata.namespace", &metadata["namespace"], "string"),
    ];
    let mut given = fields.into_iter().filter(|(_, value, _)| !value.is_null());
    let (field, value, wanted) = given.find(|(_, value, wanted)| kind_of(value) != *wanted)?;
    Some(format!("{field} must be of type {wanted}, not {}", kind_of(value)))
}
