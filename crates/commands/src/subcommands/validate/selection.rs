//! `--exclude` and `--skip`: the files and kinds that are left out.

use std::path::Path;

use globset::{Glob, GlobBuilder};
use system::manifests::objects::Object;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Selection {
    pub(super) excluded: Vec<Glob>,
    pub(super) skipped: Vec<String>,
}

/// Parses a pattern of `--exclude`, which matches the end of a path.
pub(super) fn pattern(text: &str) -> Result<Glob, String> {
    let text = text.trim_start_matches("./").trim_end_matches('/');
    if text.is_empty() {
        return Err("the pattern is empty".to_owned());
    }
    let anywhere = if text.starts_with('/') { "" } else { "**/" };
    let built = GlobBuilder::new(&format!("{anywhere}{text}")).literal_separator(true).build();
    built.map_err(|error| error.kind().to_string())
}

impl Selection {
    /// Returns a predicate that says whether a file or directory is excluded.
    pub(super) fn excludes(&self) -> impl Fn(&Path) -> bool {
        let patterns: Vec<_> = self.excluded.iter().map(Glob::compile_matcher).collect();
        move |path| patterns.iter().any(|pattern| pattern.is_match(path))
    }

    pub(super) fn skips(&self, object: &Object) -> bool {
        self.skipped.iter().map(|name| name.trim()).any(|name| {
            let (kind, has_its_group) = match (name.rsplit_once('/'), name.split_once('.')) {
                (Some((api_version, kind)), _) => (kind, api_version == object.api_version()),
                (None, Some((kind, group))) => (kind, group == object.group()),
                (None, None) => (name, !name.is_empty()),
            };
            has_its_group && kind.eq_ignore_ascii_case(object.kind())
        })
    }
}
