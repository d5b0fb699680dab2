//! The resources that not every release serves by default.

use std::ops::Range;

use crate::Gate::*;
use crate::resource::{ResourceHistory, alias, version};

pub(crate) const ADMISSION: &str = "admissionregistration.k8s.io";
const CERTIFICATES: &str = "certificates.k8s.io";
pub(crate) const FLOW_CONTROL: &str = "flowcontrol.apiserver.k8s.io";
const MIGRATION: &str = "storagemigration.k8s.io";
const RESOURCE: &str = "resource.k8s.io";
const STORAGE: &str = "storage.k8s.io";

const MUTATING: &[&str] = &["mutatingadmissionpolicies", "mutatingadmissionpolicybindings"];
const VALIDATING: &[&str] = &["validatingadmissionpolicies", "validatingadmissionpolicybindings"];
const DEVICES: &[&str] =
    &["deviceclasses", "resourceclaims", "resourceclaimtemplates", "resourceslices"];
const FLOWS: &[&str] = &["flowschemas", "prioritylevelconfigurations"];

#[rustfmt::skip]
pub(crate) const RESOURCES: &[ResourceHistory] = &[
    version(ADMISSION, "v1", MUTATING).since(36).gated(MutatingAdmissionPolicy),
    version(CERTIFICATES, "v1", &["clustertrustbundles"]).since(37).gated(ClusterTrustBundle),
    version(CERTIFICATES, "v1", &["podcertificaterequests"]).since(37).gated(PodCertificateRequest),
    version(MIGRATION, "v1", &["storageversionmigrations"]).since(37).gated(StorageVersionMigrator),
    version(RESOURCE, "v1", DEVICES).since(34),
    version(RESOURCE, "v1", &["devicetaintrules"]).since(37),
    version("scheduling.k8s.io", "v1beta1", &["podgroups", "workloads"]).since(37).retired("1.40", "1.43").gated(GenericWorkload),
    version(STORAGE, "v1", &["csinodes/status"]).since(37),
    version(STORAGE, "v1", &["volumeattributesclasses"]).since(34),
    version("", "v1", &["pods/resize"]).gated(InPlacePodVerticalScaling),

    alias(ADMISSION, "v1beta1", MUTATING).since(34).replaced("1.37", "1.40").gated(MutatingAdmissionPolicy),
    alias(ADMISSION, "v1beta1", VALIDATING).retired("1.31", "1.34"),
    alias(CERTIFICATES, "v1beta1", &["clustertrustbundles"]).replaced("1.37", "1.40").gated(ClusterTrustBundle),
    alias(MIGRATION, "v1beta1", &["storageversionmigrations"]).since(35).replaced("1.37", "1.40").gated(StorageVersionMigrator),
    alias("networking.k8s.io", "v1beta1", &["ipaddresses", "servicecidrs"]).retired("1.34", "1.37"),
    alias(RESOURCE, "v1beta2", DEVICES).retired("1.36", "1.39"),
    alias(RESOURCE, "v1beta2", &["devicetaintrules"]).since(36).retired("1.39", "1.42"),
    alias(STORAGE, "v1beta1", &["volumeattributesclasses"]).replaced("1.34", "1.37"),

    // Kubernetes removed these versions before 1.33. This project adds them from 1.37 on.
    version(FLOW_CONTROL, "v1beta3", FLOWS).since(37),
    version(FLOW_CONTROL, "v1beta2", FLOWS).since(37),
    version(FLOW_CONTROL, "v1beta1", FLOWS).since(37),
];

/// The API versions that Kubernetes has and this server lacks, for resources that it serves in
/// another version, with the range of minor versions that have them. Admission policies are left
/// out, because no admission rule can match them.
#[rustfmt::skip]
pub(crate) const MISSING_VERSIONS: &[(&str, &str, &[&str], Range<u8>)] = &[
    (CERTIFICATES, "v1alpha1", &["clustertrustbundles"], 26..37),
    (CERTIFICATES, "v1beta1", &["podcertificaterequests"], 35..40),
    (RESOURCE, "v1alpha3", DEVICES, 31..34),
    (RESOURCE, "v1alpha3", &["devicetaintrules"], 33..39),
    (RESOURCE, "v1beta1", DEVICES, 32..38),
    ("scheduling.k8s.io", "v1alpha3", &["podgroups", "workloads"], 37..u8::MAX),
    (STORAGE, "v1alpha1", &["volumeattributesclasses"], 29..35),
];
