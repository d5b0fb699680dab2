//! The heaviest users and flows, API servers, Faults and lint findings.

use apf::config::{LevelKind, LimitResponse};
use apf::shuffle_shard::flow_hash;

use super::{escape, format_history_length, format_time_of_day};
use crate::Server;
use crate::lint::{Finding, Severity};
use crate::live::{FaultCounters, FlowUsage, Monitor, SAW_TOO_LITTLE};
use crate::text::join_first_names;

const FLOWS: usize = 10;
const FINDINGS: usize = 50;

pub(super) fn render_users(monitor: &Monitor) -> String {
    let row = |usage: FlowUsage<'_, 2>| {
        let FlowUsage { key: [user, level], main_request, now, mean_seats, mean_waiting } = usage;
        format!(
            "<tr>{}<td>{}</td><td class=\"{}\">{}</td><td>{mean_seats:.1}</td><td>{mean_waiting:.1}</td></tr>",
            [user.as_str(), main_request, level.as_str()]
                .map(|name| format!("<td>{}</td>", escape(name)))
                .concat(),
            now.seats,
            if now.waiting > 0 { "waiting" } else { "zero" },
            now.waiting,
        )
    };
    let rows: String = monitor.heaviest_users(FLOWS).into_iter().map(row).collect();
    let missed = monitor.levels_with_missed_users();
    if (rows.is_empty() && missed.is_empty()) || monitor.is_sampled_from_metrics {
        return String::new();
    }

    let remark = match missed.is_empty() {
        true => String::new(),
        false => format!(
            "<p class=\"about\">Requests got a 429 in {}. {SAW_TOO_LITTLE}</p>",
            escape(&join_first_names(&missed))
        ),
    };
    format!(
        "<h2>Heaviest users</h2><section class=\"table\">{remark}<table class=\"users\"><thead>\
         <tr class=\"groups\"><th colspan=\"3\"></th><th colspan=\"2\">now</th><th colspan=\"2\">mean of {}</th></tr>\
         <tr><th>User</th><th>Main request</th><th>Level</th><th>Seats</th><th>Waiting</th><th>Seats</th>\
         <th>Waiting</th></tr></thead><tbody>{rows}</tbody></table></section>",
        format_history_length(monitor),
    )
}

pub(super) fn render_servers(monitor: &Monitor) -> String {
    let rows = monitor.servers.known.iter().filter_map(|server| {
        let started = jiff::Timestamp::from_second(server.started? as i64).ok()?;
        let started = started.strftime("%F %T UTC");
        let read = format_time_of_day(server.scraped);
        let rejected: u64 = server.counted.values().sum();
        Some(format!("<tr><td>{started}</td><td>{read}</td><td>{rejected}</td></tr>"))
    });
    let mut rows: Vec<_> = rows.collect();
    if monitor.servers.count() < 2 {
        return String::new();
    }
    rows.sort();
    format!(
        "<h2>API servers</h2><section class=\"table\"><table class=\"servers\"><thead><tr><th>Started</th>\
         <th>Last read</th><th>429s counted</th></tr></thead><tbody>{}</tbody></table></section>",
        rows.concat(),
    )
}

pub(super) fn render_flows(monitor: &Monitor) -> String {
    let flows = monitor.heaviest_flows(FLOWS);
    if flows.is_empty() || monitor.is_sampled_from_metrics {
        return String::new();
    }
    format!(
        "<h2>Heaviest flows</h2><section class=\"table\"><table class=\"flows\"><thead>\
         <tr class=\"groups\"><th colspan=\"3\"></th><th colspan=\"2\">now</th><th colspan=\"2\">mean of {}</th><th></th></tr>\
         <tr><th>User or namespace</th><th>FlowSchema</th><th>Level</th><th>Seats</th><th>Waiting</th>\
         <th>Seats</th><th>Waiting</th><th>Its queues</th></tr></thead><tbody>{}</tbody></table></section>",
        format_history_length(monitor),
        flows.iter().map(|usage| render_flow_row(monitor, usage)).collect::<String>(),
    )
}

fn render_flow_row(monitor: &Monitor, usage: &FlowUsage<'_, 3>) -> String {
    let FlowUsage { key: [level, schema, distinguisher], now, mean_seats, mean_waiting, .. } =
        usage;

    let mut hand = match monitor.level_kind(level) {
        Some(LevelKind::Limited { response: LimitResponse::Queue(queuing), .. }) => {
            queuing.dealer.deal(flow_hash(schema, distinguisher)).cards().to_vec()
        }
        _ => Vec::new(),
    };
    hand.sort_unstable();
    let hand: Vec<_> = hand.iter().map(u32::to_string).collect();

    let flow = if distinguisher.is_empty() {
        "<span class=\"zero\">all users of this FlowSchema</span>".to_owned()
    } else {
        escape(distinguisher)
    };

    format!(
        "<tr><td>{flow}</td><td>{}</td><td>{}</td><td>{}</td><td class=\"{}\">{}</td>\
         <td>{mean_seats:.1}</td><td>{mean_waiting:.1}</td><td class=\"zero\">{}</td></tr>",
        escape(schema),
        escape(level),
        now.seats,
        if now.waiting > 0 { "waiting" } else { "zero" },
        now.waiting,
        hand.join(" "),
    )
}

pub(super) fn render_faults(monitor: &Monitor) -> String {
    if monitor.faults.is_empty() {
        return String::new();
    }
    let row = |FaultCounters { name, counts }: &FaultCounters| {
        format!(
            "<tr><td>{}</td>{}</tr>",
            escape(name),
            counts.map(|count| format!("<td>{count}</td>")).concat()
        )
    };
    format!(
        "<h2>Faults</h2><section class=\"table\"><table class=\"faults\"><thead><tr><th>Name</th><th>Matched</th>\
         <th>Fired</th><th>Holding</th></tr></thead><tbody>{}</tbody></table></section>",
        monitor.faults.iter().map(row).collect::<String>(),
    )
}

pub(super) fn render_findings(monitor: &Monitor) -> String {
    let body = match monitor.linted.as_ref().map(|linted| &linted.findings) {
        None => return String::new(),
        Some(Err(why)) => format!("<p>{}</p>", escape(why)),
        Some(Ok(findings)) if findings.is_empty() => "<p>No findings.</p>".to_owned(),
        Some(Ok(findings)) => {
            let mut findings: Vec<_> = findings.iter().collect();
            findings.sort_by_key(|finding| {
                (finding.severity != Severity::Error, finding.severity == Severity::Note)
            });
            let more = findings.len().checked_sub(FINDINGS).filter(|more| *more > 0);
            let more = more
                .map(|more| format!("<p><code>apiserver apf lint</code> lists {more} more.</p>"));
            let seats = monitor.seats().is_none().then(|| {
                format!(
                    "<p class=\"about\">The server's seats are unknown, so these findings assume {}.</p>",
                    Server::default().seats
                )
            });
            findings
                .into_iter()
                .take(FINDINGS)
                .map(render_finding)
                .chain(more)
                .chain(seats)
                .collect()
        }
    };
    format!("<h2>Lint</h2><section class=\"findings\">{body}</section>")
}

fn render_finding(finding: &Finding) -> String {
    let (class, severity) = match finding.severity {
        Severity::Error => ("rejected", "error"),
        Severity::Warning => ("waiting", "warning"),
        Severity::Note => ("zero", "note"),
    };
    format!(
        "<p><b class=\"{class}\">{severity}</b> <code>{}</code> {}<br><small>{} {}. Fix: {}</small></p>",
        finding.rule.id(),
        escape(&finding.message),
        finding.kind,
        escape(&finding.name),
        escape(&finding.fix),
    )
}
