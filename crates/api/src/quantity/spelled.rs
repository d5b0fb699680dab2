//! Conversions between quantities and numbers. In Kubernetes, their results depend on how a
//! quantity was spelled.

use super::{NANOS, Quantity, QuantityError, SHORT_DIGITS_MAX, SuffixScale};

/// Parses a quantity, and records whether Kubernetes would store it as a scaled `int64` or as a big
/// decimal.
///
/// # Errors
///
/// The text is not a valid quantity.
pub fn quantity_as_spelled(text: &str) -> Result<Quantity, QuantityError> {
    let quantity: Quantity = text.parse()?;
    let rest = text.trim_start_matches(['+', '-']).trim_start_matches('0');
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
    let (number, suffix) = rest.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let exponent = short_exponent(SuffixScale::parse(suffix)?, whole.len().max(1), fraction.len());
    Ok(Quantity { exponent, ..quantity })
}

/// Whether a quantity that was parsed from `text` has all the digits that Kubernetes keeps.
#[must_use]
pub fn quantity_is_exact(quantity: Quantity, text: &str) -> bool {
    quantity.is_exact_for(text)
}

/// The power of ten of the last digit, if Kubernetes parses a number with this many digits into an
/// `int64`. `None` if it uses a big decimal.
fn short_exponent(scale: SuffixScale, whole_digits: usize, fraction_digits: usize) -> Option<i32> {
    match scale {
        SuffixScale::Binary(bits) => {
            (fraction_digits == 0 && whole_digits + bits as usize * 3 / 10 < 15).then_some(0)
        }
        SuffixScale::Decimal(..) if whole_digits + fraction_digits > SHORT_DIGITS_MAX => None,
        SuffixScale::Decimal(exponent, _) => {
            let exponent = exponent.checked_sub(i32::try_from(fraction_digits).ok()?)?;
            (exponent >= -9).then_some(exponent)
        }
    }
}

/// An integer as a quantity.
#[must_use]
pub fn quantity_of_integer(number: i64) -> Quantity {
    Quantity { nanos: i128::from(number) * NANOS, ..Quantity::ZERO }
}

/// The `int64` and the power of ten that Kubernetes stores; `None` if it stores a big decimal.
#[must_use]
pub fn quantity_digits(quantity: Quantity) -> Option<(i64, i32)> {
    let exponent = quantity.exponent?;
    if quantity.nanos == 0 {
        return Some((0, exponent));
    }
    let zeros = i64::from(exponent) + 9 - i64::from(quantity.surplus);
    let unit = 10_i128.checked_pow(zeros.try_into().ok()?)?;
    Some(((quantity.nanos / unit).try_into().ok()?, exponent))
}

/// Kubernetes' `AsInt64`, which depends on the spelling: `1k` is an integer, but `1000m`, `1.0` and
/// `1.5Gi` are not.
#[must_use]
pub fn quantity_as_integer(quantity: Quantity) -> Option<i64> {
    quantity.whole().filter(|_| quantity.exponent.is_some_and(|exponent| exponent >= 0))
}

/// Kubernetes' `AsApproximateFloat64`, with its rounding: `9m` is 0.009000000000000001.
#[must_use]
pub fn quantity_as_float(quantity: Quantity) -> f64 {
    let exponent = quantity.exponent.unwrap_or(-9);
    let power_of_ten = |power: i32| 10_i128.checked_pow(power.unsigned_abs());
    let powers = power_of_ten(exponent.saturating_add(9)).zip(power_of_ten(exponent));
    match powers.filter(|(unit, _)| quantity.surplus == 0 && quantity.nanos % unit == 0) {
        Some((unit, factor)) => {
            let factor = if exponent < 0 { 1.0 / factor as f64 } else { factor as f64 };
            (quantity.nanos / unit) as f64 * factor
        }
        None => quantity.approximate(),
    }
}
