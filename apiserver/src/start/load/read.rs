//! Reads manifests from files, directories and strings.

use std::cmp::Reverse;
use std::io;
use std::path::{Path, PathBuf};

use api::decode::kind_of;
use serde_json::Value;
use system::manifests::documents::{Remark, Section, Text};
use system::manifests::unrendered::Unrendered;
use system::manifests::{files, objects};

use super::crd_versions::CrdVersions;
use super::order::CRD;
use super::{Location, Manifest, ManifestError, ManifestFault, ManifestSource};
use registry::objects::metadata;

/// Less text than this is parsed before another thread has started to help.
const BYTES_PER_THREAD: usize = 32 << 10;

/// The files of a source, as far as they could be read.
struct SourceFiles {
    name: PathBuf,
    contents: Vec<(PathBuf, Vec<u8>)>,
    /// Why the next file could not be read. Errors in the earlier files are reported first.
    error: Option<ManifestError>,
}

/// The outcome of parsing a section of a file.
struct ParsedSection {
    warnings: Vec<String>,
    manifests: Result<Vec<Manifest>, ManifestError>,
}

/// Reads the objects of all sources, in their original order.
pub(super) fn all(sources: &[ManifestSource]) -> Result<Vec<Manifest>, ManifestError> {
    let sources = read_files(sources);
    let mut sections = parse_in_parallel(&sources).into_iter().peekable();

    let mut manifests = Vec::new();
    for (position, source) in sources.into_iter().enumerate() {
        let before = manifests.len();
        while let Some((_, section)) = sections.next_if(|(of_source, _)| *of_source == position) {
            for warning in section.warnings {
                tracing::warn!("{warning}");
            }
            manifests.extend(section.manifests?);
        }

        if let Some(error) = source.error {
            return Err(error);
        }
        // An empty source usually means that a command such as `helm template` failed.
        if manifests.len() == before {
            return Err(whole_file_location(&source.name).error(ManifestFault::NoObjects));
        }
    }
    Ok(manifests)
}

/// Reads the sources, up to the first file that cannot be read.
fn read_files(sources: &[ManifestSource]) -> Vec<SourceFiles> {
    let mut all = Vec::new();
    let mut texts = 0;
    for source in sources {
        let mut contents = Vec::new();
        let (name, error) = match source {
            ManifestSource::Text(text) => {
                texts += 1;
                let name = PathBuf::from(format!("<text {texts}>"));
                contents.push((name.clone(), text.as_bytes().to_vec()));
                (name, None)
            }
            ManifestSource::Path(path) => (path.clone(), read_path(path, &mut contents).err()),
            _ => unreachable!("a new kind of source must be read here"),
        };

        let has_failed = error.is_some();
        all.push(SourceFiles { name, contents, error });
        if has_failed {
            break;
        }
    }
    all
}

fn read_path(path: &Path, contents: &mut Vec<(PathBuf, Vec<u8>)>) -> Result<(), ManifestError> {
    for file in list(path)? {
        let content = files::read(&file, &mut io::stdin());
        let content = content.map_err(|error| unreadable(&file, &error))?;
        contents.push((file, content));
    }
    Ok(())
}

/// Parses the sections of all files, and returns each with the position of its source. Sections and
/// not files are shared out, because operators often publish all their CRDs in one file.
fn parse_in_parallel(sources: &[SourceFiles]) -> Vec<(usize, ParsedSection)> {
    let mut texts = Vec::new();
    let mut bytes = 0;
    for (position, source) in sources.iter().enumerate() {
        for (file, content) in &source.contents {
            texts.push((position, file, Text::new(content)));
            bytes += content.len();
        }
    }

    let mut sections = Vec::new();
    for (position, file, text) in &texts {
        sections.extend(text.sections().into_iter().map(|section| (*position, *file, section)));
    }

    // The largest come first, so that no thread starts on one when the others are nearly done.
    let mut sections = Vec::from_iter(sections.into_iter().enumerate());
    sections.sort_by_key(|(_, (_, _, section))| Reverse(section.bytes()));

    let wanted = bytes / BYTES_PER_THREAD;
    let threads = if wanted > 1 { wanted.min(tasks::parallelism()) } else { 1 };
    let mut parsed =
        tasks::map_on_threads(&sections, threads, |(order, (position, file, section))| {
            let mut warnings = Vec::new();
            let manifests = parse(file, section, &mut warnings);
            (*order, (*position, ParsedSection { warnings, manifests }))
        });
    parsed.sort_unstable_by_key(|(order, _)| *order);
    parsed.into_iter().map(|(_, section)| section).collect()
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

fn parse(
    file: &Path,
    section: &Section<'_>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Manifest>, ManifestError> {
    let mut manifests = Vec::new();
    let at = |line, item| Location { file: file.to_owned(), line: Some(line), item };
    for document in section.documents() {
        let unreadable =
            |remark: Remark| at(remark.line, None).error(ManifestFault::Malformed(remark.message));
        let tree = document.content.map_err(unreadable)?;
        for Remark { line, message } in document.repeated_keys {
            warnings.push(format!("{}: {message}; the last value is used", at(line, None)));
        }

        for mut object in objects::of(tree) {
            let location = at(document.line, object.items.first().copied());
            let fault = object.fault.map(|fault| fault.to_string());
            let is_crd = (object.group(), object.kind()) == CRD;
            let crd_versions = is_crd.then(|| CrdVersions::take_from(&mut object.tree)).flatten();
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
                crd_versions,
                old_uid,
                references: Vec::new(),
                is_bound_to_loaded: false,
            });
        }
    }
    Ok(manifests)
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
