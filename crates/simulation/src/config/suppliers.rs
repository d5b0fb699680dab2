//! The config that a simulated program might have written, had it really run.

use std::collections::{BTreeMap, BTreeSet};

use super::{ConfigId, ConfigKind};

/// Stands for every name, or for every namespace.
const ALL: &str = "";

/// The Secrets and ConfigMaps of one namespace that may be created, updated or patched.
#[derive(Debug, Default, Clone)]
pub struct WriteRights(BTreeSet<(ConfigKind, String)>);

impl WriteRights {
    /// Adds the objects with these names. As in a role, no names mean all objects of the kind.
    pub fn add(&mut self, kind: ConfigKind, names: &[impl AsRef<str>]) {
        if names.is_empty() {
            self.0.insert((kind, ALL.to_owned()));
        }
        let names = names.iter().map(AsRef::as_ref).filter(|name| *name != ALL);
        self.0.extend(names.map(|name| (kind, name.to_owned())));
    }

    /// Whether nothing may be written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn covers(&self, id: ConfigId<'_>) -> bool {
        [ALL, id.name].iter().any(|name| self.0.contains(&(id.kind, (*name).to_owned())))
    }
}

/// The rights that programs have ever had, by namespace. They outlive their roles, because Helm
/// deletes a hook's role before it creates the pods that need the hook's Secret.
#[derive(Debug, Default)]
pub(crate) struct Suppliers {
    rights: BTreeMap<String, WriteRights>,
    /// The namespaces whose past is unknown, so that any config may have been there.
    exempt: BTreeSet<String>,
}

impl Suppliers {
    pub(crate) fn new(exempt: BTreeSet<String>) -> Self {
        Self { rights: BTreeMap::new(), exempt }
    }

    /// Adds rights in a namespace, or in all if it is empty. Returns whether any of them is new.
    pub(crate) fn add(&mut self, namespace: &str, rights: WriteRights) -> bool {
        if rights.is_empty() {
            return false;
        }
        let known = &mut self.rights.entry(namespace.to_owned()).or_default().0;
        let before = known.len();
        known.extend(rights.0);
        known.len() > before
    }

    /// Turns the rights in all namespaces into rights in these only.
    pub(crate) fn confine_to<'a>(&mut self, namespaces: impl Iterator<Item = &'a str>) {
        let Some(everywhere) = self.rights.remove(ALL) else { return };
        for namespace in namespaces {
            self.add(namespace, everywhere.clone());
        }
    }

    /// Forgets the rights in a deleted namespace, because what was written there is gone.
    pub(crate) fn forget(&mut self, namespace: &str) {
        self.rights.remove(namespace);
        self.exempt.remove(namespace);
    }

    pub(super) fn is_exempt(&self, namespace: &str) -> bool {
        self.exempt.contains(namespace)
    }

    pub(super) fn covers(&self, id: ConfigId<'_>) -> bool {
        [ALL, id.namespace]
            .iter()
            .filter_map(|it| self.rights.get(*it))
            .any(|rights| rights.covers(id))
    }
}
