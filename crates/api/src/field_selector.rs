//! Parses field selectors. Authorization and list requests share this parser, because they must
//! interpret a selector in the same way.

pub(crate) mod matching;

pub use matching::FieldSelector;

/// A requirement such as `spec.nodeName=a`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Term {
    /// The field's path.
    pub field: String,
    /// True for the operators `=` and `==`, false for `!=`.
    pub equal: bool,
    /// The value, unescaped.
    pub value: String,
}

/// Parses a selector into its terms, sorted as kube-apiserver sorts them.
///
/// # Errors
///
/// kube-apiserver's message for an invalid selector.
pub fn parse(selector: &str) -> Result<Vec<Term>, String> {
    let mut parts = split_terms(selector);
    parts.sort_unstable();
    let term = |part| {
        let (field, equal, value) = split_term(part)
            .ok_or_else(|| format!("invalid selector: '{selector}'; can't understand '{part}'"))?;
        Ok(Term { field: field.to_owned(), equal, value: unescape(value)? })
    };
    parts.into_iter().filter(|part| !part.is_empty()).map(term).collect()
}

/// Splits at unescaped commas.
fn split_terms(selector: &str) -> Vec<&str> {
    let mut terms = Vec::new();
    let mut start = 0;
    let mut escaped = false;
    for (at, character) in selector.char_indices() {
        if character == ',' && !escaped {
            terms.push(&selector[start..at]);
            start = at + 1;
        }
        escaped = character == '\\' && !escaped;
    }
    terms.push(&selector[start..]);
    terms
}

/// Splits a term at its first operator into `(field, is_equality, value)`.
fn split_term(term: &str) -> Option<(&str, bool, &str)> {
    term.char_indices().find_map(|(at, _)| {
        let rest = &term[at..];
        [("!=", false), ("==", true), ("=", true)].into_iter().find_map(|(operator, equal)| {
            rest.strip_prefix(operator).map(|value| (&term[..at], equal, value))
        })
    })
}

/// Unescapes `\\`, `\,` and `\=`.
fn unescape(value: &str) -> Result<String, String> {
    let mut text = String::with_capacity(value.len());
    let mut characters = value.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => match characters.next() {
                Some(escaped @ ('\\' | ',' | '=')) => text.push(escaped),
                Some(other) => {
                    return Err(format!(
                        "invalid field selector: invalid escape sequence: \\{other}"
                    ));
                }
                None => {
                    return Err("invalid field selector: invalid escape sequence: \\".to_owned());
                }
            },
            ',' | '=' => {
                let code = u32::from(character);
                return Err(format!(
                    "invalid field selector: unescaped character in value: {code}"
                ));
            }
            other => text.push(other),
        }
    }
    Ok(text)
}
