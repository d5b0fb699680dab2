//! Computes the active configuration from the stored FlowSchemas and PriorityLevelConfigurations,
//! without I/O. Upstream: `lockAndDigestConfigObjects`.
//!
//! We reproduce two quirks of kube-apiserver. An exempt level without `spec.exempt` is ignored,
//! although API validation accepts it. And if the object of a mandatory level is deleted, the level
//! keeps running with the deleted object's spec and UID until the object is recreated.

mod level;
mod limits;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use api::flowcontrol::v1::{FlowSchema, FlowSchemaStatus, PriorityLevelConfiguration};
use features::Release;

use crate::bootstrap;

pub(crate) use level::CATCH_ALL;
pub use level::{BrokenLevel, EXEMPT, LevelKind, LevelSpec, LimitResponse, Queuing};
pub use limits::{Limits, share_sum};

/// A priority level of the active configuration.
#[derive(Debug, Clone, PartialEq)]
pub struct LevelInUse {
    /// The object that defines the level. A deleted level keeps its last stored object. A mandatory
    /// level that has had no valid object yet gets a built-in fallback without a UID.
    pub object: Arc<PriorityLevelConfiguration>,
    /// The parsed spec.
    pub spec: LevelSpec,
    /// Whether the level was deleted but is still finishing its remaining requests. It keeps its
    /// share of the server's seats until it is removed.
    pub quiescing: bool,
}

/// A `Dangling` condition to write to a FlowSchema's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConditionUpdate {
    /// The FlowSchema's name.
    pub flow_schema_name: String,
    /// The condition's status: `True` if the priority level is missing, otherwise `False`.
    pub status: &'static str,
    /// The condition's reason: `NotFound` if the priority level is missing, otherwise `Found`.
    pub reason: &'static str,
    /// The human-readable message.
    pub message: String,
}

/// The active configuration, as computed by [`digest`].
#[derive(Debug, Default)]
pub struct Digested {
    /// The FlowSchemas whose priority level exists, in matching order. Always includes `exempt` and
    /// `catch-all`.
    pub flow_schemas: Vec<Arc<FlowSchema>>,
    /// The priority levels by name. Always includes `exempt` and `catch-all`.
    pub levels: BTreeMap<String, LevelInUse>,
    /// The names of previously active levels that were removed and have no requests left.
    pub removed: Vec<String>,
    /// The `Dangling` conditions that changed and must be written to their FlowSchemas.
    pub condition_updates: Vec<ConditionUpdate>,
}

/// Built-in replacements for missing mandatory FlowSchemas. They have no UID.
static FALLBACK_SCHEMAS: LazyLock<BTreeMap<&str, Arc<FlowSchema>>> = LazyLock::new(|| {
    // The mandatory FlowSchemas are the same in every supported Kubernetes version.
    let objects = bootstrap::flow_schemas(Release::LATEST).filter(|object| object.mandatory);
    objects.map(|object| (object.name, Arc::new(object.build()))).collect()
});

/// Built-in replacements for missing mandatory priority levels. They have no UID.
static FALLBACK_LEVELS: LazyLock<BTreeMap<&str, LevelInUse>> = LazyLock::new(|| {
    let objects = bootstrap::priority_levels().filter(|object| object.mandatory);
    objects
        .filter_map(|object| {
            let spec = LevelSpec::read(object.name, object.spec).ok()?;
            let object_built = Arc::new(object.build());
            Some((object.name, LevelInUse { object: object_built, spec, quiescing: false }))
        })
        .collect()
});

/// Computes the active configuration from all stored objects and the `previous` levels, as
/// kube-apiserver's `lockAndDigestConfigObjects` does. `is_idle` is called for each removed level
/// that is not mandatory, and returns whether the level has no requests left and can be dropped.
#[must_use]
pub fn digest(
    flow_schemas: Vec<Arc<FlowSchema>>,
    levels: Vec<Arc<PriorityLevelConfiguration>>,
    previous: &BTreeMap<String, LevelInUse>,
    is_idle: impl FnMut(&str) -> bool,
) -> Digested {
    let levels = parse_valid_levels(levels);
    let condition_updates = condition_updates(&flow_schemas, &levels);
    Digested { condition_updates, ..activate(flow_schemas, levels, previous, is_idle) }
}

/// Like [`digest`], but without the FlowSchemas' status conditions.
pub(crate) fn activate(
    flow_schemas: Vec<Arc<FlowSchema>>,
    levels: BTreeMap<String, LevelInUse>,
    previous: &BTreeMap<String, LevelInUse>,
    mut is_idle: impl FnMut(&str) -> bool,
) -> Digested {
    let mut digested = Digested { levels, ..Digested::default() };
    digested.activate_flow_schemas(flow_schemas);
    digested.keep_or_remove_deleted_levels(previous, &mut is_idle);
    for (name, fallback) in &*FALLBACK_LEVELS {
        digested.levels.entry((*name).to_owned()).or_insert_with(|| fallback.clone());
    }
    digested
}

pub(crate) fn parse_valid_levels(
    objects: Vec<Arc<PriorityLevelConfiguration>>,
) -> BTreeMap<String, LevelInUse> {
    let mut levels = BTreeMap::new();
    for object in objects {
        let name = &object.metadata.name;
        match LevelSpec::read(name, &object.spec) {
            Ok(spec) => {
                levels.insert(name.clone(), LevelInUse { object, spec, quiescing: false });
            }
            Err(error) => {
                tracing::warn!(priority_level = %name, %error, "ignoring a broken priority level");
            }
        }
    }
    levels
}

impl Digested {
    /// Activates the FlowSchemas whose priority level exists. Deleted levels that are still
    /// draining are not in `self.levels` yet, so FlowSchemas that refer to them are left out.
    fn activate_flow_schemas(&mut self, flow_schemas: Vec<Arc<FlowSchema>>) {
        self.flow_schemas = flow_schemas;
        self.flow_schemas.retain(|schema| priority_level_exists(schema, &self.levels));
        self.flow_schemas.sort_by(|a, b| precedence_sort_key(a).cmp(&precedence_sort_key(b)));
        let has = |name| self.flow_schemas.iter().any(|schema| schema.metadata.name == name);
        let has_exempt = has(EXEMPT);
        let has_catch_all = has(CATCH_ALL);
        if !has_exempt && let Some(fallback) = FALLBACK_SCHEMAS.get(EXEMPT) {
            self.flow_schemas.insert(0, Arc::clone(fallback));
        }
        if !has_catch_all && let Some(fallback) = FALLBACK_SCHEMAS.get(CATCH_ALL) {
            self.flow_schemas.push(Arc::clone(fallback));
        }
    }

    fn keep_or_remove_deleted_levels(
        &mut self,
        previous: &BTreeMap<String, LevelInUse>,
        is_idle: &mut impl FnMut(&str) -> bool,
    ) {
        for (name, level) in previous {
            if self.levels.contains_key(name) {
                continue;
            }
            let mandatory = FALLBACK_LEVELS.contains_key(name.as_str());
            if !mandatory && is_idle(name) {
                self.removed.push(name.clone());
            } else {
                let kept = LevelInUse { quiescing: !mandatory, ..level.clone() };
                self.levels.insert(name.clone(), kept);
            }
        }
    }
}

fn precedence_sort_key(schema: &FlowSchema) -> (i32, &str) {
    (schema.spec.matching_precedence, &schema.metadata.name)
}

/// The built-in replacement for the FlowSchema `name`, if that FlowSchema is mandatory.
pub(crate) fn fallback_schema(name: &str) -> Option<&'static Arc<FlowSchema>> {
    FALLBACK_SCHEMAS.get(name)
}

/// A FlowSchema's matching precedence, except that the built-in replacement for `exempt` comes
/// before all stored FlowSchemas, and the one for `catch-all` after them.
pub(crate) fn matching_rank(schema: &Arc<FlowSchema>) -> i64 {
    let name = schema.metadata.name.as_str();
    let is_fallback = fallback_schema(name).is_some_and(|fallback| Arc::ptr_eq(fallback, schema));
    match name {
        EXEMPT if is_fallback => i64::MIN,
        CATCH_ALL if is_fallback => i64::MAX,
        _ => schema.spec.matching_precedence.into(),
    }
}

pub(crate) fn priority_level_exists(
    schema: &FlowSchema,
    levels: &BTreeMap<String, LevelInUse>,
) -> bool {
    levels.contains_key(&schema.spec.priority_level_configuration.name)
}

pub(crate) fn condition_updates(
    schemas: &[Arc<FlowSchema>],
    levels: &BTreeMap<String, LevelInUse>,
) -> Vec<ConditionUpdate> {
    schemas.iter().filter_map(|schema| condition_update(schema, &schema.status, levels)).collect()
}

/// The `Dangling` condition to write, if it changed (kube-apiserver's `presyncFlowSchemaStatus`).
pub(crate) fn condition_update(
    schema: &FlowSchema,
    stored_status: &FlowSchemaStatus,
    levels: &BTreeMap<String, LevelInUse>,
) -> Option<ConditionUpdate> {
    let name = &schema.spec.priority_level_configuration.name;
    let (status, reason, end) = if priority_level_exists(schema, levels) {
        ("False", "Found", "and it exists")
    } else {
        ("True", "NotFound", "but there is no such object")
    };
    // The name is quoted without escaping: valid level names have no special characters.
    let start = "This FlowSchema references the PriorityLevelConfiguration object named \"";
    let message = [start, name, "\" ", end].concat();
    let current =
        stored_status.conditions.iter().find(|condition| condition.condition_type == "Dangling");
    if current.is_some_and(|condition| {
        condition.status == status && condition.reason == reason && condition.message == message
    }) {
        return None;
    }
    let flow_schema_name = schema.metadata.name.clone();
    Some(ConditionUpdate { flow_schema_name, status, reason, message })
}
