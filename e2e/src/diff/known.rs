//! Known changes between the two servers' Kubernetes versions, which are not reported as bugs.

use regex::Regex;

use super::compare::Difference;
use super::yaml;
use crate::error::Error;

const FILE: &str = "data/diff/known-changes.yaml";

#[derive(Debug, serde::Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    change: String,
    source: String,
    pattern: String,
    #[serde(default)]
    request: String,
}

#[derive(Debug, Default)]
pub(super) struct KnownChanges(Vec<(Entry, [Regex; 2])>);

impl KnownChanges {
    pub(super) fn load() -> Result<Self, Error> {
        let path = crate::binary::home().join(FILE);
        Self::parse(&std::fs::read(&path).map_err(Error::file(&path))?)
    }

    fn parse(text: &[u8]) -> Result<Self, Error> {
        let wrong = |why: &dyn ToString| Error::Case { place: FILE.into(), why: why.to_string() };
        let mut changes = Vec::new();
        for document in yaml::documents(text).map_err(|why| wrong(&why))? {
            let entries: Vec<Entry> =
                serde_json::from_value(document).map_err(|why| wrong(&why))?;
            for entry in entries {
                let compile = |pattern| Regex::new(pattern).map_err(|why| wrong(&why));
                let patterns = [compile(&entry.pattern)?, compile(&entry.request)?];
                changes.push((entry, patterns));
            }
        }
        Ok(Self(changes))
    }

    /// Returns the known change that explains a difference, as `CHANGE (SOURCE)`.
    pub(super) fn explain(
        &self,
        kind: &str,
        request: &str,
        difference: &Difference,
    ) -> Option<String> {
        let Difference { class, field, reference, candidate } = difference;
        let line = format!("{kind} {class:?} {field}: {reference} => {candidate}");
        let (entry, _) = self.0.iter().find(|(_, [pattern, of_request])| {
            pattern.is_match(&line) && of_request.is_match(request)
        })?;
        Some(format!("{} ({})", entry.change, entry.source))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diff::Class;

    #[test]
    fn a_change_explains_only_what_it_matches() {
        let difference = |class| Difference {
            class,
            field: "spec.updateStrategy".to_owned(),
            reference: "must be 'RollingUpdate' or 'OnDelete'".to_owned(),
            candidate: String::new(),
        };
        let known = KnownChanges::parse(b"[{change: c, source: s, pattern: '^Pod Causes spec'}]");
        let known = known.unwrap();
        assert_eq!(known.explain("Pod", "create", &difference(Class::Causes)).unwrap(), "c (s)");
        assert_eq!(known.explain("Pod", "create", &difference(Class::Accepts)), None);
        assert_eq!(known.explain("Job", "create", &difference(Class::Causes)), None);
        let known = b"[{change: c, source: s, pattern: Pod, request: ^resize}]";
        let known = KnownChanges::parse(known).unwrap();
        assert!(known.explain("Pod", "resize", &difference(Class::Causes)).is_some());
        assert_eq!(known.explain("Pod", "create", &difference(Class::Causes)), None);
    }

    #[test]
    fn every_change_needs_a_source() {
        let why = KnownChanges::parse(b"[{change: c, pattern: p}]").unwrap_err();
        assert!(why.to_string().contains("missing field `source`"), "{why}");
        let listed = KnownChanges::load().unwrap().0;
        assert!(!listed.is_empty() && listed.iter().all(|(entry, _)| !entry.source.is_empty()));
    }
}
