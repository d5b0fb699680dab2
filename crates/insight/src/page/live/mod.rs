//! Renders the live dashboard. The script in the browser renders none of it: it fetches [`content`]
//! once per second and inserts it into the page.

mod detail;
mod levels;
mod rejections;
mod tables;

use auth::user::{NODES_GROUP, node_name};

use super::escape;
use crate::explain::{Explanation, GIVE_METRICS};
use crate::live::{Monitor, Source};
use crate::text::{count_with_noun, format_seconds};

/// The static HTML frame of the page, which the script fills in. It loads `view.css` and `view.js`.
pub const SHELL: &str = include_str!("shell.html");
/// The page's script, served as `view.js`.
pub const SCRIPT: &str = include_str!("view.js");
/// The page's style sheet, served as `view.css`.
pub const STYLE: &str = concat!(include_str!("../style.css"), include_str!("view.css"));

const SERVER_CHANGE_SHOWN_SECONDS: u64 = 300;
/// A restart has no lasting effect on the numbers, so it is mentioned only briefly.
const RESTART_SHOWN_SECONDS: u64 = 30;

/// Renders the dynamic part of the page at the time `now`. The detail view shows the priority level
/// named `chosen`, or the most overloaded level if there is no such level.
#[must_use]
pub fn content(monitor: &Monitor, cluster: &str, chosen: &str, now: u64) -> String {
    let age = monitor.sampled.map(|sampled| now.saturating_sub(sampled));
    let is_live = monitor.is_live(now);
    let (class, state) = match monitor.sampled.zip(age) {
        Some((sampled, _)) if is_live => ("live", format!("live, {}", format_time_of_day(sampled))),
        Some((sampled, age)) => (
            "stale",
            format!(
                "last read at {}, {} ago",
                format_time_of_day(sampled),
                count_with_noun(age, "second")
            ),
        ),
        None => ("stale", "nothing read yet".to_owned()),
    };

    let servers = match monitor.can_identify_servers() {
        true => format!(", {} seen", count_with_noun(monitor.servers.count() as u64, "API server")),
        false => String::new(),
    };

    let numbers = match levels::selected_level(monitor, chosen) {
        None => String::new(),
        Some(level) => [
            render_totals(monitor),
            // The script matches elements by position, so the levels must keep theirs.
            format!("<div>{}</div>", rejections::render_table(monitor)),
            levels::render_table(monitor, level),
            detail::render_level_detail(monitor, level),
            tables::render_users(monitor),
            tables::render_flows(monitor),
            tables::render_servers(monitor),
            tables::render_faults(monitor),
        ]
        .concat(),
    };

    let are_findings_outdated =
        monitor.problems.contains_key(&Source::Objects) || (age.is_some() && !is_live);
    format!(
        "<p class=\"scope\"><b>{}</b> <span class=\"state {class}\">{state}{servers}</span></p>\
         <div role=\"alert\">{}</div><div class=\"numbers {class}\">{numbers}</div><div class=\"{}\">{}</div>",
        escape(cluster),
        render_alerts(monitor, now),
        if are_findings_outdated { "outdated" } else { "" },
        tables::render_findings(monitor),
    )
}

/// The charts and queues of every level. The script keeps them during a pause.
#[must_use]
pub fn details(monitor: &Monitor) -> String {
    monitor.levels.values().map(|level| detail::render_level_detail(monitor, level)).collect()
}

/// The text for the form "Explain a request". It stays on the page, so it says how old it is.
#[must_use]
pub fn explanation(explanation: &Explanation, now: u64) -> String {
    let Explanation { user, groups, .. } = explanation;
    let hint = match node_name(user).is_some() && !groups.iter().any(|it| it == NODES_GROUP) {
        true => format!("A real node is in the group {NODES_GROUP}: add that to the groups.\n"),
        false => String::new(),
    };
    let explanation = explanation.to_string().replace(GIVE_METRICS, "");
    format!("{explanation}by the FlowSchemas of {}\n{hint}", format_time_of_day(now))
}

fn format_time_of_day(time: u64) -> String {
    format!("{:02}:{:02}:{:02} UTC", time / 3600 % 24, time / 60 % 60, time % 60)
}

fn render_alerts(monitor: &Monitor, now: u64) -> String {
    let notice =
        |what: &str, why: &str| format!("<p class=\"alert\"><b>{what}</b> {}</p>", escape(why));

    // A lost connection gives every source the same error, which is shown only once.
    let of_dumps = monitor.problems.get(&Source::Dumps);
    let problems = monitor
        .problems
        .iter()
        .filter(|(source, why)| **source == Source::Dumps || of_dumps != Some(why));
    let problems = problems.map(|(source, why)| match source {
        Source::Dumps if monitor.is_sampled_from_metrics && monitor.is_live(now) => {
            notice("Queues, users and flows cannot be read.", why)
        }
        Source::Dumps => notice("Seats and queues cannot be read.", why),
        Source::Metrics if monitor.is_sampled_from_metrics => {
            notice("The metrics cannot be read.", why)
        }
        Source::Metrics if monitor.can_identify_servers() => {
            notice("Limits, mean waits and new 429s cannot be read.", why)
        }
        Source::Metrics => notice(
            "Limits and mean waits cannot be read.",
            &format!(
                "{why} (Without the metrics, 429s are right only if one API server responds.)"
            ),
        ),
        Source::Objects => notice("FlowSchemas and priority levels cannot be read.", why),
    });

    let silence = monitor.silent_seconds(now).map(|seconds| {
        notice(&describe_silence(monitor, now), &format!("Nothing was read for {seconds} seconds."))
    });

    silence.into_iter().chain(problems).chain(render_server_change(monitor, now)).collect()
}

fn describe_silence(monitor: &Monitor, now: u64) -> String {
    const UNANSWERED: &str = "The cluster is up, but does not answer the page's own requests.";
    match (monitor.is_server_up(now), monitor.own_level()) {
        (false, _) => "The cluster does not respond.".to_owned(),
        (true, Some(level)) => {
            format!("{UNANSWERED} They go to level {}, and may wait there.", escape(level))
        }
        (true, None) => UNANSWERED.to_owned(),
    }
}

fn render_server_change(monitor: &Monitor, now: u64) -> Option<String> {
    let changed = monitor.server_changed?;
    let time = format_time_of_day(changed);
    let restarted = format!("At {time}, the API server restarted, or another server responded.");

    let (class, seconds, text) = if !monitor.can_identify_servers() {
        ("alert", SERVER_CHANGE_SHOWN_SECONDS, format!("{restarted} 429s cannot be counted."))
    } else if monitor.servers.count() > 1 {
        let text = format!(
            "Another API server responded at {time}. Seats, limits and queues are of one server at \
             a time; 429s are summed over all that were read."
        );
        ("answer", SERVER_CHANGE_SHOWN_SECONDS, text)
    } else {
        ("answer", RESTART_SHOWN_SECONDS, restarted)
    };
    (now < changed + seconds).then(|| format!("<p class=\"{class}\">{text}</p>"))
}

fn render_totals(monitor: &Monitor) -> String {
    let levels = || monitor.levels.values();
    let seats: u64 =
        levels().filter(|level| !levels::is_exempt(monitor, level)).map(|level| level.seats).sum();
    let waiting: u64 = levels().map(|level| level.row.waiting).sum();
    let longest = levels().map(|level| level.longest_wait_seconds).fold(0.0, f64::max);
    let rejected = monitor.rejections.total();

    let total =
        monitor.seats().map(|total| format!(" <small>of {total}</small>")).unwrap_or_default();
    let tile = |name: &str, class: &str, value: String| {
        format!("<div><dt>{name}</dt><dd class=\"{class}\">{value}</dd></div>")
    };
    let waits = if waiting > 0 { "waiting" } else { "" };

    format!(
        "<dl>{}{}{}{}</dl>",
        tile("Seats in use", "", format!("{seats}{total}")),
        tile("Waiting", waits, waiting.to_string()),
        tile(
            "Longest wait now",
            waits,
            if waiting > 0 { format_longest_wait(monitor, longest) } else { "none".to_owned() }
        ),
        tile(
            &format!("429s in {}", format_history_length(monitor)),
            if rejected > 0 { "rejected" } else { "" },
            format_rejection_count(monitor, rejected)
        ),
    )
}

fn format_longest_wait(monitor: &Monitor, seconds: f64) -> String {
    match monitor.is_sampled_from_metrics {
        true => "unknown".to_owned(),
        false => format_seconds(seconds),
    }
}

fn format_rejection_count(monitor: &Monitor, count: u64) -> String {
    match monitor.has_reliable_rejection_counts() && monitor.can_count_new_rejections() {
        true => count.to_string(),
        false => "unknown".to_owned(),
    }
}

/// The length of the recorded history, as text.
fn format_history_length(monitor: &Monitor) -> String {
    match monitor.levels.values().map(|level| level.history.points.len()).max().unwrap_or(0) {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => format!("{} min", (seconds + 30) / 60),
    }
}
