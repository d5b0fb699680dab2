//! The table of all priority levels.

use apf::config::LevelKind;

use super::{escape, format_history_length, format_longest_wait, format_rejection_count};
use crate::live::{LevelState, Monitor};
use crate::metrics::LevelMetrics;

const LEGEND: &str = "<p class=\"legend\"><span class=\"used\">seats in use</span>\
    <span class=\"full\">all seats in use</span>\
    <span class=\"current\">current limit</span><span class=\"nominal\">nominal limit</span>\
    <span class=\"least\">never lent</span><span>Each bar has its own scale.</span></p>";

pub(super) fn is_exempt(monitor: &Monitor, level: &LevelState) -> bool {
    monitor.level_kind(&level.row.level) == Some(LevelKind::Exempt)
}

/// The level named `chosen`, or else the level that rejects, queues or serves the most. Exempt
/// levels rank last.
pub(super) fn selected_level<'m>(monitor: &'m Monitor, chosen: &str) -> Option<&'m LevelState> {
    let trouble = |level: &&LevelState| {
        let loads = level.history.points.iter().flatten();
        let waiting: u64 = loads.clone().map(|load| load.waiting).sum();
        let seats: u64 = loads.map(|load| load.seats).sum();
        let rejected = monitor.rejections.total_of_level(&level.row.level);
        (!is_exempt(monitor, level), waiting + rejected, seats)
    };
    monitor.levels.get(chosen).or_else(|| monitor.levels.values().max_by_key(trouble))
}

pub(super) fn render_table(monitor: &Monitor, shown: &LevelState) -> String {
    let rows: String = monitor
        .levels
        .values()
        .map(|level| render_row(monitor, level, std::ptr::eq(level, shown)))
        .collect();
    format!(
        "<h2>Priority levels</h2><section><table class=\"levels\"><thead><tr><th>Level</th><th></th>\
         <th>Seats</th><th>Borrowing</th><th>Waiting</th><th>Longest wait</th><th>429s in {}</th></tr></thead>\
         <tbody>{rows}</tbody></table>{LEGEND}</section>",
        format_history_length(monitor)
    )
}

fn render_row(monitor: &Monitor, level: &LevelState, is_shown: bool) -> String {
    let name = escape(&level.row.level);
    let seats = level.seats;
    let waiting = level.row.waiting;
    let is_exempt = is_exempt(monitor, level);
    let limits = monitor.limits(&level.row.level).filter(|_| !is_exempt);

    let (bar, limit, borrowing) = match limits {
        Some(limits) => (
            render_seat_bar(level, limits),
            format!(" of <span data-limit>{}</span>", limits.current),
            describe_borrowing(limits),
        ),
        None if is_exempt => ("<small>no limit</small>".to_owned(), String::new(), String::new()),
        None => ("<small>limit unknown</small>".to_owned(), String::new(), String::new()),
    };

    let cell = |label: &str, class: &str, count: u64, text: String| {
        let class = if count > 0 { class } else { "zero" };
        format!("<td class=\"{class}\" data-label=\"{label}\">{text}</td>")
    };

    let longest = level.longest_wait_seconds;
    let rejected = monitor.rejections.total_of_level(&level.row.level);
    format!(
        "<tr data-level=\"{name}\" class=\"{}\"><td><button aria-pressed=\"{is_shown}\">{name}</button></td>\
         <td class=\"bar\">{bar}</td><td><b data-seats>{seats}</b>{limit}</td><td class=\"borrowing\">{borrowing}</td>{}{}{}</tr>",
        if is_shown { "shown" } else { "" },
        cell("waiting", "waiting", waiting, waiting.to_string()),
        cell(
            "longest",
            "waiting",
            waiting,
            if waiting > 0 { format_longest_wait(monitor, longest) } else { "–".to_owned() }
        ),
        cell("429s", "rejected", rejected, format_rejection_count(monitor, rejected)),
    )
}

fn describe_borrowing(limits: &LevelMetrics) -> String {
    match limits.current - limits.nominal {
        more if more > 0.0 => format!("borrows {more}"),
        more if more < 0.0 => format!("lends {}", -more),
        _ => String::new(),
    }
}

fn render_seat_bar(level: &LevelState, limits: &LevelMetrics) -> String {
    let LevelMetrics { least, nominal, current, .. } = *limits;
    let seats = level.seats as f64;
    let scale = nominal.max(current).max(1.0);
    let percent = |seats: f64| format!("{:.1}%", (100.0 * seats / scale).min(100.0));
    let class = if seats >= current.max(1.0) { "full" } else { "used" };
    format!(
        "<svg role=\"img\" aria-label=\"never lent {least}, nominal {nominal}, current limit {current}\">\
         <rect class=\"current\" y=\"3\" height=\"12\" rx=\"2\" width=\"{}\"/>\
         <rect class=\"{class}\" y=\"3\" height=\"12\" rx=\"2\" width=\"{}\"/>\
         <line class=\"least\" x1=\"{least_at}\" x2=\"{least_at}\" y2=\"18\"/>\
         <line class=\"nominal\" x1=\"{nominal_at}\" x2=\"{nominal_at}\" y2=\"18\"/></svg>",
        percent(current),
        percent(seats),
        least_at = percent(least),
        nominal_at = percent(nominal),
    )
}
