//! Writes a string as a YAML scalar: plain if it reads back unchanged, otherwise quoted or as a
//! literal block.

use std::fmt::Write as _;

use super::resolve;

/// The column after which the next space becomes a line break.
const WIDTH: usize = 80;

/// kube-apiserver escapes every character of a string that begins with this.
const BYTE_ORDER_MARK: char = '\u{feff}';

/// Where a scalar starts in the output, and how its lines are wrapped.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    /// The column at which the scalar starts.
    pub(super) column: usize,
    /// The indentation of continuation lines.
    pub(super) indent: usize,
    /// The column after which the next space becomes a line break.
    width: usize,
}

impl Position {
    /// A position at which long lines are wrapped.
    pub(super) fn new(column: usize, indent: usize) -> Self {
        // Indent even a top-level string, so that no continuation line can start with `---`.
        Self { column, indent: indent.max(2), width: WIDTH }
    }

    /// The position of a simple key (one without `?`), which is never wrapped.
    pub(super) fn of_key(column: usize) -> Self {
        Self { column, indent: column, width: usize::MAX }
    }
}

/// Writes `text` as a scalar.
pub(super) fn write(out: &mut String, text: &str, position: Position) {
    if text.contains('\n') && fits_a_block(text) {
        literal(out, text, position.indent);
    } else if !resolves_to_text(text) || has_special_characters(text) || text.contains('\n') {
        double_quoted(out, text, position);
    } else if may_be_plain(text) {
        plain(out, text, position);
    } else {
        single_quoted(out, text, position);
    }
}

/// Whether the unquoted text would be read as text, and not as a number, boolean, time or null.
fn resolves_to_text(text: &str) -> bool {
    // kube-apiserver does not quote `<<`, but unquoted it would be read back as a merge key.
    resolve::is_text(text) && text != "<<" && !is_time(text) && !is_base_sixty(text)
}

/// Whether the text is `2006-01-02`, optionally followed by a time.
pub(super) fn is_time(text: &str) -> bool {
    let bytes = text.as_bytes();
    let digits = |range: std::ops::Range<usize>| {
        bytes.get(range).is_some_and(|part| part.iter().all(u8::is_ascii_digit))
    };
    let date = digits(0..4) && bytes.get(4) == Some(&b'-');
    date && (text.parse::<jiff::civil::Date>().is_ok()
        || text.parse::<jiff::Timestamp>().is_ok()
        || text.parse::<jiff::civil::DateTime>().is_ok())
}

/// Whether the text is like `1:20`, which older parsers read as a base-60 number.
fn is_base_sixty(text: &str) -> bool {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let mut parts = unsigned.split(':');
    let first = parts.next().unwrap_or_default();
    let starts = !first.is_empty()
        && first.starts_with(|c: char| c.is_ascii_digit())
        && first.chars().all(|c| c.is_ascii_digit() || c == '_');
    let mut rest = parts.peekable();
    starts
        && rest.peek().is_some()
        && rest.all(|part| {
            let whole = part.split('.').next().unwrap_or_default();
            (1..=2).contains(&whole.len()) && whole.chars().all(|c| c.is_ascii_digit())
        })
}

/// Whether kube-apiserver's YAML writer counts a character as printable. None above U+FFFF is, so
/// emoji are escaped.
fn is_printable(character: char) -> bool {
    matches!(character, '\n' | ' '..='~' | '\u{a0}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}')
        && character != BYTE_ORDER_MARK
}

fn has_special_characters(text: &str) -> bool {
    !text.chars().all(is_printable) || text.contains(['\u{85}', '\u{2028}', '\u{2029}'])
}

/// Whether the text is free of YAML syntax.
fn may_be_plain(text: &str) -> bool {
    let starts_badly = text.starts_with([
        '#', ',', '[', ']', '{', '}', '&', '*', '!', '|', '>', '\'', '"', '%', '@', '`', ' ',
    ]) || text.starts_with("---")
        || text.starts_with("...");
    let before_space = |index: usize| text[index + 1..].chars().next().is_none_or(|c| c == ' ');
    let marks_key = text.char_indices().any(|(at, c)| c == ':' && before_space(at));
    let marks_item = text.starts_with(['-', '?']) && before_space(0);
    !(starts_badly || marks_key || marks_item || text.contains(" #") || text.ends_with(' '))
}

/// A literal block must not have spaces before a line break, nor anything unprintable.
fn fits_a_block(text: &str) -> bool {
    !has_special_characters(text) && !text.contains(" \n") && !text.ends_with(' ')
}

fn plain(out: &mut String, text: &str, position: Position) {
    wrapped(out, text, position, |out, character| out.push(character));
}

fn single_quoted(out: &mut String, text: &str, position: Position) {
    out.push('\'');
    let position = Position { column: position.column + 1, ..position };
    wrapped(out, text, position, |out, character| {
        if character == '\'' {
            out.push('\'');
        }
        out.push(character);
    });
    out.push('\'');
}

/// Writes words, wrapping at single spaces past the width.
fn wrapped(
    out: &mut String,
    text: &str,
    position: Position,
    mut push: impl FnMut(&mut String, char),
) {
    let Position { mut column, indent, width } = position;
    let characters: Vec<char> = text.chars().collect();
    for (at, &character) in characters.iter().enumerate() {
        let inside = at > 0 && at + 1 < characters.len();
        let alone = inside && characters[at - 1] != ' ' && characters[at + 1] != ' ';
        if character == ' ' && alone && column > width {
            out.push('\n');
            out.extend(std::iter::repeat_n(' ', indent));
            column = indent;
        } else {
            let before = out.len();
            push(out, character);
            column += out[before..].chars().count();
        }
    }
}

fn double_quoted(out: &mut String, text: &str, position: Position) {
    let Position { mut column, indent, width } = position;
    let by_code = text.starts_with(BYTE_ORDER_MARK);
    out.push('"');
    column += 1;

    let characters: Vec<char> = text.chars().collect();
    for (at, &character) in characters.iter().enumerate() {
        let before = out.len();
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\0' => out.push_str("\\0"),
            '\u{7}' => out.push_str("\\a"),
            '\u{8}' => out.push_str("\\b"),
            '\u{b}' => out.push_str("\\v"),
            '\u{c}' => out.push_str("\\f"),
            '\u{1b}' => out.push_str("\\e"),
            '\u{85}' => out.push_str("\\N"),
            '\u{2028}' => out.push_str("\\L"),
            '\u{2029}' => out.push_str("\\P"),
            ' ' if !by_code && column > width && may_break_at(&characters, at) => {
                out.push('\n');
                out.extend(std::iter::repeat_n(' ', indent));
                column = indent;
                if characters[at + 1] == ' ' {
                    out.push('\\');
                    column += 1;
                }
                continue;
            }
            printable if is_printable(printable) && !by_code => out.push(printable),
            other => push_hex_escape(out, other),
        }
        column += out[before..].chars().count();
    }

    out.push('"');
}

/// Whether the space at `at` can become a line break. It cannot after another space, because YAML
/// strips spaces at the end of a line.
fn may_break_at(characters: &[char], at: usize) -> bool {
    at > 0 && at + 1 < characters.len() && characters[at - 1] != ' '
}

fn push_hex_escape(out: &mut String, character: char) {
    let code = u32::from(character);
    // Writing into a String cannot fail.
    let _written = match code {
        0..=0xff => write!(out, "\\x{code:02X}"),
        0x100..=0xffff => write!(out, "\\u{code:04X}"),
        _ => write!(out, "\\U{code:08X}"),
    };
}

fn literal(out: &mut String, text: &str, indent: usize) {
    out.push('|');
    if text.starts_with([' ', '\n']) {
        out.push('2');
    }
    if !text.ends_with('\n') {
        out.push('-');
    } else if text == "\n" || text.ends_with("\n\n") {
        out.push('+');
    }

    let body = text.strip_suffix('\n').unwrap_or(text);
    for line in body.split('\n') {
        out.push('\n');
        if !line.is_empty() {
            out.extend(std::iter::repeat_n(' ', indent));
            out.push_str(line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scalar(text: &str) -> String {
        let mut out = String::new();
        write(&mut out, text, Position::new(0, 2));
        out
    }

    #[test]
    fn strings_that_resolve_to_other_types_are_quoted() {
        for text in ["true", "yes", "12", "1.5", "0x1f", "null", "", "2026-11-30T00:00:00Z", "1:20"]
        {
            assert_eq!(scalar(text), format!("\"{text}\""), "{text}");
        }
    }

    #[test]
    fn strings_are_quoted_exactly_where_the_reader_would_take_a_number() {
        for text in ["0O2", "0X1F", "0B1", "0b-1", "+0X1", ".5_0"] {
            assert_eq!(scalar(text), format!("\"{text}\""));
        }
        for text in ["123e4567", "_1", "._5", "0x+1", "-0xFFFFFFFFFFFFFFFF", "="] {
            assert_eq!(scalar(text), text);
        }
    }

    #[test]
    fn strings_with_yaml_syntax_are_single_quoted() {
        assert_eq!(scalar("a: b"), "'a: b'");
        assert_eq!(scalar("*"), "'*'");
        assert_eq!(scalar("- x"), "'- x'");
        assert_eq!(scalar("'x"), "'''x'");
    }

    #[test]
    fn everything_else_is_plain() {
        for text in ["a", "a:b", "flowcontrol.apiserver.k8s.io/v1", "-x", "it's", "1.2.3", "<none>"]
        {
            assert_eq!(scalar(text), text);
        }
    }

    #[test]
    fn characters_above_u_ffff_are_escaped() {
        assert_eq!(scalar("😀 a\n"), r#""\U0001F600 a\n""#);
    }

    #[test]
    fn leading_byte_order_mark_escapes_the_whole_string() {
        assert_eq!(scalar("\u{feff}a é\t"), r#""\uFEFF\x61\x20\xE9\t""#);
        assert_eq!(scalar("a\u{feff}b"), r#""a\uFEFFb""#);
    }

    #[test]
    fn long_lines_wrap_at_the_first_space_past_the_width() {
        let text = format!("{} b", "a".repeat(81));
        assert_eq!(scalar(&text), format!("{}\n  b", "a".repeat(81)));
    }

    #[test]
    fn quoted_lines_never_end_in_a_space() {
        for (count, rest, written) in [
            (72, "  b", "  b"),
            (73, "   b", "\n    \\  b"),
            (73, " b c", "\n    b c"),
            (71, "   b c", "   b\n    c"),
            (72, "  b c  d", "  b\n    c  d"),
        ] {
            let word = "a".repeat(count);
            let mut out = String::new();
            write(&mut out, &format!("\t{word}{rest}"), Position::new(5, 4));
            assert_eq!(out, format!("\"\\t{word}{written}\""));
        }
    }

    #[test]
    fn lines_are_written_as_a_block() {
        assert_eq!(scalar("a\nb\n"), "|\n  a\n  b");
        assert_eq!(scalar("a\nb"), "|-\n  a\n  b");
    }
}
