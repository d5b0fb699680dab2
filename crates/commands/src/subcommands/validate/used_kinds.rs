//! The custom kinds that the input uses. Only their CRDs are read from `--crds`, because parsing and
//! compiling all CRDs of a cloud provider takes seconds.

use std::collections::BTreeSet;

use regex::Regex;
use system::manifests::objects::Object;

use super::schemas;

/// Matches YAML or JSON that can spell a name without containing it: an escaped letter, digit, dot
/// or hyphen, an escaped line break, or base64.
const OTHER_SPELLINGS: &str = r"\\(?:x|u00|U000000)(?:2[dDeE]|3[0-9]|[4-7])|\\\n|![!<]\S*binary";

pub(super) struct UsedKinds {
    group_kinds: BTreeSet<(String, String)>,
    /// Searches for any of the groups, and for any of the kinds. A search is left out if it has too
    /// many names to compile.
    searches: Vec<Regex>,
}

impl UsedKinds {
    /// The kinds of `objects`.
    pub(super) fn of<'o>(objects: impl Iterator<Item = &'o Object>) -> Self {
        let group_kinds: BTreeSet<_> =
            objects.map(|object| (object.group().to_owned(), object.kind().to_owned())).collect();

        let groups = group_kinds.iter().map(|(group, _)| group.as_str()).collect();
        // A broken CRD may show its kind only in its name, as in `policies.example.com`.
        let stem = |(_, kind): &(String, String)| kind.trim_end_matches('y').to_lowercase();
        let stems: Vec<_> = group_kinds.iter().map(stem).collect();
        let kinds = group_kinds.iter().map(|(_, kind)| kind).chain(&stems);
        let kinds = kinds.map(String::as_str).collect();
        let searches = [groups, kinds].into_iter().filter_map(search_for_any).collect();
        Self { group_kinds, searches }
    }

    /// Whether a document's text may define one of the kinds.
    pub(super) fn may_be_defined_in(&self, text: &str) -> bool {
        !self.group_kinds.is_empty() && self.searches.iter().all(|search| search.is_match(text))
    }

    /// Whether a CRD defines one of the kinds, or is too broken to tell.
    pub(super) fn may_be_defined_by(&self, crd: &Object) -> bool {
        let Some((group, kind)) = schemas::defined_kind(crd) else { return true };
        let name = crd.tree.member("metadata").and_then(|metadata| metadata.text_member("name"));
        let in_name = name.and_then(|name| name.split_once('.')).map(|(_, group)| group.to_owned());
        let mut groups = in_name.into_iter().chain([group]);
        groups.any(|group| self.group_kinds.contains(&(group, kind.clone())))
    }
}

fn search_for_any(names: BTreeSet<&str>) -> Option<Regex> {
    let patterns = names.into_iter().map(regex::escape).chain([OTHER_SPELLINGS.to_owned()]);
    Regex::new(&Vec::from_iter(patterns).join("|")).ok()
}
