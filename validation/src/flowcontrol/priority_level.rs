//! Validation of PriorityLevelConfigurations. Upstream: `ValidatePriorityLevelConfiguration`.
//!
//! The rules of single fields are `apf:` tags in `api::flowcontrol::v1`. This file runs them, and
//! adds the rules that involve the object's name or several fields.
//!
//! It also has the *twins* of Kubernetes' beta tags, whose errors are marked as `covered`. A twin
//! must stay while its tag is beta: it still applies when `DeclarativeValidationBeta` is off, or
//! when an update skips the tag because the value is unchanged (ratcheting).

use std::sync::LazyLock;

use api::flowcontrol::bootstrap;
use api::flowcontrol::v1::PriorityLevelConfigurationSpec;
use api::json::Fields as _;
use api::schema::Shape;
use serde::Deserialize as _;
use serde_json::Value;

use super::walk::{CrossFieldRules, StructRules};
use super::{conditions, fixed_spec, go_format};
use crate::field::{Error, ErrorList, PathRef, Shown};
use crate::object_meta::{self, Metadata, NameRule};
use crate::view::{int32, optional};

/// An annotation that only has a meaning in v1beta3, and is forbidden in v1.
const PRESERVE_ZERO: &str = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares";

/// The number of bits of a flow's hash that shuffle sharding may use.
const ENTROPY_BITS_MAX: i32 = 60;

pub(super) const CROSS_FIELD_RULES: CrossFieldRules =
    &[("LimitResponse", validate_response_twins), ("QueuingConfiguration", validate_hand_size)];

static SPEC: LazyLock<StructRules> =
    LazyLock::new(|| StructRules::of::<PriorityLevelConfigurationSpec>(CROSS_FIELD_RULES));

pub(super) fn validate(metadata: &Metadata<'_>, object: &Value, spec_shape: &Shape) -> ErrorList {
    let mut errors = object_meta::validate(metadata, NameRule::DnsSubdomain);
    errors.extend(object_meta::validate_finalizer_names(metadata));
    if metadata.annotations.contains_key(PRESERVE_ZERO) {
        errors.push(Error::forbidden(
            &PathRef::new("metadata").child("annotations"),
            format!("annotation '{PRESERVE_ZERO}' is forbidden"),
        ));
    }

    let path = PathRef::new("spec");
    let spec_json = object.member("spec");
    match parse_spec(spec_json) {
        Ok(spec) => {
            validate_exempt_name(&mut errors, &spec, metadata.name, &path);
            validate_spec_twins(&mut errors, &spec, &path);
            SPEC.validate(&mut errors, spec_json, &path);
            validate_mandatory_level_spec(&mut errors, spec_json, spec_shape, metadata.name, &path);
        }
        // The object was already decoded against its schema, so a failure here is a server bug.
        Err(error) => errors.push(Error::internal(&path, error.to_string())),
    }

    errors.extend(conditions::validate(object));
    errors
}

fn parse_spec(spec: &Value) -> Result<PriorityLevelConfigurationSpec, serde_json::Error> {
    let spec = optional(spec).map(PriorityLevelConfigurationSpec::deserialize).transpose()?;
    Ok(spec.unwrap_or_default())
}

fn validate_exempt_name(
    errors: &mut ErrorList,
    spec: &PriorityLevelConfigurationSpec,
    name: &str,
    path: &PathRef<'_>,
) {
    if (name == "exempt") != (spec.level_type == "Exempt") {
        errors.push(Error::invalid(
            &path.child("type"),
            Shown::json(&spec.level_type),
            "must be 'Exempt' if and only if `name` is 'exempt'",
        ));
    }
}

fn validate_spec_twins(
    errors: &mut ErrorList,
    spec: &PriorityLevelConfigurationSpec,
    path: &PathRef<'_>,
) {
    let level_type = spec.level_type.as_str();
    if level_type.is_empty() {
        errors.push(Error::required(&path.child("type"), "").covered());
    }
    if level_type == "Exempt" && spec.limited.is_some() {
        let detail = "must be nil if the type is not Limited";
        errors.push(Error::forbidden(&path.child("limited"), detail).covered());
    }
    if level_type == "Limited" && spec.exempt.is_some() {
        let detail = "must be nil if the type is Limited";
        errors.push(Error::forbidden(&path.child("exempt"), detail).covered());
    }
    if level_type == "Limited" && spec.limited.is_none() {
        let detail = "must not be empty when type is Limited";
        errors.push(Error::required(&path.child("limited"), detail).covered());
    }
}

fn validate_response_twins(errors: &mut ErrorList, response: &Value, path: &PathRef<'_>) {
    let has_queuing = !response.member("queuing").is_null();
    // Both error messages wrongly say `Limited` instead of `Queue`, to match kube-apiserver.
    let error = match response.text("type") {
        "" => Error::required(&path.child("type"), ""),
        "Reject" if has_queuing => Error::forbidden(
            &path.child("queuing"),
            "must be nil if limited.limitResponse.type is not Limited",
        ),
        "Queue" if !has_queuing => Error::required(
            &path.child("queuing"),
            "must not be empty if limited.limitResponse.type is Limited",
        ),
        _ => return,
    };
    errors.push(error.covered());
}

fn validate_hand_size(errors: &mut ErrorList, queuing: &Value, path: &PathRef<'_>) {
    let queues = int32(queuing.member("queues"));
    let hand_size = int32(queuing.member("handSize"));
    if hand_size <= 0 {
        // The field's tag has reported it.
        return;
    }

    let path = path.child("handSize");
    if hand_size > queues {
        let detail = format!("should not be greater than queues ({queues})");
        errors.push(Error::invalid(&path, hand_size, detail));
    } else if entropy_bits(queues, hand_size) > ENTROPY_BITS_MAX {
        let detail = format!(
            "required entropy bits of deckSize {queues} and handSize {hand_size} should not be \
             greater than {ENTROPY_BITS_MAX}"
        );
        errors.push(Error::invalid(&path, hand_size, detail));
    }
}

/// The number of hash bits that shuffle sharding needs to select `hand_size` out of `queues`
/// queues. Both must be positive.
#[expect(clippy::cast_possible_truncation, reason = "at most 24 bits for each of a few cards")]
fn entropy_bits(queues: i32, hand_size: i32) -> i32 {
    (f64::from(queues).log2() * f64::from(hand_size)).ceil() as i32
}

fn validate_mandatory_level_spec(
    errors: &mut ErrorList,
    spec: &Value,
    spec_shape: &Shape,
    name: &str,
    path: &PathRef<'_>,
) {
    let Some(fixed) = bootstrap::mandatory_priority_level(name) else { return };
    let (same, detail) = if name == "exempt" {
        let mut comparable = spec.as_object().cloned().unwrap_or_default();
        comparable.insert("exempt".to_owned(), serde_json::json!(fixed.exempt));
        let detail = "spec of 'exempt' except the 'spec.exempt' field must equal the fixed value";
        (fixed_spec::equals(&comparable.into(), fixed), detail.to_owned())
    } else {
        (fixed_spec::equals(spec, fixed), format!("spec of '{name}' must equal the fixed value"))
    };
    if !same {
        errors.push(Error::invalid(path, go_format::format_as_go_type(spec_shape, spec), detail));
    }
}
