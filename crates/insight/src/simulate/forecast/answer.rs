//! The answer with which a report begins: at most three lines, in a terminal and on the HTML page.

use std::collections::BTreeSet;

use super::{Change, Forecast, Range, Verdict};
use crate::simulate::Doubt;
use crate::text::count_with_noun;

const BETTER: &str = "Better off";
const WORSE: &str = "Worse off";
const WAITS_IN_JAIL: &str = "Fewer 429s but longer waits, in the jail";
const WORSE_IN_JAIL: &str = "Worse off, in the jail";

impl Forecast {
    /// Whether the report may show predicted numbers and verdicts.
    pub(crate) fn is_trusted(&self) -> bool {
        self.doubts.is_empty()
    }

    /// The answer of `apf simulate`.
    pub(crate) fn answer(&self) -> Vec<String> {
        let lines = match self.doubts.first() {
            Some(doubt) => [Some(describe_distrust(doubt)), self.describe_log(), self.next_step()],
            None => [Some(self.describe_prediction()), self.describe_users(), self.describe_log()],
        };
        lines.into_iter().flatten().collect()
    }

    /// The answer of `apf suggest`, whose first line starts with `title`.
    pub(crate) fn answer_after(&self, title: String) -> Vec<String> {
        let lines = match self.doubts.first() {
            Some(doubt) => {
                let first = Vec::from_iter([title].into_iter().chain(self.describe_log()));
                [Some(first.join(" ")), Some(describe_distrust(doubt)), self.next_step()]
            }
            None => [Some(title), Some(self.describe_prediction()), self.describe_users()],
        };
        lines.into_iter().flatten().collect()
    }

    /// What the answer has no room for: the details of the first doubt, and the other doubts.
    pub(crate) fn further_doubts(&self) -> Vec<String> {
        let Some((first, others)) = self.doubts.split_first() else { return Vec::new() };
        let others = others.iter().map(|doubt| format!("Also, {doubt}"));
        first.details.iter().cloned().chain(others).collect()
    }

    fn next_step(&self) -> Option<String> {
        let advice = &self.doubts.first()?.advice;
        (!advice.is_empty()).then(|| advice.clone())
    }

    fn describe_log(&self) -> Option<String> {
        let by_user = self.top.first()?;
        let requests = count_with_noun(by_user.total.requests, "request");
        let rejected = by_user.total.rejected;
        let mut text = format!("In the log, {rejected} of {requests} got a 429");
        if !by_user.other_rejections.is_empty() {
            text += " from flow control";
        }
        let has_most = by_user.rows.iter().find(|row| 2 * row.rejected > rejected);
        if let Some(row) = has_most {
            let part = if row.rejected == rejected { "all" } else { "most" };
            text += &format!(", {part} of them from {}", row.names.concat());
        }
        Some(text + ".")
    }

    fn describe_prediction(&self) -> String {
        let total = &self.report.total;
        let Some(new) = total.new else {
            let outcome = describe_rejections("", total.base.rejected, self.range);
            return format!("In the simulation, {outcome}.");
        };

        let (whose, base, new, range) = match &self.focus {
            None => (String::new(), total.base.rejected, new.rejected, self.range),
            Some(focus) => {
                let whose = match &focus.protected {
                    Some(subject) => format!(" of {subject}"),
                    None => " outside the jail".to_owned(),
                };
                (whose, focus.base, focus.new, focus.range)
            }
        };
        let outcome = describe_rejections(&whose, new, range);
        let before = if base == new { "as".to_owned() } else { format!("instead of {base}") };
        format!("With the change, {outcome}, {before} in the simulation without it.")
    }

    /// Says who gains and who loses. `None` if there is no new configuration.
    fn describe_users(&self) -> Option<String> {
        self.report.total.new?;
        let sentences =
            [BETTER, WORSE, WAITS_IN_JAIL, WORSE_IN_JAIL].into_iter().filter_map(|label| {
                let changes =
                    self.changes.iter().filter(|it| it.is_certain() && label_of(it) == label);
                let users: BTreeSet<&str> = changes.map(|change| change.user.as_str()).collect();
                match users.len() {
                    0 | 1 => Some(format!("{label}: {}.", users.first()?)),
                    count => Some(format!("{label}: {count} users.")),
                }
            });

        let mut sentences: Vec<_> = sentences.collect();
        if self.changes.iter().any(|change| !change.is_certain()) {
            sentences.push("The 429s inside the jail cannot be predicted.".to_owned());
        }
        if sentences.is_empty() {
            sentences.push("Nobody gains or loses.".to_owned());
        }
        Some(sentences.join(" "))
    }
}

fn label_of(change: &Change) -> &'static str {
    match change.verdict {
        Verdict::Gains if change.waits_longer_in_jail() => WAITS_IN_JAIL,
        Verdict::Gains => BETTER,
        Verdict::Loses => WORSE,
        Verdict::Jailed => WORSE_IN_JAIL,
    }
}

fn describe_distrust(doubt: &Doubt) -> String {
    format!("CANNOT BE TRUSTED: {}", doubt.cause)
}

/// Returns a clause such as `40 requests of ann get a 429 (range: 31 to 52)`.
fn describe_rejections(whose: &str, count: u64, range: Option<Range>) -> String {
    let outcome = match count {
        0 => format!("no request{whose} gets a 429"),
        1 => format!("1 request{whose} gets a 429"),
        _ => format!("{count} requests{whose} get a 429"),
    };
    match range {
        Some(Range { least, most }) if least < most => {
            format!("{outcome} (range: {least} to {most})")
        }
        _ => outcome,
    }
}
