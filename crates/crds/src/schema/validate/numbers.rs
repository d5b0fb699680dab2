//! Validates numbers against their format's range, `multipleOf`, `minimum` and `maximum`.

use api::quote::go_float;
use features::{Change, Release};
use serde_json::Number;
use validation::field::{Error, Shown};

use super::ValuePath;
use crate::float::truncate;
use crate::schema::node::{Constraints, Node, SchemaType};

/// The relative tolerance within which a float counts as an integer.
const EPSILON: f64 = 1e-9;
/// 2^53 - 1: above this, an `f64` cannot distinguish adjacent integers.
const EXACT_MAX: f64 = 9_007_199_254_740_991.0;

/// Whether a float is an integer, within [`EPSILON`] and the exactly representable range.
pub(super) fn is_integer(number: f64, release: Release) -> bool {
    let (whole, scale) = match release.has(Change::RoundedIntegers) {
        true => (number.round(), number.round().abs()),
        // In older releases, the tolerance applies only to a positive number just above an integer.
        false => (number.trunc(), number + number.trunc()),
    };
    (-EXACT_MAX - 1.0..=EXACT_MAX).contains(&number)
        && (number == whole || (number - whole).abs() < EPSILON * scale)
}

pub(super) fn check(node: &Node, number: &Number, at: &ValuePath<'_>) -> Vec<Error> {
    let range = NumberRange::of(node);
    let integer = number.as_i64();
    let float = number.as_f64().unwrap_or(0.0);
    let mut errors = Vec::new();
    let fits = integer
        .map_or_else(|| range.contains_float(float), |integer| range.contains_integer(integer));
    if !fits {
        errors.push(range.error("Checked", at));
    }

    let mut bound =
        |bound: Option<f64>, name: &str, check: &dyn Fn(NumberValue, f64) -> Option<Error>| {
            let Some(bound) = bound else { return };
            // A bound outside the type's range is an error itself, and is then compared as a float.
            let fits = range.contains_float(bound);
            if !fits {
                errors.push(range.error(name, at));
            }
            let value = match integer {
                Some(integer) if fits => NumberValue::Integer(integer),
                _ => NumberValue::Float(float),
            };
            errors.extend(check(value, bound));
        };

    let Constraints { multiple_of, minimum, maximum, .. } = *node.constraints();
    bound(multiple_of, "MultipleOf", &|value, factor| multiple(value, factor, node.release, at));
    let exclusive = node.constraints().exclusive_minimum;
    bound(minimum, "Minimum boundary", &|value, bound| value.minimum(bound, exclusive, at));
    let exclusive = node.constraints().exclusive_maximum;
    bound(maximum, "Maximum boundary", &|value, bound| value.maximum(bound, exclusive, at));
    errors
}

/// The range of numbers that a schema's `type` and `format` allow.
struct NumberRange<'n> {
    kind: Option<SchemaType>,
    format: &'n str,
}

impl<'n> NumberRange<'n> {
    fn of(node: &'n Node) -> Self {
        let kind =
            node.kind.filter(|_| !node.int_or_string && node.release.has(Change::NumberFormats));
        let format = node.format.as_ref().map_or("", |format| format.name.as_str());
        Self { kind, format }
    }

    fn contains_integer(&self, number: i64) -> bool {
        match (self.kind, self.format) {
            (Some(SchemaType::Integer), "int32") => i32::try_from(number).is_ok(),
            (Some(SchemaType::Number), "float") => self.contains_float(number as f64),
            _ => true,
        }
    }

    fn contains_float(&self, number: f64) -> bool {
        let is_integer = number.fract() == 0.0;
        match (self.kind, self.format) {
            (Some(SchemaType::Integer), "int32") => {
                is_integer && (f64::from(i32::MIN)..=f64::from(i32::MAX)).contains(&number)
            }
            (Some(SchemaType::Integer), _) => is_integer && number.abs() < i64::MAX as f64,
            (Some(SchemaType::Number), "float") => number.abs() <= f64::from(f32::MAX),
            _ => true,
        }
    }

    fn error(&self, name: &str, at: &ValuePath<'_>) -> Error {
        let kind = self.kind.map_or("", SchemaType::name);
        let format = match self.format {
            "" => "(default format)".to_owned(),
            format => format!("with format {format}"),
        };
        let detail = format!("{name} value must be of type {kind} {format} in {}", at.text());
        Error::invalid(&"<nil>", "", detail)
    }
}

/// The number being validated. An integer is compared with the bound truncated to an integer.
#[derive(Clone, Copy)]
enum NumberValue {
    Integer(i64),
    Float(f64),
}

impl NumberValue {
    fn bad_value(self) -> Shown {
        match self {
            Self::Integer(number) => number.into(),
            Self::Float(number) => Shown::plain(go_float(number)),
        }
    }

    fn error(self, what: &str, bound: f64, at: &ValuePath<'_>) -> Error {
        let bound = match self {
            Self::Integer(_) => truncate(bound).to_string(),
            Self::Float(_) => go_float(bound),
        };
        at.invalid(self.bad_value(), &format!("should be {what} {bound}"))
    }

    /// Returns `(self < bound, self == bound)`.
    fn compare(self, bound: f64) -> (bool, bool) {
        match self {
            Self::Integer(number) => (number < truncate(bound), number == truncate(bound)),
            Self::Float(number) => (number < bound, number == bound),
        }
    }

    fn minimum(self, bound: f64, exclusive: bool, at: &ValuePath<'_>) -> Option<Error> {
        let (is_less, is_equal) = self.compare(bound);
        let what = if exclusive { "greater than" } else { "greater than or equal to" };
        (is_less || (exclusive && is_equal)).then(|| self.error(what, bound, at))
    }

    fn maximum(self, bound: f64, exclusive: bool, at: &ValuePath<'_>) -> Option<Error> {
        let (is_less, is_equal) = self.compare(bound);
        let what = if exclusive { "less than" } else { "less than or equal to" };
        let is_greater = !is_less && !is_equal;
        (is_greater || (exclusive && is_equal)).then(|| self.error(what, bound, at))
    }
}

fn multiple(
    value: NumberValue,
    factor: f64,
    release: Release,
    at: &ValuePath<'_>,
) -> Option<Error> {
    let (positive, holds) = match value {
        NumberValue::Integer(number) => {
            let factor = truncate(factor);
            (factor > 0, factor > 0 && number % factor == 0)
        }
        NumberValue::Float(number) => {
            let quotient = if factor < 1.0 { 1.0 / factor * number } else { number / factor };
            (factor > 0.0, is_integer(quotient, release))
        }
    };
    if positive {
        return (!holds).then(|| value.error("a multiple of", factor, at));
    }

    let bad_value = match value {
        NumberValue::Integer(_) => truncate(factor).to_string(),
        NumberValue::Float(_) => go_float(factor),
    };
    let detail =
        format!("factor MultipleOf declared for {} must be positive: {bad_value}", at.text());
    Some(Error::invalid(&at.field(), Shown::plain(bad_value), detail))
}
