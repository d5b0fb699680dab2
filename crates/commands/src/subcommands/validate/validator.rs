//! Validates all inputs: first their CRDs, then everything else.

use std::cell::LazyCell;

use api::decode::Tree;
use codec::yaml::Outline;
use features::Features;
use registry::objects::metadata;
use registry::resources::Resource;
use serde_json::Value;
use system::manifests::documents::Text;
use system::manifests::files::STDIN;
use system::manifests::objects::{self, Object};

use super::input_file::{FilePass, InputFile, mentions_crd};
use super::layout::{FileRole, Layout};
use super::parsed::{ParsedDocument, Progress};
use super::report::{Entry, Problem, Report, SkipReason};
use super::schemas::{self, NoSchema, Schemas};
use super::selection::Selection;
use super::used_kinds::UsedKinds;
use super::{foreign, lines, object, releases, unrendered};
use crate::subcommands::inputs::Input;

const NO_OBJECTS: &str = "no objects to validate";
const NO_OBJECTS_AT_TOP: &str = "no objects to validate (-R reads subdirectories)";
const NO_KNOWN_TYPE: &str = "no objects to validate: an apiVersion or kind is not rendered yet";

pub(super) struct Validator {
    pub(super) releases: Vec<Schemas>,
    pub(super) names_releases: bool,
    pub(super) allows_dropped_fields: bool,
    pub(super) ignores_missing_schemas: bool,
    pub(super) selection: Selection,
    pub(super) is_strict: bool,
    pub(super) is_recursive: bool,
}

impl Validator {
    /// Validates `inputs`, with further schemas from the files `crds`.
    pub(super) fn run(mut self, crds: &[Input], inputs: &[Input]) -> Report {
        let layout = if self.is_strict { Layout::default() } else { Layout::around(inputs) };
        let files = Vec::from_iter(inputs.iter().map(|input| InputFile::in_layout(input, &layout)));

        let (mut objects, entries) = match crds.is_empty() {
            true => (Vec::new(), self.check_files(&files)),
            false => self.check_files_with_crds(&files, crds),
        };
        let mut checked = Vec::from_iter(files.iter().zip(entries));

        let before = objects.len();
        let mut skipped_files = Vec::new();
        for of_path in
            checked.chunk_by_mut(|(one, _), (next, _)| one.input.directory == next.input.directory)
        {
            let start = objects.len();
            for (file, entries) in &mut *of_path {
                if !self.is_manifest(file, entries) {
                    skipped_files.push(file.input.name.clone());
                } else if entries.is_empty() && file.input.name == STDIN {
                    // The command before the pipe may have failed.
                    objects.push(Entry::of_file(STDIN, NO_OBJECTS));
                } else {
                    objects.append(entries);
                }
            }

            if let Some(directory) = &of_path[0].0.input.directory
                && objects[start..].iter().all(Entry::is_passed_over)
            {
                let message = if self.is_recursive { NO_OBJECTS } else { NO_OBJECTS_AT_TOP };
                objects.push(Entry::of_file(directory, message));
            }
        }
        objects.extend(nothing_checked(&objects[before..], inputs));

        let named = self.releases.iter().filter(|_| self.names_releases);
        let versions = named.map(|it| it.built_in.features().release().to_string()).collect();
        Report { versions, objects, skipped_files }
    }

    /// Returns the entries of each file.
    fn check_files(&mut self, files: &[InputFile<'_>]) -> Vec<Vec<Entry>> {
        self.define_own_kinds(files);
        files.iter().map(|file| self.finish(file, file.documents())).collect()
    }

    /// Returns the errors in `crds`, and the entries of each file. The input decides which CRDs are
    /// read, so documents with custom resources are kept until all files are parsed.
    fn check_files_with_crds(
        &mut self,
        files: &[InputFile<'_>],
        crds: &[Input],
    ) -> (Vec<Entry>, Vec<Vec<Entry>>) {
        let started: Vec<_> = files.iter().map(|file| self.check_built_in_kinds(file)).collect();

        let unchecked = started.iter().flatten().flat_map(Progress::unchecked);
        let used = UsedKinds::of(unchecked.filter(|object| self.lacks_schema(object)));
        let errors = self.define_used_kinds(crds, &used);
        self.define_own_kinds(files);

        let finished = files.iter().zip(started).map(|(file, it)| self.finish(file, it));
        (errors, finished.collect())
    }

    /// Validates the documents that need no CRD, and only parses the others.
    fn check_built_in_kinds<'f>(&mut self, file: &'f InputFile<'_>) -> Vec<Progress<'f>> {
        let documents = file.documents().map(|document| {
            match document.unchecked().iter().any(|object| self.lacks_schema(object)) {
                true => document,
                false => Progress::Checked(self.finish(file, [document])),
            }
        });
        documents.collect()
    }

    fn lacks_schema(&self, object: &Object) -> bool {
        object.fault.is_none() && self.releases.iter().any(|it| it.find(object).is_err())
    }

    /// A CRD may come after its objects. Its errors are reported with those of all other objects.
    fn define_own_kinds(&mut self, files: &[InputFile<'_>]) {
        for file in files.iter().filter(|it| matches!(it.role, None | Some(FileRole::Resource))) {
            self.file(file.input, FilePass::Crds);
        }
    }

    /// Defines the kinds that the input uses, and returns the errors of their CRDs. Everything else
    /// in `crds` is ignored, so that an operator's whole install bundle can be passed.
    fn define_used_kinds(&mut self, crds: &[Input], used: &UsedKinds) -> Vec<Entry> {
        let Some(first) = crds.first() else { return Vec::new() };

        let pass = FilePass::CrdsOf(used);
        let mut entries: Vec<_> = crds.iter().flat_map(|input| self.file(input, pass)).collect();
        if entries.is_empty() && !crds.iter().any(has_crd) {
            // A syntax error may be the reason.
            entries = crds.iter().flat_map(|input| self.file(input, FilePass::Crds)).collect();
            if entries.is_empty() {
                return vec![Entry::of_file(&first.name, "no CRD in the files of --crds")];
            }
        }
        entries.retain(|entry| !entry.errors.is_empty());
        entries
    }

    /// Whether a file with these entries was meant for a cluster.
    fn is_manifest(&self, file: &InputFile<'_>, entries: &[Entry]) -> bool {
        let may_be_foreign = match file.role {
            Some(FileRole::Data | FileRole::Resource) => false,
            // A JSON patch is a list of operations, which does not look like a manifest.
            Some(FileRole::Patch) => true,
            None => !file.input.is_named() && !self.is_strict,
        };
        let is_foreign = !entries.is_empty() && entries.iter().all(|entry| entry.is_foreign);
        !(file.is_data() || (may_be_foreign && is_foreign))
    }

    fn file(&mut self, input: &Input, pass: FilePass<'_>) -> Vec<Entry> {
        let file = InputFile::new(input, None, pass);
        self.finish(&file, file.documents())
    }

    /// Validates the documents of a file that are not checked yet, and returns the entries of all.
    fn finish<'t>(
        &mut self,
        file: &InputFile<'_>,
        documents: impl IntoIterator<Item = Progress<'t>>,
    ) -> Vec<Entry> {
        let entries = documents.into_iter().flat_map(|document| match document {
            Progress::Checked(entries) => entries,
            Progress::Parsed(document) => self.document(&file.input.name, document, file.pass),
        });
        entries.collect()
    }

    fn document(
        &mut self,
        file: &str,
        document: ParsedDocument<'_>,
        pass: FilePass<'_>,
    ) -> Vec<Entry> {
        let ParsedDocument { line, source, objects, repeated_keys } = document;
        let start = Entry { file: file.to_owned(), line: Some(line), ..Entry::default() };
        let outline = LazyCell::new(|| Outline::of(source));

        let mut entries = Vec::new();
        let is_left_out = objects.iter().all(|object| self.selection.skips(object));
        for object in objects {
            if !pass.needs_object(&object) {
                continue;
            }
            let items = object.items.clone();
            let mut entry = self.object(object, start.clone(), pass);
            entry.hide_password_in_name();
            for problem in entry.errors.iter_mut().chain(&mut entry.warnings) {
                let within =
                    outline.as_ref().map_or(0, |outline| lines::of(problem, outline, &items));
                problem.line = Some(line + within);
                problem.choose_wording();
            }
            entries.push(entry);
        }

        if let Some(first) = entries.first_mut().filter(|_| !is_left_out) {
            first.errors.splice(0..0, repeated_keys);
        }
        entries
    }

    fn object(&mut self, mut object: Object, start: Entry, pass: FilePass<'_>) -> Entry {
        if let FilePass::InNamespace(namespace) = pass {
            unrendered::set_namespace(&mut object, namespace);
        }

        let name = object.tree.member("metadata").and_then(|metadata| metadata.text_member("name"));
        let mut entry = Entry {
            item: object.items.last().copied(),
            api_version: object.api_version().to_owned(),
            kind: object.kind().to_owned(),
            name: name.unwrap_or_default().to_owned(),
            ..start
        };

        // The CRD pass skips nothing, because a skipped CRD still provides a schema.
        if !pass.defines_kinds()
            && let Some(reason) = self.skip_reason(&object)
        {
            return Entry { skipped: Some(reason), ..entry };
        }

        let defined = schemas::defined_kind(&object).filter(|_| pass.defines_kinds());
        let mut found = Vec::new();
        for (index, object) in std::iter::repeat_n(object, self.releases.len()).enumerate() {
            let (stored, problems) = self.check(&self.releases[index], object, pass, &mut entry);
            if let Some(stored) = &stored {
                metadata::text(stored, "name").clone_into(&mut entry.name);
            }
            let schemas = &mut self.releases[index];
            if let Some(group_kind) = &defined {
                // A CRD whose only errors are unknown fields is still usable.
                let is_valid = !problems.iter().any(Problem::is_invalid_value);
                schemas.define(group_kind.clone(), stored.as_ref().filter(|_| is_valid));
            }
            found.push((schemas.built_in.features().release(), problems));
        }

        let is_allowed =
            |it: &Problem| self.allows_dropped_fields && it.reason == releases::DROPPED;
        (entry.warnings, entry.errors) =
            releases::merge(found, self.names_releases).into_iter().partition(is_allowed);
        entry
    }

    fn skip_reason(&self, object: &Object) -> Option<SkipReason> {
        if self.selection.skips(object) {
            Some(SkipReason::Flag)
        } else if self.is_strict {
            None
        } else if foreign::is_for_a_tool(object) {
            Some(SkipReason::ToolSettings)
        } else if [object.api_version(), object.kind()].into_iter().any(unrendered::is_unknown) {
            Some(SkipReason::UnrenderedType)
        } else {
            None
        }
    }

    /// Validates an object in one release, and notes in `entry` how far that was possible.
    fn check(
        &self,
        schemas: &Schemas,
        object: Object,
        pass: FilePass<'_>,
        entry: &mut Entry,
    ) -> (Option<Value>, Vec<Problem>) {
        let found = match object.fault {
            Some(fault) => Err(NoSchema::Wrong(fault.to_string())),
            None => schemas.find(&object),
        };
        entry.is_foreign = found.is_err() && !foreign::is_manifest(&object.tree);

        let is_patch = matches!(pass, FilePass::Patches);
        let is_ignored = self.ignores_missing_schemas && matches!(found, Err(NoSchema::Missing(_)));
        let problem = match found {
            Ok(resource) => {
                let features = schemas.built_in.features();
                return self.check_as(resource, object.tree, features, is_patch, entry);
            }
            // A patch's kind may be arbitrary, because its kustomization can name the target.
            Err(_) if is_patch => None,
            Err(NoSchema::Missing(why) | NoSchema::Wrong(why)) => {
                let explains = self.names_releases && object.fault.is_none();
                let unserved = explains.then(|| releases::not_served(&object, &schemas.built_in));
                unserved.flatten().or_else(|| (!is_ignored).then(|| Problem::whole(why)))
            }
        };

        let reason = if is_ignored { SkipReason::Flag } else { SkipReason::PatchOfUnknownKind };
        entry.skipped = problem.is_none().then_some(reason);
        (None, problem.into_iter().collect())
    }

    /// Validates an object whose resource is known. The errors quote no value of a Secret.
    fn check_as(
        &self,
        resource: &Resource,
        tree: Tree,
        features: &Features,
        is_patch: bool,
        entry: &mut Entry,
    ) -> (Option<Value>, Vec<Problem>) {
        // The last check has valid placeholders for variables, so these do not count as faults.
        let mut secret_faults = Vec::new();
        let mut check = |tree| {
            secret_faults = kinds::secret_data::faults(&tree);
            object::validate(resource, tree, features)
        };
        let ((stored, problems), why) = match self.is_strict {
            true => (check(tree), None),
            false => unrendered::validate(resource, tree, is_patch, check),
        };
        entry.unrendered = why;

        if problems.is_empty() || secret_faults.is_empty() {
            return (stored, problems);
        }
        (stored, secret_faults.into_iter().map(Problem::from).collect())
    }
}

fn has_crd(file: &Input) -> bool {
    let Ok(bytes) = &file.bytes else { return false };
    let text = Text::new(bytes);
    let trees = text.documents_where(mentions_crd).filter_map(|document| document.content.ok());
    trees.flat_map(objects::of).any(|object| schemas::is_crd(&object))
}

/// The error of a run that has checked nothing. Naming only a tool's settings is no error, because
/// a hook that passes the changed files does that.
fn nothing_checked(entries: &[Entry], inputs: &[Input]) -> Option<Entry> {
    if entries.is_empty() {
        let cause = inputs.first().map_or("--exclude", |first| &first.name);
        return Some(Entry::of_file(cause, NO_OBJECTS));
    }
    let unrendered = entries.iter().find(|it| it.skipped == Some(SkipReason::UnrenderedType))?;
    entries
        .iter()
        .all(Entry::is_passed_over)
        .then(|| Entry::of_file(&unrendered.file, NO_KNOWN_TYPE))
}
