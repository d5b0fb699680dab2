//! From files, directories and texts to objects.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use api::decode::kind_of;
use serde_json::Value;

use super::{Location, Manifest, ManifestError, ManifestFault, ManifestSource};
use crate::codec::documents;
use crate::objects::metadata;

const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// The objects of all sources, in the order in which they stand.
pub(super) fn all(sources: &[ManifestSource]) -> Result<Vec<Manifest>, ManifestError> {
    let (mut manifests, mut texts) = (Vec::new(), 0);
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
                for file in files(path)? {
                    let content = content(&file).map_err(|error| unreadable(&file, &error))?;
                    parse(&file, &content, &mut manifests)?;
                }
                path.clone()
            }
        };
        // An empty source usually means that a command such as `helm template` failed.
        if manifests.len() == before {
            return Err(whole(&name).error(ManifestFault::NoObjects));
        }
    }
    Ok(manifests)
}

fn whole(file: &Path) -> Location {
    Location { file: file.to_owned(), line: None, item: None }
}

fn unreadable(file: &Path, error: &io::Error) -> ManifestError {
    whole(file).error(ManifestFault::Unreadable(error.to_string()))
}

/// The path itself, or the manifests of a directory by name. Subdirectories are left out, as by
/// `kubectl apply -f`.
fn files(path: &Path) -> Result<Vec<PathBuf>, ManifestError> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let listed =
        path.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<PathBuf> = listed.map_err(|error| unreadable(path, &error))?;
    files.retain(|file| is_manifest(file));
    files.sort();
    if files.is_empty() {
        return Err(whole(path).error(ManifestFault::EmptyDirectory));
    }
    Ok(files)
}

/// Hidden files are left out: editors and macOS put their own beside manifests.
fn is_manifest(file: &Path) -> bool {
    let is_hidden = file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
    let extension = file.extension().unwrap_or_default();
    !is_hidden
        && EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known))
        && !file.is_dir()
}

fn content(file: &Path) -> io::Result<Vec<u8>> {
    if file != Path::new("-") {
        return std::fs::read(file);
    }
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn parse(file: &Path, content: &[u8], manifests: &mut Vec<Manifest>) -> Result<(), ManifestError> {
    for document in documents::split(content) {
        let location = Location { line: Some(document.line), ..whole(file) };
        let tree = document.content.map_err(|why| location.error(ManifestFault::Malformed(why)))?;
        for repeated in document.repeated_keys {
            tracing::warn!("{}: {repeated}; the last value is used", file.display());
        }
        match tree.into_value() {
            // Templates that are switched off render as `null`; kubectl skips those too.
            Value::Null => {}
            object => add(location, object, manifests)?,
        }
    }
    Ok(())
}

/// Adds an object, or the items of a List.
fn add(
    location: Location,
    mut object: Value,
    manifests: &mut Vec<Manifest>,
) -> Result<(), ManifestError> {
    check_shape(&object).map_err(|why| location.error(ManifestFault::Malformed(why)))?;
    let item_kind = object["kind"].as_str().and_then(|kind| kind.strip_suffix("List"));
    let Some(item_kind) = item_kind.filter(|_| object.get("items").is_some()).map(str::to_owned)
    else {
        // So that the output of `kubectl get -o yaml` loads.
        for field in metadata::SERVER_OWNED.into_iter().chain(["resourceVersion"]) {
            metadata::set(&mut object, field, Value::Null);
        }
        manifests.push(Manifest { location, object });
        return Ok(());
    };
    let items = match object["items"].take() {
        Value::Array(items) => items,
        Value::Null => Vec::new(),
        other => {
            let why = format!("items must be an array, not a value of type {}", kind_of(&other));
            return Err(location.error(ManifestFault::Malformed(why)));
        }
    };
    for (index, mut item) in items.into_iter().enumerate() {
        if let Some(fields) = item.as_object_mut() {
            fields.entry("apiVersion").or_insert_with(|| object["apiVersion"].clone());
            fields.entry("kind").or_insert_with(|| item_kind.as_str().into());
        }
        add(Location { item: location.item.or(Some(index)), ..location.clone() }, item, manifests)?;
    }
    Ok(())
}

/// Checks the fields from which the request path is made; the server checks the rest.
fn check_shape(object: &Value) -> Result<(), String> {
    if !object.is_object() {
        return Err(format!("an object is needed, not a value of type {}", kind_of(object)));
    }
    let (kind, api_version, metadata) =
        (&object["kind"], &object["apiVersion"], &object["metadata"]);
    for (field, value, wanted) in [
        ("kind", kind, "string"),
        ("apiVersion", api_version, "string"),
        ("metadata", metadata, "object"),
        ("metadata.name", &metadata["name"], "string"),
        ("metadata.namespace", &metadata["namespace"], "string"),
    ] {
        if !value.is_null() && kind_of(value) != wanted {
            return Err(format!("{field} must be of type {wanted}, not {}", kind_of(value)));
        }
    }
    for (field, value) in [("kind", kind), ("apiVersion", api_version)] {
        if value.as_str().is_none_or(str::is_empty) {
            return Err(format!("{field} is missing"));
        }
    }
    Ok(())
}
