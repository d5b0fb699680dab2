//! Records each priority level's seats, queued requests and 429s over time, summed over all
//! servers.

use std::collections::BTreeSet;

use apf::queueset::Totals;
use serde::Serialize;

use super::plan::RoutingPlan;
use crate::trace::SECOND;

/// The maximum number of points in a timeline.
const STEPS_MAX: u64 = 150;
/// The possible intervals between two points of a timeline, in milliseconds.
const STEPS: [u64; 14] = [
    100, 500, 1000, 2000, 5000, 10_000, 30_000, 60_000, 120_000, 300_000, 600_000, 1_800_000,
    3_600_000, 21_600_000,
];

/// A time series for each priority level that gets requests. Time is divided into steps of equal
/// length, except that the last step ends with the traffic.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Timelines {
    /// The length of a step.
    pub step_seconds: f64,
    /// The time series under the base configuration.
    pub base: Vec<LevelTimeline>,
    /// The time series under the new configuration, if one was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new: Option<Vec<LevelTimeline>>,
}

/// The time series of one priority level.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct LevelTimeline {
    /// The level's name.
    pub level: String,
    /// Whether the level is exempt from limits.
    pub exempt: bool,
    /// A point for each step.
    pub points: Vec<Point>,
}

/// A priority level's load during one time step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Point {
    /// The mean of the level's current seat limit.
    pub limit: f64,
    /// The mean of the seats in use.
    pub seats: f64,
    /// The mean number of requests in the level's queues.
    pub waiting: f64,
    /// How many requests the level rejected during the step.
    pub rejected: u64,
}

pub(super) struct TimelineRecorder {
    step: u64,
    end: u64,
    /// The recording of each priority level; `None` for a level that gets no request.
    tracks: Vec<Option<LevelRecording>>,
}

struct LevelRecording {
    /// The result so far. Servers are simulated one after another, and each adds its values to
    /// these points.
    timeline: LevelTimeline,
    /// The level's state on the server that is being simulated. It last changed at `since`.
    state: Point,
    since: u64,
}

impl TimelineRecorder {
    pub(super) fn new(plan: &RoutingPlan<'_>, span: u64) -> Self {
        let step =
            STEPS.into_iter().map(|millis| millis * 1000).find(|step| span <= step * STEPS_MAX);
        let step = step.unwrap_or(span.div_ceil(STEPS_MAX));
        // The last step includes the remainder, because a very short step would have a noisy mean.
        let end = span.max(1);
        let steps = (span / step).max(1) as usize;
        let used: BTreeSet<_> = plan.routes.iter().map(|route| route.placed.level_index).collect();
        let levels = plan.configuration.seating.levels().iter().enumerate();
        let tracks = levels.map(|(index, (name, level))| {
            used.contains(&index).then(|| {
                let exempt = level.spec.is_exempt();
                let points = vec![Point::default(); steps];
                let timeline = LevelTimeline { level: name.clone(), exempt, points };
                LevelRecording { timeline, state: Point::default(), since: 0 }
            })
        });
        Self { step, end, tracks: tracks.collect() }
    }

    pub(super) fn span_seconds(&self) -> f64 {
        self.end as f64 / SECOND as f64
    }

    pub(super) fn step_seconds(&self) -> f64 {
        self.step as f64 / SECOND as f64
    }

    pub(super) fn start_server(&mut self, limits: impl Iterator<Item = u64>) {
        for (track, limit) in self.tracks.iter_mut().zip(limits) {
            let Some(track) = track else { continue };
            (track.state, track.since) = (Point { limit: limit as f64, ..Point::default() }, 0);
        }
    }

    pub(super) fn end_server(&mut self) {
        (0..self.tracks.len()).for_each(|level| self.update_level_state(level, self.end, |_| {}));
    }

    pub(super) fn set_limit(&mut self, level: usize, now: u64, limit: u64) {
        self.update_level_state(level, now, |state| state.limit = limit as f64);
    }

    pub(super) fn set_totals(&mut self, level: usize, now: u64, totals: &Totals) {
        let seats = totals.seats_in_use as f64;
        let waiting = totals.waiting as f64;
        self.update_level_state(level, now, |state| {
            (state.seats, state.waiting) = (seats, waiting);
        });
    }

    pub(super) fn reject(&mut self, level: usize, now: u64) {
        if let Some(LevelRecording { timeline: LevelTimeline { points, .. }, .. }) =
            &mut self.tracks[level]
        {
            let last = points.len() - 1;
            points[last.min((now / self.step) as usize)].rejected += 1;
        }
    }

    fn update_level_state(&mut self, level: usize, now: u64, change: impl FnOnce(&mut Point)) {
        let Some(LevelRecording { timeline, state, since }) = &mut self.tracks[level] else {
            return;
        };
        let now = now.min(self.end);
        let last = timeline.points.len() as u64 - 1;
        while *since < now {
            let index = last.min(*since / self.step);
            let start = index * self.step;
            let end = if index == last { self.end } else { start + self.step };
            let share = (now.min(end) - *since) as f64 / (end - start) as f64;
            let point = &mut timeline.points[index as usize];
            point.limit += state.limit * share;
            point.seats += state.seats * share;
            point.waiting += state.waiting * share;
            *since = now.min(end);
        }
        change(state);
    }

    pub(super) fn timelines(&self) -> Vec<LevelTimeline> {
        let round = |mean: &mut f64| *mean = (*mean * 100.0).round() / 100.0;
        let mut timelines: Vec<_> =
            self.tracks.iter().flatten().map(|it| it.timeline.clone()).collect();
        for point in timelines.iter_mut().flat_map(|timeline| &mut timeline.points) {
            [&mut point.limit, &mut point.seats, &mut point.waiting].into_iter().for_each(round);
        }
        timelines
    }
}
