//! Flow control metrics.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use apf::borrowing::AdjustedLevel;
use apf::config::Limits;
use apf::integrator::SeatDemandStatistics;
use apf::observe::{FlowObserver, LevelObserver, Observer};
use apf::queueset::DispatchOrder;
use apf::seat_seconds::SeatSeconds;

use super::families::{LazySeries, MetricFamilies, MetricLabels};
use super::float;
use super::flows::AllFlowSeries;
use super::instruments::{Counter, Gauge};
use super::reading::PREFIX;

fn full_metric_name(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// Records flow control events as metrics.
pub(crate) struct FlowControlObserver {
    families: Arc<MetricFamilies>,
    flows: Arc<AllFlowSeries>,
    seat_fair_frac: LazySeries<Gauge>,
}

impl FlowControlObserver {
    pub(super) fn new(families: Arc<MetricFamilies>, flows: Arc<AllFlowSeries>) -> Self {
        let seat_fair_frac =
            families.gauge(&full_metric_name("seat_fair_frac"), MetricLabels::new());
        Self { families, flows, seat_fair_frac }
    }
}

impl Observer for FlowControlObserver {
    fn level(&self, priority_level: &str) -> Arc<dyn LevelObserver> {
        Arc::new(PriorityLevelSeries::new(&self.families, priority_level))
    }

    fn flow(&self, priority_level: &str, flow_schema: &str) -> Arc<dyn FlowObserver> {
        self.flows.of(flow_schema, priority_level)
    }

    fn seat_fair_frac(&self, fraction: f64) {
        self.seat_fair_frac.get().set(fraction);
    }
}

struct PriorityLevelSeries {
    nominal: LazySeries<Gauge>,
    lower: LazySeries<Gauge>,
    upper: LazySeries<Gauge>,
    current: LazySeries<Gauge>,
    target: LazySeries<Gauge>,
    /// The seat demand's high watermark, average, standard deviation and smoothed value.
    demand: [LazySeries<Gauge>; 4],
    progress: LazySeries<Gauge>,
    dispatch_progress: LazySeries<Gauge>,
    latest_start: LazySeries<Gauge>,
    /// The `min` and `max` series of `next_s_bounds`: the queues' next virtual start times.
    next_starts: [LazySeries<Gauge>; 2],
    /// The `min` and `max` series of `next_discounted_s_bounds`.
    next_discounted_starts: [LazySeries<Gauge>; 2],
    /// The series of `epoch_advance_total`, indexed by the `success` label: false, true.
    epochs: [LazySeries<Counter>; 2],
}

impl PriorityLevelSeries {
    fn new(families: &MetricFamilies, level: &str) -> Self {
        let labels = |extra_label: Option<(&'static str, &str)>| {
            let mut labels: MetricLabels = vec![("priority_level", level.to_owned())];
            labels.extend(extra_label.map(|(name, value)| (name, value.to_owned())));
            labels.sort_unstable();
            labels
        };
        let gauge = |name: &str| families.gauge(&full_metric_name(name), labels(None));
        let bounds = |name: &str| {
            ["min", "max"].map(|bound| {
                families.gauge(&full_metric_name(name), labels(Some(("bound", bound))))
            })
        };
        let epochs = |success| {
            families.counter(
                &full_metric_name("epoch_advance_total"),
                labels(Some(("success", success))),
            )
        };

        Self {
            nominal: gauge("nominal_limit_seats"),
            lower: gauge("lower_limit_seats"),
            upper: gauge("upper_limit_seats"),
            current: gauge("current_limit_seats"),
            target: gauge("target_seats"),
            demand: ["high_watermark", "average", "stdev", "smoothed"]
                .map(|part| gauge(&format!("demand_seats_{part}"))),
            progress: gauge("current_r"),
            dispatch_progress: gauge("dispatch_r"),
            latest_start: gauge("latest_s"),
            next_starts: bounds("next_s_bounds"),
            next_discounted_starts: bounds("next_discounted_s_bounds"),
            epochs: ["false", "true"].map(epochs),
        }
    }
}

/// Sets a virtual time gauge with a plain store; `Gauge::set` is an atomic swap.
fn set_gauge(gauge: &LazySeries<Gauge>, value: SeatSeconds) {
    gauge.get().inner().store(value.as_f64().to_bits(), Ordering::Relaxed);
}

impl LevelObserver for PriorityLevelSeries {
    fn limited(&self, limits: &Limits) {
        self.nominal.get().set(float(limits.nominal));
        self.lower.get().set(float(limits.min));
        self.upper.get().set(float(limits.max));
    }

    fn adjusted(&self, level: &AdjustedLevel, demand: &SeatDemandStatistics) {
        self.current.get().set(float(level.current));
        self.target.get().set(level.target);
        let parts =
            [float(demand.high_watermark), demand.average, demand.deviation, demand.smoothed];
        for (series, value) in self.demand.iter().zip(parts) {
            series.get().set(value);
        }
    }

    fn progressed(&self, progress: SeatSeconds) {
        set_gauge(&self.progress, progress);
    }

    fn ordered(&self, order: &DispatchOrder) {
        set_gauge(&self.dispatch_progress, order.progress);
        set_gauge(&self.latest_start, order.chosen);
        let pairs = [
            (&self.next_starts, order.starts),
            (&self.next_discounted_starts, order.discounted_starts),
        ];
        for ([least, greatest], bounds) in pairs {
            set_gauge(least, bounds.min);
            set_gauge(greatest, bounds.max);
        }
    }

    fn epoch_advanced(&self, success: bool) {
        self.epochs[usize::from(success)].get().inc();
    }
}
