//! Selectors such as `user=alice,verb=list`, which choose the requests that a `Scale` or an
//! `Expectation` applies to.

use std::str::FromStr;

use super::Error;
use super::plan::RoutingPlan;

/// Why a `Scale` or an `Expectation` cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SyntaxError {
    /// A selector term is not `KEY=VALUE`, or its key is unknown.
    #[error("{0:?} is not KEY=VALUE with one of the keys {keys}", keys = KEYS.map(|(name, _)| name).join(", "))]
    Term(String),
    /// The factor is missing, negative or not a finite number.
    #[error("{0:?} is no factor: write user=alice:3, or 3 for all requests")]
    Factor(String),
    /// A bound is missing or malformed.
    #[error("{0:?} is no bound such as rejected<20, rejected<=1%, median<100ms or p99<2s")]
    Bound(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SelectorKey {
    Level,
    Schema,
    User,
    Group,
    Namespace,
    Verb,
    Resource,
}

const KEYS: [(&str, SelectorKey); 7] = [
    ("level", SelectorKey::Level),
    ("schema", SelectorKey::Schema),
    ("user", SelectorKey::User),
    ("group", SelectorKey::Group),
    ("namespace", SelectorKey::Namespace),
    ("verb", SelectorKey::Verb),
    ("resource", SelectorKey::Resource),
];

/// A list of `KEY=VALUE` terms. A request is selected if it matches all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Selector(Vec<(SelectorKey, String)>);

impl Selector {
    pub(super) fn add_term(&mut self, term: &str) -> Result<(), SyntaxError> {
        let known = term.split_once('=').and_then(|(name, value)| {
            Some((KEYS.iter().find(|(key, _)| *key == name.trim())?.1, value.trim().to_owned()))
        });
        self.0.push(known.ok_or_else(|| SyntaxError::Term(term.to_owned()))?);
        Ok(())
    }

    /// Returns the indexes of the matching request classes. Fails with an error that quotes `text`
    /// if none matches.
    pub(super) fn matching_classes(
        &self,
        plan: &RoutingPlan<'_>,
        text: &str,
    ) -> Result<Vec<usize>, Error> {
        let selects = |number: &usize| {
            let class = &plan.classes[*number];
            let placed = plan.routes[*number].placed;
            self.0.iter().all(|(key, value)| match key {
                SelectorKey::Level => placed.level_name() == value,
                SelectorKey::Schema => placed.schema_name() == value,
                SelectorKey::User => class.user.name == *value,
                SelectorKey::Group => class.user.is_in(value),
                SelectorKey::Namespace => class.shape.namespace == *value,
                SelectorKey::Verb => class.shape.verb == *value,
                SelectorKey::Resource => class.shape.resource == *value,
            })
        };
        let classes: Vec<_> = (0..plan.classes.len()).filter(selects).collect();
        if classes.is_empty() { Err(Error::SelectsNothing(text.to_owned())) } else { Ok(classes) }
    }
}

/// A multiplier for part of the traffic. For example, `user=alice:3` triples alice's requests.
#[derive(Debug, Clone, PartialEq)]
pub struct Scale {
    text: String,
    selector: Selector,
    factor: f64,
}

impl FromStr for Scale {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Self, SyntaxError> {
        let (terms, factor) = text.rsplit_once(':').unwrap_or(("", text));
        let number = factor.trim().parse().ok().filter(|it: &f64| it.is_finite() && *it >= 0.0);
        let factor = number.ok_or_else(|| SyntaxError::Factor(factor.to_owned()))?;
        let mut selector = Selector::default();
        terms.split_terminator(',').try_for_each(|term| selector.add_term(term))?;
        Ok(Self { text: text.to_owned(), selector, factor })
    }
}

/// Returns the traffic multiplier of each request class; `None` if `scales` is empty.
pub(super) fn scale_factors_by_class(
    scales: &[Scale],
    plan: &RoutingPlan<'_>,
) -> Result<Option<Vec<f64>>, Error> {
    let mut factors = vec![1.0; plan.classes.len()];
    for Scale { text, selector, factor } in scales {
        selector
            .matching_classes(plan, text)?
            .into_iter()
            .for_each(|class| factors[class] *= factor);
    }
    Ok((!scales.is_empty()).then_some(factors))
}
