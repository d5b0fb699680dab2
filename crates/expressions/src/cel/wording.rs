//! Rewrites syntax errors to match kube-apiserver's. Its parser comes from the same grammar, but
//! after a complete operand it lists only the token that continues the rule, not every operator.

use ::cel::ParseError;

/// A syntax error.
#[derive(Debug)]
pub(super) struct SyntaxProblem {
    pub(super) line: usize,
    pub(super) column: usize,
    /// Whether the error comes from building the syntax tree. At the same position, such an error
    /// sorts after a syntax error.
    is_of_tree: bool,
    pub(super) text: String,
}

const SYNTAX: &str = "Syntax error: ";
/// Errors that only our parser reports, which are dropped.
const DROPPED_ERRORS: [&str; 2] = ["Incomplete `", "No `"];
/// kube-apiserver reports these at the sign of the number.
const INVALID_INT: &str = "invalid int literal";
const INVALID_DOUBLE: &str = "invalid double literal";
/// The error for a field selection without a name.
const NAMELESS: &str = "unsupported ident kind";
/// Keywords that are literals, and so cannot be field names.
const LITERALS: [&str; 3] = ["true", "false", "null"];
/// The macros that have their own message for an argument that is not an identifier.
const MACROS_WITH_OWN_MESSAGE: [&str; 2] = [".map", ".filter"];

/// The errors with kube-apiserver's messages, in its order.
pub(super) fn reworded(text: &str, errors: &[ParseError]) -> Vec<SyntaxProblem> {
    // This copy serves to find the open bracket at each error. Text that the lexer skipped, and
    // brackets that were reported as unclosed, become spaces so that they do not count.
    let mut read = text.to_owned();
    let mut problems = Vec::new();
    let is_kept =
        |error: &&ParseError| !DROPPED_ERRORS.iter().any(|untold| error.msg.starts_with(untold));
    for error in errors.iter().filter(is_kept) {
        let [line, column] = [error.pos.0, error.pos.1]
            .map(|position| usize::try_from(position).unwrap_or(1).max(1));
        let offset = offset(text, line, column);
        if let Some(skipped) = error.msg.strip_prefix("Syntax error: token recognition error at: '")
        {
            blank(&mut read, offset, skipped.strip_suffix('\'').unwrap_or(skipped));
        }

        let before = read.get(..offset).unwrap_or_default();
        let column = match error.msg.as_str() {
            NAMELESS => column + nameless_width(text.get(offset..).unwrap_or_default()),
            INVALID_INT | INVALID_DOUBLE if before.ends_with('-') => column - 1,
            _ => column,
        };
        problems.push(SyntaxProblem {
            line,
            column,
            is_of_tree: !error.msg.starts_with(SYNTAX),
            text: upstream_message(before, &error.msg).unwrap_or_else(|| error.msg.clone()),
        });

        if error.msg.starts_with("Syntax error: missing ")
            && let Some((open, _)) = innermost_open_bracket(before)
        {
            read.replace_range(open..=open, " ");
        }
    }

    problems.sort_by_key(|problem| (problem.line, problem.column, problem.is_of_tree));
    problems
}

/// Replaces a part of the text with spaces.
fn blank(text: &mut String, start: usize, part: &str) {
    let range = start..start + part.len();
    if text.get(range.clone()) == Some(part) {
        text.replace_range(range, &" ".repeat(part.len()));
    }
}

/// kube-apiserver's message for an error, if it differs. `before` is the source up to the error.
fn upstream_message(before: &str, problem: &str) -> Option<String> {
    expected_next(before, problem)
        .or_else(|| literal_as_field(problem))
        .or_else(|| identifier_needed(before, problem))
        .or_else(|| unreadable(problem))
}

/// Rewrites an error after a complete operand, so that it expects only the token that continues
/// the grammar rule.
fn expected_next(before: &str, problem: &str) -> Option<String> {
    let (what, expected) = problem.split_once(" expecting {")?;
    if !what.starts_with("Syntax error: mismatched input ") || !expected.contains("'=='") {
        return None;
    }
    let next = match innermost_open_bracket(before) {
        _ if expected.contains("':'") => "':'",
        Some((_, '(')) => "')'",
        Some((_, '[')) => "']'",
        Some((_, '{')) => "'}'",
        _ => "<EOF>",
    };
    Some(format!("{what} expecting {next}"))
}

fn identifier_needed(before: &str, problem: &str) -> Option<String> {
    let (open, _) = innermost_open_bracket(before)?;
    let called = before.get(..open)?.trim_end();
    let is_needed = problem == "argument must be a simple name"
        && MACROS_WITH_OWN_MESSAGE.iter().any(|name| called.ends_with(name));
    is_needed.then(|| "argument is not an identifier".to_owned())
}

/// The byte offset of a line and column.
fn offset(text: &str, line: usize, column: usize) -> usize {
    let before: usize = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
    let rest = text.get(before..).unwrap_or_default();
    before + rest.char_indices().nth(column - 1).map_or(rest.len(), |(at, _)| at)
}

/// The distance from the selection operator to where the missing name would be.
fn nameless_width(after: &str) -> usize {
    let rest = after.trim_start_matches(['.', '?']).trim_start();
    after.chars().count() - rest.chars().count()
}

/// The offset and the character of the innermost open bracket.
fn innermost_open_bracket(text: &str) -> Option<(usize, char)> {
    let mut open = Vec::new();
    let mut quote = None;
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match (quote, character) {
            (Some(_), '\\') => {
                characters.next();
            }
            (Some(began), _) if began == character => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(character),
            (None, '(' | '[' | '{') => open.push((at, character)),
            (None, ')' | ']' | '}') => {
                open.pop();
            }
            _ => {}
        }
    }
    open.pop()
}

fn literal_as_field(problem: &str) -> Option<String> {
    let input = problem.strip_prefix("Syntax error: no viable alternative at input '.")?;
    let word = input.strip_suffix('\'').filter(|word| LITERALS.contains(word))?;
    Some(format!("Syntax error: mismatched input '{word}' expecting IDENTIFIER"))
}

/// kube-apiserver's message for an invalid string literal.
fn unreadable(problem: &str) -> Option<String> {
    let (_, why) = problem.split_once(" literal: ")?;
    let words = match why {
        why if why.starts_with("InvalidUnicode") => "invalid unicode code point",
        why if why.starts_with("InvalidEscape") => "unable to unescape string",
        _ => return None,
    };
    Some(words.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_in_string_literals_are_ignored() {
        assert_eq!(innermost_open_bracket("f([1, '(\\'('], f("), Some((16, '(')));
        assert_eq!(innermost_open_bracket("{'a': [1]"), Some((0, '{')));
        assert_eq!(innermost_open_bracket("(1)"), None);
    }
}
