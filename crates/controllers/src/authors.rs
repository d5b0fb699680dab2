//! The service accounts of kube-controller-manager's controllers, as which the built-in ones write.

use registry::internal::own_writes::Author;

use crate::Controller;

pub(crate) static NAMESPACE: Author = Author::collection_deleter("namespace-controller");
static SERVICE_ACCOUNT: Author = Author::controller("service-account-controller");
static ROOT_CERTIFICATE: Author = Author::controller("root-ca-cert-publisher");
static ROLE_AGGREGATION: Author = Author::controller("clusterrole-aggregation-controller");
static GARBAGE_COLLECTOR: Author = Author::controller("generic-garbage-collector");
static QUOTA: Author = Author::controller("resourcequota-controller");
static CLAIMS: Author = Author::controller("pvc-protection-controller");
static VOLUMES: Author = Author::controller("pv-protection-controller");
pub(crate) static POD_GROUPS: Author = Author::controller("podgroup-protection-controller");
static POLICY_STATUS: Author = Author::controller("validatingadmissionpolicy-status-controller");
static CLASSES: Author = Author::controller("volumeattributesclass-protection-controller");

pub(crate) fn of(controller: Controller) -> &'static Author {
    match controller {
        Controller::Namespace => &NAMESPACE,
        Controller::ServiceAccount => &SERVICE_ACCOUNT,
        Controller::RootCertificate => &ROOT_CERTIFICATE,
        Controller::RoleAggregation => &ROLE_AGGREGATION,
        Controller::GarbageCollector => &GARBAGE_COLLECTOR,
        Controller::ResourceQuota => &QUOTA,
        Controller::ClaimProtection => &CLAIMS,
        Controller::VolumeProtection => &VOLUMES,
        Controller::PolicyStatus => &POLICY_STATUS,
        Controller::AttributesClassProtection => &CLASSES,
    }
}
