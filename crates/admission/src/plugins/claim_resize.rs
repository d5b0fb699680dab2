//! PersistentVolumeClaimResize: a claim grows only if its StorageClass allows that.
//!
//! Upstream: `persistentVolumeClaimResize.Validate` in
//! `plugin/pkg/admission/storage/persistentvolume/resize`.

use kinds::admission::check_expansion;
use registry::admission::{Admitting, Attributes, Operation, Phase, Plugin};
use serde_json::Value;

pub(crate) struct ClaimResize;

impl Plugin for ClaimResize {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        (phase, request.operation, request.subresource) == (Phase::Validate, Operation::Update, "")
            && request.group_kind() == ("", "PersistentVolumeClaim")
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, claim: &'a Value) -> Admitting<'a> {
        let served = request.registry.served();
        let find = |name: &str| served.object("storage.k8s.io", "storageclasses", "", name);
        let checked = check_expansion(claim, request.old.unwrap_or(claim), find);
        Box::pin(std::future::ready(checked.map_err(|why| request.forbidden(claim, &why.0))))
    }
}
