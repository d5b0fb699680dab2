//! The 429s that a server has counted since its start. An alert on that counter is often read after
//! the trouble has ended, when the samples show nothing.

use std::cmp::Reverse;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;

use super::connection::Connection;
use super::diagnosis::TroubledLevel;
use crate::live::ScrapedServer;
use crate::metrics::RejectionLabels;
use crate::text::write_line;

const COUNTS_MAX: usize = 5;

/// The earlier 429s of one API server.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct EarlierRejections {
    /// The number of the API server, if several were sampled.
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<usize>,
    /// When the server started; `None` if its metrics do not say.
    since: Option<Timestamp>,
    /// The largest come first.
    counts: Vec<RejectionCount>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct RejectionCount {
    #[serde(flatten)]
    labels: RejectionLabels,
    rejected: u64,
}

impl EarlierRejections {
    /// Has one entry for each server that has ever rejected a request outside the `troubled` levels,
    /// which the report describes anyway.
    pub(super) fn of_all_servers(
        connections: &[Connection<'_>],
        troubled: &[TroubledLevel],
    ) -> Vec<Self> {
        let all = connections.iter().flat_map(|connection| {
            connection.servers.iter().map(|server| Self::new(server, connection.number, troubled))
        });
        all.filter(|earlier| !earlier.counts.is_empty()).collect()
    }

    fn new(server: &ScrapedServer, number: Option<usize>, troubled: &[TroubledLevel]) -> Self {
        let of_calm_levels = server.rejections.iter().filter(|(labels, _)| {
            !troubled.iter().any(|level| level.server == number && level.name == labels.level)
        });
        let counts = of_calm_levels.map(|(labels, count)| RejectionCount {
            labels: labels.clone(),
            rejected: *count as u64,
        });
        let mut counts = Vec::from_iter(counts.filter(|count| count.rejected > 0));
        counts.sort_by_key(|count| Reverse(count.rejected));
        counts.truncate(COUNTS_MAX);

        let since = server.started.and_then(|started| Timestamp::from_second(started as i64).ok());
        Self { server: number, since, counts }
    }
}

impl fmt::Display for EarlierRejections {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let server = self.server.map_or("the server".to_owned(), |it| format!("server {it}"));
        let time = self.since.map(|since| format!(" at {since}")).unwrap_or_default();
        writeln!(out, "Flow control sent 429s earlier, since {server} started{time}:")?;

        self.counts.iter().try_for_each(|RejectionCount { labels, rejected }| {
            let RejectionLabels { level, schema, reason } = labels;
            write_line(
                out,
                &format!("  {rejected} in level {level}, of FlowSchema {schema}, for {reason}"),
            )
        })
    }
}
