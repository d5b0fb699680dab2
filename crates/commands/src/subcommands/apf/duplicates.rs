//! Finds different objects of one name under one path. Only the last of them takes effect, and the
//! order of files in a directory is seldom meant to decide that.

use std::collections::BTreeMap;

use insight::Origin;
use serde_json::{Value, json};

/// The objects that were read from the current path, by kind and name.
#[derive(Default)]
pub(super) struct Duplicates {
    path: String,
    objects: BTreeMap<(String, String), Seen>,
}

struct Seen {
    content: Value,
    place: String,
    duplicate_of: Option<String>,
}

impl Duplicates {
    /// Names the path on the command line that the next objects come from. A later path overrides
    /// an earlier one on purpose.
    pub(super) fn enter(&mut self, path: &str) {
        if self.path != path {
            *self = Self { path: path.to_owned(), objects: BTreeMap::new() };
        }
    }

    /// Records an object. Returns the file and line of an earlier, different one of its name.
    pub(super) fn add(&mut self, kind: &str, object: &Value, origin: &Origin) -> Option<String> {
        let metadata = &object["metadata"];
        let key = (kind.to_owned(), metadata["name"].to_string());
        let content = json!([object["spec"], metadata["labels"], metadata["annotations"]]);

        let duplicate_of = self.objects.remove(&key).and_then(|earlier| {
            if earlier.content == content { earlier.duplicate_of } else { Some(earlier.place) }
        });
        let place = format!("{}:{}", origin.file, (origin.line_of)("metadata.name"));
        self.objects.insert(key, Seen { content, place, duplicate_of: duplicate_of.clone() });
        duplicate_of
    }
}
