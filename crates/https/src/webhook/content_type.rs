//! The syntax of a `Content-Type`, as Go's clients require it.

use std::collections::BTreeMap;

/// A malformed `Content-Type`, with Go's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Malformed {
    #[error("mime: no media type")]
    NoType,
    #[error("mime: expected slash after first token")]
    NoSlash,
    #[error("mime: expected token after slash")]
    NoSubtype,
    #[error("mime: unexpected content after media subtype")]
    AfterSubtype,
    #[error("mime: invalid media parameter")]
    Parameter,
    #[error("mime: duplicate parameter name")]
    Duplicate,
}

/// Accepts any well-formed type, even one without a subtype.
pub(super) fn check(text: &str) -> Result<(), Malformed> {
    let (media_type, mut parameters) = text.split_at(text.find(';').unwrap_or(text.len()));
    let (_, rest) = token(media_type.trim()).ok_or(Malformed::NoType)?;
    if !rest.is_empty() {
        let subtype = rest.strip_prefix('/').ok_or(Malformed::NoSlash)?;
        if !token(subtype).ok_or(Malformed::NoSubtype)?.1.is_empty() {
            return Err(Malformed::AfterSubtype);
        }
    }
    let mut seen = BTreeMap::new();
    while !matches!(parameters.trim(), "" | ";") {
        let (name, value, rest) = parameter(parameters).ok_or(Malformed::Parameter)?;
        if seen.insert(name.to_ascii_lowercase(), value).is_some_and(|former| former != value) {
            return Err(Malformed::Duplicate);
        }
        parameters = rest;
    }
    Ok(())
}

/// The leading token, and the text after it.
fn token(text: &str) -> Option<(&str, &str)> {
    let ends = |it: char| !it.is_ascii_graphic() || "()<>@,;:\\\"/[]?=".contains(it);
    let end = text.find(ends).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}

/// The name and value of the leading parameter, and the text after it.
fn parameter(text: &str) -> Option<(&str, &str, &str)> {
    let (name, rest) = token(text.trim_start().strip_prefix(';')?.trim_start())?;
    let rest = rest.trim_start().strip_prefix('=')?.trim_start();
    let (value, rest) = token(rest).or_else(|| quoted(rest))?;
    Some((name, value, rest))
}

/// The content of the leading quoted string, and the text after it.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    text.strip_prefix('"')?.split_once(|it: char| {
        let ends = it == '"' && !is_escaped;
        is_escaped = it == '\\' && !is_escaped;
        ends
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_well_formed_content_type_is_accepted() {
        for text in ["json", "a/b;", "A/b+c ; d = e", r#"a/b; c="\";"; d="""#, "a/b;c=d;c=d"] {
            assert_eq!(check(text), Ok(()), "{text}");
        }
        for (text, error) in [
            ("/b", Malformed::NoType),
            ("a b", Malformed::NoSlash),
            ("a/", Malformed::NoSubtype),
            ("a/b, c/d", Malformed::AfterSubtype),
            ("a/b; utf-8", Malformed::Parameter),
            ("a/b; c=\"d", Malformed::Parameter),
            ("a/b; c=d; C=e", Malformed::Duplicate),
        ] {
            assert_eq!(check(text), Err(error), "{text}");
        }
    }
}
