//! Validation of a device capacity's `requestPolicy`, which limits what one request may consume.

use std::collections::BTreeSet;

use api::json::Fields;
use api::quantity::{Quantity, quantity_as_spelled, quantity_digits, quantity_of_integer};
use features::{Change, Gate};
use serde_json::Value;
use validation::field::{Error, Path};

use super::device_names;
use crate::common::Errors;

const VALUES_MAX: usize = 10;

pub(super) fn validate(errors: &mut Errors, capacity: &Value, device: &Value, path: &Path) {
    let policy = capacity.member("requestPolicy");
    let total = Quantity::of(capacity.member("value"));
    if !policy.is_null() && !device.flag("allowMultipleAllocations") {
        return errors.push(Error::forbidden(path, "allowMultipleAllocations must be true"));
    }

    let field = match (!policy.is_blank("validValues"), policy.has("validRange")) {
        (false, false) => return,
        (true, false) => "validValues",
        (false, true) => "validRange",
        (true, true) => {
            let detail = r#"exactly one policy can be specified, cannot specify "validValues" and "validRange" at the same time"#;
            return errors.push(Error::forbidden(path, detail));
        }
    };

    let Some(default) = quantity(policy, "default") else {
        return errors.push(Error::required(
            &path.child("default"),
            format!("required when {field} is defined"),
        ));
    };

    if field == "validRange" {
        return validate_range(errors, policy.member(field), default, total, &path.child(field));
    }

    let values: Vec<_> = policy.items(field).iter().map(Quantity::of).collect();
    for (index, pair) in values.windows(2).enumerate().filter(|(_, pair)| pair[0] > pair[1]) {
        errors.push(Error::invalid(
            &path.child(field).index(index + 1),
            &pair[1].to_string(),
            "values must be sorted in ascending order",
        ));
    }

    device_names::each(errors, policy, path, (field, VALUES_MAX), |errors, value, path| {
        let value = Quantity::of(value);
        if value > total {
            errors.push(Error::invalid(
                path,
                &value.to_string(),
                format!("option is larger than capacity value: {total}"),
            ));
        }
    });

    let checked = device_names::checked_items(errors, policy.items(field), VALUES_MAX);
    let values = &values[..checked.len()];
    validate_distinct(errors, values, &path.child(field));
    if !values.iter().any(|value| value.equals(default)) {
        let detail = "default value is not valid according to the requestPolicy";
        errors.push(Error::invalid(&path.child(field), &default.to_string(), detail));
    }
}

fn validate_distinct(errors: &mut Errors, values: &[Quantity], path: &Path) {
    let is_exact = errors.features.on(Gate::DRAFractionalCapacityRange);
    let mut seen = BTreeSet::new();
    for (index, value) in values.iter().enumerate() {
        let key = format_decimal(if is_exact { *value } else { value.rounded_to_whole() });
        if let Some(key) = seen.replace(key) {
            errors.push(Error::duplicate(&path.index(index), &key));
        }
    }
}

/// Formats a quantity as a plain decimal, such as `1024` or `0.100`. A quantity with too many
/// digits keeps its usual form.
fn format_decimal(value: Quantity) -> String {
    if let Some(whole) = value.whole() {
        return whole.to_string();
    }
    let text = value.to_string();
    match quantity_as_spelled(&text).ok().and_then(quantity_digits) {
        Some((digits, exponent @ -9..0)) => {
            let sign = if digits < 0 { "-" } else { "" };
            let digits = digits.unsigned_abs();
            let places = exponent.unsigned_abs();
            let unit = 10_u64.pow(places);
            let width = places as usize;
            format!("{sign}{}.{:0width$}", digits / unit, digits % unit)
        }
        _ => text,
    }
}

/// Whether `value` is a whole number of milli-units, and that number fits in an `i64`.
fn fits_millis(value: Quantity) -> bool {
    let [least, most] = [i64::MIN, i64::MAX].map(|end| Quantity::of(&format!("{end}m").into()));
    value.rounded_to_millis().equals(value) && (least..=most).contains(&value)
}

fn quantity(parent: &Value, field: &str) -> Option<Quantity> {
    parent.has(field).then(|| Quantity::of(parent.member(field)))
}

fn validate_range(
    errors: &mut Errors,
    range: &Value,
    default: Quantity,
    total: Quantity,
    path: &Path,
) {
    let Some(min) = quantity(range, "min") else {
        return errors
            .push(Error::required(&path.child("min"), "required when validRange is defined"));
    };

    let features = errors.features;
    let mut check = |is_wrong: bool, field: &str, shown: Quantity, detail: String| {
        if is_wrong {
            errors.push(Error::invalid(&path.child(field), &shown.to_string(), detail));
        }
    };

    check(min > total, "min", min, format!("min is larger than capacity value: {total}"));
    check(default < min, "default", default, format!("default is less than min: {min}"));
    let max = quantity(range, "max");
    if let Some(max) = max {
        check(min > max, "max", min, format!("min is larger than max: {max}"));
        check(max > total, "max", max, format!("max is larger than capacity value: {total}"));
        check(default > max, "default", default, format!("default is more than max: {max}"));
    }

    let step = quantity(range, "step");
    let named = [("default", Some(default)), ("min", Some(min)), ("max", max), ("step", step)];
    let given = || named.into_iter().filter_map(|(field, value)| Some((field, value?)));
    let in_millis = features.on(Gate::DRAFractionalCapacityRange)
        && given().any(|(_, value)| !value.is_whole());
    if in_millis && !given().all(|(_, value)| fits_millis(value)) {
        for (field, value) in given() {
            let detail = "value cannot be represented as a milli value";
            check(!fits_millis(value), field, value, detail.to_owned());
        }
        return;
    }

    let Some(step) = step else { return };
    if step <= Quantity::ZERO {
        return check(true, "step", step, "must be greater than zero".to_owned());
    }
    let next = min.plus(step);
    check(
        next > total,
        "step",
        step,
        format!("one step {next} is larger than capacity value: {total}"),
    );

    let most = quantity_of_integer(i64::MAX);
    let are_in_bounds = given().all(|(_, value)| (Quantity::ZERO..=most).contains(&value));
    if features.has(Change::CapacityRangeBounds) && !in_millis && !are_in_bounds {
        for (field, value) in given() {
            let detail = "must be greater than or equal to 0";
            check(value < Quantity::ZERO, field, value, detail.to_owned());
            check(value > most, field, value, format!("must not be larger than {most}"));
        }
        return;
    }

    let rounded = |value: Quantity| if in_millis { value } else { value.rounded_to_whole() };
    for value in [default].into_iter().chain(max) {
        let detail = format!("value is not a multiple of a given step ({step}) from ({min})");
        let distance = rounded(value).minus(rounded(min));
        check(!distance.is_multiple_of(rounded(step)), "step", value, detail);
    }
}

#[cfg(test)]
mod tests {
    use features::Features;
    use serde_json::json;

    use super::*;
    use crate::groups::resource::slices;

    fn slice(policy: &Value) -> Value {
        let capacity = json!({"a": {"value": "100E", "requestPolicy": policy}});
        let device = json!({"name": "a", "allowMultipleAllocations": true, "capacity": capacity});
        let pool = json!({"name": "a", "resourceSliceCount": 1});
        json!({"spec": {"driver": "a.io", "nodeName": "a", "pool": pool, "devices": [device]}})
    }

    fn range(default: &str, min: &str, step: &str) -> Value {
        json!({"default": default, "validRange": {"min": min, "step": step}})
    }

    #[test]
    fn values_are_rounded_up_unless_fractions_are_enabled() {
        let values = |a: &str, b: &str| json!({"default": a, "validValues": [a, b]});
        let off_step = Some("value is not a multiple of a given step");
        let no_milli = Some("value cannot be represented as a milli value");
        let negative = Some("must be greater than or equal to 0");
        let huge = Some("must not be larger than 9223372036854775807");
        let one = Some(r#"Duplicate value: "1""#);
        let kibi = Some(r#"Duplicate value: "1024""#);

        for (policy, off, on) in [
            (range("2500m", "2", "2"), off_step, off_step),
            (range("3500m", "2", "2"), None, off_step),
            (range("4500m", "0", "1500m"), off_step, None),
            (range("1", "0", "1u"), None, no_milli),
            (range("1E", "0", "1m"), None, no_milli),
            (range("1", "-1", "1"), negative, negative),
            (range("10E", "0", "1"), huge, huge),
            (values("100m", "200m"), one, None),
            (values("50m", "50m"), one, Some(r#"Duplicate value: "0.050""#)),
            (values("1Ki", "1024"), kibi, kibi),
        ] {
            for (is_on, expected) in [(false, off), (true, on)] {
                let features = Features::of(features::Release::RECORDED)
                    .with(Gate::DRAFractionalCapacityRange, is_on);
                let mut errors = Errors::new(features);
                slices::validate_slice(&mut errors, &slice(&policy));
                let found: Vec<_> = errors.iter().map(ToString::to_string).collect();
                assert_eq!(found.len(), usize::from(expected.is_some()), "{policy}: {found:?}");
                assert!(expected.is_none_or(|it| found[0].contains(it)), "{policy}: {found:?}");
            }
        }
    }

    #[test]
    fn an_update_may_keep_a_policy_that_is_no_longer_valid() {
        let old = slice(&range("4500m", "0", "1500m"));
        for (default, is_valid) in [("4500m", true), ("3", false)] {
            let mut errors = Errors::new(Features::of(features::Release::RECORDED));
            slices::validate_slice_update(&mut errors, &slice(&range(default, "0", "1500m")), &old);
            assert_eq!(errors.is_empty(), is_valid, "{default}");
        }
    }
}
