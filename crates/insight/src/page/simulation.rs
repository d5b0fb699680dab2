//! Renders a simulation's report as an HTML page.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::chart::{ChartSeries, TimeAxis, level_charts};
use super::{document, escape};
use crate::simulate::{Change, FlowRow, Forecast, LevelRow, Outcomes, PoolRow, Report, Verdict};
use crate::text::{count_with_noun, format_seconds};
use crate::top::Top;

const TITLE: &str = "Priority and Fairness simulation";
/// The maximum numbers of entries in the page's sections. `CHANGES` limits the changes of each
/// verdict, and the worker pools.
const LEVELS: usize = 24;
const FLOWS: usize = 200;
const CHANGES: usize = 12;
const TOP_ROWS: usize = 8;

/// Renders a report as a self-contained HTML page.
#[must_use]
pub fn simulation(report: &Report) -> String {
    forecast(&Forecast::from_report(report.clone()))
}

/// Renders a forecast as a self-contained HTML page.
#[must_use]
pub fn forecast(forecast: &Forecast) -> String {
    let report = &forecast.report;
    let start = report.start.as_ref().map(|start| format!(", from {start}")).unwrap_or_default();
    let mut body =
        format!("<h1>{TITLE}</h1>\n<p class=\"scope\">{}{start}</p>\n", forecast.summary_line());
    let class = if forecast.is_trusted() { "answer" } else { "alert" };
    let answer: Vec<_> = forecast.answer().iter().map(|line| escape(line)).collect();
    body += &format!("<p class=\"{class}\">{}</p>\n", answer.join("<br>"));
    for doubt in forecast.further_doubts() {
        body += &format!("<p class=\"alert\">{}</p>\n", escape(&doubt));
    }
    for judged in &report.expectations {
        let (is_met, reason) = forecast.judgement(judged);
        let (class, verdict) = if is_met { ("met", "Met") } else { ("alert", "Not met") };
        let expectation = escape(&judged.expectation);
        let reason = escape(reason);
        body += &format!(
            "<p class=\"{class}\"><b>{verdict}:</b> <code>{expectation}</code> ({reason})</p>\n"
        );
    }

    if forecast.is_trusted() {
        body += &render_prediction(forecast);
    }
    if !forecast.top.is_empty() {
        body += "<h2>Who used the seats in the log</h2>\n";
        body.extend(forecast.top.iter().map(render_seat_usage));
    }
    if forecast.is_trusted() {
        body += "<h2>Levels</h2>\n";
        body.extend(report.levels.iter().take(LEVELS).map(|row| render_level(report, row)));
        body += &render_omitted_count(report.levels.len(), LEVELS, "more level");
    }
    body += &format!("<h2>Flows</h2>\n{}", render_flows(forecast));
    body += &render_omitted_count(report.flows.len(), FLOWS, "more flow");

    for (heading, items) in
        [("Input", &forecast.notes_on_input()), ("Limits of this simulation", &report.limits)]
    {
        let items: String =
            items.iter().map(|item| format!("<li>{}</li>\n", escape(item))).collect();
        body.extend(
            (!items.is_empty()).then(|| format!("<h2>{heading}</h2>\n<ul>\n{items}</ul>\n")),
        );
    }
    document(TITLE, &body)
}

fn render_prediction(forecast: &Forecast) -> String {
    format!(
        "{}{}{}<p class=\"note\">{}. {}</p>\n",
        render_changes(forecast),
        render_worker_pools(&forecast.worker_pools),
        render_totals(forecast),
        forecast.describe_rejection_range(),
        escape(forecast.extrapolation.as_deref().unwrap_or_default())
    )
}

/// Renders an HTML table. Each row comes with a CSS class, which applies to all cells but the first
/// two.
fn render_table(
    columns: &[impl AsRef<str>],
    rows: impl Iterator<Item = (&'static str, Vec<String>)>,
) -> String {
    let head: String =
        columns.iter().map(|name| format!("<th>{}</th>", name.as_ref().to_lowercase())).collect();
    let rows = rows.map(|(class, cells)| {
        let cells = cells.iter().enumerate().map(|(column, cell)| match column {
            0 | 1 => format!("<td>{}</td>", escape(cell)),
            _ => format!("<td class=\"{class}\">{}</td>", escape(&cell.replace("->", "→"))),
        });
        format!("<tr>{}</tr>\n", cells.collect::<String>())
    });
    format!(
        "<section class=\"table\"><table>\n<thead><tr>{head}</tr></thead>\n\
         <tbody>\n{}</tbody></table></section>\n",
        rows.collect::<String>()
    )
}

fn render_changes(forecast: &Forecast) -> String {
    let shown = forecast.top_changes_per_verdict(CHANGES);
    if shown.is_empty() {
        return String::new();
    }
    let rows = shown.iter().map(|change| match change.verdict {
        Verdict::Gains if change.is_in_jail => ("same", change.cells()),
        Verdict::Gains => ("better", change.cells()),
        Verdict::Loses => ("worse", change.cells()),
        Verdict::Jailed => ("same", change.cells()),
    });
    let more = render_omitted_count(forecast.changes.len(), shown.len(), "more change");
    format!("<h2>Who gains and who loses</h2>\n{}{more}", render_table(&Change::COLUMNS, rows))
}

fn render_worker_pools(pools: &[PoolRow]) -> String {
    if pools.is_empty() {
        return String::new();
    }
    let rows = pools.iter().take(CHANGES).map(|pool| ("same", pool.cells()));
    let more = render_omitted_count(pools.len(), CHANGES, "more pool");
    format!("<h2>Clients that wait</h2>\n{}{more}", render_table(&PoolRow::COLUMNS, rows))
}

fn render_seat_usage(top: &Top) -> String {
    let rows = top.rows.iter().take(TOP_ROWS).chain([&top.total]);
    render_table(&top.columns(), rows.map(|row| ("same", top.cells(row))))
}

fn render_omitted_count(all: usize, shown: usize, noun: &str) -> String {
    match all.saturating_sub(shown) {
        0 => String::new(),
        more => {
            format!(
                "<p class=\"note\">{} in the JSON report.</p>\n",
                count_with_noun(more as u64, noun)
            )
        }
    }
}

fn comparison_css_class(base: f64, new: f64) -> &'static str {
    match new.total_cmp(&base) {
        Ordering::Less => "better",
        Ordering::Equal => "same",
        Ordering::Greater => "worse",
    }
}

fn render_totals(forecast: &Forecast) -> String {
    let FlowRow { base, new, logged_rejected, .. } = &forecast.report.total;
    let has_jail = forecast.changes.iter().any(|change| change.verdict == Verdict::Jailed);

    let figure = |name: &str, value: fn(&Outcomes) -> f64, text: fn(f64) -> String| {
        let after = new.iter().map(|new| {
            format!(
                " → <span class=\"{}\">{}</span>",
                if has_jail { "same" } else { comparison_css_class(value(base), value(new)) },
                text(value(new))
            )
        });
        let sides = if new.is_some() { "simulated, base → new" } else { "simulated" };
        let after: String = after.collect();
        format!(
            "<div><dt>{name} <small>{sides}</small></dt><dd>{}{after}</dd></div>\n",
            text(value(base))
        )
    };

    let logged = logged_rejected
        .map(|it| format!("<div><dt>429s <small>logged</small></dt><dd>{it}</dd></div>\n"));

    // A level that throttles a user on purpose (a "jail") can raise the total of 429s, so only the
    // other users are counted.
    if let Some(others) = forecast.outside_jail() {
        let before = others.base;
        let after = others.new;
        return format!(
            "<dl>\n{}<div><dt>429s outside the jail <small>simulated, base → new</small></dt>\
             <dd>{before} → <span class=\"{}\">{after}</span></dd></div>\n</dl>\n",
            logged.unwrap_or_default(),
            comparison_css_class(before as f64, after as f64),
        );
    }

    format!(
        "<dl>\n{}{}{}{}</dl>\n",
        logged.unwrap_or_default(),
        figure("429s", |side| side.rejected as f64, |count| count.to_string()),
        figure("Median wait", |side| side.median_wait_seconds, format_seconds),
        figure("p99 wait", |side| side.p99_wait_seconds, format_seconds),
    )
}

fn render_level(report: &Report, row: &LevelRow) -> String {
    let timelines = &report.timelines;
    let start = report.start.as_ref().and_then(|start| start.parse::<jiff::Timestamp>().ok());
    let start = start.map(|start| start.as_second().rem_euclid(86_400).cast_unsigned());

    let new = timelines.new.as_ref().map(|timelines| ("new", row.new, timelines));
    let sides: Vec<_> = [("base", row.base, &timelines.base)].into_iter().chain(new).collect();
    let drawn = sides.iter().filter(|(_, outcomes, _)| outcomes.is_some());
    let drawn: Vec<ChartSeries<'_>> = drawn
        .filter_map(|(.., all)| all.iter().find(|timeline| timeline.level == row.level))
        .map(ChartSeries::from)
        .collect();

    let time = TimeAxis { step_seconds: timelines.step_seconds, start };
    let mut charts = level_charts(&drawn, time).into_iter();

    let columns = sides.iter().map(|(name, outcomes, _)| match outcomes {
        None => format!("<div><h4>{name}<span>no requests</span></h4></div>\n"),
        Some(outcomes) => format!(
            "<div><h4>{name}<span>{}; 429s: {}; p99 wait {}</span></h4>\n{}</div>\n",
            count_with_noun(outcomes.requests, "request"),
            outcomes.format_rejection_reasons(),
            format_seconds(outcomes.p99_wait_seconds),
            charts.next().unwrap_or_default(),
        ),
    });
    let columns: String = columns.collect();

    let layout = if sides.len() == 1 { "single" } else { "sides" };
    format!(
        "<section><h3>{}</h3><div class=\"{layout}\">\n{columns}</div></section>\n",
        escape(&row.level)
    )
}

fn render_flows(forecast: &Forecast) -> String {
    let report = &forecast.report;
    let jailed = forecast.changes.iter().filter(|change| change.is_in_jail);
    // The levels whose rows are not coloured as better or worse, because they throttle a user on
    // purpose. The empty name stands for the row of totals, which includes those users.
    let jails: BTreeSet<&str> = jailed.flat_map(|change| [change.level.as_str(), ""]).collect();

    let columns = forecast.flow_columns();
    let groups = columns.chunk_by(|a, b| a.0 == b.0);
    let groups: String =
        groups.map(|it| format!("<th colspan=\"{}\">{}</th>", it.len(), it[0].0)).collect();
    let names: String =
        columns.iter().map(|(_, name)| format!("<th>{}</th>", name.to_lowercase())).collect();

    let row = |flow: &FlowRow| {
        let cells = forecast.flow_cells(flow).into_iter().zip(&columns).map(|(cell, column)| {
            let base = flow.base;
            let new = flow.new.unwrap_or(flow.base);
            let class = match column {
                _ if jails.contains(flow.level.as_str()) => "same",
                ("429s", "new") => comparison_css_class(base.rejected as f64, new.rejected as f64),
                ("median wait", "new") => {
                    comparison_css_class(base.median_wait_seconds, new.median_wait_seconds)
                }
                ("p99 wait", "new") => {
                    comparison_css_class(base.p99_wait_seconds, new.p99_wait_seconds)
                }
                _ => "same",
            };
            format!("<td class=\"{class}\">{}</td>", escape(&cell))
        });
        format!("<tr>{}</tr>\n", cells.collect::<String>())
    };

    format!(
        "<section class=\"table\"><table>\n<thead><tr class=\"groups\">{groups}</tr><tr>{names}</tr></thead>\n\
         <tbody>\n{}</tbody>\n<tfoot>{}</tfoot></table></section>\n",
        report.flows.iter().take(FLOWS).map(row).collect::<String>(),
        row(&report.total),
    )
}
