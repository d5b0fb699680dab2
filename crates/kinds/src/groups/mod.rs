//! The built-in kinds by API group. A kind's `Kind` row lists its defaulting, validation and other
//! hooks. A stored kind without a row has DNS subdomain names and no handwritten defaults of its
//! own, and only its metadata and validation tags are checked.

mod admissionregistration;
pub(crate) mod apiextensions;
mod apiregistration;
mod apps;
mod autoscaling;
pub(crate) mod batch;
mod certificates;
mod coordination;
pub(crate) mod core;
mod discovery;
mod events;
pub(crate) mod flowcontrol;
mod networking;
mod node;
mod policy;
mod rbac;
mod resource;
pub(crate) mod scheduling;
mod storage;
mod storagemigration;

use crate::kind::Kind;

pub use self::core::pod::defaults::image::{ImageError, image_error};
pub use apps::defaults::TEMPLATE_GENERATION;
pub use batch::schedule::{CronField, Schedule};

/// Looks up a kind's row by group and kind name.
pub(crate) fn find(group: &str, kind: &str) -> Option<&'static Kind> {
    KINDS.iter().copied().flatten().find(|each| each.group == group && each.kind == kind)
}

/// Looks up a kind's row by group and plural resource name.
pub(crate) fn find_resource(group: &str, plural: &str) -> Option<&'static Kind> {
    KINDS.iter().copied().flatten().find(|each| each.group == group && each.plural == plural)
}

#[cfg(test)]
pub(crate) fn kinds() -> impl Iterator<Item = &'static Kind> {
    KINDS.iter().copied().flatten()
}

static KINDS: &[&[Kind]] = &[
    core::component_status::KINDS,
    core::config_map::KINDS,
    core::endpoints::KINDS,
    core::event::KINDS,
    core::limit_range::KINDS,
    core::namespace::KINDS,
    core::node::KINDS,
    core::persistent_volume::KINDS,
    core::persistent_volume_claim::KINDS,
    core::pod::KINDS,
    core::pod_template::KINDS,
    core::replication_controller::KINDS,
    core::resource_quota::KINDS,
    core::secret::KINDS,
    core::service::KINDS,
    core::service_account::KINDS,
    admissionregistration::KINDS,
    apiextensions::KINDS,
    apiregistration::KINDS,
    apps::KINDS,
    autoscaling::KINDS,
    batch::cron_job::KINDS,
    batch::job::KINDS,
    certificates::KINDS,
    coordination::KINDS,
    discovery::KINDS,
    events::KINDS,
    flowcontrol::KINDS,
    networking::KINDS,
    node::KINDS,
    policy::KINDS,
    rbac::KINDS,
    resource::KINDS,
    scheduling::KINDS,
    storage::KINDS,
    storagemigration::KINDS,
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    #[test]
    fn a_csr_update_keeps_the_old_spec() {
        let mut found = kinds().filter(|kind| kind.kind == "CertificateSigningRequest");
        let kind = found.next().expect("it is served");
        let mut changed = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"username": "eve"}});
        (kind.prepare_update)(&mut changed, &json!({"spec": {"username": "alice"}}));
        let left = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"username": "alice"}});
        assert_eq!(changed, left);
    }

    #[test]
    fn every_listed_kind_is_one_that_kube_apiserver_has() {
        let mut served = BTreeSet::new();
        for version in openapi::recorded::group_versions() {
            let group = &version.group_version().group;
            let resources = version.resources(features::Release::LATEST).into_iter();
            served.extend(resources.map(|resource| (group.clone(), resource.kind)));
        }
        for kind in kinds() {
            let key = (kind.group.to_owned(), kind.kind.to_owned());
            assert!(served.contains(&key), "{key:?}");
        }
    }

    #[test]
    fn exactly_the_kinds_with_a_status_subresource_have_status_rules() {
        for version in openapi::recorded::group_versions() {
            let group = &version.group_version().group;
            for resource in version.resources(features::Release::default()) {
                let has_status = resource.subresources.iter().any(|each| each.name == "status");
                let rules = find(group, &resource.kind).and_then(|kind| kind.validate_status);
                assert_eq!(rules.is_some(), has_status, "{group} {}", resource.kind);
            }
        }
    }

    #[test]
    fn no_kind_is_listed_twice() {
        let names = || kinds().map(|kind| (kind.group, kind.kind));
        assert_eq!(names().count(), names().collect::<BTreeSet<_>>().len());
    }
}
