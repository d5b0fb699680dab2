//! Decides which manifests must wait for an earlier, delayed manifest, because applying them first
//! would store a different result.
//!
//! A manifest that would simply fail without the earlier one needs no rule here, as it is retried.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use kinds::admission::quota::Counted;

use super::apply::ObjectChange;
use super::effects::AdmissionSnapshot;
use super::order::{API_SERVICE, LIMIT_RANGE, POD, RESOURCE_QUOTA};
use super::{Manifest, ManifestLoader, ObjectKey};
use crate::serving::holds::HeldRequests;

/// The manifests that have been deferred so far in the current pass over the load plan.
pub(super) struct WaitingManifests<'a> {
    loader: &'a ManifestLoader<'a>,
    rules: AdmissionSnapshot,
    /// The deferred objects. The value is true if the object does not exist yet.
    objects: BTreeMap<ObjectKey, bool>,
    kinds: BTreeSet<String>,
    api_versions: BTreeSet<String>,
    /// The `[namespace, group, plural]` of each deferred object that could add to a quota's usage.
    resources: BTreeSet<[String; 3]>,
    held: Vec<HeldRequests>,
}

impl<'a> WaitingManifests<'a> {
    pub(super) fn new(loader: &'a ManifestLoader<'a>) -> Self {
        Self {
            loader,
            rules: AdmissionSnapshot::read(loader.server),
            objects: BTreeMap::new(),
            kinds: BTreeSet::new(),
            api_versions: BTreeSet::new(),
            resources: BTreeSet::new(),
            held: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, manifest: &Manifest, change: Option<&ObjectChange>) {
        let is_new = change.is_some_and(|change| change.stored.is_null());
        self.objects.insert(self.key_of_manifest(manifest), is_new);
        self.kinds.insert(manifest.kind().to_owned());
        self.api_versions.insert(manifest.api_version().to_owned());
        if let Some(change) = change {
            let may_add_usage = |[_, group, plural]: &[String; 3]| {
                is_new || Counted { group, plural }.is_measured()
            };
            self.resources.extend(self.namespace_group_plural(manifest).filter(may_add_usage));
            self.held.extend(self.rules.affected_by(manifest, change));
        }
    }

    /// Whether the manifest's content is not final yet: it needs the uid of an object or owner that
    /// is unavailable until a deferred manifest is applied, or an earlier manifest for the same
    /// object is still deferred.
    pub(super) fn needs_deferred_object(&self, manifest: &Manifest) -> bool {
        let is_missing = |key: ObjectKey| self.objects.get(&key) == Some(&true);
        let lacks_target = manifest.references.iter().any(|target| {
            is_missing(self.key(&target.api_version, &target.kind, &target.namespace, &target.name))
        });
        let lacks_owner = manifest.owners().iter().any(|owner| {
            let [api_version, kind, name] =
                ["apiVersion", "kind", "name"].map(|field| owner.text(field));
            let (group, version) = api_version.split_once('/').unwrap_or_default();
            let api_service = ObjectKey::new(API_SERVICE, "", &format!("{version}.{group}"));
            is_missing(self.key(api_version, kind, manifest.namespace(), name))
                || self.objects.contains_key(&api_service)
        });
        let is_repeated = !manifest.name().is_empty()
            && self.objects.contains_key(&self.key_of_manifest(manifest));
        lacks_target || lacks_owner || is_repeated
    }

    /// Whether any deferred manifest must be applied before `manifest`, because the order can
    /// change the result. For example, a pod must wait for its service account.
    pub(super) fn must_be_applied_before(&self, manifest: &Manifest) -> bool {
        let namespace = manifest.namespace();
        let spec = manifest.object.member("spec");
        let has_account = |name: &str| {
            self.objects.contains_key(&ObjectKey::new(("", "ServiceAccount"), namespace, name))
        };

        let is_related = match manifest.group_kind() {
            POD => {
                has_account(spec["serviceAccountName"].as_str().unwrap_or("default"))
                    || self.has_limit_range_in(namespace)
                    || self.kinds.contains("PriorityClass")
                    || (spec.has("runtimeClassName") && self.kinds.contains("RuntimeClass"))
            }
            ("", "Secret") => {
                let annotations = &manifest.object["metadata"]["annotations"];
                has_account(annotations.text("kubernetes.io/service-account.name"))
            }
            ("", "PersistentVolumeClaim") => self.kinds.contains("StorageClass"),
            ("", "Service") => self.kinds.contains("ServiceCIDR"),
            ("networking.k8s.io", "Ingress") => self.kinds.contains("IngressClass"),
            API_SERVICE => self.api_versions.contains(&format!(
                "{}/{}",
                spec.text("group"),
                spec.text("version")
            )),
            RESOURCE_QUOTA => self.resources.iter().any(|[other_namespace, group, plural]| {
                other_namespace == namespace && Counted { group, plural }.is_in(&manifest.object)
            }),
            _ => false,
        };

        is_related
            || self.namespace_group_plural(manifest).is_some_and(|[namespace, group, plural]| {
                self.held.iter().any(|held| held.has_resource(&namespace, &group, &plural, ""))
            })
    }

    /// Whether a LimitRange in `namespace` is deferred. Even one that blocks no client's request
    /// can change the defaults of a loaded pod.
    fn has_limit_range_in(&self, namespace: &str) -> bool {
        let mut later = self.objects.range(ObjectKey::new(LIMIT_RANGE, namespace, "")..);
        later.next().is_some_and(|(key, _)| {
            (key.group.as_str(), key.kind.as_str()) == LIMIT_RANGE && key.namespace == namespace
        })
    }

    fn key_of_manifest(&self, manifest: &Manifest) -> ObjectKey {
        self.key(manifest.api_version(), manifest.kind(), manifest.namespace(), manifest.name())
    }

    fn key(&self, api_version: &str, kind: &str, namespace: &str, name: &str) -> ObjectKey {
        let group = api_version.split_once('/').map_or("", |(group, _)| group);
        let namespace = if self.loader.is_namespaced(api_version, kind) { namespace } else { "" };
        ObjectKey::new((group, kind), namespace, name)
    }

    fn namespace_group_plural(&self, manifest: &Manifest) -> Option<[String; 3]> {
        let served = self.loader.catalog.now();
        let resource = served.resources.of_kind(manifest.api_version(), manifest.kind())?;
        let ObjectKey { namespace, group, .. } = self.key_of_manifest(manifest);
        Some([namespace, group, resource.described.plural.clone()])
    }
}
