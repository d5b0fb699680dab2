//! Renders the charts and queues of the selected priority level.

use apf::config::{LevelKind, LimitResponse};
use apf::dump::QueueRow;

use super::{escape, levels};
use crate::live::{LevelState, Monitor};
use crate::page::{TimeAxis, level_charts};
use crate::simulate::LevelTimeline;
use crate::text::count_with_noun;

const QUEUES_SHOWN: usize = 1024;

pub(super) fn render_level_detail(monitor: &Monitor, level: &LevelState) -> String {
    let name = &level.row.level;
    let points = level.history.points.clone();
    let first = (monitor.sampled.unwrap_or(0) + 1).saturating_sub(points.len() as u64);
    let time = TimeAxis { step_seconds: 1.0, start: Some(first % 86_400) };
    let exempt = levels::is_exempt(monitor, level) || monitor.limits(name).is_none();
    let charts =
        level_charts(&[&LevelTimeline { level: name.clone(), exempt, points }], time).concat();

    let (response, length_limit) = match monitor.level_kind(name) {
        Some(LevelKind::Limited { response: LimitResponse::Queue(queuing), .. }) => {
            let queues = count_with_noun(level.queues.len() as u64, "queue");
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

    let limits = monitor.limits(name).filter(|_| !exempt).map(|limits| {
        let most = limits.most.map(|most| format!(", at most {most}")).unwrap_or_default();
        format!("Seats: nominal {}, at least {}{most}.", limits.nominal, limits.least)
    });

    format!(
        "<h2>Level {}</h2><section id=\"detail\"><p class=\"about\">{response}{}</p><div class=\"sides\">{charts}</div>{}</section>",
        escape(name),
        limits.unwrap_or_default(),
        render_queues(&level.queues, length_limit),
    )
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
