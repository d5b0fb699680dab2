//! The program's output when it exits without serving.

use api::quote::go_quote;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// How the program ends without serving.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exit {
    /// Text for standard output, with exit code 0.
    Success(String),
    /// Errors for standard error, with a nonzero exit code.
    Failure(String),
}

impl Exit {
    /// A failure with one `Error:` line for each error.
    pub fn failure(errors: impl IntoIterator<Item = String>) -> Self {
        Self::Failure(errors.into_iter().map(|error| format!("Error: {error}\n")).collect())
    }

    /// Converts a clap error or help request.
    pub fn from_parser(error: &clap::Error) -> Self {
        match error.kind() {
            ErrorKind::DisplayHelp => Self::Success(without_trailing_blanks(&error.to_string())),
            _ => Self::failure([describe(error)]),
        }
    }
}

/// Formats a clap error as kube-apiserver would, with any suggestion on a second line.
pub fn describe(error: &clap::Error) -> String {
    let argument = argument(error);
    let has_value =
        context(error, ContextKind::InvalidValue).is_some_and(|value| !value.is_empty());
    let message = match error.kind() {
        ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand => unknown(argument),
        ErrorKind::InvalidValue if !has_value => format!("flag needs an argument: {argument}"),
        ErrorKind::MissingRequiredArgument => {
            let missing = error.get(ContextKind::InvalidArg).map(ToString::to_string);
            format!("missing required arguments: {}", missing.unwrap_or_default())
        }
        _ => {
            let text = error.to_string();
            text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
        }
    };
    let suggested =
        [ContextKind::SuggestedArg, ContextKind::SuggestedSubcommand, ContextKind::SuggestedValue];
    match (
        suggested.into_iter().find_map(|kind| context(error, kind)),
        error.get(ContextKind::ValidValue),
    ) {
        (Some(meant), _) => format!("{message}\nDid you mean {}?", go_quote(meant)),
        (None, Some(valid)) if has_value => format!("{message}\nPossible values: {valid}"),
        _ => message,
    }
}

/// Returns one detail of a clap error. If there are several suggestions, returns the last one,
/// which is the closest match.
fn context(error: &clap::Error, kind: ContextKind) -> Option<&str> {
    match error.get(kind)? {
        ContextValue::String(text) => Some(text),
        ContextValue::Strings(texts) => texts.last().map(String::as_str),
        _ => None,
    }
}

/// Removes the padding that clap adds after flags without a description.
fn without_trailing_blanks(text: &str) -> String {
    text.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// Returns the argument that caused the error, without its value.
fn argument(error: &clap::Error) -> &str {
    let kinds = [ContextKind::InvalidArg, ContextKind::InvalidSubcommand];
    let text = kinds.into_iter().find_map(|kind| context(error, kind)).unwrap_or_default();
    text.split(' ').next().unwrap_or_default()
}

fn unknown(argument: &str) -> String {
    match argument.strip_prefix('-') {
        Some(rest) if rest.starts_with('-') => {
            let name = argument.split('=').next().unwrap_or_default();
            format!("unknown flag: {name}")
        }
        Some(rest) if !rest.is_empty() => {
            let letter = rest.chars().take(1).collect::<String>();
            format!("unknown shorthand flag: '{letter}' in -{rest}")
        }
        _ => format!("\"apiserver\" does not take any arguments, got [{}]", go_quote(argument)),
    }
}
