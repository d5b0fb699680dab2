//! An index of CRDs by their accepted or requested names, so that a check for name conflicts need
//! not visit every CRD of the group.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use serde_json::Value;

/// Maps a group and a name (plural, singular, short name, kind or list kind) to CRD names.
#[derive(Default)]
pub(super) struct NameIndex(BTreeMap<(String, String), BTreeSet<String>>);

impl NameIndex {
    /// Indexes the CRD `crd` under `names`, which is `spec.names` or `status.acceptedNames`.
    pub(super) fn insert(&mut self, group: &str, names: &Value, crd: &str) {
        for key in keys(group, names) {
            self.0.entry(key).or_default().insert(crd.to_owned());
        }
    }

    pub(super) fn remove(&mut self, group: &str, names: &Value, crd: &str) {
        for key in keys(group, names) {
            let Some(crds) = self.0.get_mut(&key) else { continue };
            crds.remove(crd);
            if crds.is_empty() {
                self.0.remove(&key);
            }
        }
    }

    /// The CRDs that are indexed under any of `names`.
    pub(super) fn find(&self, group: &str, names: &Value) -> BTreeSet<&str> {
        let found = keys(group, names).filter_map(|key| self.0.get(&key));
        found.flatten().map(String::as_str).collect()
    }
}

fn keys(group: &str, names: &Value) -> impl Iterator<Item = (String, String)> {
    let single = ["plural", "singular", "kind", "listKind"].map(|field| names.text(field));
    let short = names.items("shortNames").iter().filter_map(Value::as_str);
    let all = single.into_iter().chain(short).filter(|name| !name.is_empty());
    all.map(move |name| (group.to_owned(), name.to_owned()))
}
