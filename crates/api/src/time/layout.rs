//! Parses RFC 3339 times as kube-apiserver does, with its error messages.

use jiff::civil::{Date, Time};

use super::{MicroTime, Timestamp, UtcTime};

/// How fractions of seconds are written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FractionFormat {
    /// The fraction is optional, and may have any number of digits.
    Free,
    /// The fraction is required, and has exactly six digits.
    Micros,
}

impl Timestamp {
    /// Parses the value of a timestamp field in an API object.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message for an invalid time.
    pub fn from_object(text: &str) -> Result<Self, String> {
        parse(text, FractionFormat::Free).map(Self::from_utc)
    }
}

impl MicroTime {
    /// Parses the value of a `MicroTime` field in an API object. It must have six fractional
    /// digits.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message for an invalid time.
    pub fn from_object(text: &str) -> Result<Self, String> {
        parse(text, FractionFormat::Micros).map(Self::from_utc)
    }
}

/// The unparsed rest of the input, with the whole input and the layout for error messages.
struct TimeParser<'t> {
    whole: &'t str,
    rest: &'t str,
    layout: &'static str,
}

impl<'t> TimeParser<'t> {
    /// The error for input that does not match the layout's `element`.
    fn cannot_parse(&self, element: &str) -> String {
        let [whole, layout, rest, element] =
            [self.whole, self.layout, self.rest, element].map(quote);
        format!("parsing time {whole} as {layout}: cannot parse {rest} as {element}")
    }

    fn out_of_range(&self, what: &str) -> String {
        format!("parsing time {}: {what} out of range", quote(self.whole))
    }

    fn literal(&mut self, text: &str) -> Result<(), String> {
        self.rest = self.rest.strip_prefix(text).ok_or_else(|| self.cannot_parse(text))?;
        Ok(())
    }

    /// Reads a number of exactly `digits` digits.
    fn number(&mut self, digits: usize, element: &str) -> Result<i32, String> {
        let text = self.rest.get(..digits);
        let text = text.filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
        let text = text.ok_or_else(|| self.cannot_parse(element))?;
        self.rest = &self.rest[digits..];
        text.parse().map_err(|_| self.cannot_parse(element))
    }

    /// Reads the hour, which has one or two digits.
    fn hour(&mut self) -> Result<i32, String> {
        let second = self.rest.as_bytes().get(1);
        let digits = if second.is_some_and(u8::is_ascii_digit) { 2 } else { 1 };
        self.number(digits, "15")
    }

    fn in_range(&self, number: i32, range: std::ops::Range<i32>, what: &str) -> Result<i8, String> {
        let number = Some(number).filter(|number| range.contains(number));
        number.and_then(|number| number.try_into().ok()).ok_or_else(|| self.out_of_range(what))
    }

    /// Reads the fraction of a second, in nanoseconds.
    fn fraction(&mut self, fraction: FractionFormat) -> Result<i32, String> {
        let digits = self.rest.strip_prefix(['.', ',']).unwrap_or_default();
        let given = digits.bytes().take_while(u8::is_ascii_digit).count();
        match fraction {
            FractionFormat::Free if given == 0 => return Ok(0),
            FractionFormat::Micros if given < 6 => return Err(self.cannot_parse(".000000")),
            FractionFormat::Free | FractionFormat::Micros => {}
        }
        let taken = if fraction == FractionFormat::Micros { 6 } else { given };
        self.rest = &digits[taken..];
        let nanos: String = digits[..taken].chars().chain("000000000".chars()).take(9).collect();
        Ok(nanos.parse().unwrap_or(0))
    }

    /// Reads the zone offset, in seconds east of UTC.
    fn zone(&mut self) -> Result<i32, String> {
        if let Some(rest) = self.rest.strip_prefix('Z') {
            self.rest = rest;
            return Ok(0);
        }

        let cannot_parse = || self.cannot_parse("Z07:00");
        let zone = self.rest.get(..6).ok_or_else(cannot_parse)?;
        let two = |at: usize| {
            let digits = zone.get(at..at + 2).filter(|d| d.bytes().all(|b| b.is_ascii_digit()));
            digits.and_then(|digits| digits.parse::<i32>().ok())
        };
        let (sign, hours, minutes) = match (zone.as_bytes(), two(1), two(4)) {
            ([b'+', _, _, b':', ..], Some(hours), Some(minutes)) => (1, hours, minutes),
            ([b'-', _, _, b':', ..], Some(hours), Some(minutes)) => (-1, hours, minutes),
            _ => return Err(cannot_parse()),
        };

        self.rest = &self.rest[6..];
        self.in_range(hours, 0..25, "time zone offset hour")?;
        self.in_range(minutes, 0..61, "time zone offset minute")?;
        Ok(sign * (hours * 60 + minutes) * 60)
    }
}

fn parse(text: &str, fraction: FractionFormat) -> Result<UtcTime, String> {
    let layout = match fraction {
        FractionFormat::Free => "2006-01-02T15:04:05Z07:00",
        FractionFormat::Micros => "2006-01-02T15:04:05.000000Z07:00",
    };

    let mut reader = TimeParser { whole: text, rest: text, layout };

    let year = reader.number(4, "2006")?;
    reader.literal("-")?;
    let month = reader.number(2, "01")?;
    let month = reader.in_range(month, 1..13, "month")?;
    reader.literal("-")?;
    let day = reader.number(2, "02")?;

    reader.literal("T")?;
    let hour = reader.hour()?;
    let hour = reader.in_range(hour, 0..24, "hour")?;
    reader.literal(":")?;
    let minute = reader.number(2, "04")?;
    let minute = reader.in_range(minute, 0..60, "minute")?;
    reader.literal(":")?;
    let second = reader.number(2, "05")?;
    let second = reader.in_range(second, 0..60, "second")?;

    let nanos = reader.fraction(fraction)?;
    let offset = reader.zone()?;
    if !reader.rest.is_empty() {
        return Err(format!("parsing time {}: extra text: {}", quote(text), quote(reader.rest)));
    }

    let year = i16::try_from(year).unwrap_or(0);
    let date = i8::try_from(day).ok().and_then(|day| Date::new(year, month, day).ok());
    let date = date.ok_or_else(|| reader.out_of_range("day"))?;
    let time = Time::new(hour, minute, second, nanos).map_err(|_| reader.out_of_range("second"))?;
    UtcTime::from_civil(date.to_datetime(time), offset).ok_or_else(|| reader.out_of_range("year"))
}

/// Quotes a string as Go's time errors do, with hexadecimal escapes for unprintable bytes.
fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for byte in text.bytes() {
        match byte {
            b'"' | b'\\' => quoted.extend(['\\', byte.into()]),
            b' '..=b'~' => quoted.push(byte.into()),
            _ => quoted.push_str(&format!("\\x{byte:02x}")),
        }
    }
    quoted.push('"');
    quoted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_times_get_kube_apiservers_messages() {
        let layout = "\"2006-01-02T15:04:05Z07:00\"";
        let cases = [
            ("bad", format!(" as {layout}: cannot parse \"bad\" as \"2006\"")),
            ("", format!(" as {layout}: cannot parse \"\" as \"2006\"")),
            ("2024-13-01T00:00:00Z", ": month out of range".to_owned()),
            ("2024-02-30T00:00:00Z", ": day out of range".to_owned()),
            ("2024-01-01", format!(" as {layout}: cannot parse \"\" as \"T\"")),
            ("2024-01-01T00:00:00", format!(" as {layout}: cannot parse \"\" as \"Z07:00\"")),
            ("2024-01-01T25:00:00Z", ": hour out of range".to_owned()),
            ("2024-01-01T00:00:00Zx", ": extra text: \"x\"".to_owned()),
        ];
        for (text, end) in cases {
            let expected = format!("parsing time \"{text}\"{end}");
            assert_eq!(Timestamp::from_object(text), Err(expected));
        }
    }

    #[test]
    fn micro_times_have_six_digits() {
        let error = |text| MicroTime::from_object(text).unwrap_err();
        assert!(error("2024-01-01T00:00:00Z").ends_with("cannot parse \"Z\" as \".000000\""));
        assert!(error("2024-01-01T00:00:00.123Z").ends_with("parse \".123Z\" as \".000000\""));
        let read = MicroTime::from_object("2024-01-01T02:00:00.123456+02:00").unwrap();
        assert_eq!(read.to_string(), "2024-01-01T00:00:00.123456Z");
    }

    #[test]
    fn hours_may_have_one_digit_and_seconds_any_fraction() {
        for text in ["2024-01-01T1:02:03Z", "2024-01-01T01:02:03.5Z", "2024-01-01T01:02:03,25Z"] {
            let read = Timestamp::from_object(text).unwrap();
            assert_eq!(read.to_string(), "2024-01-01T01:02:03Z", "{text}");
        }
    }
}
