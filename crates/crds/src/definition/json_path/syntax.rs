//! Parses a JSONPath in client-go's dialect. A function returns `None` for a syntax error.

use serde_json::Value;

use super::{Comparison, PathStep};

/// The characters that end a name.
const TERMINATORS: [char; 12] = [' ', '\t', '\r', '\n', '.', ',', '[', ']', '$', '@', '{', '}'];
const OPERATORS: [char; 4] = ['!', '<', '>', '='];

/// Parses the steps up to the end of the text, or up to a `}`. Filters cannot be nested.
pub(super) fn steps(text: &str, is_in_filter: bool) -> Option<Vec<PathStep>> {
    let mut steps = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        rest = match first {
            '}' => break,
            ' ' | '@' | '$' => after,
            '.' => match after.strip_prefix('.') {
                Some(_) if matches!(steps.last(), Some(PathStep::Descendants)) => return None,
                Some(after) => {
                    steps.push(PathStep::Descendants);
                    if after.starts_with(is_in_word) { field(after, &mut steps) } else { after }
                }
                None => field(after, &mut steps),
            },
            '[' => match after.strip_prefix("?(") {
                Some(_) if is_in_filter => return None,
                Some(after) => filter(after, &mut steps)?,
                None => {
                    let (inside, after) = after.split_once(']')?;
                    steps.push(bracket(inside)?);
                    after
                }
            },
            '"' | '\'' => quoted(after, first, &mut steps)?,
            '+' | '-' | '0'..='9' => number(rest, &mut steps)?,
            _ if is_in_word(first) => {
                let (word, after) = rest.split_at(rest.find(TERMINATORS).unwrap_or(rest.len()));
                let flag = word.parse::<bool>();
                steps.push(flag.map_or(PathStep::Unknown, |flag| PathStep::Literal(flag.into())));
                after
            }
            _ => return None,
        };
    }
    Some(steps)
}

fn is_in_word(character: char) -> bool {
    character == '_' || character.is_alphanumeric()
}

/// The offset of the first character for which `ends` is true and that no backslash escapes.
fn unescaped_end(text: &str, ends: impl Fn(char) -> bool) -> Option<usize> {
    let mut is_escaped = false;
    text.find(|character: char| {
        let is_end = !is_escaped && ends(character);
        is_escaped = !is_escaped && character == '\\';
        is_end
    })
}

/// Reads a field name or `*`, and returns the rest.
fn field<'t>(text: &'t str, steps: &mut Vec<PathStep>) -> &'t str {
    let end = unescaped_end(text, |character| TERMINATORS.contains(&character));
    let (name, rest) = text.split_at(end.unwrap_or(text.len()));
    steps.push(if name == "*" {
        PathStep::Wildcard
    } else {
        PathStep::Field(name.replace('\\', ""))
    });
    rest
}

/// The offset of a string's closing quote, in the text after its opening quote. client-go skips
/// every quote that follows a backslash, even if that backslash is itself escaped.
fn closing_quote(text: &str, quote: char) -> Option<usize> {
    text.match_indices(quote).map(|(at, _)| at).find(|at| !text[..*at].ends_with('\\'))
}

/// Reads a string after its opening quote, and returns the rest.
fn quoted<'t>(text: &'t str, quote: char, steps: &mut Vec<PathStep>) -> Option<&'t str> {
    let (mut inside, rest) = text.split_at(closing_quote(text, quote)?);
    let mut bytes = Vec::new();
    while let Some(at) = inside.find(['\\', quote]) {
        bytes.extend_from_slice(&inside.as_bytes()[..at]);
        inside = escape(inside[at..].strip_prefix('\\')?, quote, &mut bytes)?;
    }
    bytes.extend_from_slice(inside.as_bytes());

    steps.push(PathStep::Literal(String::from_utf8_lossy(&bytes).into()));
    rest.get(1..)
}

/// Reads an escape of a Go string after its backslash, and returns the rest.
fn escape<'t>(text: &'t str, quote: char, bytes: &mut Vec<u8>) -> Option<&'t str> {
    let (letter, after) = text.split_at_checked(1)?;
    let (code, rest) = match letter {
        "a" => (0x07, after),
        "b" => (0x08, after),
        "t" => (0x09, after),
        "n" => (0x0a, after),
        "v" => (0x0b, after),
        "f" => (0x0c, after),
        "r" => (0x0d, after),
        "x" => digits(after, 2, 16)?,
        "u" => digits(after, 4, 16)?,
        "U" => digits(after, 8, 16)?,
        "\\" => ('\\'.into(), after),
        _ if letter.starts_with(quote) => (quote.into(), after),
        _ => digits(text, 3, 8)?,
    };

    if matches!(letter, "u" | "U") {
        bytes.extend_from_slice(char::from_u32(code)?.encode_utf8(&mut [0; 4]).as_bytes());
    } else {
        bytes.push(code.try_into().ok()?);
    }
    Some(rest)
}

/// Reads a number of exactly `count` digits, and returns it with the rest.
fn digits(text: &str, count: usize, radix: u32) -> Option<(u32, &str)> {
    let (digits, rest) = text.split_at_checked(count)?;
    let number =
        digits.chars().try_fold(0, |sum, digit| Some(sum * radix + digit.to_digit(radix)?));
    Some((number?, rest))
}

fn number<'t>(text: &'t str, steps: &mut Vec<PathStep>) -> Option<&'t str> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let rest = unsigned.trim_start_matches(|next: char| next == '.' || next.is_ascii_digit());
    let number = &text[..text.len() - rest.len()];
    let float = || number.parse::<f64>().map(Value::from);
    steps
        .push(PathStep::Literal(number.parse::<i64>().map(Value::from).or_else(|_| float()).ok()?));
    Some(rest)
}

/// Parses the text between `[` and `]`: a union, a quoted name, an index or a slice.
fn bracket(text: &str) -> Option<PathStep> {
    if text.contains(',') {
        let parts = text.split(',').map(|part| bracket(part.trim_matches(' ')));
        return parts.collect::<Option<_>>().map(PathStep::Union);
    }
    if let Some(name) = text.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')) {
        return steps(&format!(".{name}"), true)
            .filter(|_| !name.contains('\''))
            .map(PathStep::Path);
    }

    let bound = |bound: &str| match bound {
        "" => Some(None),
        _ if bound.starts_with('+') => None,
        _ => bound.parse::<i64>().ok().map(Some),
    };
    let text = if text == "*" { ":" } else { text };
    match *text.split(':').map(bound).collect::<Option<Vec<_>>>()? {
        [index] => Some(PathStep::Index(index.unwrap_or(0))),
        [from, to] => Some(PathStep::Slice(from, to, 1)),
        [from, to, by] => Some(PathStep::Slice(from, to, by.unwrap_or(1))),
        _ => None,
    }
}

/// The offset of the parenthesis that closes a filter, in the text after its `[?(`.
#[must_use]
pub fn filter_end(text: &str) -> Option<usize> {
    let mut end = text.find([')', '"', '\''])?;
    let first = text[end..].chars().next()?;
    if first != ')' {
        // A parenthesis is skipped only inside the filter's first quoted string.
        end += 1 + closing_quote(&text[end + 1..], first)?;
        end += text[end..].find(')')?;
    }
    Some(end)
}

/// Reads a filter after its `[?(`, and returns the rest.
fn filter<'t>(text: &'t str, found: &mut Vec<PathStep>) -> Option<&'t str> {
    let end = filter_end(text)?;
    let (condition, rest) = text.split_at(end);
    let (left, compared) = condition.split_at(condition.find(OPERATORS).unwrap_or(end));
    let right = compared.trim_start_matches(OPERATORS);
    let comparison = match &compared[..compared.len() - right.len()] {
        "" => None,
        _ if left.is_empty() || right.is_empty() => return None,
        "==" => Some(Comparison::Equal),
        "!=" => Some(Comparison::NotEqual),
        "<" => Some(Comparison::Less),
        "<=" => Some(Comparison::LessOrEqual),
        ">" => Some(Comparison::Greater),
        ">=" => Some(Comparison::GreaterOrEqual),
        _ => Some(Comparison::Unknown),
    };

    found.push(PathStep::Filter(steps(left, true)?, comparison.zip(Some(steps(right, true)?))));
    rest.strip_prefix(")]")
}
