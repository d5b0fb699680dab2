//! Status validation of ValidatingAdmissionPolicies.

use api::json::Fields;
use crds::definition::filter_end;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::{Errors, conditions};

/// The characters that end a field name or an identifier in a JSONPath.
const WORD_ENDS: [char; 12] = [' ', '\t', '\r', '\n', '.', ',', '[', ']', '$', '@', '{', '}'];

/// Validates a policy's status update. An empty `fieldRef` is left to a validation tag.
pub(super) fn validate(errors: &mut Errors, policy: &Value, old: &Value) {
    let warnings = policy.member("status").member("typeChecking").items("expressionWarnings");
    let path = Path::new("status").child("typeChecking").child("expressionWarnings");
    for (index, warning) in warnings.iter().enumerate() {
        let text = warning.text("fieldRef").trim();
        let path = path.index(index).child("fieldRef");
        if text.is_empty() && !warning.is_blank("fieldRef") {
            errors.push(Error::required(&path, ""));
        } else if let Err(why) = check_json_path(text) {
            errors.push(Error::invalid(&path, text, format!("invalid JSONPath: {why}")));
        }
    }
    conditions::validate_status(errors, policy, old);
}

/// Checks the syntax of a JSONPath. The contents of quoted strings are not checked.
fn check_json_path(mut text: &str) -> Result<(), String> {
    while let Some(first) = text.chars().next() {
        let rest = &text[first.len_utf8()..];
        text = match first {
            '\r' | '\n' => return Err("unclosed action".to_owned()),
            '}' => "",
            ' ' | '@' | '$' => rest,
            '"' | '\'' => rest.split_once(first).ok_or("unterminated quoted string")?.1,
            '[' if rest.starts_with("?(") => check_filter(&rest[2..])?,
            '[' => {
                let (indexes, rest) = rest.split_once(']').ok_or("unterminated array")?;
                if let Some(index) = indexes.split(',').find(|index| !is_index(index.trim())) {
                    return Err(format!("invalid array index {index}"));
                }
                rest
            }
            '+' | '-' | '0'..='9' => {
                let rest = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
                let number = &text[..text.len() - rest.len()];
                if number.parse::<f64>().is_err() {
                    return Err(format!("cannot parse number {number}"));
                }
                rest
            }
            '.' if rest.starts_with("...") => {
                return Err("invalid multiple recursive descent".to_owned());
            }
            // A name after the recursive descent `..` belongs to it only if the name starts with a
            // letter or digit.
            '.' if rest.starts_with('.') && !rest[1..].starts_with(char::is_alphanumeric) => {
                &rest[1..]
            }
            _ if first.is_alphanumeric() || matches!(first, '.' | '_') => {
                rest.trim_start_matches(|c| !WORD_ENDS.contains(&c))
            }
            _ => {
                let code = u32::from(first);
                return Err(format!("unrecognized character in action: U+{code:04X} '{first}'"));
            }
        };
    }
    Ok(())
}

/// Checks a filter expression. `text` starts after the `[?(`. Returns the text after the `)]`.
fn check_filter(text: &str) -> Result<&str, String> {
    const OPERATORS: [char; 4] = ['!', '<', '>', '='];
    let (condition, rest) = text.split_at(filter_end(text).ok_or("unterminated filter")?);
    let rest = rest.strip_prefix(")]").ok_or("unclosed array expect ]")?;
    let (left, compared) = condition.split_at(condition.find(OPERATORS).unwrap_or(0));
    let right = compared.trim_start_matches(OPERATORS);
    match (left, right, compared.len()) {
        ("", ..) | (_, "", 1) => check_json_path(condition)?,
        // If nothing follows a longer operator, its last character is taken as the right operand.
        (_, "", length) => check_json_path(left).and(check_json_path(&compared[length - 1..]))?,
        _ => check_json_path(left).and(check_json_path(right))?,
    }
    Ok(rest)
}

/// Whether the text is a wildcard, a quoted key, a number or a slice.
fn is_index(text: &str) -> bool {
    text == "*"
        || text.strip_prefix('\'').is_some_and(|key| key.ends_with('\''))
        || text.splitn(3, ':').all(|bound| bound.is_empty() || bound.parse::<i64>().is_ok())
}
