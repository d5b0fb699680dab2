//! The annotations with which tests steer pods.

use std::collections::BTreeMap;
use std::str::FromStr;

use validation::label_selector::LabelSelector;

pub(crate) const ANNOTATION: &str = "simulation.apiserver.test/state";
/// The annotation whose value is a pod's log.
pub const LOG_ANNOTATION: &str = "simulation.apiserver.test/log";

/// What all containers of a pod do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Ready,
    Unready,
    ImageError,
    Exit(u8),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum StateError {
    #[error("\"{0:.100}\" is not one of ready, unready, image-error and exit N")]
    Unknown(String),
    #[error("the exit code \"{0:.100}\" is not a number from 0 to 255")]
    ExitCode(String),
    #[error("the label selector is invalid: {0:.500}")]
    Selector(String),
}

impl FromStr for State {
    type Err = StateError;

    fn from_str(text: &str) -> Result<Self, StateError> {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["ready"] => Ok(Self::Ready),
            ["unready"] => Ok(Self::Unready),
            ["image-error"] => Ok(Self::ImageError),
            ["exit", code] => {
                code.parse().map(Self::Exit).map_err(|_| StateError::ExitCode(code.to_owned()))
            }
            _ => Err(StateError::Unknown(text.trim().to_owned())),
        }
    }
}

/// The first matching entry of a namespace's `STATE [if SELECTOR]; …`. All entries must be valid.
pub(crate) fn of_rules(
    rules: &str,
    labels: &BTreeMap<String, String>,
) -> Result<Option<State>, StateError> {
    let mut found = None;
    for rule in rules.split(';').filter(|rule| !rule.trim().is_empty()) {
        let rule = rule.split_whitespace().collect::<Vec<_>>().join(" ");
        let (state, selector) = rule.split_once(" if ").unwrap_or((&rule, ""));
        let (state, selector) =
            (state.parse()?, LabelSelector::parse(selector).map_err(StateError::Selector)?);
        found = found.or(selector.matches(labels).then_some(state));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_matching_rule_wins_and_any_bad_one_is_named() {
        let labels = BTreeMap::from([("app".to_owned(), "db".to_owned())]);
        for (rules, expected) in [
            ("exit 3 if app=web; unready if app in (db, cache); ready", Ok(Some(State::Unready))),
            (" exit  255\tif app ;\r\n", Ok(Some(State::Exit(255)))),
            ("ready if !app", Ok(None)),
            ("ready; exit 256", Err(StateError::ExitCode("256".to_owned()))),
            ("ready if", Err(StateError::Unknown("ready if".to_owned()))),
        ] {
            assert_eq!(of_rules(rules, &labels), expected, "{rules}");
        }
        assert!(matches!(of_rules("ready if a in b", &labels), Err(StateError::Selector(_))));
    }
}
