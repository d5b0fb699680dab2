//! Warnings for pods and pod templates.

pub(crate) mod container;
mod overlap;

use std::collections::BTreeSet;

use api::json::Fields;
use api::quote::go_quote;
use serde_json::Value;
use validation::field::Path;

use super::defaults::app_armor;
use crate::common::annotations::{APP_ARMOR_PREFIX, SECCOMP_OF_POD, SECCOMP_PREFIX};
use crate::common::{address_warnings, node_label};
use crate::groups::core::persistent_volume_claim;
use crate::kind::Warnings;

/// Warns only on create: pod updates are frequent and mostly come from controllers.
pub(super) fn pod(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, "the Pod's hostname");
        of_pod(object, warnings);
    }
}

const NO_SELECTOR: &str = "a null labelSelector results in matching no pod";
const NO_SECCOMP: &str = "non-functional in v1.27+; use the \"seccompProfile\" field instead";
const OLD_APP_ARMOR: &str = "deprecated since v1.30; use the \"appArmorProfile\" field instead";

const ANNOTATIONS: [(&str, &str); 3] = [
    (
        "scheduler.alpha.kubernetes.io/critical-pod",
        "non-functional in v1.16+; use the \"priorityClassName\" field instead",
    ),
    (
        "security.alpha.kubernetes.io/sysctls",
        "non-functional in v1.11+; use the \"sysctls\" field instead",
    ),
    (
        "security.alpha.kubernetes.io/unsafe-sysctls",
        "non-functional in v1.11+; use the \"sysctls\" field instead",
    ),
];

/// Removed volume plugins, as (field, name in the warning's path, warning). They are split into two
/// lists because kube-apiserver emits the warnings for an ephemeral volume's claim between them.
const REMOVED_BEFORE_CLAIMS: [(&str, &str, &str); 7] = [
    (
        "photonPersistentDisk",
        "photonPersistentDisk",
        "deprecated in v1.11, non-functional in v1.16+",
    ),
    ("gitRepo", "gitRepo", "deprecated in v1.11, and disabled by default in v1.33+"),
    ("scaleIO", "scaleIO", "deprecated in v1.16, non-functional in v1.22+"),
    ("flocker", "flocker", "deprecated in v1.22, non-functional in v1.25+"),
    ("storageos", "storageOS", "deprecated in v1.22, non-functional in v1.25+"),
    ("quobyte", "quobyte", "deprecated in v1.22, non-functional in v1.25+"),
    ("glusterfs", "glusterfs", "deprecated in v1.25, non-functional in v1.26+"),
];
const REMOVED_AFTER_CLAIMS: [&str; 2] = ["cephfs", "rbd"];
const REMOVED_IN_1_31: &str = "deprecated in v1.28, non-functional in v1.31+";

/// Upstream: `GetWarningsForPod`.
fn of_pod(pod: &Value, warnings: &mut Warnings) {
    PodOrTemplate { pod, path: Path::nil(), is_template: false }.warn(warnings);
}

/// Upstream: `GetWarningsForPodTemplate`.
pub(crate) fn of_template(template: &Value, path: &Path, warnings: &mut Warnings) {
    PodOrTemplate { pod: template, path: path.clone(), is_template: true }.warn(warnings);
}

/// Warns of deprecated AppArmor annotations. Runs before they are copied to `appArmorProfile`.
pub(super) fn of_old_app_armor(pod: &Value, warnings: &mut Warnings) {
    let annotations = pod.member("metadata").member("annotations");
    let spec = pod.member("spec");
    let of_pod = spec.member("securityContext").member("appArmorProfile");
    if annotations.is_null() || spec.member("os").text("name") == "windows" {
        return;
    }
    for (container, _) in container::all(spec, &Path::nil()) {
        let key = format!("{APP_ARMOR_PREFIX}{}", container.text("name"));
        let Some(annotation) = annotations.member(&key).as_str() else { continue };
        let has_field = container.member("securityContext").has("appArmorProfile");
        if !has_field && app_armor::profile(annotation).as_ref() != Some(of_pod) {
            warnings.at(&Path::new("metadata").child("annotations").key(&key), OLD_APP_ARMOR);
        }
    }
}

/// A pod or template, with its field path.
struct PodOrTemplate<'v> {
    pod: &'v Value,
    path: Path,
    is_template: bool,
}

impl PodOrTemplate<'_> {
    fn spec(&self) -> &Value {
        self.pod.member("spec")
    }

    /// The path of a field under `spec`.
    fn at(&self, names: &[&str]) -> Path {
        names.iter().fold(self.path.child("spec"), |path, name| path.child(name))
    }

    fn annotation(&self, key: &str) -> Option<&str> {
        let annotations = self.pod.member("metadata").member("annotations");
        annotations.has(key).then(|| annotations.text(key))
    }

    fn annotation_path(&self, key: &str) -> Path {
        self.path.child("metadata").child("annotations").key(key)
    }

    fn warn(&self, warnings: &mut Warnings) {
        self.of_nodes(warnings);
        self.of_spread(warnings);
        for (key, why) in ANNOTATIONS {
            if self.annotation(key).is_some() {
                warnings.at(&self.annotation_path(key), why);
            }
        }

        self.of_volumes(warnings);
        self.check_duplicates(warnings);

        let overhead = self.spec().member("overhead");
        for name in ["memory", "ephemeral-storage"] {
            container::of_amount(overhead, name, &self.at(&["overhead"]), warnings);
        }

        let profile = self.spec().member("securityContext").member("seccompProfile");
        if profile.is_null() && self.annotation(SECCOMP_OF_POD).is_some() {
            warnings.at(&self.annotation_path(SECCOMP_OF_POD), NO_SECCOMP);
        }

        self.of_containers(warnings);
        if self.spec().int("terminationGracePeriodSeconds").is_some_and(|seconds| seconds < 0) {
            warnings.at(
                &self.at(&["terminationGracePeriodSeconds"]),
                "must be >= 0; negative values are invalid and will be treated as 1",
            );
        }

        self.of_affinity(warnings);
        self.of_addresses(warnings);
    }

    fn of_nodes(&self, warnings: &mut Warnings) {
        for (key, _) in self.spec().entries("nodeSelector") {
            if let Some(why) = node_label::deprecated(key) {
                warnings.at(&self.at(&["nodeSelector"]).key(key), why);
            }
        }

        const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
        const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
        let affinity = self.spec().member("affinity").member("nodeAffinity");
        let path = self.at(&["affinity", "nodeAffinity"]);
        let terms = path.child(REQUIRED).child("nodeSelectorTerms");
        for (index, term) in affinity.member(REQUIRED).items("nodeSelectorTerms").iter().enumerate()
        {
            node_label::of_term(term, false, &terms.index(index), warnings);
        }
        for (index, term) in affinity.items(PREFERRED).iter().enumerate() {
            let path = path.child(PREFERRED).index(index).child("preference");
            node_label::of_term(term.member("preference"), true, &path, warnings);
        }
    }

    fn of_spread(&self, warnings: &mut Warnings) {
        let path = self.at(&["topologySpreadConstraints"]);
        for (index, constraint) in self.spec().items("topologySpreadConstraints").iter().enumerate()
        {
            let path = path.index(index);
            let key = constraint.text("topologyKey");
            if let Some(why) = node_label::deprecated(key) {
                warnings.at(&path.child("topologyKey"), format!("{key} is {why}"));
            }
            if !constraint.has("labelSelector") {
                warnings.at(&path.child("labelSelector"), NO_SELECTOR);
            }
        }
    }

    fn of_volumes(&self, warnings: &mut Warnings) {
        let volumes = self.spec().items("volumes");
        for (index, volume) in volumes.iter().enumerate() {
            let path = self.at(&["volumes"]).index(index);
            for (field, shown, why) in REMOVED_BEFORE_CLAIMS {
                if volume.has(field) {
                    warnings.at(&path.child(shown), why);
                }
            }
            let claim = volume.member("ephemeral").member("volumeClaimTemplate");
            let claim_path = path.child("ephemeral").child("volumeClaimTemplate").child("spec");
            persistent_volume_claim::of_claim_spec(claim.member("spec"), &claim_path, warnings);
            for field in REMOVED_AFTER_CLAIMS.into_iter().filter(|field| volume.has(field)) {
                warnings.at(&path.child(field), REMOVED_IN_1_31);
            }
        }
        overlap::of_volumes(volumes, warnings);
    }

    fn check_duplicates(&self, warnings: &mut Warnings) {
        for (list, field) in [("hostAliases", "ip"), ("imagePullSecrets", "name")] {
            let mut known = BTreeSet::new();
            for (index, item) in self.spec().items(list).iter().enumerate() {
                let text = item.text(field);
                if !known.insert(text) {
                    let path = self.at(&[list]).index(index).child(field);
                    warnings.at(&path, format!("duplicate {field} {}", go_quote(text)));
                }
            }
        }
        for (index, secret) in self.spec().items("imagePullSecrets").iter().enumerate() {
            if secret.text("name").is_empty() {
                let path = self.at(&["imagePullSecrets"]).index(index).child("name");
                warnings.at(&path, "invalid empty name \"\"");
            }
        }
    }

    fn of_containers(&self, warnings: &mut Warnings) {
        let containers = container::all(self.spec(), &self.path.child("spec"));
        for (container, path) in &containers {
            let context = container.member("securityContext");
            let key = format!("{SECCOMP_PREFIX}{}", container.text("name"));
            if !context.has("seccompProfile") && self.annotation(&key).is_some() {
                warnings.at(&self.annotation_path(&key), NO_SECCOMP);
            }
            if self.is_template && !context.has("appArmorProfile") {
                self.of_app_armor(container.text("name"), warnings);
            }
            container::of_resources(container, path, warnings);
            container::of_environment(container, path, warnings);
        }
        container::of_ports(&containers, warnings);
    }

    fn of_app_armor(&self, container: &str, warnings: &mut Warnings) {
        let key = format!("{APP_ARMOR_PREFIX}{container}");
        let Some(annotation) = self.annotation(&key) else { return };
        let of_pod = self.spec().member("securityContext").member("appArmorProfile");
        if of_pod.is_null() || app_armor::profile(annotation).as_ref() != Some(of_pod) {
            warnings.at(&self.annotation_path(&key), OLD_APP_ARMOR);
        }
    }

    fn of_affinity(&self, warnings: &mut Warnings) {
        for kind in ["podAffinity", "podAntiAffinity"] {
            let affinity = self.spec().member("affinity").member(kind);
            let list = "requiredDuringSchedulingIgnoredDuringExecution";
            for (index, term) in affinity.items(list).iter().enumerate() {
                if !term.has("labelSelector") {
                    let path = self.at(&["affinity", kind, list]).index(index);
                    warnings.at(&path.child("labelSelector"), NO_SELECTOR);
                }
            }
            let list = "preferredDuringSchedulingIgnoredDuringExecution";
            for (index, term) in affinity.items(list).iter().enumerate() {
                if !term.member("podAffinityTerm").has("labelSelector") {
                    let path = self.at(&["affinity", kind, list]).index(index);
                    let path = path.child("podAffinityTerm").child("labelSelector");
                    warnings.at(&path, NO_SELECTOR);
                }
            }
        }
    }

    fn of_addresses(&self, warnings: &mut Warnings) {
        let servers = self.spec().member("dnsConfig").items("nameservers");
        for (index, server) in servers.iter().enumerate() {
            let path = self.at(&["dnsConfig", "nameservers"]).index(index);
            address_warnings::of_ip(server.as_text(), &path, warnings);
        }
        for (index, alias) in self.spec().items("hostAliases").iter().enumerate() {
            let path = self.at(&["hostAliases"]).index(index).child("ip");
            address_warnings::of_ip(alias.text("ip"), &path, warnings);
        }
    }
}
