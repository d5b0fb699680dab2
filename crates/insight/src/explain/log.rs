//! Classifies an audit log's requests, and finds the requests that a new configuration would send
//! to another FlowSchema or level.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

use crate::Configuration;
use crate::text::{count_with_noun, row, write_line, write_table};
use crate::trace::{Outcome, Reading, Trace};

/// Tables are truncated to this many rows, unless they are formatted with `{:#}`.
const ROWS: usize = 30;

/// The requests of a log, by FlowSchema and user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LogExplanation {
    /// The records that were skipped or incomplete.
    pub log: Reading,
    /// Where requests go under the base configuration. Sorted by 429s, then by requests,
    /// descending.
    pub landings: Vec<Landing>,
    /// The requests that the new configuration classifies differently; `None` if no new
    /// configuration was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moves: Option<Vec<Move>>,
}

/// A row of the report: counts one user's requests that were classified into one FlowSchema.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Landing {
    /// The FlowSchema.
    pub schema: String,
    /// The FlowSchema's priority level.
    pub level: String,
    /// The user.
    pub user: String,
    /// The number of requests.
    pub requests: u64,
    /// The number of requests that flow control rejected.
    pub rejected: u64,
}

/// Requests that the new configuration would send to another FlowSchema or priority level.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Move {
    /// The requests' user and counts, with their FlowSchema and level under the base configuration.
    #[serde(flatten)]
    pub from: Landing,
    /// The requests' FlowSchema under the new configuration.
    pub new_schema: String,
    /// The requests' priority level under the new configuration.
    pub new_level: String,
}

/// Identifies a row of the report: (user, (FlowSchema, priority level)).
type RowKey<'a> = (&'a str, (&'a str, &'a str));

/// Classifies all requests of a log.
#[must_use]
pub fn log(trace: &Trace, base: &Configuration, new: Option<&Configuration>) -> LogExplanation {
    let mut counts = vec![[0; 2]; trace.classes.len()];
    for request in trace.servers.iter().flat_map(|server| &server.requests) {
        counts[request.class as usize][0] += 1;
        counts[request.class as usize][1] += u64::from(request.outcome == Outcome::Rejected);
    }

    let mut landings = BTreeMap::new();
    let mut moves = BTreeMap::new();
    for (class, counts) in trace.classes.iter().zip(counts).filter(|(_, counts)| counts[0] > 0) {
        let digest = class.digest();
        let [from, to] = [base, new.unwrap_or(base)].map(|configuration| {
            let placed = configuration.classify(&digest);
            (placed.schema_name(), placed.level_name())
        });
        let add = |sum: &mut [u64; 2]| *sum = [sum[0] + counts[0], sum[1] + counts[1]];
        add(landings.entry((digest.user_name, from)).or_default());
        if from != to {
            add(moves.entry(((digest.user_name, from), to)).or_default());
        }
    }

    let landing = |(user, (schema, level)): RowKey<'_>, [requests, rejected]: [u64; 2]| Landing {
        schema: schema.to_owned(),
        level: level.to_owned(),
        user: user.to_owned(),
        requests,
        rejected,
    };
    let mut landings: Vec<_> = landings.into_iter().map(|(key, sum)| landing(key, sum)).collect();
    landings.sort_by_key(|it| Reverse((it.rejected, it.requests)));

    let moves = moves.into_iter().map(|((key, (schema, level)), sum)| Move {
        from: landing(key, sum),
        new_schema: schema.to_owned(),
        new_level: level.to_owned(),
    });
    let mut moves: Vec<_> = moves.collect();
    moves.sort_by_key(|it| Reverse(it.from.requests));

    LogExplanation { log: trace.reading.clone(), landings, moves: new.map(|_| moves) }
}

/// The alternate form, `{:#}`, has all rows.
impl fmt::Display for LogExplanation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let requests: u64 = self.landings.iter().map(|it| it.requests).sum();
        write_line(out, &count_with_noun(requests, "request"))?;
        self.log.notes_on_input().iter().try_for_each(|remark| write_line(out, remark))?;
        let head = row!["SCHEMA", "LEVEL", "USER", "REQUESTS", "429s"];
        let rows = self.landings.iter();
        let rows = rows.map(|it| row![it.schema, it.level, it.user, it.requests, it.rejected]);
        write_truncated_table(out, head, rows)?;
        let Some(moves) = &self.moves else { return Ok(()) };
        let moved: u64 = moves.iter().map(|it| it.from.requests).sum();
        writeln!(out, "\n{} would move", count_with_noun(moved, "request"))?;
        let rows = moves.iter().map(|Move { from, new_schema, new_level }| {
            let old = format!("{} ({})", from.schema, from.level);
            let new = format!("{new_schema} ({new_level})");
            row![from.user, old, new, from.requests, from.rejected]
        });
        write_truncated_table(out, row!["USER", "FROM", "TO", "REQUESTS", "429s"], rows)
    }
}

fn write_truncated_table(
    out: &mut fmt::Formatter<'_>,
    head: Vec<String>,
    rows: impl ExactSizeIterator<Item = Vec<String>>,
) -> fmt::Result {
    let all = rows.len();
    let shown = if out.alternate() { all } else { all.min(ROWS) };
    if all > 0 {
        write_table(out, "<<<>>", &[head].into_iter().chain(rows.take(shown)).collect::<Vec<_>>())?;
    }
    if shown < all {
        writeln!(out, "and {} more; --all shows them", all - shown)?;
    }
    Ok(())
}
