//! The string formats of OpenAPI schemas that kube-apiserver validates. It ignores all others.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::LazyLock;

use api::time::parse_go_duration;
use features::{Change, Release};
use regex::Regex;
use validation::format::{Unit, dns_label, dns_subdomain};

use crate::{go_url, mail};

/// A format that is validated.
#[derive(Debug, Clone)]
pub struct Format {
    /// The name as written in the schema.
    pub name: String,
    check: fn(&str) -> bool,
}

impl Format {
    /// A numeric format, such as `int32`. It accepts every string: the caller checks the range.
    #[must_use]
    pub fn of_number(name: &str) -> Self {
        Self { name: name.to_owned(), check: |_| true }
    }

    /// Like [`Self::of_text`], with the behaviour of the given Kubernetes release.
    pub fn of_text_in(name: &str, release: Release) -> Option<Self> {
        let mut format = Self::of_text(name)?;
        if name.replace('-', "") == "uri" && release.has(Change::OnePortInUrls) {
            format.check = |text| {
                go_url::parse_request_uri(text).is_ok() && go_url::check_one_port(text).is_ok()
            };
        }
        Some(format)
    }

    /// The string format of that name, ignoring dashes; `None` if kube-apiserver does not check it.
    #[must_use]
    pub fn of_text(name: &str) -> Option<Self> {
        // The two `k8s-` formats must be spelled with their dashes.
        let plain = if name.starts_with("k8s-") { name.to_owned() } else { name.replace('-', "") };
        let check: fn(&str) -> bool = match plain.as_str() {
            "bsonobjectid" => {
                |text| text.len() == 24 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
            }
            "uri" => |text| go_url::parse_request_uri(text).is_ok(),
            "email" => mail::is_address,
            "hostname" => is_hostname,
            "ipv4" => |text| text.contains('.') && lenient_ip(text).is_some(),
            "ipv6" => |text| text.parse::<Ipv6Addr>().is_ok(),
            "cidr" => is_cidr,
            "mac" => is_mac,
            "uuid" => |text| UUID.is_match(text),
            "uuid3" => |text| UUID3.is_match(text),
            "uuid4" => |text| UUID4.is_match(text),
            "uuid5" => |text| UUID5.is_match(text),
            "isbn" => |text| is_isbn10(text) || is_isbn13(text),
            "isbn10" => is_isbn10,
            "isbn13" => is_isbn13,
            "creditcard" => is_credit_card,
            "ssn" => |text| SSN.is_match(text),
            "hexcolor" => |text| HEX_COLOR.is_match(text),
            "rgbcolor" => is_rgb_color,
            "byte" => is_base64,
            "password" => |_| true,
            "date" => is_date,
            "duration" => is_duration,
            "datetime" => is_date_time,
            "k8s-short-name" => |text| dns_label(text, Unit::Characters).is_empty(),
            "k8s-long-name" => |text| dns_subdomain(text, Unit::Characters).is_empty(),
            _ => return None,
        };
        Some(Self { name: name.to_owned(), check })
    }

    /// Whether the string has this format.
    #[must_use]
    pub fn holds(&self, text: &str) -> bool {
        (self.check)(text)
    }
}

const DNS_1035_LABEL: &str = "a DNS-1035 label must consist of lower case alphanumeric characters \
    or '-', start with an alphabetic character, and end with an alphanumeric character \
    (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";
const LABEL_BYTES_MAX: usize = 63;

/// kube-apiserver's message for an invalid DNS-1035 label; empty if the label is valid.
#[must_use]
pub fn label_problem(text: &str) -> String {
    let is_label = !text.ends_with('-')
        && text
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    let mut wrong = Vec::new();
    if text.len() > LABEL_BYTES_MAX {
        wrong.push("must be no more than 63 characters");
    }
    let starts_well = text.starts_with(|first: char| first.is_ascii_lowercase());
    if !is_label || !starts_well {
        wrong.push(DNS_1035_LABEL);
    }
    wrong.join(",")
}

macro_rules! expressions {
    ($($name:ident = $text:expr;)*) => {$(
        static $name: LazyLock<Regex> = LazyLock::new(|| compiled($text));
    )*};
}

#[expect(clippy::expect_used, reason = "a test compiles every expression")]
fn compiled(text: &str) -> Regex {
    Regex::new(text).expect("a regular expression")
}

expressions! {
    UUID = "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{4}-?[0-9a-f]{12}$";
    UUID3 = "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?3[0-9a-f]{3}-?[0-9a-f]{4}-?[0-9a-f]{12}$";
    UUID4 = "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?4[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$";
    UUID5 = "(?i)^[0-9a-f]{8}-?[0-9a-f]{4}-?5[0-9a-f]{3}-?[89ab][0-9a-f]{3}-?[0-9a-f]{12}$";
    SSN = "^[0-9]{3}[- ][0-9]{2}[- ][0-9]{4}$";
    HEX_COLOR = "^#?([0-9a-fA-F]{3}|[0-9a-fA-F]{6})$";
    TIME = "^([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](.[0-9]+)?([Zz]|[+-][0-9]{2}:[0-9]{2})$";
    WORDED = r"([0-9]+)\s*([A-Za-zµ]+)";
    SINGLE_LABEL = r"^[a-zA-Z0-9\p{S}\p{L}]-?[a-zA-Z0-9\p{S}\p{L}]{0,62}$";
    TOP_LABEL = r"^[a-zA-Z\p{L}]{2,63}$";
    LABEL = r"^[a-zA-Z0-9\p{S}\p{L}]([-a-zA-Z0-9\p{S}\p{L}]*[a-zA-Z0-9\p{S}\p{L}])?$";
}

/// A host name is one label, or several labels of which the last has only letters.
fn is_hostname(text: &str) -> bool {
    let is_name = match text.rsplit_once('.') {
        None => SINGLE_LABEL.is_match(text),
        Some((labels, last)) => {
            TOP_LABEL.is_match(last) && labels.split('.').all(|label| LABEL.is_match(label))
        }
    };
    is_name && text.len() <= 255 && text.split('.').all(|label| label.len() <= 63)
}

/// An IP address whose numbers may have leading zeros, as before Go 1.17.
fn lenient_ip(text: &str) -> Option<IpAddr> {
    let trimmed = text.split_inclusive(['.', ':']).map(|part| {
        let rest = part.trim_start_matches('0');
        let is_zero = rest.len() < part.len() && matches!(rest, "" | "." | ":");
        &part[part.len() - rest.len() - usize::from(is_zero)..]
    });
    trimmed.collect::<String>().parse().ok()
}

fn is_cidr(text: &str) -> bool {
    let Some((address, bits)) = text.split_once('/') else { return false };
    let bits = bits.parse::<u8>().ok().filter(|_| !bits.starts_with('+'));
    let width = lenient_ip(address).map(|address| if address.is_ipv4() { 32 } else { 128 });
    bits.zip(width).is_some_and(|(bits, width)| bits <= width)
}

fn is_mac(text: &str) -> bool {
    let parts = |separator: char, digits: usize, counts: &[usize]| {
        let parts: Vec<&str> = text.split(separator).collect();
        counts.contains(&parts.len())
            && parts.iter().all(|part| {
                part.len() == digits && part.bytes().all(|byte| byte.is_ascii_hexdigit())
            })
    };
    parts(':', 2, &[6, 8, 20]) || parts('-', 2, &[6, 8, 20]) || parts('.', 4, &[3, 4, 10])
}

fn without_dashes(text: &str) -> String {
    text.chars().filter(|character| !matches!(character, '-' | ' ')).collect()
}

fn is_isbn10(text: &str) -> bool {
    let text = without_dashes(text);
    let digit = |(index, byte): (usize, u8)| match byte {
        b'0'..=b'9' => Some(u32::from(byte - b'0')),
        b'X' if index == 9 => Some(10),
        _ => None,
    };
    let digits: Option<Vec<u32>> = text.bytes().enumerate().map(digit).collect();
    digits.is_some_and(|digits| {
        let sum: u32 = (1..).zip(&digits).map(|(place, digit)| place * digit).sum();
        digits.len() == 10 && sum.is_multiple_of(11)
    })
}

fn is_isbn13(text: &str) -> bool {
    let text = without_dashes(text);
    let is_digits = text.len() == 13 && text.bytes().all(|byte| byte.is_ascii_digit());
    let weight = [1, 3].into_iter().cycle();
    let sum: u32 = text
        .bytes()
        .map(|byte| u32::from(byte.wrapping_sub(b'0')))
        .zip(weight)
        .map(|(digit, weight)| digit * weight)
        .sum();
    is_digits && sum.is_multiple_of(10)
}

/// Card issuers: the first and the last prefix of a range, and the valid lengths.
const CARDS: [(&str, &str, &[usize]); 15] = [
    ("4", "4", &[13, 16]),
    ("51", "55", &[16]),
    ("2221", "2720", &[16]),
    ("6011", "6011", &[16]),
    ("65", "65", &[16]),
    ("34", "34", &[15]),
    ("37", "37", &[15]),
    ("300", "305", &[14]),
    ("36", "36", &[14]),
    ("38", "38", &[14]),
    ("35", "35", &[16]),
    ("62", "62", &[16]),
    ("67", "67", &[16]),
    ("1800", "1800", &[15]),
    ("2131", "2131", &[15]),
];

fn is_credit_card(text: &str) -> bool {
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let doubled = |digit: u32| if digit > 4 { digit * 2 - 9 } else { digit * 2 };
    let values = digits.bytes().rev().map(|byte| u32::from(byte - b'0')).enumerate();
    let sum: u32 =
        values.map(|(place, digit)| if place % 2 == 1 { doubled(digit) } else { digit }).sum();
    let is_issued = |(first, last, lengths): &(&str, &str, &[usize])| {
        let start = digits.get(..first.len()).unwrap_or_default();
        (*first..=*last).contains(&start) && lengths.contains(&digits.len())
    };
    CARDS.iter().any(is_issued) && sum.is_multiple_of(10)
}

/// `rgb(r, g, b)` with three numbers from 0 to 255, each with optional whitespace around it.
fn is_rgb_color(text: &str) -> bool {
    const BLANKS: [char; 5] = ['\t', '\n', '\u{c}', '\r', ' '];
    let numbers = text.strip_prefix("rgb(").and_then(|rest| rest.strip_suffix(')'));
    let is_number = |part: &str| {
        let part = part.trim_matches(BLANKS);
        part.parse::<u8>().is_ok_and(|number| number.to_string() == part)
    };
    numbers
        .is_some_and(|numbers| numbers.split(',').count() == 3 && numbers.split(',').all(is_number))
}

/// Padded base64: groups of four characters, the last of which may end in one or two `=`.
fn is_base64(text: &str) -> bool {
    let bare = text.strip_suffix("==").or_else(|| text.strip_suffix('=')).unwrap_or(text);
    let is_whole = !text.is_empty() && text.len().is_multiple_of(4);
    is_whole && bare.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(&byte))
}

fn is_date(text: &str) -> bool {
    let has_dashes = matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, _]);
    has_dashes && text.parse::<jiff::civil::Date>().is_ok()
}

/// Like kube-apiserver, accepts any character before the fraction of a second, and ignores what
/// follows a second `T`.
fn is_date_time(text: &str) -> bool {
    let mut parts = text.split(['T', 't']);
    parts.next().is_some_and(is_date) && parts.next().is_some_and(|time| TIME.is_match(time))
}

/// A duration as in Go (`1h30m`), or a number and the name of a unit (`3 days`).
fn is_duration(text: &str) -> bool {
    parse_duration(text).is_some()
}

/// Parses a value of the OpenAPI `duration` format into nanoseconds.
pub(crate) fn parse_duration(text: &str) -> Option<i64> {
    parse_go_duration(text).ok().or_else(|| worded_duration(text))
}

/// Sums every number that is followed by a known unit, and ignores everything else.
fn worded_duration(text: &str) -> Option<i64> {
    let mut sum = None;
    for part in WORDED.captures_iter(text) {
        let number = part.get(1)?.as_str().parse::<i64>().ok()?;
        if let Some(unit) = unit_of(&part.get(2)?.as_str().to_lowercase()) {
            let nanos = number.wrapping_mul(unit);
            sum = Some(sum.unwrap_or(0_i64).wrapping_add(nanos));
        }
    }
    sum
}

/// The nanoseconds in a unit. Long names match by prefix, so `seconds` is `sec`.
fn unit_of(word: &str) -> Option<i64> {
    let second: i64 = 1_000_000_000;
    let units: [(&[&str], &str, i64); 8] = [
        (&["ns"], "nano", 1),
        (&["us", "µs"], "micro", 1_000),
        (&["ms"], "milli", 1_000_000),
        (&["s"], "sec", second),
        (&["m"], "min", 60 * second),
        (&["h", "hr"], "hour", 3_600 * second),
        (&["d"], "day", 86_400 * second),
        (&["w", "wk"], "week", 7 * 86_400 * second),
    ];
    let found =
        units.iter().find(|(short, long, _)| short.contains(&word) || word.starts_with(long));
    found.map(|(_, _, nanos)| *nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_label_with_a_hyphen_at_the_limit_is_only_too_long() {
        let label = format!("{}-b", "a".repeat(62));
        assert_eq!(label_problem(&label), "must be no more than 63 characters");
    }

    #[test]
    fn the_duration_format_accepts_more_than_go() {
        const SECOND: i64 = 1_000_000_000;
        for (text, nanos) in [
            ("0", Some(0)),
            ("-1.5h", Some(-5_400 * SECOND)),
            ("1μs", Some(1_000)),
            ("2d", Some(172_800 * SECOND)),
            ("1 Hour and 2 mins", Some(3_720 * SECOND)),
            // Outside Go's syntax, signs and unknown units are ignored, and `1.5d` reads as `5d`.
            ("-1d", Some(86_400 * SECOND)),
            ("1.5d", Some(432_000 * SECOND)),
            ("1s2x", Some(SECOND)),
            ("9999999h", Some(9_999_999_i64.wrapping_mul(3_600 * SECOND))),
            ("", None),
            ("5", None),
            (".s", None),
        ] {
            assert_eq!(parse_duration(text), nanos, "{text}");
        }
    }

    #[test]
    fn each_format_accepts_valid_and_rejects_invalid_strings() {
        for (format, good, bad) in [
            ("date-time", "2024-02-29T01:02:03.5Z", "2023-02-29T01:02:03Z"),
            ("datetime", "2024-02-29T01:02:03+01:00", "2024-02-29"),
            ("date-time", "2020-01-02T03:04:05,1Z", "2020-01-02T03:04:05+0200"),
            ("date-time", "2020-01-02t03:04:05z", "2020-01-02 03:04:05Z"),
            ("ipv4", "192.0.2.01", "192.0.2.256"),
            ("ipv4", "::ffff:192.0.2.0", "::1"),
            ("cidr", "192.0.02.0/024", "192.0.2.0/+24"),
            ("uri", "/a b", "http://127.0.0.1:b/"),
            ("date", "2024-02-29", "2024-2-9"),
            ("duration", "1h30m", "1 parsec"),
            ("duration", "3 days", "x"),
            ("byte", "aGVsbG8=", "aGVsbG8"),
            ("uuid", "0D5D7EFC-1B2C-4E31-8B5B-7C9D4F5B2A10", "0d5d"),
            ("ipv4", "10.0.0.1", "10.0.0"),
            ("ipv6", "fd00::1", "10.0.0.1"),
            ("cidr", "fd00::/8", "10.0.0.0/33"),
            ("mac", "00:00:5e:00:53:01", "00:00:5e:00:53"),
            ("email", "Ann <ann@example.com>", "ann@"),
            ("hostname", "a-b.example.com", "-a.example.com"),
            ("uri", "https://example.com/x?y", "example com"),
            ("isbn10", "0321751043", "0321751044"),
            ("isbn13", "978-0321751041", "978-0321751042"),
            ("creditcard", "4111 1111 1111 1111", "4111 1111 1111 1112"),
            ("ssn", "111-11-1111", "11-111-1111"),
            ("ssn", "111 11-1111", "111111111"),
            ("isbn10", "097522980X", "097522980x"),
            ("hexcolor", "#FFFFFF", "#FFFF"),
            ("rgbcolor", "rgb(1, 2, 255)", "rgb(1,2,256)"),
            ("bsonobjectid", "507f1f77bcf86cd799439011", "x"),
        ] {
            let checked = Format::of_text(format).unwrap();
            assert!(checked.holds(good), "{format} {good}");
            assert!(!checked.holds(bad), "{format} {bad}");
        }

        assert!(Format::of_text("int32").is_none() && Format::of_text("").is_none());
        for good in ["378282246310005", "30569309025904", "3530111333300000", "2223003122003222"] {
            assert!(is_credit_card(good), "{good}");
        }
        for bad in ["rgb(01,2,3)", "rgb(1,2)", "rgb(1,2,3", "rgb(1,2,3,4)", "rgb(+1,2,3)"] {
            assert!(!is_rgb_color(bad), "{bad}");
        }
        assert!(is_base64("ab==") && is_base64("abc=") && is_base64("ab/+"));
        assert!(!is_base64("") && !is_base64("a===") && !is_base64("ab=c") && !is_base64("===="));
        let _compiled = [&*UUID3, &*UUID4, &*UUID5, &*LABEL];
    }
}
