//! What classification reads: replaced as a whole at each digestion, so that requests never wait
//! for one another to be classified.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use api::flowcontrol::v1::FlowSchema;

use crate::classify::{Classifier, DistinguisherMethod};
use crate::config::CATCH_ALL;
use crate::digest::{RequestDigest, Target};
use crate::gate::{Flow, Gate};
use crate::shuffle_shard::flow_hash;

/// The FlowSchemas in use, in matching order.
#[derive(Default)]
pub(super) struct InUse {
    schemas: Vec<SchemaInUse>,
    classifier: Classifier,
    /// The position of the catch-all one.
    catch_all: usize,
    /// How many digestions there were.
    generation: u64,
}

/// A FlowSchema in use and where its requests go.
pub(super) struct SchemaInUse {
    pub(super) object: Arc<FlowSchema>,
    pub(super) method: DistinguisherMethod,
    pub(super) flow: Arc<Flow>,
    pub(super) gate: Arc<Gate>,
    /// Whether the level has more than one queue, so that flows matter.
    pub(super) has_queues: bool,
    pub(super) level_max_seats: Option<u64>,
}

/// Which FlowSchema claims a request and which level serves it.
#[derive(Clone)]
pub struct Classification {
    flow: Arc<Flow>,
    precedent: Precedent,
}

/// Where a request went. Most users' requests for resources all go the same way, and the next one
/// need neither be matched nor hashed until the configuration changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Precedent {
    generation: u64,
    /// Of the FlowSchema.
    position: usize,
    /// What of the request tells its flow from others.
    pub(super) distinguished: DistinguisherMethod,
    pub(super) flow_hash: u64,
    holds_for_all_resources: bool,
}

impl Precedent {
    /// Whether both requests went to one FlowSchema and level, be it in different flows.
    #[must_use]
    pub const fn is_classified_as(&self, other: &Self) -> bool {
        self.generation == other.generation && self.position == other.position
    }
}

impl InUse {
    /// What comes after this.
    pub(super) fn followed_by(&self, schemas: Vec<SchemaInUse>) -> Self {
        let objects = schemas.iter().map(|schema| Arc::clone(&schema.object)).collect();
        let catch_all = schemas.iter().position(|schema| schema.name() == CATCH_ALL);
        let catch_all = catch_all.unwrap_or(schemas.len());
        let generation = self.generation + 1;
        Self { schemas, classifier: Classifier::new(objects), catch_all, generation }
    }

    /// The FlowSchema that claims a request, and its flow. `earlier` is of the same user.
    pub(super) fn classify(
        &self,
        digest: &RequestDigest<'_>,
        earlier: Option<Precedent>,
    ) -> Option<(&SchemaInUse, Classification)> {
        let holds = |earlier: &Precedent| {
            earlier.holds_for_all_resources
                && earlier.generation == self.generation
                && matches!(digest.target, Target::Resource(_))
        };
        let precedent = earlier.filter(holds).or_else(|| self.decide(digest))?;
        let schema = self.schemas.get(precedent.position)?;
        Some((schema, Classification { flow: Arc::clone(&schema.flow), precedent }))
    }

    /// What no FlowSchema claims is for the catch-all one.
    fn decide(&self, digest: &RequestDigest<'_>) -> Option<Precedent> {
        let claim = self.classifier.classify(digest);
        let position = claim.map_or(self.catch_all, |claim| claim.position);
        let (distinguished, flow_hash) = self.schemas.get(position)?.flow_of(digest);
        let holds_for_all_resources = distinguished != DistinguisherMethod::ByNamespace
            && claim.is_some_and(|claim| claim.of_all_resources);
        let generation = self.generation;
        Some(Precedent { generation, position, distinguished, flow_hash, holds_for_all_resources })
    }

    /// What is in use, by the FlowSchemas' places in memory: an object that did not change stays
    /// where it is.
    pub(super) fn flows(&self) -> BTreeMap<*const FlowSchema, &Arc<Flow>> {
        let schemas = self.schemas.iter();
        schemas.map(|schema| (Arc::as_ptr(&schema.object), &schema.flow)).collect()
    }
}

impl SchemaInUse {
    fn name(&self) -> &str {
        &self.flow.flow_schema.name
    }

    /// What of the request tells its flow from others, and the flow's hash. On levels without
    /// several queues flows do not matter.
    fn flow_of(&self, digest: &RequestDigest<'_>) -> (DistinguisherMethod, u64) {
        if !self.has_queues {
            return (DistinguisherMethod::None, 0);
        }
        (self.method, flow_hash(self.name(), self.method.distinguisher(digest)))
    }
}

impl Classification {
    /// For the next request of the same user, see [`super::Request::precedent`].
    #[must_use]
    pub const fn precedent(&self) -> Precedent {
        self.precedent
    }

    /// The FlowSchema's name.
    #[must_use]
    pub fn flow_schema_name(&self) -> &str {
        &self.flow.flow_schema.name
    }

    /// The FlowSchema's uid; empty for a built-in stand-in.
    #[must_use]
    pub fn flow_schema_uid(&self) -> &str {
        &self.flow.flow_schema.uid
    }

    /// The level's name.
    #[must_use]
    pub fn priority_level_name(&self) -> &str {
        &self.flow.priority_level.name
    }

    /// The uid of the level's object; empty for a built-in stand-in.
    #[must_use]
    pub fn priority_level_uid(&self) -> &str {
        &self.flow.priority_level.uid
    }
}

impl fmt::Debug for Classification {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.flow, f)
    }
}
