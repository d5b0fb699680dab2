//! Reads a file of one YAML or JSON document, such as a workload.

use std::io::Read;
use std::path::Path;

use insight::FieldError;
use serde_json::Value;
use system::manifests::documents::{Remark, Text};
use system::manifests::files;

use super::Error;

/// `parse` gets the document, and a function that maps a field's path to its line. `what` names the
/// file's content in an error.
pub(super) fn read<T>(
    path: &Path,
    stdin: &mut dyn Read,
    what: &str,
    parse: impl FnOnce(&Value, &dyn Fn(&str) -> usize) -> Result<T, FieldError>,
) -> Result<T, Error> {
    let name = path.display();
    let bytes = files::read(path, stdin).map_err(|why| Error::in_file(&name, None, &why))?;
    let text = Text::new(&bytes);
    let mut documents = text.documents();
    let document = match (documents.next(), documents.next()) {
        (Some(document), None) => document,
        (_, second) => {
            let line = second.map(|second| second.line);
            return Err(Error::in_file(&name, line, &format!("{what} is exactly one document")));
        }
    };

    let remark = |Remark { line, message }: &Remark| Error::in_file(&name, Some(*line), message);
    if let Some(repeated) = document.repeated_keys.first() {
        return Err(remark(repeated));
    }
    let start = document.line;
    let outline = document.outline();
    let tree = document.content.map_err(|unreadable| remark(&unreadable))?;

    let outline = outline().unwrap_or_default();
    let line_of = |field: &str| start + outline.nearest(field).line;
    parse(&tree.into_value(), &line_of)
        .map_err(|why| Error::in_file(&name, Some(line_of(&why.field)), &why))
}
