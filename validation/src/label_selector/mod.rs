//! Label selectors: the grammar of the text form and its errors. Upstream: `labels.Parse`.

mod lexer;

use std::collections::{BTreeMap, BTreeSet};

use api::selector::{Condition, Labels, Requirement, Selector};

use self::lexer::{SelectorToken, tokens};
use crate::field::{Error, ErrorList, Path};
use crate::format;

/// A parsed `labelSelector` parameter.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LabelSelector(Selector);

/// The operator between a key and its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SelectorOperator {
    In,
    NotIn,
    GreaterThan,
    LessThan,
}

impl LabelSelector {
    /// Parses a selector such as `a=b,c in (d,e),!f`.
    ///
    /// # Errors
    ///
    /// Returns the same error message as kube-apiserver if the selector is invalid.
    pub fn parse(selector: &str) -> Result<Self, String> {
        requirements(selector).map(Selector::from_iter).map(Self)
    }

    /// Whether every object matches.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether an object with these labels matches.
    #[must_use]
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.0.matches(labels)
    }

    /// Like [`Self::matches`], for labels that are not in a map.
    pub fn matches_labels(&self, labels: &impl Labels) -> bool {
        self.0.matches(labels)
    }

    /// The key and value of each label for which the selector allows exactly one value, as in
    /// `a=b`.
    pub fn required_values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.required_values()
    }
}

/// The requirements of a label selector, in the order in which they are written.
///
/// # Errors
///
/// kube-apiserver's message for an invalid selector.
pub fn requirements(selector: &str) -> Result<Vec<Requirement>, String> {
    SelectorParser { tokens: tokens(selector), at: 0 }.requirements()
}

struct SelectorParser<'a> {
    tokens: Vec<SelectorToken<'a>>,
    at: usize,
}

impl<'a> SelectorParser<'a> {
    fn peek(&self) -> SelectorToken<'a> {
        self.tokens.get(self.at).copied().unwrap_or(SelectorToken::End)
    }

    fn next_token(&mut self) -> SelectorToken<'a> {
        let token = self.peek();
        self.at += 1;
        token
    }

    fn requirements(mut self) -> Result<Vec<Requirement>, String> {
        let mut requirements = Vec::new();
        loop {
            match self.peek().keyword_as_identifier() {
                SelectorToken::Identifier(_) | SelectorToken::Not => {
                    let requirement = self
                        .requirement()
                        .map_err(|error| format!("unable to parse requirement: {error}"))?;
                    requirements.push(requirement);
                    match self.next_token().keyword_as_identifier() {
                        SelectorToken::End => return Ok(requirements),
                        SelectorToken::Comma => self.expect_requirement_after_comma()?,
                        other => {
                            return Err(unexpected_token_error(
                                other,
                                "expected: ',' or 'end of string'",
                            ));
                        }
                    }
                }
                SelectorToken::End => return Ok(requirements),
                other => {
                    return Err(unexpected_token_error(
                        other,
                        "expected: !, identifier, or 'end of string'",
                    ));
                }
            }
        }
    }

    /// Requires another requirement after a comma.
    fn expect_requirement_after_comma(&self) -> Result<(), String> {
        match self.peek().keyword_as_identifier() {
            SelectorToken::Identifier(_) | SelectorToken::Not => Ok(()),
            other => Err(unexpected_token_error(other, "expected: identifier after ','")),
        }
    }

    fn requirement(&mut self) -> Result<Requirement, String> {
        let mut token = self.next_token().keyword_as_identifier();
        let negated = token == SelectorToken::Not;
        if negated {
            token = self.next_token().keyword_as_identifier();
        }
        let SelectorToken::Identifier(key) = token else {
            return Err(unexpected_token_error(token, "expected: identifier"));
        };
        check_key(key)?;
        let ends = matches!(self.peek(), SelectorToken::End | SelectorToken::Comma);
        if negated || ends {
            let condition = if negated { Condition::DoesNotExist } else { Condition::Exists };
            return Ok(Requirement { key: key.to_owned(), condition });
        }
        let (operator, values) = self.operator_and_values()?;
        let condition = build_condition(key, operator, values)?;
        Ok(Requirement { key: key.to_owned(), condition })
    }

    fn operator_and_values(&mut self) -> Result<(SelectorOperator, BTreeSet<String>), String> {
        let token = self.next_token();
        let operator = match token {
            SelectorToken::In | SelectorToken::Equals | SelectorToken::DoubleEquals => {
                SelectorOperator::In
            }
            SelectorToken::NotIn | SelectorToken::NotEquals => SelectorOperator::NotIn,
            SelectorToken::GreaterThan => SelectorOperator::GreaterThan,
            SelectorToken::LessThan => SelectorOperator::LessThan,
            other => {
                return Err(unexpected_token_error(
                    other,
                    "expected: in, notin, =, ==, !=, gt, lt",
                ));
            }
        };
        let values = match token {
            SelectorToken::In | SelectorToken::NotIn => self.value_list()?,
            _ => BTreeSet::from([self.single_value()?]),
        };
        Ok((operator, values))
    }

    fn single_value(&mut self) -> Result<String, String> {
        match self.peek().keyword_as_identifier() {
            SelectorToken::End | SelectorToken::Comma => Ok(String::new()),
            _ => match self.next_token().keyword_as_identifier() {
                SelectorToken::Identifier(value) => Ok(value.to_owned()),
                other => Err(unexpected_token_error(other, "expected: identifier")),
            },
        }
    }

    fn value_list(&mut self) -> Result<BTreeSet<String>, String> {
        let token = self.next_token().keyword_as_identifier();
        if token != SelectorToken::Open {
            return Err(format!("found '{}' expected: '('", token.text()));
        }
        match self.peek().keyword_as_identifier() {
            SelectorToken::Identifier(_) | SelectorToken::Comma => {
                let values = self.values()?;
                self.next_token();
                Ok(values)
            }
            SelectorToken::Close => {
                self.next_token();
                // `()` is the set with one empty string.
                Ok(BTreeSet::from([String::new()]))
            }
            other => Err(unexpected_token_error(other, "expected: ',', ')' or identifier")),
        }
    }

    /// Parses at least one comma-separated value, and stops before the closing parenthesis. An
    /// omitted value is the empty string.
    fn values(&mut self) -> Result<BTreeSet<String>, String> {
        let mut values = BTreeSet::new();
        loop {
            match self.next_token().keyword_as_identifier() {
                SelectorToken::Identifier(value) => {
                    values.insert(value.to_owned());
                    match self.peek().keyword_as_identifier() {
                        SelectorToken::Comma => {}
                        SelectorToken::Close => return Ok(values),
                        other => return Err(unexpected_token_error(other, "expected: ',' or ')'")),
                    }
                }
                SelectorToken::Comma => {
                    if values.is_empty() {
                        values.insert(String::new());
                    }
                    match self.peek() {
                        SelectorToken::Close => {
                            values.insert(String::new());
                            return Ok(values);
                        }
                        SelectorToken::Comma => {
                            self.next_token();
                            values.insert(String::new());
                        }
                        _ => {}
                    }
                }
                other => return Err(unexpected_token_error(other, "expected: ',', or identifier")),
            }
        }
    }
}

fn unexpected_token_error(token: SelectorToken<'_>, expected: &str) -> String {
    format!("found '{}', {expected}", token.text())
}

/// Validates a label key. The error's field path is `<nil>`, because kube-apiserver passes no path
/// here.
fn check_key(key: &str) -> Result<(), String> {
    let details = format::qualified_name(key);
    if details.is_empty() {
        return Ok(());
    }
    let error = Error::invalid(&Path::new("<nil>"), key, details.join("; "));
    ErrorList::from_iter([error]).aggregate().map_or(Ok(()), Err)
}

fn build_condition(
    key: &str,
    operator: SelectorOperator,
    values: BTreeSet<String>,
) -> Result<Condition, String> {
    let path = Path::new("values");
    let mut errors = ErrorList::default();
    let mut bound = 0;

    match operator {
        SelectorOperator::In | SelectorOperator::NotIn => {}
        SelectorOperator::GreaterThan | SelectorOperator::LessThan => {
            for (index, value) in values.iter().enumerate() {
                match value.parse::<i64>() {
                    Ok(number) => bound = number,
                    Err(_) => errors.push(Error::invalid(
                        &path.index(index),
                        value.as_str(),
                        "for 'Gt', 'Lt' operators, the value must be an integer",
                    )),
                }
            }
        }
    }

    for (index, value) in values.iter().enumerate() {
        for detail in format::label_value(value) {
            errors.push(Error::invalid(&path.index(index).key(key), value.as_str(), detail));
        }
    }
    if let Some(text) = errors.aggregate() {
        return Err(text);
    }

    Ok(match operator {
        SelectorOperator::In => Condition::In(values),
        SelectorOperator::NotIn => Condition::NotIn(values),
        SelectorOperator::GreaterThan => Condition::GreaterThan(bound),
        SelectorOperator::LessThan => Condition::LessThan(bound),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selector_matches(selector: &str, labels: &[(&str, &str)]) -> bool {
        let labels =
            labels.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        LabelSelector::parse(selector).unwrap().matches(&labels)
    }

    #[test]
    fn nul_ends_the_selector_unless_it_follows_an_identifier() {
        assert_eq!(
            LabelSelector::parse("a\0,,").unwrap_err(),
            "found ',', expected: identifier after ','"
        );
        assert!(LabelSelector::parse("\0,,").unwrap().is_empty());
    }

    #[test]
    fn an_invalid_key_gives_one_error() {
        let error = LabelSelector::parse("x/").unwrap_err();
        let start = "unable to parse requirement: <nil>: Invalid value: \"x/\": name part must be \
                     non-empty; name part must consist of";
        assert!(error.starts_with(start), "{error}");
    }

    #[test]
    fn negated_selectors_match_objects_without_the_label() {
        for selector in ["a!=b", "a notin (b)", "!a", "a notin (b),c!=d"] {
            assert!(selector_matches(selector, &[]), "{selector}");
        }
        assert!(!selector_matches("a!=b", &[("a", "b")]));
    }

    #[test]
    fn greater_and_less_than_match_only_numeric_labels() {
        assert!(selector_matches("n>1", &[("n", "10")]));
        assert!(!selector_matches("n<10", &[("n", "10")]));
        assert!(!selector_matches("n>1", &[("n", "x")]));
    }

    #[test]
    fn an_omitted_list_value_parses_as_the_empty_string() {
        assert!(selector_matches("a in (,b)", &[("a", "")]));
        assert!(selector_matches("a in (b,)", &[("a", "")]));
        assert!(selector_matches("a in (b,,c)", &[("a", "")]));
        assert!(selector_matches("a in ()", &[("a", "")]));
        assert!(selector_matches("a=", &[("a", "")]));
    }

    #[test]
    fn keywords_can_be_used_as_identifiers() {
        assert!(selector_matches("in in (notin)", &[("in", "notin")]));
    }

    #[test]
    fn error_messages_match_kube_apiserver() {
        for (selector, error) in [
            ("=b", "found '=', expected: !, identifier, or 'end of string'"),
            ("a===b", "unable to parse requirement: found '=', expected: identifier"),
            ("n in 1", "unable to parse requirement: found '1' expected: '('"),
            ("a in (b", "unable to parse requirement: found '', expected: ',' or ')'"),
            ("a in (b,", "unable to parse requirement: found '', expected: ',', or identifier"),
            ("a in (", "unable to parse requirement: found '', expected: ',', ')' or identifier"),
            ("!", "unable to parse requirement: found '', expected: identifier"),
            ("10=c1!= ==", "found '!=', expected: ',' or 'end of string'"),
            (
                "1!(''",
                "unable to parse requirement: found '!', expected: in, notin, =, ==, !=, gt, lt",
            ),
            (
                "n>abc",
                "unable to parse requirement: values[0]: Invalid value: \"abc\": for 'Gt', 'Lt' \
                 operators, the value must be an integer",
            ),
        ] {
            assert_eq!(LabelSelector::parse(selector).unwrap_err(), error, "{selector}");
        }
    }

    #[test]
    fn required_values_lists_labels_with_exactly_one_allowed_value() {
        let selector = LabelSelector::parse("a=1,b==2,c in (3),d in (4,5),e!=6,f,!g,h>7").unwrap();
        let required: Vec<_> = selector.required_values().collect();
        assert_eq!(required, [("a", "1"), ("b", "2"), ("c", "3")]);
    }
}
