//! Renders the charts and queues of the selected priority level.

use apf::config::{LevelKind, LimitResponse};
use apf::dump::QueueRow;

use super::{escape, levels};
use crate::live::{LevelState, Monitor};
use crate::page::chart::{ChartPoint, ChartSeries, TimeAxis, level_charts};
use crate::text::count_with_noun;

const QUEUES_SHOWN: usize = 1024;

pub(super) fn render_level_detail(monitor: &Monitor, level: &LevelState) -> String {
    let name = &level.row.level;
    let has_limit = !levels::is_exempt(monitor, level) && monitor.limits(name).is_some();
    let charts = render_charts(monitor, level, has_limit);

    let (response, length_limit) = match monitor.level_kind(name) {
        Some(LevelKind::Limited { response: LimitResponse::Queue(queuing), .. }) => {
            let queues = count_with_noun(queuing.dealer.deck_size(), "queue");
            let length = u64::from(queuing.queue_length_limit);
            let requests = count_with_noun(length, "request");
            let hand = count_with_noun(queuing.dealer.deal(0).cards().len() as u64, "queue");
            let text = format!(
                "{queues} of up to {requests}. One flow, such as a user, can wait in {hand}. "
            );
            (text, Some(length))
        }
        Some(LevelKind::Limited { .. }) => {
            ("No queues: it rejects when it is full. ".to_owned(), None)
        }
        Some(LevelKind::Exempt) => ("Its requests never wait. ".to_owned(), None),
        None => (String::new(), None),
    };

    let limits = monitor.limits(name).filter(|_| has_limit).map(|limits| {
        let most = limits.most.map(|most| format!(", at most {most}")).unwrap_or_default();
        format!("Seats: nominal {}, at least {}{most}.", limits.nominal, limits.least)
    });

    format!(
        "<div data-detail=\"{name}\"><h2>Level {name}</h2><section id=\"detail\">\
         <p class=\"about\">{response}{}</p><div class=\"sides\">{charts}</div>{}</section></div>",
        limits.unwrap_or_default(),
        render_queues(&level.queues, length_limit),
        name = escape(name),
    )
}

fn render_charts(monitor: &Monitor, level: &LevelState, has_limit: bool) -> String {
    let name = &level.row.level;
    let loads = &level.history.points;
    let first = (monitor.sampled.unwrap_or(0) + 1).saturating_sub(loads.len() as u64);

    let points = (first..).zip(loads).map(|(second, load)| {
        let Some(load) = load else { return ChartPoint::default() };
        let is_counted = load.are_rejections_known && monitor.has_reliable_rejection_counts();
        ChartPoint {
            limit: load.limit,
            seats: Some(load.seats as f64),
            waiting: Some(load.waiting as f64),
            rejected: is_counted.then(|| monitor.rejections.in_second(name, second) as f64),
            mean_wait: load.mean_wait,
        }
    });

    let series = ChartSeries { level: name, has_limit, points: points.collect() };
    level_charts(&[series], TimeAxis { step_seconds: 1.0, start: Some(first % 86_400) }).concat()
}

fn render_queues(queues: &[QueueRow], length_limit: Option<u64>) -> String {
    if queues.is_empty() {
        return String::new();
    }

    let cell = |(index, QueueRow { waiting, seats, .. }): (usize, &QueueRow)| {
        let class = match (*waiting, *seats) {
            (0, 0) => "",
            (0, _) => "serving",
            _ if length_limit.is_some_and(|limit| *waiting >= limit) => "full",
            _ => "queued",
        };
        let text = if *waiting > 0 { waiting.to_string() } else { String::new() };
        let seats = count_with_noun(*seats, "seat");
        format!(
            "<span class=\"{class}\" title=\"queue {index}: {waiting} waiting, {seats} in use\">{text}</span>"
        )
    };
    let cells: String = queues.iter().take(QUEUES_SHOWN).enumerate().map(cell).collect();

    let heading = match queues.len() > QUEUES_SHOWN {
        true => format!("Requests in the first {QUEUES_SHOWN} queues"),
        false => "Requests in each queue".to_owned(),
    };
    format!(
        "<p class=\"legend\"><span>{heading}</span><span class=\"serving\">only executing</span>\
         <span class=\"queued\">waiting</span><span class=\"full\">full</span></p><div class=\"queues\">{cells}</div>"
    )
}
