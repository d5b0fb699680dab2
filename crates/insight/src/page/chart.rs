//! A level's seats, queues and rejections over time.

use super::escape;
use crate::simulate::LevelTimeline;

const WIDTH: f64 = 520.0;
const HEIGHT: f64 = 118.0;
/// The edges of the plot area within the chart.
const LEFT: f64 = 40.0;
/// Leaves room for half a time label, also in the larger font of a narrow screen.
const RIGHT: f64 = WIDTH - 36.0;
const TOP: f64 = 8.0;
const BOTTOM: f64 = HEIGHT - 20.0;
/// The possible intervals between time labels, in seconds.
const TICKS: [u64; 16] =
    [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 10_800, 21_600, 86_400, 604_800];

/// Maps the points of a timeline to times.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct TimeAxis {
    /// The time between two points of the timeline.
    pub(super) step_seconds: f64,
    /// The time of the first point, in seconds since midnight UTC. If `None`, labels show the
    /// elapsed time.
    pub(super) start: Option<u64>,
}

/// A level's values during one step. A value that is unknown leaves a gap in its chart.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ChartPoint {
    pub(super) limit: Option<f64>,
    pub(super) seats: Option<f64>,
    pub(super) waiting: Option<f64>,
    pub(super) rejected: Option<f64>,
    pub(super) mean_wait: Option<f64>,
}

/// The timeline of one level.
pub(super) struct ChartSeries<'a> {
    pub(super) level: &'a str,
    pub(super) has_limit: bool,
    pub(super) points: Vec<ChartPoint>,
}

impl<'a> From<&'a LevelTimeline> for ChartSeries<'a> {
    fn from(timeline: &'a LevelTimeline) -> Self {
        let points = timeline.points.iter().map(|point| ChartPoint {
            limit: Some(point.limit),
            seats: Some(point.seats),
            waiting: Some(point.waiting),
            rejected: Some(point.rejected as f64),
            mean_wait: None,
        });
        Self { level: &timeline.level, has_limit: !timeline.exempt, points: points.collect() }
    }
}

/// What one chart shows.
struct ChartMetric {
    class: &'static str,
    title: &'static str,
    value: fn(&ChartPoint, TimeAxis) -> Option<f64>,
    has_limit: bool,
}

const MEASURES: [ChartMetric; 4] = [
    ChartMetric { class: "seats", title: "Seats in use", value: |it, _| it.seats, has_limit: true },
    ChartMetric {
        class: "waiting",
        title: "Requests in queues",
        value: |it, _| it.waiting,
        has_limit: false,
    },
    ChartMetric {
        class: "rejected",
        title: "429s per second",
        value: |point, time| Some(point.rejected? / time.step_seconds),
        has_limit: false,
    },
    ChartMetric {
        class: "waiting",
        title: "Mean wait in seconds",
        value: |it, _| it.mean_wait,
        has_limit: false,
    },
];

/// Renders the charts of each timeline as HTML, all with the same scales. The seats chart is always
/// drawn; the others are omitted if all timelines have only zeros.
pub(super) fn level_charts(timelines: &[ChartSeries<'_>], time: TimeAxis) -> Vec<String> {
    let mut charts = vec![String::new(); timelines.len()];
    for measure in &MEASURES {
        let values = timelines.iter().flat_map(|timeline| {
            timeline.points.iter().flat_map(move |point| {
                let limit = point.limit.filter(|_| measure.shows_limit(timeline));
                (measure.value)(point, time).into_iter().chain(limit)
            })
        });
        let most = values.fold(0.0, f64::max);
        for (html, timeline) in charts.iter_mut().zip(timelines) {
            if most > 0.0 || measure.has_limit {
                *html +=
                    &Chart { measure, timeline, time, top: axis_maximum(most) }.render_figure();
            }
        }
    }
    charts
}

impl ChartMetric {
    fn shows_limit(&self, timeline: &ChartSeries<'_>) -> bool {
        self.has_limit && timeline.has_limit
    }
}

/// Picks the top of the y axis: a round number above `value`. Half of it is round too, for the
/// middle grid line.
fn axis_maximum(value: f64) -> f64 {
    // A level without seats gets whole numbers.
    if value == 0.0 {
        return 2.0;
    }
    let value = value.max(0.01);
    let unit = 10_f64.powf(value.log10().floor());
    let round = [1.2, 1.6, 2.0, 3.0, 4.0, 6.0, 8.0, 10.0].into_iter().find(|it| it * unit > value);
    round.unwrap_or(10.0) * unit
}

fn format_number(value: f64) -> String {
    let digits = if value < 1.0 { 3 } else { usize::from(value < 100.0) };
    let text = format!("{value:.digits$}");
    if digits > 0 { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

struct Chart<'a> {
    measure: &'a ChartMetric,
    timeline: &'a ChartSeries<'a>,
    time: TimeAxis,
    /// The value at the top of the plot.
    top: f64,
}

impl Chart<'_> {
    fn render_figure(&self) -> String {
        let ChartMetric { class, title, value, .. } = self.measure;
        let (line, area) = self.step_paths(|point| value(point, self.time));
        let (limit, legend) = match self.measure.shows_limit(self.timeline) {
            true => (
                format!("<path class=\"limit\" d=\"{}\"/>", self.step_paths(|it| it.limit).0),
                "<span class=\"key\">current limit</span>",
            ),
            false => (String::new(), ""),
        };
        format!(
            "<figure class=\"{class}\"><figcaption>{title}{legend}</figcaption>\
             <svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"{title}, level {}\">{}\
             <path class=\"area\" d=\"{area}\"/>\
             <path class=\"line\" d=\"{line}\"/>{limit}{}</svg></figure>\n",
            escape(self.timeline.level),
            self.render_axes(),
            self.render_tooltips(),
        )
    }

    fn x_coordinate(&self, step: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * step / self.timeline.points.len().max(1) as f64
    }

    fn y_coordinate(&self, value: f64) -> f64 {
        BOTTOM - (BOTTOM - TOP) * value / self.top
    }

    /// SVG path data for a step line, and for the area below it. Both break at unknown values.
    fn step_paths(&self, value: impl Fn(&ChartPoint) -> Option<f64>) -> (String, String) {
        let points = self.timeline.points.iter().enumerate();
        let known: Vec<_> =
            points.filter_map(|(step, point)| Some((step, value(point)?))).collect();

        let mut line = String::new();
        let mut area = String::new();
        for run in known.chunk_by(|before, after| before.0 + 1 == after.0) {
            let left = self.x_coordinate(run[0].0 as f64);
            let steps = run.iter().map(|(step, value)| {
                let right = self.x_coordinate(*step as f64 + 1.0);
                format!("{:.1}H{right:.1}", self.y_coordinate(*value))
            });
            let path = format!("M{left:.1} {}", steps.collect::<Vec<_>>().join("V"));
            area += &format!("{path}V{BOTTOM}H{left:.1}z");
            line += &path;
        }
        (line, area)
    }

    fn render_axes(&self) -> String {
        let lines = [0.0, self.top / 2.0, self.top].map(|value| {
            format!(
                "<path class=\"grid\" d=\"M{LEFT} {y:.1}H{RIGHT}\"/>\
                 <text class=\"y\" x=\"{}\" y=\"{y:.1}\">{}</text>",
                LEFT - 6.0,
                format_number(value),
                y = self.y_coordinate(value),
            )
        });
        let span = (self.time.step_seconds * self.timeline.points.len() as f64) as u64;
        let tick = TICKS.into_iter().find(|tick| span <= tick * 6).unwrap_or(span);
        let first = self.time.start.map_or(0, |start| (tick - start % tick) % tick);
        let first = if tick > 86_400 { 0 } else { first };
        let labels = (first..=span).step_by(tick as usize).map(|second| {
            let x = self.x_coordinate(second as f64 / self.time.step_seconds);
            let label = self.time.label(second, tick);
            format!("<text class=\"x\" x=\"{x:.1}\" y=\"{}\">{label}</text>", HEIGHT - 5.0)
        });
        lines.into_iter().chain(labels).collect()
    }

    fn render_tooltips(&self) -> String {
        let width = self.x_coordinate(1.0) - LEFT;
        let columns = self.timeline.points.iter().enumerate().map(|(step, point)| {
            let time = self.time.label((step as f64 * self.time.step_seconds) as u64, 1);
            let value = (self.measure.value)(point, self.time);
            let mut value = value.map_or_else(|| "unknown".to_owned(), format_number);
            if let Some(limit) = point.limit.filter(|_| self.measure.shows_limit(self.timeline)) {
                value += &format!(" of {}", format_number(limit));
            }
            format!(
                "<rect x=\"{:.1}\" width=\"{width:.1}\" height=\"{BOTTOM}\"><title>{time}: {value}</title></rect>",
                self.x_coordinate(step as f64)
            )
        });
        columns.collect()
    }
}

impl TimeAxis {
    /// Formats a time just precisely enough for labels that are `tick` seconds apart.
    fn label(self, elapsed: u64, tick: u64) -> String {
        let time = elapsed + self.start.unwrap_or(0);
        let hours = time / 3600;
        let minutes = time / 60 % 60;
        let seconds = time % 60;
        match self.start {
            _ if tick >= 86_400 => format!("day {}", hours / 24 + 1),
            Some(_) if tick >= 60 => format!("{:02}:{minutes:02}", hours % 24),
            Some(_) => format!("{:02}:{minutes:02}:{seconds:02}", hours % 24),
            None if hours > 0 => format!("{hours}:{minutes:02}:{seconds:02}"),
            None => format!("{minutes}:{seconds:02}"),
        }
    }
}
