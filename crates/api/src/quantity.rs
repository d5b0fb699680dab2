//! Quantities such as `100m` or `1Gi`: parsing, comparison, arithmetic and canonical form.

pub(crate) mod spelled;

use std::cmp::Ordering;

use serde_json::Value;

pub use spelled::{
    quantity_as_float, quantity_as_integer, quantity_as_spelled, quantity_digits,
    quantity_is_exact, quantity_of_integer,
};

/// Nano-units per unit. Quantities are stored in nano-units, their smallest precision.
const NANOS: i128 = 1_000_000_000;

const BINARY: [(&str, u32); 6] =
    [("Ki", 10), ("Mi", 20), ("Gi", 30), ("Ti", 40), ("Pi", 50), ("Ei", 60)];

const DECIMAL: [(&str, u32); 10] = [
    ("n", 0),
    ("u", 3),
    ("m", 6),
    ("", 9),
    ("k", 12),
    ("M", 15),
    ("G", 18),
    ("T", 21),
    ("P", 24),
    ("E", 27),
];

/// The number of significant digits that a quantity keeps.
const DIGITS_MAX: u32 = 37;
/// The smallest number with `DIGITS_MAX` digits.
const FULL_PRECISION_MIN: i128 = 10_i128.pow(DIGITS_MAX - 1);
/// A quantity with more `surplus` zeros than this is written with an exponent, whatever its format.
const WRITTEN_SURPLUS_MAX: u32 = 64;
/// With more `surplus` zeros than this, the written exponent might not fit in 32 bits.
const SURPLUS_MAX: u32 = 2_000_000_000;
/// The most digits that always fit in the `int64` in which Kubernetes stores most quantities.
const SHORT_DIGITS_MAX: usize = 18;

/// A quantity: its value, and the suffix format it was written in.
///
/// `==` also compares the format, while `<`, `<=` and `partial_cmp` compare only the value. To test
/// for the same value, use [`Quantity::equals`]:
///
/// ```
/// # use api::quantity::Quantity;
/// let binary: Quantity = "1Ki".parse()?;
/// let decimal: Quantity = "1024".parse()?;
/// assert!(binary != decimal);
/// assert!(binary.equals(decimal));
/// # Ok::<(), api::quantity::QuantityError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quantity {
    nanos: i128,
    /// The value is `nanos` times ten to this power. It is 0 unless `nanos` has [`DIGITS_MAX`]
    /// digits.
    surplus: u32,
    format: Format,
    /// Kubernetes stores most quantities as an `int64` times a power of ten. This is that power,
    /// such as -3 for `1000m`, or `None` if Kubernetes uses a big decimal. The parser in
    /// [`spelled`] computes it from the text, and a sum derives it from its operands. Other
    /// constructors use `Some(0)`.
    exponent: Option<i32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Binary,
    Decimal,
    Exponent,
}

/// An invalid quantity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum QuantityError {
    /// The string does not have the syntax of a quantity.
    #[error(
        "quantities must match the regular expression \
         '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
    )]
    Format,
    /// The suffix is unknown.
    #[error("unable to parse quantity's suffix")]
    Suffix,
}

impl std::str::FromStr for Quantity {
    type Err = QuantityError;

    fn from_str(text: &str) -> Result<Self, QuantityError> {
        let (negative, rest) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (number, suffix) = rest.split_at(end);
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        // Digits may be left out: `Gi` is zero.
        if text.is_empty() || fraction.contains('.') {
            return Err(QuantityError::Format);
        }

        let scale = SuffixScale::parse(suffix)?;
        let (nanos, surplus) = scale.nanos(whole.trim_start_matches('0'), fraction);
        let nanos = if negative { -nanos } else { nanos };
        Ok(Self { nanos, surplus, format: scale.format(), exponent: Some(0) })
    }
}

/// The multiplier of a suffix.
#[derive(Clone, Copy)]
enum SuffixScale {
    /// A power of two.
    Binary(u32),
    /// A power of ten.
    Decimal(i32, Format),
}

impl SuffixScale {
    fn parse(suffix: &str) -> Result<Self, QuantityError> {
        if let Some((_, bits)) = BINARY.iter().find(|(name, _)| *name == suffix) {
            return Ok(Self::Binary(*bits));
        }
        if let Some(place) = DECIMAL.iter().position(|(name, _)| *name == suffix) {
            let exponents = [-9, -6, -3, 0, 3, 6, 9, 12, 15, 18];
            return Ok(Self::Decimal(exponents[place], Format::Decimal));
        }
        let exponent = suffix.strip_prefix(['e', 'E']).ok_or_else(|| unknown_suffix(suffix))?;
        let exponent: i32 = exponent.parse().map_err(|_| unknown_suffix(suffix))?;
        Ok(Self::Decimal(exponent, Format::Exponent))
    }

    fn format(self) -> Format {
        match self {
            Self::Binary(_) => Format::Binary,
            Self::Decimal(_, format) => format,
        }
    }

    /// Returns `Quantity::nanos`, rounded up, and `Quantity::surplus` for a number with this
    /// suffix. With a binary suffix, the value is capped at `i64::MAX` units.
    fn nanos(self, whole: &str, fraction: &str) -> (i128, u32) {
        let fraction = fraction.trim_end_matches('0');
        if whole.is_empty() && fraction.is_empty() {
            return (0, 0);
        }

        let digits: String = [whole, fraction].concat();
        let digits = digits.trim_start_matches('0');
        let length = |text: &str| i64::try_from(text.len()).unwrap_or(0);
        let places = 9 - length(fraction);
        let rounded_up = |digits: &str, places| {
            let (kept, is_cut) = shift(digits, places);
            kept.unwrap_or(i128::MAX).saturating_add(is_cut.into())
        };

        match self {
            Self::Binary(bits) => {
                let nanos = if places >= 0 {
                    rounded_up(digits, places).saturating_mul(1 << bits)
                } else {
                    rounded_up(&times_power_of_two(digits, bits), places)
                };
                (nanos.min(i128::from(i64::MAX) * NANOS), 0)
            }
            Self::Decimal(exponent, _) => {
                let places = places + i64::from(exponent);
                let surplus = (length(digits) + places - i64::from(DIGITS_MAX)).max(0);
                let (nanos, surplus) = match rounded_up(digits, places - surplus) {
                    // Rounding up a number of only nines has added a digit.
                    nanos if nanos == 10 * FULL_PRECISION_MIN => (FULL_PRECISION_MIN, surplus + 1),
                    nanos => (nanos, surplus),
                };
                (nanos, surplus.try_into().unwrap_or(u32::MAX))
            }
        }
    }
}

/// Multiplies a decimal number of any length by two to the power of `times`.
fn times_power_of_two(digits: &str, times: u32) -> String {
    let mut carry = 0_u128;
    let mut low_digits = Vec::with_capacity(digits.len());
    for digit in digits.bytes().rev() {
        carry += u128::from(digit - b'0') << times;
        low_digits.push(char::from(b'0' + (carry % 10) as u8));
        carry /= 10;
    }
    carry.to_string().chars().chain(low_digits.into_iter().rev()).collect()
}

/// Multiplies `digits` by ten to the power of `places`. Returns the integer part (`None` on
/// overflow), and whether a non-zero fraction was cut off.
fn shift(digits: &str, places: i64) -> (Option<i128>, bool) {
    let count = u32::try_from(places.unsigned_abs()).unwrap_or(u32::MAX);
    if places >= 0 {
        let shifted = || digits.parse::<i128>().ok()?.checked_mul(10_i128.checked_pow(count)?);
        return (shifted(), false);
    }
    let (kept, cut) = digits.split_at(digits.len().saturating_sub(count as usize));
    (
        if kept.is_empty() { Some(0) } else { kept.parse().ok() },
        cut.bytes().any(|digit| digit != b'0'),
    )
}

/// Whether Kubernetes returns a valid quantity exactly as it was written, such as `+1` or `1E3`.
/// That happens when its fast parser considers the digits and suffix to be canonical already.
pub(crate) fn keeps_spelling(text: &str) -> bool {
    let rest = text.trim_start_matches(['+', '-']).trim_start_matches('0');
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
    let (number, suffix) = rest.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    match SuffixScale::parse(suffix) {
        _ if whole.is_empty() => false,
        Ok(SuffixScale::Binary(bits)) => {
            let is_short = whole.len() + bits as usize * 3 / 10 < 15;
            is_short
                && fraction.is_empty()
                && whole.parse::<u64>().is_ok_and(|count| count % 8 != 0)
        }
        Ok(SuffixScale::Decimal(exponent, _))
            if whole.len() + fraction.len() <= SHORT_DIGITS_MAX =>
        {
            let scale = i64::from(exponent) - i64::try_from(fraction.len()).unwrap_or(0);
            let digits = whole.bytes().chain(fraction.bytes());
            scale >= -9
                && scale % 3 == 0
                && digits.rev().take_while(|digit| *digit == b'0').count() < 3
        }
        Ok(SuffixScale::Decimal(..)) | Err(_) => false,
    }
}

fn unknown_suffix(suffix: &str) -> QuantityError {
    let mut letters = suffix.trim_start_matches(|c| "eEinumkKMGTP".contains(c));
    letters = letters.strip_prefix(['-', '+']).unwrap_or(letters);
    if letters.bytes().all(|byte| byte.is_ascii_digit()) {
        QuantityError::Suffix
    } else {
        QuantityError::Format
    }
}

impl std::fmt::Display for Quantity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.nanos == 0 {
            return f.write_str("0");
        }

        let binary = self.format == Format::Binary
            && self.surplus == 0
            && self.nanos.abs() >= 1024 * NANOS
            && self.nanos % NANOS == 0;
        if binary {
            let value = self.nanos / NANOS;
            let fits = |bits: u32| value % (1_i128 << bits) == 0;
            let (suffix, bits) =
                BINARY.iter().rev().find(|(_, bits)| fits(*bits)).copied().unwrap_or(("", 0));
            return write!(f, "{}{suffix}", value >> bits);
        }

        let mut digits = self.nanos;
        let mut zeros = u64::from(self.surplus);
        while digits % 1000 == 0 {
            digits /= 1000;
            zeros += 3;
        }
        while self.surplus > 0 && digits % 10 == 0 {
            digits /= 10;
            zeros += 1;
        }

        let padding = |power: u64| "0".repeat(usize::try_from(zeros - power).unwrap_or(0));
        let power = zeros - zeros % 3;
        if (self.format == Format::Exponent && power != 9) || self.surplus > WRITTEN_SURPLUS_MAX {
            return write!(f, "{digits}{}e{}", padding(power), i128::from(power) - 9);
        }
        let fitting = DECIMAL.iter().rfind(|(_, power)| u64::from(*power) <= zeros);
        let (suffix, power) = fitting.copied().unwrap_or(("n", 0));
        write!(f, "{digits}{}{suffix}", padding(power.into()))
    }
}

impl PartialOrd for Quantity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        let surplus = self.surplus.max(other.surplus);
        self.nanos_with(surplus).partial_cmp(&other.nanos_with(surplus))
    }
}

/// Drops the last `count` digits of a number. A non-zero number becomes at least 1 or -1, never 0.
fn drop_last_digits(number: i128, count: u32) -> i128 {
    match 10_i128.checked_pow(count) {
        Some(1) => number,
        Some(unit) if number.abs() >= unit => number / unit,
        _ => number.signum(),
    }
}

impl Quantity {
    /// Zero.
    pub const ZERO: Self =
        Self { nanos: 0, surplus: 0, format: Format::Decimal, exponent: Some(0) };

    /// One.
    pub const ONE: Self = Self { nanos: NANOS, ..Self::ZERO };

    /// A count as a quantity.
    #[must_use]
    pub fn of_count(number: usize) -> Self {
        let number = i128::try_from(number).unwrap_or(i128::MAX);
        Self { nanos: number.saturating_mul(NANOS), ..Self::ZERO }
    }

    /// Reads a quantity from a canonical JSON value; zero if it is not a quantity.
    #[must_use]
    pub fn of(value: &Value) -> Self {
        match value {
            Value::String(text) => text.trim().parse().unwrap_or(Self::ZERO),
            Value::Number(number) => number.to_string().parse().unwrap_or(Self::ZERO),
            _ => Self::ZERO,
        }
    }

    /// Whether two quantities have the same value, whatever their format.
    #[must_use]
    pub fn equals(self, other: Self) -> bool {
        (self.nanos, self.surplus) == (other.nanos, other.surplus)
    }

    /// Whether the quantity is a whole number.
    #[must_use]
    pub fn is_whole(self) -> bool {
        self.nanos % drop_last_digits(NANOS, self.surplus) == 0
    }

    /// Rounds away from zero to thousandths.
    #[must_use]
    pub fn rounded_to_millis(self) -> Self {
        self.rounded_to(NANOS / 1000)
    }

    /// Rounds away from zero to a whole number.
    #[must_use]
    pub fn rounded_to_whole(self) -> Self {
        self.rounded_to(NANOS)
    }

    fn rounded_to(self, nanos: i128) -> Self {
        let nanos = drop_last_digits(nanos, self.surplus);
        let up = if self.nanos % nanos == 0 { 0 } else { self.nanos.signum() };
        Self { nanos: (self.nanos / nanos + up).saturating_mul(nanos), ..self }
    }

    /// Whether the quantity is an integer multiple of `unit`; false if `unit` is zero.
    #[must_use]
    pub fn is_multiple_of(self, unit: Self) -> bool {
        let Some(zeros) = self.surplus.checked_sub(unit.surplus) else { return self.nanos == 0 };
        // `unit.nanos` has fewer than 128 factors of 2 or 5, so zeros beyond 128 cannot change
        // whether it divides the number.
        let with_zeros =
            |rest| (0..zeros.min(i128::BITS)).fold(rest, |rest: i128, _| rest * 10 % unit.nanos);
        self.nanos.checked_rem(unit.nanos).map(with_zeros) == Some(0)
    }

    /// Compares the quantity with zero.
    #[must_use]
    pub fn sign(self) -> Ordering {
        self.nanos.cmp(&0)
    }

    /// The value, if it is an integer that fits `i64`.
    #[must_use]
    pub fn whole(self) -> Option<i64> {
        if self.is_whole() { i64::try_from(self.nanos / NANOS).ok() } else { None }
    }

    /// The approximate value as a float.
    #[must_use]
    pub fn approximate(self) -> f64 {
        self.nanos as f64 / NANOS as f64 * 10_f64.powf(self.surplus.into())
    }

    /// The difference; the format is that of `self`.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self { format: self.format, ..self.plus(Self { nanos: -other.nanos, ..other }) }
    }

    /// The difference, but at least zero; the format is that of `self`.
    #[must_use]
    pub fn less(self, other: Self) -> Self {
        let difference = self.minus(other);
        if difference.nanos < 0 { Self { nanos: 0, surplus: 0, ..difference } } else { difference }
    }

    /// The sum; the format is that of `self`, unless `self` is zero.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        let format = if self.nanos == 0 { other.format } else { self.format };
        let mut surplus = self.surplus.max(other.surplus);
        let mut nanos = self.nanos_with(surplus) + other.nanos_with(surplus);

        if nanos.abs() >= 10 * FULL_PRECISION_MIN {
            nanos /= 10;
            surplus = surplus.saturating_add(1);
        }
        while surplus > 0 && nanos.abs() < FULL_PRECISION_MIN {
            nanos *= 10;
            surplus = if nanos == 0 { 0 } else { surplus - 1 };
        }
        Self { nanos, surplus, format, exponent: self.exponent_with(other) }
    }

    /// `nanos`, rescaled to the given `surplus`, which must be at least `self.surplus`.
    fn nanos_with(self, surplus: u32) -> i128 {
        drop_last_digits(self.nanos, surplus - self.surplus)
    }

    /// Whether this quantity, parsed from `text`, kept all the digits that Kubernetes keeps.
    pub(crate) fn is_exact_for(self, text: &str) -> bool {
        let significant_digits = || {
            let number = text.split(char::is_alphabetic).next().unwrap_or_default();
            number.trim_matches(['+', '-', '.', '0']).bytes().filter(u8::is_ascii_digit).count()
        };
        self.surplus == 0
            || (self.surplus <= SURPLUS_MAX && significant_digits() <= DIGITS_MAX as usize)
    }

    /// The `exponent` of the sum or difference of two quantities.
    fn exponent_with(self, other: Self) -> Option<i32> {
        let own = self.exponent?;
        let others = other.exponent?;
        Some(match (self.nanos, other.nanos) {
            (_, 0) => own,
            (0, _) => others,
            _ => own.min(others),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nines_that_are_rounded_up_equal_the_next_power_of_ten() {
        for (nines, power) in
            [(format!("{}e220", "9".repeat(50)), "1e270"), ("9".repeat(38), "1e38")]
        {
            let [rounded, power] = [&*nines, power].map(|text| text.parse::<Quantity>().unwrap());
            assert!(rounded.equals(power), "{nines}");
        }
    }

    #[test]
    fn quantities_are_written_in_canonical_form() {
        for (text, written) in [
            ("0", "0"),
            ("1000m", "1"),
            ("0.5", "500m"),
            ("1024Mi", "1Gi"),
            ("1500Mi", "1500Mi"),
            ("1000", "1k"),
            ("1Ki", "1Ki"),
            ("1.5Gi", "1536Mi"),
            ("0.5Ki", "512"),
            ("512Mi", "512Mi"),
            ("1e3", "1e3"),
            ("12e2", "1200"),
            ("-5", "-5"),
            ("+1", "1"),
            ("1.1n", "2n"),
            (".5", "500m"),
            ("1.", "1"),
        ] {
            assert_eq!(text.parse::<Quantity>().unwrap().to_string(), written, "{text}");
        }
    }

    #[test]
    fn zero_has_no_format_of_its_own() {
        let quantity = |text: &str| text.parse::<Quantity>().unwrap();
        assert_eq!(Quantity::ZERO.plus(quantity("1Gi")).to_string(), "1Gi");
        assert_eq!(Quantity::of_count(3).plus(Quantity::ONE).to_string(), "4");
        assert_eq!(quantity("2Gi").less(quantity("1Gi")).to_string(), "1Gi");
        assert_eq!(quantity("1").less(quantity("2")).to_string(), "0");
    }

    fn quantity(text: &str) -> Quantity {
        text.parse().unwrap()
    }

    #[test]
    fn only_binary_quantities_are_capped_at_64_bits() {
        for text in ["1e21", "99999999999999999999", "9999E"] {
            assert_eq!(quantity(text).to_string(), text);
        }
        assert_eq!(quantity("9999Ei").nanos, i128::from(i64::MAX) * NANOS);
    }

    #[test]
    fn huge_quantities_are_compared_and_added() {
        let rising = ["-1e99", "-1", "0", "1e27", "9e27", "1e28", "2e28", "9e60", "1e999999999"];
        assert!(rising.map(quantity).is_sorted_by(|one, next| one < next));
        assert_eq!(quantity("9e27").plus(quantity("2e27")).to_string(), "11e27");
        assert_eq!(quantity("1e30").minus(quantity("999e27")).to_string(), "1e27");
        assert!(quantity("1e99").minus(quantity("1e99")).equals(Quantity::ZERO));
        assert!(quantity("1e99").plus(Quantity::ONE) > quantity("1e99"));
        assert!(Quantity::ONE.plus(quantity("1e999999999")).to_string().len() < 60);
        assert!(quantity("1e99").is_multiple_of(quantity("1Gi")));
        for (digits, is_exact) in [(37, true), (38, false)] {
            let text = "9".repeat(digits);
            assert_eq!(quantity(&text).is_exact_for(&text), is_exact);
        }
    }

    #[test]
    fn some_spellings_are_kept() {
        for text in ["1E3", "+1", "001", "5.", "1.500", "+3Gi", "1e99"] {
            assert!(keeps_spelling(text), "{text}");
        }
        for text in ["1000", "0.500", "1.5", "+8Gi", "1.5Gi", "1e2", "00", "Gi"] {
            assert!(!keeps_spelling(text), "{text}");
        }
        assert_eq!(quantity("Gi").to_string(), "0");
    }

    #[test]
    fn rounding_is_away_from_zero() {
        for (text, rounded) in [("0.0001", "1m"), ("-1500u", "-2m"), ("2", "2")] {
            assert_eq!(quantity(text).rounded_to_millis().to_string(), rounded);
        }
    }

    #[test]
    fn invalid_quantities_are_errors() {
        for text in ["", "a", "1.2.3", "1 Gi", "1Gix"] {
            assert_eq!(text.parse::<Quantity>(), Err(QuantityError::Format), "{text}");
        }
        for text in ["1GG", "1ie", "1e", "1K"] {
            assert_eq!(text.parse::<Quantity>(), Err(QuantityError::Suffix), "{text}");
        }
    }
}
