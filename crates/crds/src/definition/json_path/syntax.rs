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

/// Reads a string after its opening quote, and returns the rest.
fn quoted<'t>(text: &'t str, quote: char, steps: &mut Vec<PathStep>) -> Option<&'t str> {
    let (inside, rest) = text.split_at(unescaped_end(text, |character| character == quote)?);
    let mut value = String::new();
    let mut characters = inside.chars();
    while let Some(character) = characters.next() {
        value.push(match character {
            '\\' => match characters.next()? {
                'n' => '\n',
                't' => '\t',
                escaped => escaped,
            },
            plain => plain,
        });
    }
    steps.push(PathStep::Literal(value.into()));
    rest.get(1..)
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
        end += 1 + unescaped_end(&text[end + 1..], |character| character == first)?;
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
