//! The immutable configuration snapshot that classification reads. Each change replaces it
//! atomically, so classification takes no lock.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use api::flowcontrol::v1::FlowSchema;

use crate::bootstrap;
use crate::classify::{
    Claim, DistinguisherMethod, RankedSchema, Route, SubjectIndex, effective_method,
};
use crate::config::{CATCH_ALL, LevelKind, LevelSpec, LimitResponse, matching_rank};
use crate::digest::{RequestDigest, Target};
use crate::gate::{LevelGate, NameAndUid, SchemaAndLevel};
use crate::observe::Observer;

/// A built-in level that queues is tight only with fewer nominal seats than this. With the default
/// flags they all have more, so most requests do not pay for the yield of a tight level.
const FEW_SEATS: u64 = 20;

/// A snapshot of the active FlowSchemas and priority levels. It is edited only while no request can
/// read it.
#[derive(Clone, Default)]
pub(super) struct ActiveConfig {
    rules: SubjectIndex,
    /// The FlowSchemas, in no particular order. A FlowSchema's *position* is its index here.
    schemas: Vec<Option<SchemaSlot>>,
    free_positions: Vec<usize>,
    positions_by_name: BTreeMap<String, usize>,
    levels: ActiveLevels,
    /// Incremented by each configuration change.
    pub(super) generation: u64,
}

pub(super) type ActiveLevels = Arc<BTreeMap<String, ActiveLevel>>;

#[derive(Clone)]
struct SchemaSlot {
    ranked: Arc<RankedSchema>,
    /// Built lazily, because most FlowSchemas never match a request.
    active: OnceLock<ActiveSchema>,
}

/// The difference between one snapshot and the next.
pub(super) struct SnapshotEdit {
    /// The changed FlowSchemas by name. `None` removes a FlowSchema.
    pub(super) schemas: Vec<(String, Option<Arc<FlowSchema>>)>,
    /// All priority levels, if any of them has changed.
    pub(super) levels: Option<ActiveLevels>,
}

/// The data of a priority level that is shared by all FlowSchemas that refer to it.
pub(super) struct ActiveLevel {
    pub(super) identity: NameAndUid,
    pub(super) spec: LevelSpec,
    pub(super) gate: Arc<LevelGate>,
    pub(super) nominal_seats: u64,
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
        ActiveSchema {
            flow,
            gate: Arc::clone(&self.gate),
            level_max_seats: self.max_seats,
            is_level_tight: self.is_tight(),
            method: effective_method(object, &self.spec),
        }
    }

    fn is_tight(&self) -> bool {
        match self.spec.kind {
            LevelKind::Exempt => false,
            LevelKind::Limited { response: LimitResponse::Reject, .. } => true,
            LevelKind::Limited { response: LimitResponse::Queue(_), .. } => {
                !self.is_built_in() || self.nominal_seats < FEW_SEATS
            }
        }
    }

    /// Whether Kubernetes ships this level. One whose spec was edited counts as the user's own.
    fn is_built_in(&self) -> bool {
        bootstrap::priority_levels().any(|level| {
            level.name == self.identity.name
                && LevelSpec::read(level.name, level.spec).is_ok_and(|spec| spec == self.spec)
        })
    }
}

/// An active FlowSchema, together with the priority level that its requests are submitted to.
#[derive(Clone)]
pub(super) struct ActiveSchema {
    pub(super) flow: Arc<SchemaAndLevel>,
    pub(super) gate: Arc<LevelGate>,
    pub(super) level_max_seats: Option<u64>,
    is_level_tight: bool,
    method: Option<DistinguisherMethod>,
}

/// The FlowSchema and priority level of a request.
#[derive(Clone)]
pub struct Classification {
    flow: Arc<SchemaAndLevel>,
    precedent: Precedent,
    is_level_tight: bool,
}

/// A cached classification. For most users, all resource requests get the same FlowSchema and flow.
/// Their later requests can skip matching and hashing until the configuration changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Precedent {
    generation: u64,
    pub(super) route: Route,
}

impl ActiveConfig {
    pub(super) fn new(
        schemas: Vec<Arc<FlowSchema>>,
        levels: ActiveLevels,
        generation: u64,
    ) -> Self {
        let mut snapshot = Self { levels, generation, ..Self::default() };
        for schema in schemas {
            snapshot.insert_schema(schema);
        }
        snapshot
    }

    pub(super) fn schema_names(&self) -> impl Iterator<Item = &String> {
        self.positions_by_name.keys()
    }

    /// Turns this snapshot into the next generation.
    pub(super) fn apply(&mut self, edit: &SnapshotEdit) {
        self.generation += 1;
        for (name, schema) in &edit.schemas {
            self.remove_schema(name);
            if let Some(schema) = schema {
                self.insert_schema(Arc::clone(schema));
            }
        }
        if let Some(levels) = &edit.levels {
            self.levels = Arc::clone(levels);
            // A change to one level's shares changes the seat limits of all levels.
            for slot in self.schemas.iter_mut().flatten() {
                slot.active.take();
            }
        }
    }

    fn insert_schema(&mut self, object: Arc<FlowSchema>) {
        let position = self.free_positions.pop().unwrap_or(self.schemas.len());
        if position == self.schemas.len() {
            self.schemas.push(None);
        }
        self.positions_by_name.insert(object.metadata.name.clone(), position);
        let ranked = Arc::new(RankedSchema { rank: matching_rank(&object), position, object });
        self.rules.insert(&ranked);
        self.schemas[position] = Some(SchemaSlot { ranked, active: OnceLock::new() });
    }

    fn remove_schema(&mut self, name: &str) {
        if let Some(position) = self.positions_by_name.remove(name)
            && let Some(slot) = self.schemas[position].take()
        {
            self.rules.remove(&slot.ranked);
            self.free_positions.push(position);
        }
    }

    /// Classifies a request, reusing the cached result `earlier` if it is still valid. `earlier`
    /// must come from a request with the same user name and groups.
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
        let flow = Arc::clone(&schema.flow);
        Some((schema, Classification { flow, precedent, is_level_tight: schema.is_level_tight }))
    }

    fn classify_uncached(&self, digest: &RequestDigest<'_>) -> Option<Precedent> {
        let claim = self.rules.classify(digest).or_else(|| {
            let position = *self.positions_by_name.get(CATCH_ALL)?;
            Some(Claim { position, of_all_resources: false })
        })?;
        let schema = self.schema(claim.position)?;
        let route = Route::new(claim, &schema.flow.flow_schema.name, schema.method, digest);
        Some(Precedent { generation: self.generation, route })
    }

    fn schema(&self, position: usize) -> Option<&ActiveSchema> {
        let slot = self.schemas.get(position)?.as_ref()?;
        slot.active.get().or_else(|| {
            let object = &slot.ranked.object;
            let level = self.levels.get(&object.spec.priority_level_configuration.name)?;
            Some(slot.active.get_or_init(|| level.build_active_schema(object)))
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

    /// Whether a burst of cheap requests must be able to reach the priority level's limit. That holds
    /// for every limited level, except the built-in ones that queue and have many seats.
    #[must_use]
    pub const fn is_level_tight(&self) -> bool {
        self.is_level_tight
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
