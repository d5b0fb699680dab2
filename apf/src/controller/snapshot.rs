//! What classification reads: replaced as a whole at each digestion, so that requests never wait
//! for one another to be classified.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use api::flowcontrol::v1::FlowSchema;

use crate::classify::{Route, Router};
use crate::digest::{RequestDigest, Target};
use crate::gate::{Flow, Gate};

/// The FlowSchemas in use, in matching order.
#[derive(Default)]
pub(super) struct InUse {
    router: Router,
    /// In the order of the router's.
    schemas: Vec<SchemaInUse>,
    /// How many digestions there were.
    generation: u64,
}

/// A FlowSchema in use and where its requests go.
pub(super) struct SchemaInUse {
    pub(super) flow: Arc<Flow>,
    pub(super) gate: Arc<Gate>,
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
    pub(super) route: Route,
}

impl Precedent {
    /// Whether both requests went to one FlowSchema and level, be it in different flows.
    #[must_use]
    pub const fn is_classified_as(&self, other: &Self) -> bool {
        self.generation == other.generation && self.route.position == other.route.position
    }
}

impl InUse {
    /// What comes after this.
    pub(super) fn followed_by(&self, router: Router, schemas: Vec<SchemaInUse>) -> Self {
        Self { router, schemas, generation: self.generation + 1 }
    }

    /// The FlowSchema that claims a request, and its flow. `earlier` is of the same user.
    pub(super) fn classify(
        &self,
        digest: &RequestDigest<'_>,
        earlier: Option<Precedent>,
    ) -> Option<(&SchemaInUse, Classification)> {
        let holds = |earlier: &Precedent| {
            earlier.route.holds_for_all_resources
                && earlier.generation == self.generation
                && matches!(digest.target, Target::Resource(_))
        };
        let precedent = earlier.filter(holds).or_else(|| self.decide(digest))?;
        let schema = self.schemas.get(precedent.route.position)?;
        Some((schema, Classification { flow: Arc::clone(&schema.flow), precedent }))
    }

    fn decide(&self, digest: &RequestDigest<'_>) -> Option<Precedent> {
        Some(Precedent { generation: self.generation, route: self.router.route(digest)? })
    }

    /// What is in use, by the FlowSchemas' places in memory: an object that did not change stays
    /// where it is.
    pub(super) fn flows(&self) -> BTreeMap<*const FlowSchema, &Arc<Flow>> {
        let schemas = self.router.schemas().iter().zip(&self.schemas);
        schemas.map(|(object, schema)| (Arc::as_ptr(object), &schema.flow)).collect()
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
