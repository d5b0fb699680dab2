//! Resolves the type of a scalar by the rules of YAML 1.1, as go-yaml implements them.

use api::decode::{Tree, decode_base64};
use api::quote::go_quote;

use super::errors::Problem;
use super::node::Scalar;
use crate::json::round_trip;

/// What the tags that begin with `!!` expand to.
const TAG_PREFIX: &str = "tag:yaml.org,2002:";

/// A scalar with its type.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum TypedScalar {
    Null,
    Bool(bool),
    Int(i64),
    /// An integer above `i64::MAX`.
    Uint(u64),
    Float(f64),
    Text(String),
}

impl Scalar {
    fn standard_tag(&self) -> Option<&str> {
        self.tag.as_deref()?.strip_prefix(TAG_PREFIX)
    }

    /// Whether it is the key `<<`, whose value is merged into the mapping.
    pub(super) fn is_merge_key(&self) -> bool {
        let is_implicit = self.tag.as_deref().map_or(self.is_plain, |tag| tag == "!");
        self.text == "<<" && (is_implicit || self.standard_tag() == Some("merge"))
    }

    pub(super) fn typed(&self) -> Result<TypedScalar, Problem> {
        let text = || Ok(TypedScalar::Text(self.text.clone()));
        match self.standard_tag() {
            None if self.tag.is_none() && self.is_plain => Ok(plain(&self.text)),
            Some("binary") => {
                let bytes = decode_base64(&self.text).map_err(|_| Problem::Binary)?;
                Ok(TypedScalar::Text(String::from_utf8_lossy(&bytes).into_owned()))
            }
            Some("timestamp") if super::scalar::is_time(&self.text) => text(),
            Some(wanted @ ("null" | "bool" | "int" | "float" | "timestamp")) => {
                match plain(&self.text) {
                    typed if typed.tag() == wanted => Ok(typed),
                    TypedScalar::Int(number) if wanted == "float" => {
                        Ok(TypedScalar::Float(number as f64))
                    }
                    typed => Err(Problem::WrongTag {
                        found: typed.tag(),
                        text: self.text.clone(),
                        wanted: wanted.to_owned(),
                    }),
                }
            }
            _ => text(),
        }
    }
}

/// Whether a plain scalar with this text is a string.
pub(super) fn is_text(text: &str) -> bool {
    resolve_non_string(text).is_none()
}

fn plain(text: &str) -> TypedScalar {
    resolve_non_string(text).unwrap_or_else(|| TypedScalar::Text(text.to_owned()))
}

fn resolve_non_string(text: &str) -> Option<TypedScalar> {
    Some(match text {
        "" | "~" | "null" | "Null" | "NULL" => TypedScalar::Null,
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => {
            TypedScalar::Bool(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => {
            TypedScalar::Bool(false)
        }
        ".nan" | ".NaN" | ".NAN" => TypedScalar::Float(f64::NAN),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => TypedScalar::Float(f64::INFINITY),
        "-.inf" | "-.Inf" | "-.INF" => TypedScalar::Float(f64::NEG_INFINITY),
        _ => number(text)?,
    })
}

/// Parses a number. Underscores are ignored, but in a number that starts with `.` they must be
/// between digits.
fn number(text: &str) -> Option<TypedScalar> {
    let is_digit = |character: char| character.is_ascii_digit();
    let is_between_digits =
        |(at, _)| text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit);
    match text.chars().next()? {
        '.' if text.match_indices('_').all(is_between_digits) => float(&text.replace('_', "")),
        '0'..='9' | '+' | '-' => {
            let digits = text.replace('_', "");
            integer(&digits).or_else(|| float(&digits))
        }
        _ => None,
    }
}

/// Parses an integer with Go's syntax: `0x`, `0o`, `0b` or a leading zero selects the base.
fn integer(text: &str) -> Option<TypedScalar> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', ..] => (8, unsigned),
        _ => (10, unsigned),
    };

    if digits.starts_with(['+', '-']) {
        // go-yaml parses the text after `0b` separately, so it accepts a sign there: `0b-1`.
        return i64::from_str_radix(text.strip_prefix("0b")?, 2).ok().map(TypedScalar::Int);
    }

    let size = u64::from_str_radix(digits, radix).ok()?;
    let signed = if text.starts_with('-') { -i128::from(size) } else { size.into() };
    i64::try_from(signed)
        .ok()
        .map(TypedScalar::Int)
        .or((text == unsigned).then_some(TypedScalar::Uint(size)))
}

/// Parses a float. `None` if it overflows, so that a commit hash like `123e4567` stays a string.
fn float(text: &str) -> Option<TypedScalar> {
    text.parse().ok().filter(|number: &f64| number.is_finite()).map(TypedScalar::Float)
}

impl TypedScalar {
    fn tag(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "bool",
            Self::Int(_) | Self::Uint(_) => "int",
            Self::Float(_) => "float",
            Self::Text(_) => "str",
        }
    }

    /// The value after a round trip through JSON, where a whole float becomes an integer.
    pub(super) fn into_tree(self) -> Result<Tree, Problem> {
        Ok(match self {
            Self::Null => Tree::Null,
            Self::Bool(value) => Tree::Bool(value),
            Self::Int(number) => Tree::Number(number.into()),
            Self::Uint(number) => Tree::Number(number.into()),
            Self::Float(number) => Tree::Number(round_trip(number).ok_or_else(|| {
                Problem::NotFinite(match number.to_string().as_str() {
                    "inf" => "+Inf",
                    "-inf" => "-Inf",
                    _ => "NaN",
                })
            })?),
            Self::Text(text) => Tree::String(text),
        })
    }

    /// The JSON field name for this key; `None` for the key types that kube-apiserver rejects.
    pub(super) fn name(&self) -> Option<String> {
        match self {
            Self::Null | Self::Uint(_) => None,
            Self::Bool(value) => Some(value.to_string()),
            Self::Int(number) => Some(number.to_string()),
            Self::Float(number) => Some(match *number as f32 {
                number if number.is_nan() => ".nan".to_owned(),
                number if number.is_infinite() => number.to_string().replace("inf", ".inf"),
                number => format_go_float(number),
            }),
            Self::Text(text) => Some(text.clone()),
        }
    }

    /// Formats the value for error messages, like Go's `%#v`.
    pub(super) fn go_syntax(&self) -> String {
        match self {
            Self::Null => "<nil>".to_owned(),
            Self::Uint(number) => format!("{number:#x}"),
            Self::Text(text) => go_quote(text),
            other => other.name().unwrap_or_default(),
        }
    }
}

/// Formats a float like Go's `%g`.
fn format_go_float(number: f32) -> String {
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').unwrap_or_default();
    match exponent.parse::<i32>().unwrap_or_default() {
        -4..6 => number.to_string(),
        exponent => format!("{digits}e{exponent:+03}"),
    }
}
