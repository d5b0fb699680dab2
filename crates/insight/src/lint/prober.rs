//! Classifies sample requests ("probes") under a configuration, and limits their total number.

use std::cell::Cell;
use std::sync::Arc;

use api::flowcontrol::v1::FlowSchema;
use auth::User;
use auth::request_info::RequestInfo;

use super::clause::{RuleClause, SampleRequest};
use super::report::{LintedObject, SCHEMA};
use super::{Witness, identity};
use crate::configuration::{Classification, level_name};
use crate::request::{digest, parse_request};
use crate::{Configuration, Entry};

/// The budget of sample requests for one configuration. Lint fails if it is exceeded.
pub(super) const PROBES_MAX: u64 = 5_000_000;
/// Rules with long lists are slow to match, so their probes use more of the `PROBES_MAX` budget.
/// Every `VALUES_PER_EXTRA_PROBE` values in the rule add the cost of one probe.
const VALUES_PER_EXTRA_PROBE: u64 = 500;

pub(super) struct Prober<'c> {
    pub(super) configuration: &'c Configuration,
    /// A name that appears in no rule, so that only wildcards match it.
    pub(super) unnamed: String,
    probes: Cell<u64>,
}

/// A FlowSchema that the classifier uses, with its position in the matching order.
#[derive(Clone, Copy)]
pub(super) struct ActiveSchema<'c> {
    pub(super) position: usize,
    pub(super) object: &'c FlowSchema,
    /// The FlowSchema's entry in the input. `None` if the input lacked a mandatory FlowSchema
    /// (`exempt` or `catch-all`) and the classifier added it.
    entry: Option<&'c Entry<FlowSchema>>,
}

/// A sample request, and how it was classified.
pub(super) struct Probe<'p> {
    user: &'p User,
    candidate: SampleRequest<'p>,
    pub(super) info: RequestInfo,
    pub(super) placed: Classification<'p>,
}

impl<'c> Prober<'c> {
    pub(super) fn new(configuration: &'c Configuration) -> Self {
        let unnamed = identity::name_unused_by_rules([&configuration.objects]);
        Self { configuration, unnamed, probes: Cell::new(0) }
    }

    pub(super) fn schemas(&self) -> impl Iterator<Item = ActiveSchema<'c>> + use<'c> {
        let Self { configuration, .. } = *self;
        configuration.schemas().iter().map(Arc::as_ref).enumerate().map(|(position, object)| {
            ActiveSchema {
                position,
                object,
                entry: configuration.objects.schemas.get(&object.metadata.name),
            }
        })
    }

    /// Adds `tries` to the number of probes. Returns `false` if the total now exceeds `PROBES_MAX`.
    pub(super) fn spend_probe_budget(&self, tries: u64) -> bool {
        self.probes.set(self.probes.get() + tries);
        !self.is_over_budget()
    }

    pub(super) fn is_over_budget(&self) -> bool {
        self.probes.get() > PROBES_MAX
    }

    /// Classifies a sample request. Returns `None` if the server would reject it before flow
    /// control.
    pub(super) fn classify_sample<'p>(
        &'p self,
        user: &'p User,
        candidate: SampleRequest<'p>,
    ) -> Option<Probe<'p>> {
        let (info, _) = parse_request(candidate.0, &candidate.1).ok()?;
        let placed = self.configuration.classify(&digest(user, &info));
        Some(Probe { user, candidate, info, placed })
    }

    /// Classifies the clause's sample requests for each of these users.
    pub(super) fn probe_clause<'p>(
        &'p self,
        users: &'p [User],
        clause: &'p RuleClause<'_>,
    ) -> impl Iterator<Item = Probe<'p>> {
        let lengths = clause.list_lengths();
        let tries = 1 + lengths.iter().sum::<u64>() / VALUES_PER_EXTRA_PROBE;
        // Fail at once if this clause alone could exceed the limit.
        if lengths.into_iter().fold(tries * users.len() as u64, u64::saturating_mul) > PROBES_MAX {
            self.probes.set(PROBES_MAX + 1);
        }
        let candidates = users.iter().flat_map(move |user| {
            clause.sample_requests(&self.unnamed).map(move |candidate| (user, candidate))
        });
        let probes = candidates.take_while(move |_| self.spend_probe_budget(tries));
        probes.filter_map(|(user, candidate)| self.classify_sample(user, candidate)).filter(
            |probe| {
                probe.info.is_subject_to_flow_control()
                    && clause.matches(&probe.info.flow_control_target())
            },
        )
    }
}

impl<'c> ActiveSchema<'c> {
    pub(super) fn name(self) -> &'c str {
        &self.object.metadata.name
    }

    pub(super) fn level(self) -> &'c str {
        level_name(self.object)
    }

    pub(super) fn is_built_in(self) -> bool {
        self.entry.is_none_or(|entry| entry.is_built_in)
    }

    pub(super) fn linted_object(self) -> LintedObject<'c> {
        let origin = self.entry.and_then(|entry| entry.origin.as_ref());
        LintedObject { kind: SCHEMA, name: self.name(), origin }
    }

    pub(super) fn is_first_match_for(self, probe: &Probe<'_>) -> bool {
        probe.placed.route.position == self.position
    }

    /// Whether the request falls through to a later FlowSchema that has a different priority level.
    pub(super) fn lets_fall_to_other_level(self, probe: &Probe<'_>) -> bool {
        probe.placed.route.position > self.position && probe.placed.level_name() != self.level()
    }
}

impl<'p> Probe<'p> {
    pub(super) fn user(&self) -> &'p User {
        self.user
    }

    pub(super) fn witness(&self) -> Witness {
        let placed = self.info.is_subject_to_flow_control().then_some(self.placed);
        Witness {
            user: self.user.name.clone(),
            groups: self.user.groups.clone(),
            method: self.candidate.0.to_ascii_uppercase(),
            uri: self.candidate.1.clone(),
            schema: placed.map(|placed| placed.schema_name().to_owned()),
            level: placed.map(|placed| placed.level_name().to_owned()),
        }
    }
}
