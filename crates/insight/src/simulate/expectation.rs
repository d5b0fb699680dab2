//! Parses and evaluates expectations: assertions about a simulation's result, such as
//! `level=tight,rejected<20`.

use std::str::FromStr;

use serde::Serialize;

use super::plan::RoutingPlan;
use super::selector::{Selector, SyntaxError};
use super::tally::RunResults;
use super::{Error, Outcomes};
use crate::text::format_seconds;

/// An assertion about the 429s or waits of selected requests, such as `level=tight,rejected<20`.
#[derive(Debug, Clone, PartialEq)]
pub struct Expectation {
    text: String,
    selector: Selector,
    bounds: Vec<OutcomeBound>,
}

/// An expectation and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Judged {
    /// The expectation as the user wrote it.
    pub expectation: String,
    /// Whether all its bounds hold.
    pub met: bool,
    /// The simulated values that the bounds were compared with.
    pub found: String,
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct OutcomeBound {
    measure: OutcomeMetric,
    is_upper: bool,
    admits_equal: bool,
    value: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OutcomeMetric {
    Rejected,
    RejectedPercent,
    Median,
    P99,
}

impl FromStr for Expectation {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Self, SyntaxError> {
        let mut selector = Selector::default();
        let mut bounds = Vec::new();
        for term in text.split(',') {
            let is_bound =
                ["rejected", "median", "p99"].iter().any(|it| term.trim().starts_with(it));
            match is_bound || term.contains(['<', '>']) {
                true => {
                    bounds.push(
                        OutcomeBound::parse(term).ok_or_else(|| SyntaxError::Bound(term.into()))?,
                    );
                }
                false => selector.add_term(term)?,
            }
        }
        if bounds.is_empty() {
            return Err(SyntaxError::Bound(text.to_owned()));
        }
        Ok(Self { text: text.to_owned(), selector, bounds })
    }
}

impl Expectation {
    pub(super) fn evaluate(
        &self,
        plan: &RoutingPlan<'_>,
        run: &RunResults,
    ) -> Result<Judged, Error> {
        let outcomes = run.outcomes(&self.selector.matching_classes(plan, &self.text)?);
        let (met, found): (Vec<_>, Vec<_>) =
            self.bounds.iter().map(|it| it.evaluate(&outcomes)).unzip();
        Ok(Judged {
            expectation: self.text.clone(),
            met: !met.contains(&false),
            found: found.join(", "),
        })
    }
}

impl OutcomeBound {
    fn parse(term: &str) -> Option<Self> {
        let (name, rest) = term.split_once(['<', '>'])?;
        let text = rest.strip_prefix('=').unwrap_or(rest).trim();
        let duration = || Some(api::time::parse_go_duration(text).ok()? as f64 / 1e9);
        let (measure, value) = match (name.trim(), text.strip_suffix('%')) {
            ("rejected", None) => (OutcomeMetric::Rejected, text.parse().ok()?),
            ("rejected", Some(percent)) => (OutcomeMetric::RejectedPercent, percent.parse().ok()?),
            ("median", _) => (OutcomeMetric::Median, duration()?),
            ("p99", _) => (OutcomeMetric::P99, duration()?),
            _ => return None,
        };
        let is_upper = term.contains('<');
        let admits_equal = rest.starts_with('=');
        (value >= 0.0).then_some(Self { measure, is_upper, admits_equal, value })
    }

    fn evaluate(&self, outcomes: &Outcomes) -> (bool, String) {
        let Outcomes { rejected, median_wait_seconds: median, p99_wait_seconds: p99, .. } =
            *outcomes;
        let percent = 100.0 * rejected as f64 / outcomes.requests.max(1) as f64;
        let (found, text) = match self.measure {
            OutcomeMetric::Rejected => (rejected as f64, format!("rejected {rejected}")),
            OutcomeMetric::RejectedPercent => (percent, format!("rejected {percent:.2}%")),
            OutcomeMetric::Median => (median, format!("median {}", format_seconds(median))),
            OutcomeMetric::P99 => (p99, format!("p99 {}", format_seconds(p99))),
        };
        let is_within = if self.is_upper { found < self.value } else { found > self.value };
        (is_within || (self.admits_equal && found == self.value), text)
    }
}
