//! Parses a certificate's `notBefore` and `notAfter` times.

use jiff::civil::DateTime;

use super::elements::Element;

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Parses a time into Unix seconds. Like Go, and unlike strict DER, this also accepts an offset in
/// place of `Z`, and a UTCTime without seconds.
pub(super) fn seconds(time: Element<'_>) -> Option<i64> {
    let (digits, offset) = match time.value {
        [digits @ .., b'Z'] => (digits, 0),
        [digits @ .., sign @ (b'+' | b'-'), _, _, _, _] => {
            let [hours @ 0..=24, minutes @ 0..60] = pairs(&time.value[digits.len() + 1..])?[..]
            else {
                return None;
            };
            let offset = Some(3600 * i64::from(hours) + 60 * i64::from(minutes));
            (digits, offset.filter(|offset| *offset > 0)? * if *sign == b'+' { 1 } else { -1 })
        }
        _ => return None,
    };

    let mut numbers = pairs(digits)?;
    match (time.tag, numbers.len()) {
        (GENERALIZED_TIME, 7) => {}
        (UTC_TIME, 5 | 6) => {
            numbers.insert(0, if numbers[0] < 50 { 20 } else { 19 });
            numbers.resize(7, 0);
        }
        _ => return None,
    }

    let [century, year, month, day, hour, minute, second] = numbers[..] else { return None };
    let year = 100 * i16::from(century) + i16::from(year);
    let time = DateTime::new(year, month, day, hour, minute, second, 0).ok()?;
    Some(time.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0)).as_secs() - offset)
}

/// Parses ASCII digits into numbers of two digits each.
fn pairs(digits: &[u8]) -> Option<Vec<i8>> {
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    let number = |[tens, ones]: &[u8; 2]| (10 * (tens - b'0') + (ones - b'0')).cast_signed();
    digits.iter().all(u8::is_ascii_digit).then(|| pairs.iter().map(number).collect())
}
