//! The documents of a file, between their parsing and their validation.

use system::manifests::documents::{Document, Remark};
use system::manifests::objects::{self, Object};

use super::foreign;
use super::report::{Entry, Problem};

/// A document that is checked, or whose objects still have to be.
pub(super) enum Progress<'t> {
    Checked(Vec<Entry>),
    Parsed(ParsedDocument<'t>),
}

/// The objects of a document.
pub(super) struct ParsedDocument<'t> {
    /// The line of the file where the document starts, from 1.
    pub(super) line: usize,
    pub(super) source: &'t str,
    pub(super) objects: Vec<Object>,
    pub(super) repeated_keys: Vec<Problem>,
}

impl<'t> Progress<'t> {
    /// A document that could not be parsed needs no further check. `is_text_known` is false for a
    /// file in an unsupported encoding, which may well be a manifest.
    pub(super) fn of(file: &str, document: Document<'t>, is_text_known: bool) -> Self {
        let Document { line, source, content, repeated_keys } = document;
        match content {
            Ok(tree) => Self::Parsed(ParsedDocument {
                line,
                source,
                objects: objects::of(tree),
                repeated_keys: repeated_keys.into_iter().map(problem).collect(),
            }),
            Err(unreadable) => Self::Checked(vec![Entry {
                file: file.to_owned(),
                line: Some(line),
                errors: vec![problem(unreadable)],
                is_foreign: is_text_known && !foreign::resembles_manifest(source),
                ..Entry::default()
            }]),
        }
    }

    /// The objects that are not checked yet.
    pub(super) fn unchecked(&self) -> &[Object] {
        match self {
            Self::Checked(_) => &[],
            Self::Parsed(document) => &document.objects,
        }
    }
}

fn problem(Remark { line, message }: Remark) -> Problem {
    Problem { line: Some(line), ..Problem::whole(message) }
}
