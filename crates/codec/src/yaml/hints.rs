//! Names the invisible character that probably caused a syntax error in a user's file.
//!
//! API responses get no hints, because their messages must match kube-apiserver's.

use super::errors::{Error, Problem};
use super::{Document, decode, node, read};

/// Like [`read`], with a hint in the error.
pub fn parse_yaml_file(bytes: &[u8]) -> Result<Document, String> {
    read(bytes).map_err(|message| {
        let text = decode(bytes).unwrap_or_default();
        let hint = node::parse(&text).err().and_then(|error| hint(&error, &text, 1));
        message + &hint.unwrap_or_default()
    })
}

/// Formats an error with its hint. `text` is what was parsed, and starts at `first_line` of its
/// file. The message quotes none of it, because a file that cannot be parsed may hold a Secret
/// anywhere, and a password that begins with `*` or `{` is YAML syntax.
pub fn describe_yaml_error(error: &Error, text: &str, first_line: usize) -> String {
    error.problem.without_quotes() + &hint(error, text, first_line).unwrap_or_default()
}

fn hint(error: &Error, text: &str, first_line: usize) -> Option<String> {
    if !matches!(error.problem, Problem::Scanner(_) | Problem::Parser(_)) {
        return None;
    }

    let lines: Vec<_> = text.lines().take(error.line + 1).enumerate().collect();
    let has_content =
        |line: &str| !matches!(line.trim_start_matches(' ').as_bytes(), [] | [b'#', ..]);

    // The parser often stops only at the line after the mistake.
    let mut suspects = lines.into_iter().rev().filter(|(_, line)| has_content(line)).take(2);
    suspects.find_map(|(index, line)| {
        let name = find_space_lookalike(line)?;
        Some(format!(" (line {} has {name} in place of a space)", first_line + index))
    })
}

/// Names a character that looks like a space, in the indentation or after a key.
fn find_space_lookalike(line: &str) -> Option<String> {
    let first = line.trim_start_matches([' ', '-']).chars().next()?;
    if first == '\t' {
        return Some("a tab".to_owned());
    }

    let after_key = line.split_once(':').and_then(|(_, value)| value.chars().next());
    let mut candidates = [first].into_iter().chain(after_key);
    Some(match candidates.find(|it| it.is_whitespace() && !it.is_ascii())? {
        '\u{a0}' => "a non-breaking space, U+00A0,".to_owned(),
        other => format!("the character U+{:04X}", u32::from(other)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_in_a_file_names_the_invisible_character() {
        for (text, hint) in [
            ("a:\n\t- b", "line 2 has a tab"),
            ("a:\r\n  b: 1\r\n\tc: 2\r\n", "line 3 has a tab"),
            ("a: 1\nb:\u{a0}2\n\n# note\nc: 3\n", "line 2 has a non-breaking space, U+00A0,"),
            ("a:\n\u{a0}\u{a0}b: 1\n  c: 2\n", "line 2 has a non-breaking space, U+00A0,"),
            ("a:\u{3000}1\nb: 2\n", "line 1 has the character U+3000"),
        ] {
            let plain = read(text.as_bytes()).unwrap_err();
            let expected = format!("{plain} ({hint} in place of a space)");
            assert_eq!(parse_yaml_file(text.as_bytes()).unwrap_err(), expected);
        }
    }

    #[test]
    fn characters_in_values_and_comments_get_no_hint() {
        for text in ["a: 1\u{a0}kB\nb: @", "a:\tb\nc: @", "# a:\u{a0}\nb: @"] {
            let plain = read(text.as_bytes()).unwrap_err();
            assert_eq!(parse_yaml_file(text.as_bytes()).unwrap_err(), plain);
        }
    }
}
