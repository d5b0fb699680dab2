//! Tells the cluster about what its controllers read but never reconcile.

use std::collections::BTreeSet;

use serde_json::Value;

use super::affected::readers_of;
use super::{Affected, Cluster, ReferenceKind};
use crate::Resource;
use crate::config::WriteRights;
use crate::scheduler::ClaimKind;

impl Cluster {
    /// Adds, replaces or removes an object that controllers only read.
    pub fn set_reference(
        &mut self,
        kind: ReferenceKind,
        namespace: &str,
        name: &str,
        value: Option<Value>,
    ) -> Affected {
        self.references.set(kind, namespace, name, value);
        readers_of(self, kind)
    }

    /// Replaces all objects of a kind, each given with its namespace and name. From then on, the
    /// kind counts as served.
    pub fn replace_references<'a>(
        &mut self,
        kind: ReferenceKind,
        objects: impl IntoIterator<Item = (&'a str, &'a str, Value)>,
    ) -> Affected {
        self.references.reset(kind);
        for (namespace, name, value) in objects {
            self.references.set(kind, namespace, name, Some(value));
        }
        readers_of(self, kind)
    }

    /// Records whether pods can use a ResourceClaim or a template.
    pub fn set_device_claim(
        &mut self,
        kind: ClaimKind,
        namespace: &str,
        name: &str,
        is_usable: bool,
    ) -> Affected {
        let may_fit = self.device_claims.set(kind, namespace, name, is_usable);
        Affected { may_fit, ..Affected::default() }
    }

    /// Replaces all usable ResourceClaims, or all templates, by those with these namespaces and
    /// names.
    pub fn replace_device_claims<'a>(
        &mut self,
        kind: ClaimKind,
        usable: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Affected {
        self.device_claims.clear(kind);
        for (namespace, name) in usable {
            self.device_claims.set(kind, namespace, name, true);
        }
        Affected { may_fit: true, ..Affected::default() }
    }

    /// Adds the rights of a started program in a namespace, or in all if it is empty. Returns
    /// whether any of them is new, so that the pods that wait for config there must run again.
    pub fn add_write_rights(&mut self, namespace: &str, rights: WriteRights) -> bool {
        self.suppliers.add(namespace, rights)
    }

    /// Leaves the rights in all namespaces to those that exist and are not `new`.
    pub fn withhold_write_rights_from(&mut self, new: &BTreeSet<String>) {
        let namespaces = self.ids(Resource::Namespace);
        let older = namespaces.iter().map(|id| &*id.name).filter(|name| !new.contains(*name));
        self.suppliers.confine_to(older);
    }
}
