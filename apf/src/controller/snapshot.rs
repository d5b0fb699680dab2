//! The immutable configuration snapshot that classification reads. Each change replaces it
//! atomically, so classification takes no lock.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use api::flowcontrol::v1::FlowSchema;

use crate::classify::{Route, Router};
use crate::digest::{RequestDigest, Target};
use crate::gate::{LevelGate, NameAndUid, SchemaAndLevel};
use crate::observe::Observer;

/// An immutable snapshot of the active FlowSchemas and priority levels.
#[derive(Default)]
pub(super) struct ActiveConfig {
    router: Router,
    /// The runtime data of each FlowSchema, in the same order as in `router`. Entries are built
    /// lazily, because most are never used and requests may be waiting for the new snapshot.
    schemas: Vec<OnceLock<ActiveSchema>>,
    levels: BTreeMap<String, ActiveLevel>,
    /// Incremented by each configuration change.
    generation: u64,
}

/// The data of a priority level that is shared by all FlowSchemas that refer to it.
pub(super) struct ActiveLevel {
    pub(super) identity: NameAndUid,
    pub(super) gate: Arc<LevelGate>,
    pub(super) max_seats: Option<u64>,
    pub(super) observer: Arc<dyn Observer>,
}

impl ActiveLevel {
    fn build_active_schema(&self, object: &FlowSchema) -> ActiveSchema {
        let schema = NameAndUid::new(&object.metadata.name, &object.metadata.uid);
        let flow = Arc::new(SchemaAndLevel::new(
            schema,
            self.identity.clone(),
            Arc::clone(&self.observer),
        ));
        ActiveSchema { flow, gate: Arc::clone(&self.gate), level_max_seats: self.max_seats }
    }
}

/// An active FlowSchema, together with the priority level that its requests are submitted to.
pub(super) struct ActiveSchema {
    pub(super) flow: Arc<SchemaAndLevel>,
    pub(super) gate: Arc<LevelGate>,
    pub(super) level_max_seats: Option<u64>,
}

/// The FlowSchema and priority level of a request.
#[derive(Clone)]
pub struct Classification {
    flow: Arc<SchemaAndLevel>,
    precedent: Precedent,
}

/// A cached classification. For most users, all resource requests get the same FlowSchema and flow.
/// Their later requests can skip matching and hashing until the configuration changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Precedent {
    generation: u64,
    pub(super) route: Route,
}

impl Precedent {
    /// Whether both requests matched the same FlowSchema and level, possibly in different flows.
    #[must_use]
    pub const fn is_classified_as(&self, other: &Self) -> bool {
        self.generation == other.generation && self.route.position == other.route.position
    }
}

impl ActiveConfig {
    pub(super) fn next_generation(
        &self,
        router: Router,
        levels: BTreeMap<String, ActiveLevel>,
    ) -> Self {
        let schemas = router.schemas().iter().map(|_| OnceLock::new()).collect();
        Self { router, schemas, levels, generation: self.generation + 1 }
    }

    /// Classifies a request, reusing the cached result `earlier` if it is still valid. `earlier`
    /// must come from a request by the same user.
    pub(super) fn classify(
        &self,
        digest: &RequestDigest<'_>,
        earlier: Option<Precedent>,
    ) -> Option<(&ActiveSchema, Classification)> {
        let holds = |earlier: &Precedent| {
            earlier.route.holds_for_all_resources
                && earlier.generation == self.generation
                && matches!(digest.target, Target::Resource(_))
        };
        let precedent = earlier.filter(holds).or_else(|| self.classify_uncached(digest))?;
        let schema = self.schema(precedent.route.position)?;
        Some((schema, Classification { flow: Arc::clone(&schema.flow), precedent }))
    }

    fn classify_uncached(&self, digest: &RequestDigest<'_>) -> Option<Precedent> {
        Some(Precedent { generation: self.generation, route: self.router.route(digest)? })
    }

    fn schema(&self, position: usize) -> Option<&ActiveSchema> {
        let schema = self.schemas.get(position)?;
        schema.get().or_else(|| {
            let object = self.router.schemas().get(position)?;
            let level = self.levels.get(&object.spec.priority_level_configuration.name)?;
            Some(schema.get_or_init(|| level.build_active_schema(object)))
        })
    }
}

impl Classification {
    /// Returns a cacheable form of this classification. Pass it as [`super::Request::precedent`]
    /// with the same user's next request.
    #[must_use]
    pub const fn precedent(&self) -> Precedent {
        self.precedent
    }

    /// The FlowSchema's name.
    #[must_use]
    pub fn flow_schema_name(&self) -> &str {
        &self.flow.flow_schema.name
    }

    /// The FlowSchema's UID. It is empty if a built-in default stands in for a missing mandatory
    /// FlowSchema.
    #[must_use]
    pub fn flow_schema_uid(&self) -> &str {
        &self.flow.flow_schema.uid
    }

    /// The priority level's name.
    #[must_use]
    pub fn priority_level_name(&self) -> &str {
        &self.flow.priority_level.name
    }

    /// The PriorityLevelConfiguration's UID. It is empty if a built-in default stands in for a
    /// missing mandatory level.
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
