//! Loads flow control objects from manifests and dumps, as the server would store them.

use std::io::Read;
use std::sync::Arc;

use api::flowcontrol::GROUP;
use api::quote::go_quote;
use codec::yaml::Outline;
use features::Features;
use insight::{Objects, Origin};
use registry::RuntimeConfig;
use registry::resources::Resources;
use system::manifests::documents::{Document, Remark, Text};
use system::manifests::objects::{self, Object};

use super::duplicates::Duplicates;
use super::error::{Error, InputFileError};
use super::merge::StoredObjects;
use super::vendor;
use crate::subcommands::inputs::{Input, InputError, Inputs};
use crate::subcommands::validate::report::Problem;
use crate::subcommands::validate::{lines, object};

pub(super) const SCHEMA: &str = "FlowSchema";
pub(super) const LEVEL: &str = "PriorityLevelConfiguration";

/// Appended to an error about a field that comes from the stored object, not from the manifest.
const KEPT_FIELD: &str =
    " (kubectl apply keeps this field of the stored object: give it a value, or null to remove it)";

struct Loader<'s> {
    resources: Resources,
    stored: &'s mut StoredObjects,
    duplicates: Duplicates,
    objects: Objects,
    faults: Vec<InputFileError>,
    allows_vendor_subjects: bool,
}

/// Loads FlowSchemas and priority levels, and ignores other kinds. Objects with the same name are
/// applied in order.
pub(super) fn load(
    inputs: &Inputs,
    stored: &mut StoredObjects,
    allows_vendor_subjects: bool,
    stdin: &mut dyn Read,
) -> Result<Objects, Error> {
    let every_version = RuntimeConfig::parse(["api/all=true"]).unwrap_or_default();
    let resources = Resources::built_in(Features::default(), &every_version);
    let mut loader = Loader {
        resources,
        stored,
        duplicates: Duplicates::default(),
        objects: Objects::default(),
        faults: Vec::new(),
        allows_vendor_subjects,
    };

    let files = inputs.read(stdin);
    if let [Input { name, bytes: Err(why), .. }] = &files[..]
        && matches!(why, InputError::EmptyTree | InputError::EmptyDirectory)
    {
        return Err(Error::NoObjects { path: name.clone(), why: why.to_string() });
    }
    for file in &files {
        loader.duplicates.enter(file.directory.as_ref().unwrap_or(&file.name));
        match &file.bytes {
            Ok(bytes) => {
                let text = Text::new(bytes);
                // Skip unrelated files in directories, which may be templates or not YAML at all.
                if file.is_named() || [GROUP, SCHEMA, LEVEL].iter().any(|word| text.contains(word))
                {
                    for document in text.documents() {
                        loader.document(&file.name, document);
                    }
                }
            }
            Err(error) => loader.fault(&file.name, None, error.to_string()),
        }
    }

    if let Some(path) = inputs.paths.first()
        && loader.objects.is_empty()
        && loader.faults.is_empty()
    {
        let why = format!("no {SCHEMA} and no {LEVEL}");
        return Err(Error::NoObjects { path: path.display().to_string(), why });
    }
    if loader.faults.is_empty() { Ok(loader.objects) } else { Err(Error::Files(loader.faults)) }
}

impl Loader<'_> {
    fn fault(&mut self, file: &str, line: Option<usize>, message: String) {
        self.faults.push(InputFileError { file: file.to_owned(), line, message });
    }

    fn document(&mut self, file: &str, document: Document<'_>) {
        let start = document.line;
        let outline = document.outline();
        let mut objects = match document.content {
            Ok(tree) => objects::of(tree),
            Err(Remark { line, message }) => return self.fault(file, Some(line), message),
        };
        objects.retain(|object| {
            let [api_version, kind] = objects::intended_type(&object.tree);
            objects::group_of(api_version) == GROUP || [SCHEMA, LEVEL].contains(&kind)
        });
        if objects.is_empty() {
            return;
        }

        for Remark { line, message } in document.repeated_keys {
            self.fault(file, Some(line), message);
        }

        let outline = Arc::new(outline().unwrap_or_default());
        for object in objects {
            let api_version = object.api_version().to_owned();
            let items = object.items.clone();
            let name = object.tree.member("metadata").and_then(|it| it.text_member("name"));
            let about = format!("{} {}", object.kind(), go_quote(name.unwrap_or_default()));
            let line_of = Arc::new(locator(start, Arc::clone(&outline), items.clone()));
            let origin = Origin { file: file.to_owned(), api_version, line_of, duplicate_of: None };
            for problem in self.object(object, origin).err().unwrap_or_default() {
                let line = start + lines::of(&problem, &outline, &items);
                self.fault(file, Some(line), format!("{}: {}", about.trim(), problem.described()));
            }
        }
    }

    fn object(&mut self, mut object: Object, mut origin: Origin) -> Result<(), Vec<Problem>> {
        let problem = |why: &dyn ToString| vec![Problem::whole(why.to_string())];
        if let Some(fault) = object.fault {
            return Err(problem(&fault));
        }
        let is_schema = object.kind() == SCHEMA;
        let version = object.api_version();
        let resource = self.resources.of_kind(version, object.kind()).ok_or_else(|| {
            problem(&format!("no matches for this kind in version {}", go_quote(version)))
        })?;
        let manifest = object.tree.clone();
        let kept = self.stored.merge_into(&mut object.tree, resource);

        let subjects = match self.allows_vendor_subjects {
            true => vendor::Subjects::take(&mut object.tree),
            false => vendor::Subjects::default(),
        };
        let (valid, mut problems) =
            object::validate(resource, object.tree, self.resources.features());
        problems.retain(|problem| !subjects.ignores_error_in(&problem.field));
        for problem in problems.iter_mut().filter(|problem| kept.contains(&problem.field)) {
            problem.message.push_str(KEPT_FIELD);
        }
        let mut stored = match valid {
            Some(object) if problems.is_empty() => resource.to_stored(object),
            _ => return Err(problems),
        };
        subjects.put_back(&mut stored);
        self.stored.update(manifest, &stored);
        origin.duplicate_of =
            self.duplicates.add(if is_schema { SCHEMA } else { LEVEL }, &stored, &origin);

        let added =
            match is_schema {
                true => serde_json::from_value(stored)
                    .map(|it| self.objects.add_schema(it, Some(origin))),
                false => serde_json::from_value(stored)
                    .map(|it| self.objects.add_level(it, Some(origin))),
            };
        added.map_err(|why| problem(&why))
    }
}

/// Maps an object's field paths to lines. `items` are its indexes in the enclosing Lists.
fn locator(start: usize, outline: Arc<Outline>, items: Vec<usize>) -> impl Fn(&str) -> usize {
    move |field| {
        let object = items.iter().fold(&*outline, |list, at| list.list_item(*at).unwrap_or(list));
        start + object.nearest(field).line
    }
}
