//! API group `autoscaling`.

mod convert;
mod defaults;
mod metrics;
mod table;
mod validation;

use features::Gate;
use serde_json::Value;

use crate::kind::{Kind, SPEC};
use crate::traits::Traits;

pub(super) const KINDS: &[Kind] =
    &[Kind::new("autoscaling", "HorizontalPodAutoscaler", "horizontalpodautoscalers")
        .table(&table::HORIZONTAL_POD_AUTOSCALER)
        .rules(|errors, new| validation::validate_autoscaler(errors, &convert::stored(new)))
        .fill_defaults(defaults::fill)
        // An autoscaler that was written as v1 is stored as v2, but without that version's defaults.
        .read_stored(defaults::fill)
        .prepare_create(|new| convert::copy_status(new, &Value::Null))
        .prepare_update(convert::copy_status)
        .status(defaults::no_status)
        .generation(SPEC)
        .generation_gate(Gate::HPAGeneration)
        .conversion(|version| (version == "v1").then_some(convert::CONVERSION))
        .traits(Traits { has_lossy_conversion: true, ..Traits::PLAIN })
        .lenient_generate_name()
        // The status has no handwritten rules, only validation tags.
        .status_rules(|_, _, _| {})];
