//! The table that says why requests got a 429.

use std::cmp::Reverse;

use super::{escape, format_history_length};
use crate::live::{Monitor, describe_reason};
use crate::metrics::RejectionLabels;

const ROWS: usize = 10;

pub(super) fn render_table(monitor: &Monitor) -> String {
    let mut sums: Vec<_> = monitor.rejections.sums().collect();
    if sums.is_empty() || !monitor.has_reliable_rejection_counts() {
        return String::new();
    }
    sums.sort_by_key(|(_, count)| Reverse(*count));

    let mut rows: String =
        sums.iter().take(ROWS).map(|(labels, count)| render_row(labels, *count)).collect();
    let others: u64 = sums.iter().skip(ROWS).map(|(_, count)| count).sum();
    if others > 0 {
        rows += &format!("<tr><td>all others</td><td></td><td></td><td>{others}</td></tr>");
    }

    format!(
        "<h2>Why requests got a 429</h2><section class=\"table\">\
         <p class=\"about\">Each level has its own limit, so it can reject requests while the server has free seats.</p>\
         <table class=\"rejections\"><thead><tr><th>FlowSchema</th><th>Level</th><th>Reason</th>\
         <th>429s in {}</th></tr></thead><tbody>{rows}</tbody></table></section>",
        format_history_length(monitor),
    )
}

fn render_row(RejectionLabels { level, schema, reason }: &RejectionLabels, count: u64) -> String {
    let schema = if schema.is_empty() { "unknown" } else { schema };
    format!(
        "<tr><td>{}</td><td>{}</td><td>{} <small>{}</small></td><td class=\"rejected\">{count}</td></tr>",
        escape(schema),
        escape(level),
        describe_reason(reason),
        escape(reason),
    )
}
