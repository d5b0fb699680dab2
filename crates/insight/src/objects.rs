//! A set of FlowSchemas and priority levels, with the source file of each.

use std::collections::BTreeMap;
use std::sync::Arc;

use apf::bootstrap::{self, AUTOUPDATE_ANNOTATION};
use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::meta::ObjectMeta;
use features::Release;

/// A set of objects, by name.
#[derive(Clone, Default)]
pub struct Objects {
    /// The FlowSchemas.
    pub schemas: BTreeMap<String, Entry<FlowSchema>>,
    /// The PriorityLevelConfigurations.
    pub levels: BTreeMap<String, Entry<PriorityLevelConfiguration>>,
}

/// A FlowSchema or priority level that has been converted to v1, defaulted and validated.
#[derive(Clone)]
pub struct Entry<T> {
    /// The object.
    pub object: Arc<T>,
    /// Where the object is defined, if it comes from a file.
    pub origin: Option<Origin>,
    /// Whether this is an unchanged object that kube-apiserver maintains.
    pub(crate) is_built_in: bool,
    /// Whether this object has replaced a built-in one.
    pub(crate) replaces_built_in: bool,
}

/// The place of an object in a file.
#[derive(Clone)]
pub struct Origin {
    /// The file's name as the user gave it.
    pub file: String,
    /// The object's `apiVersion` in the file, before conversion to v1.
    pub api_version: String,
    /// Returns the 1-based line number of a field such as `spec.rules[0]`. If the file omits the
    /// field, returns the line of its nearest parent.
    pub line_of: Arc<dyn Fn(&str) -> usize + Send + Sync>,
    /// The file and line of a different object of the same name, read earlier from the same path.
    pub duplicate_of: Option<String>,
}

impl<T> Entry<T> {
    fn new(object: T, origin: Option<Origin>) -> Self {
        Self { object: Arc::new(object), origin, is_built_in: false, replaces_built_in: false }
    }
}

impl Objects {
    /// The objects that every server starts with.
    #[must_use]
    pub fn bootstrap(release: Release) -> Self {
        let mut objects = Self::default();
        bootstrap::flow_schemas(release)
            .for_each(|schema| objects.add_schema(schema.build(), None));
        bootstrap::priority_levels().for_each(|level| objects.add_level(level.build(), None));
        objects.into_cluster()
    }

    /// Adds a FlowSchema, replacing any of the same name.
    pub fn add_schema(&mut self, schema: FlowSchema, origin: Option<Origin>) {
        self.schemas.insert(schema.metadata.name.clone(), Entry::new(schema, origin));
    }

    /// Adds a level, replacing any of the same name.
    pub fn add_level(&mut self, level: PriorityLevelConfiguration, origin: Option<Origin>) {
        self.levels.insert(level.metadata.name.clone(), Entry::new(level, origin));
    }

    /// Whether there are no objects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.schemas.is_empty() && self.levels.is_empty()
    }

    /// Marks each object whose autoupdate annotation is true as built in. Use this for objects read
    /// from a cluster; it works for any Kubernetes version.
    #[must_use]
    pub fn into_cluster(mut self) -> Self {
        for entry in self.schemas.values_mut() {
            entry.is_built_in = has_autoupdate(&entry.object.metadata);
        }
        for entry in self.levels.values_mut() {
            entry.is_built_in = has_autoupdate(&entry.object.metadata);
        }
        self
    }

    /// Returns a copy of this set with `changes` applied. They replace objects of the same name.
    #[must_use]
    pub fn with(&self, changes: &Self) -> Self {
        Self {
            schemas: merge_entries(&self.schemas, &changes.schemas, |a, b| a.spec == b.spec),
            levels: merge_entries(&self.levels, &changes.levels, |a, b| a.spec == b.spec),
        }
    }
}

fn merge_entries<T: Clone>(
    base: &BTreeMap<String, Entry<T>>,
    changes: &BTreeMap<String, Entry<T>>,
    is_same: impl Fn(&T, &T) -> bool,
) -> BTreeMap<String, Entry<T>> {
    let mut all = base.clone();
    for (name, change) in changes {
        let mut entry = change.clone();
        if let Some(built_in) = base.get(name).filter(|entry| entry.is_built_in) {
            entry.is_built_in = is_same(&built_in.object, &change.object);
            entry.replaces_built_in = !entry.is_built_in;
        }
        all.insert(name.clone(), entry);
    }
    all
}

fn has_autoupdate(metadata: &ObjectMeta) -> bool {
    autoupdate_annotation(metadata) == Some(true)
}

pub(crate) fn autoupdate_annotation(metadata: &ObjectMeta) -> Option<bool> {
    api::strconv::parse_bool(metadata.annotations.get(AUTOUPDATE_ANNOTATION)?).ok()
}
