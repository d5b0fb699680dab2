//! LimitRanger: defaults the resources of pods, and checks those of pods and claims.
//!
//! Upstream: `LimitRanger.Admit` and `LimitRanger.Validate` in `plugin/pkg/admission/limitranger`.

use features::Change;
use kinds::admission::{check_limits, fill_limits};
use registry::admission::{Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin};
use registry::objects::metadata;
use serde_json::Value;

use super::defaults::{CLAIM, POD};

pub(crate) struct LimitRanger;

fn ranges(request: &Attributes<'_>) -> Vec<Value> {
    request.registry.served().objects("", "limitranges", request.namespace)
}

impl Plugin for LimitRanger {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        let is_limited = match (request.group_kind(), request.operation, request.subresource) {
            // No other update can change a pod's resources.
            (POD, Operation::Create, "") | (POD, Operation::Update, "resize") => {
                matches!(phase, Phase::Mutate | Phase::Validate)
            }
            (CLAIM, Operation::Create | Operation::Update, "") => phase == Phase::Validate,
            _ => false,
        };
        // A terminating object must be able to lose its finalizers.
        is_limited && !request.old.is_some_and(metadata::is_being_deleted)
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        pod: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        for range in &ranges(request) {
            fill_limits(pod, range);
        }
        Box::pin(std::future::ready(Ok(Mutated::Unchanged)))
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        let (_, kind) = request.group_kind();
        let old =
            request.old.filter(|_| request.registry.features().has(Change::UnchangedLimitsPass));
        let checked =
            ranges(request).iter().try_for_each(|range| check_limits(kind, object, old, range));
        Box::pin(std::future::ready(checked.map_err(|why| request.forbidden(object, &why.0))))
    }
}
