//! A file to validate, and which of its documents and objects are looked at.

use system::manifests::documents::Text;
use system::manifests::objects::Object;

use super::layout::{FileRole, Layout};
use super::parsed::Progress;
use super::report::Entry;
use super::schemas;
use super::used_kinds::UsedKinds;
use crate::subcommands::inputs::{Input, InputError};

/// Which objects a pass over a file looks at.
#[derive(Clone, Copy)]
pub(super) enum FilePass<'n> {
    Crds,
    /// The CRDs of these kinds, in a file of `--crds`.
    CrdsOf(&'n UsedKinds),
    All,
    /// All objects, in a file that a kustomization lists as a patch.
    Patches,
    /// All objects, in a file that a kustomization moves into a namespace.
    InNamespace(&'n str),
}

impl FilePass<'_> {
    pub(super) fn defines_kinds(self) -> bool {
        matches!(self, Self::Crds | Self::CrdsOf(_))
    }

    /// Whether a document with this text must be parsed.
    fn needs_text(self, text: &str) -> bool {
        match self {
            Self::Crds => mentions_crd(text),
            Self::CrdsOf(used) => used.may_be_defined_in(text) && mentions_crd(text),
            Self::All | Self::Patches | Self::InNamespace(_) => true,
        }
    }

    pub(super) fn needs_object(self, object: &Object) -> bool {
        match self {
            Self::Crds => schemas::is_crd(object),
            Self::CrdsOf(used) => schemas::is_crd(object) && used.may_be_defined_by(object),
            Self::All | Self::Patches | Self::InNamespace(_) => true,
        }
    }
}

/// An input file, and how it is validated.
pub(super) struct InputFile<'i> {
    pub(super) input: &'i Input,
    text: Result<Text<'i>, &'i InputError>,
    pub(super) role: Option<FileRole>,
    pub(super) pass: FilePass<'i>,
}

impl<'i> InputFile<'i> {
    pub(super) fn new(input: &'i Input, role: Option<FileRole>, pass: FilePass<'i>) -> Self {
        Self { input, text: input.bytes.as_deref().map(Text::new), role, pass }
    }

    pub(super) fn in_layout(input: &'i Input, layout: &'i Layout) -> Self {
        let role = layout.role(input);
        let pass = match role {
            Some(FileRole::Data | FileRole::Resource) => {
                layout.namespace(input).map_or(FilePass::All, FilePass::InNamespace)
            }
            Some(FileRole::Patch) => FilePass::Patches,
            None => FilePass::All,
        };
        Self::new(input, role, pass)
    }

    /// Whether the file is a tool's data, which is validated only if it is named.
    pub(super) fn is_data(&self) -> bool {
        self.role == Some(FileRole::Data) && !self.input.is_named()
    }

    /// Parses the documents that the pass needs, one at a time.
    pub(super) fn documents(&self) -> impl Iterator<Item = Progress<'_>> {
        let name = &self.input.name;
        let documents = self.text.iter().filter(|_| !self.is_data()).flat_map(move |text| {
            let is_text_known = !text.has_unsupported_encoding();
            let documents = text.documents_where(move |text| self.pass.needs_text(text));
            documents.map(move |document| Progress::of(name, document, is_text_known))
        });
        let error = self.text.as_ref().err().map(|why| Entry::of_file(name, why.to_string()));
        documents.chain(error.map(|error| Progress::Checked(vec![error])))
    }
}

pub(super) fn mentions_crd(text: &str) -> bool {
    text.contains(schemas::CRD_KIND)
}
