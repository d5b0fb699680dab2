//! Applies configuration changes and borrowing adjustments to the running priority levels.
//! Upstream: `digestConfigObjects`.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};

use super::snapshot::{ActiveConfig, ActiveLevel, ActiveLevels};
use super::{FlowController, LevelState, PriorityLevels};
use crate::borrowing::AdjustedLevel;
use crate::config::{self, ConditionUpdate, LevelInUse, Limits};
use crate::digest::RequestKind;
use crate::gate::{GateListeners, LevelGate, NameAndUid};
use crate::moment::Moment;
use crate::queueset::Totals;
use crate::ratios::{LevelRatios, Phase};
use crate::seating::Allotment;

/// Utilization metrics are relative to a level's concurrency limit. To avoid dividing by zero, a
/// level with a limit of 0 is measured against a tenth of the server's seats instead.
const DENOMINATOR_WITHOUT_SEATS: f64 = 10.0;

/// The limits of a level, in seats.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LevelLimits {
    /// The nominal, lower and upper limits, which depend only on the configuration.
    pub before_borrowing: Limits,
    /// The concurrency limit after borrowing (upstream: CurrentCL).
    pub current: u64,
}

impl FlowController {
    /// Applies all stored objects and returns the FlowSchema conditions to write (kube-apiserver's
    /// `digestConfigObjects`). Call it whenever an object is created, updated or deleted, and when
    /// [`Self::unwanted_level_idle`] returns.
    pub fn digest(
        &self,
        flow_schemas: Vec<Arc<FlowSchema>>,
        priority_levels: Vec<Arc<PriorityLevelConfiguration>>,
    ) -> Vec<ConditionUpdate> {
        let usable = config::parse_valid_levels(priority_levels);
        let updates = config::condition_updates(&flow_schemas, &usable);
        let mut levels = self.levels.lock();
        let schemas = self.activate(&mut levels, flow_schemas, usable);
        let generation = self.in_use.load().generation + 1;
        let snapshot = ActiveConfig::new(schemas, self.active_levels(&levels), generation);
        self.in_use.store(Arc::new(snapshot));
        updates
    }

    /// Reconfigures the running priority levels, and returns the FlowSchemas that are active with
    /// them. If the levels changed, the caller must publish a snapshot before it unlocks `levels`.
    pub(super) fn activate(
        &self,
        levels: &mut PriorityLevels,
        flow_schemas: Vec<Arc<FlowSchema>>,
        usable: BTreeMap<String, LevelInUse>,
    ) -> Vec<Arc<FlowSchema>> {
        let PriorityLevels { in_use, states, ratios, .. } = &mut *levels;
        let is_idle = |name: &str| states.get(name).is_none_or(|state| state.gate.retire_if_idle());
        let digested = config::activate(flow_schemas, usable, in_use, is_idle);
        for (name, state) in digested.removed.iter().filter_map(|name| states.remove_entry(name)) {
            // Keep reporting the removed level's histograms, but set its usage to zero. Finished
            // requests may still hold seats for a moment; those seats are no longer counted.
            ratios
                .entry(name)
                .or_insert(state.gate.ratios())
                .record_totals(Moment::now(), &Totals::default());
        }
        *in_use = digested.levels;
        self.configure_levels(levels);
        self.adjust_levels(levels);
        self.set_server_utilization_denominators(levels);
        digested.flow_schemas
    }

    /// Lends and borrows seats based on recent demand. Call every [`super::ADJUSTMENT_PERIOD`].
    pub fn adjust(&self) {
        self.adjust_levels(&mut self.levels.lock());
    }

    /// Computes every level's nominal, lower and upper limit, and creates a `LevelGate` for each
    /// new level.
    fn configure_levels(&self, levels: &mut PriorityLevels) {
        let PriorityLevels { in_use, seating, states, ratios } = levels;
        seating.configure(in_use);
        for ((name, level), allotment) in in_use.iter().zip(seating.levels().values()) {
            let state = states.entry(name.clone()).or_insert_with(|| {
                let ratios = ratios.remove(name).unwrap_or_else(|| LevelRatios::new(Moment::now()));
                self.new_level(name, allotment, ratios)
            });
            state.observer.limited(&allotment.limits);
            state.gate.set_active(!level.quiescing);
        }
    }

    fn new_level(&self, name: &str, allotment: &Allotment, ratios: LevelRatios) -> LevelState {
        let observer = self.options.observer.level(name);
        let listeners = GateListeners {
            observer: Arc::clone(&observer),
            in_flight: Arc::clone(&self.in_flight),
            idle: Arc::clone(&self.idle),
        };
        let gate = Arc::new(LevelGate::new(name, allotment.configuration(), ratios, listeners));
        LevelState { gate, observer }
    }

    pub(super) fn adjust_levels(&self, levels: &mut PriorityLevels) {
        let PriorityLevels { seating, states, .. } = levels;
        let demand = |name: &str| states.get(name).map(|state| state.gate.end_period());
        let seat_fair_frac = seating.adjust(|name| demand(name).unwrap_or_default());
        for (name, allotment) in seating.levels() {
            let Some(state) = states.get(name) else { continue };
            let Allotment { target, current, .. } = *allotment;
            state.observer.adjusted(&AdjustedLevel { target, current }, &allotment.demand);
            state.gate.reconfigure(allotment, self.utilization_denominator(current));
        }
        self.options.observer.seat_fair_frac(seat_fair_frac);
    }

    fn utilization_denominator(&self, current: u64) -> u64 {
        if current > 0 {
            return current;
        }
        let server_limit = f64::from(self.options.server_concurrency_limit);
        (server_limit / DENOMINATOR_WITHOUT_SEATS).round().max(1.0) as u64
    }

    fn set_server_utilization_denominators(&self, levels: &PriorityLevels) {
        let now = Moment::now();
        let queuing = levels.in_use.values().filter_map(|level| level.spec.queuing());
        let waiting = queuing
            .map(|queuing| {
                u64::from(queuing.dealer.deck_size()) * u64::from(queuing.queue_length_limit)
            })
            .sum();
        let executing = levels.seating.nominal_sum();
        for kind in RequestKind::ALL {
            self.in_flight.set_denominator(now, Phase::Waiting, kind, waiting);
            self.in_flight.set_denominator(now, Phase::Executing, kind, executing);
        }
    }

    pub(super) fn active_levels(&self, levels: &PriorityLevels) -> ActiveLevels {
        let active = levels.in_use.iter().filter_map(|(name, level)| {
            let allotment = levels.seating.levels().get(name)?;
            let active = ActiveLevel {
                identity: NameAndUid::new(name, &level.object.metadata.uid),
                spec: level.spec,
                gate: Arc::clone(&levels.states.get(name)?.gate),
                nominal_seats: allotment.limits.nominal,
                max_seats: allotment.max_seats,
                observer: Arc::clone(&self.options.observer),
            };
            Some((name.clone(), active))
        });
        Arc::new(active.collect())
    }

    /// The configured and current limits of each priority level, by name.
    #[must_use]
    pub fn limits(&self) -> BTreeMap<String, LevelLimits> {
        let levels = self.levels.lock();
        let limits = levels.seating.levels().iter().map(|(name, level)| {
            (name.clone(), LevelLimits { before_borrowing: level.limits, current: level.current })
        });
        limits.collect()
    }
}
