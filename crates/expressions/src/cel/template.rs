//! Compile-time validation of a literal `format` string and its arguments.

use std::str::Chars;

use super::types::{ANY, Type};

/// An error message with the index of its argument; `None` refers to the whole call.
pub(super) type TemplateProblem = (Option<usize>, String);

/// The first error in a format string whose arguments have these types.
pub(super) fn problem(template: &str, values: &[Type]) -> Option<TemplateProblem> {
    let mut rest = template.chars();
    let mut used = 0;
    while let Some(character) = rest.next() {
        if character != '%' || rest.as_str().starts_with('%') {
            rest = skip_percent(character, rest);
            continue;
        }
        if rest.as_str().is_empty() {
            return Some((None, "unexpected end of string".to_owned()));
        }

        let Some(ty) = values.get(used) else {
            return Some((None, format!("index {used} out of range")));
        };
        let clause = match clause(&mut rest) {
            Ok(clause) => clause,
            Err(problem) => {
                return Some((None, format!("could not parse formatting clause: {problem}")));
            }
        };
        if !clause.takes(ty) {
            let problem =
                format!("error during formatting: {}, was given {}", clause.refusal, name_of(ty));
            return Some((Some(used), problem));
        }
        used += 1;
    }

    let expected = used;
    let given = values.len();
    (given > expected).then(|| {
        let problem = format!(
            "too many arguments supplied to string.format (expected {expected}, got {given})"
        );
        (None, problem)
    })
}

/// `%%` is a literal percent sign.
fn skip_percent(character: char, mut rest: Chars<'_>) -> Chars<'_> {
    if character == '%' {
        rest.next();
    }
    rest
}

/// A kind of formatting clause, such as `%d`.
struct Clause {
    letters: &'static str,
    /// The error message for an argument of the wrong type.
    refusal: &'static str,
    takes: fn(&Type) -> bool,
}

impl Clause {
    fn takes(&self, ty: &Type) -> bool {
        (ty.is_open() && !ty.has_any()) || (self.takes)(ty)
    }
}

/// Clauses for doubles also accept strings, such as `NaN`.
const CLAUSES: [Clause; 7] = [
    Clause {
        letters: "s",
        refusal: "string clause can only be used on strings, bools, bytes, ints, doubles, maps, \
                  lists, types, durations, and timestamps",
        takes: |ty| !matches!(ty, Type::Object(_) | Type::Optional(_) | Type::Opaque(_)),
    },
    Clause {
        letters: "d",
        refusal: "decimal clause can only be used on integers",
        takes: |ty| matches!(ty, Type::Int | Type::Uint),
    },
    Clause {
        letters: "f",
        refusal: "fixed-point clause can only be used on doubles",
        takes: |ty| matches!(ty, Type::Double | Type::Text(_)),
    },
    Clause {
        letters: "e",
        refusal: "scientific clause can only be used on doubles",
        takes: |ty| matches!(ty, Type::Double | Type::Text(_)),
    },
    Clause {
        letters: "b",
        refusal: "only integers and bools can be formatted as binary",
        takes: |ty| matches!(ty, Type::Int | Type::Uint | Type::Bool),
    },
    Clause {
        letters: "xX",
        refusal: "only integers, byte buffers, and strings can be formatted as hex",
        takes: |ty| matches!(ty, Type::Int | Type::Uint | Type::Text(_) | Type::Bytes(_)),
    },
    Clause {
        letters: "o",
        refusal: "octal clause can only be used on integers",
        takes: |ty| matches!(ty, Type::Int | Type::Uint),
    },
];

/// The clause after a percent sign, such as `.3f`.
fn clause(rest: &mut Chars<'_>) -> Result<&'static Clause, String> {
    if let Some(after) = rest.as_str().strip_prefix('.') {
        *rest = precision(after)
            .map_err(|problem| format!("error while parsing precision: {problem}"))?;
    }
    let letter = rest.next().unwrap_or_default();
    let known = CLAUSES.iter().find(|clause| clause.letters.contains(letter));
    known.ok_or_else(|| format!("unrecognized formatting clause \"{letter}\""))
}

/// Parses the precision, and returns the rest.
fn precision(text: &str) -> Result<Chars<'_>, String> {
    let end = text.find(|next: char| !next.is_ascii_digit());
    let end = end.ok_or("could not find end of precision specifier")?;
    let (digits, rest) = text.split_at(end);
    let problem = match digits.parse::<i64>() {
        Ok(_) => return Ok(rest.chars()),
        Err(_) if digits.is_empty() => "invalid syntax",
        Err(_) => "value out of range",
    };
    Err(format!(
        "error while converting precision to integer: strconv.Atoi: parsing \"{digits}\": {problem}"
    ))
}

/// The name of a type in `format` errors.
fn name_of(ty: &Type) -> String {
    match ty {
        Type::Null => "null_type".to_owned(),
        Type::Duration => "google.protobuf.Duration".to_owned(),
        Type::Timestamp => "google.protobuf.Timestamp".to_owned(),
        Type::Opaque(ANY) => "google.protobuf.Any".to_owned(),
        Type::List(_) => "list".to_owned(),
        Type::Map(_) => "map".to_owned(),
        Type::Type(_) => "type".to_owned(),
        Type::Optional(_) => "optional_type".to_owned(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem_text(template: &str, values: &[Type]) -> String {
        problem(template, values).map_or_else(String::new, |(_, problem)| problem)
    }

    #[test]
    fn the_first_problem_is_reported() {
        assert_eq!(problem_text("%d%%%s", &[Type::Int, Type::Bool]), "");
        assert_eq!(problem_text("%d%z", &[Type::Int]), "index 1 out of range");
        assert_eq!(problem_text("50%", &[]), "unexpected end of string");
        let given = "too many arguments supplied to string.format (expected 0, got 1)";
        assert_eq!(problem_text("%%", &[Type::Int]), given);
    }
}
