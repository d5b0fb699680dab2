//! What the requests of a FlowSchema on a level have in common.

use std::fmt;
use std::sync::{Arc, OnceLock};

use crate::classify::DistinguisherMethod;
use crate::digest::RequestKind;
use crate::observe::{ExecutionType, FlowObserver, Observer};

/// A FlowSchema and the level it leads to, as they were when a request was classified.
#[repr(align(64))] // Apart from its reference count, which every processor writes.
pub(crate) struct Flow {
    pub(crate) flow_schema: NameAndUid,
    pub(crate) priority_level: NameAndUid,
    observers: Arc<dyn Observer>,
    observer: OnceLock<Arc<dyn FlowObserver>>,
}

impl Flow {
    pub(crate) fn new(
        flow_schema: NameAndUid,
        priority_level: NameAndUid,
        observers: Arc<dyn Observer>,
    ) -> Self {
        Self { flow_schema, priority_level, observers, observer: OnceLock::new() }
    }

    /// Made for the first request: it takes kilobytes, and many FlowSchemas never claim one.
    pub(crate) fn observer(&self) -> &dyn FlowObserver {
        let new = || self.observers.flow(&self.priority_level.name, &self.flow_schema.name);
        &**self.observer.get_or_init(new)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NameAndUid {
    pub(crate) name: String,
    /// Empty for built-in stand-ins.
    pub(crate) uid: String,
}

impl NameAndUid {
    pub(crate) fn new(name: &str, uid: &str) -> Self {
        Self { name: name.to_owned(), uid: uid.to_owned() }
    }
}

impl fmt::Debug for Flow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flow")
            .field("flow_schema", &self.flow_schema)
            .field("priority_level", &self.priority_level)
            .finish_non_exhaustive()
    }
}

/// More about a request, asked for only when requests are dumped with details.
pub trait RequestDetails: Send + Sync + 'static {
    /// What it is.
    fn describe(&self) -> RequestDescription;
}

/// More about a request; each text may be empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestDescription {
    /// The user's name.
    pub user_name: String,
    /// The verb.
    pub verb: String,
    /// The path.
    pub api_path: String,
    /// The namespace.
    pub namespace: String,
    /// The object's name.
    pub name: String,
    /// Group and version with a slash between them, or the version of the core group.
    pub api_version: String,
    /// The resource.
    pub resource: String,
    /// The subresource.
    pub subresource: String,
}

impl RequestDetails for RequestDescription {
    fn describe(&self) -> RequestDescription {
        self.clone()
    }
}

/// A request at a gate.
pub(crate) struct Visitor {
    pub(crate) flow: Arc<Flow>,
    /// What of it tells its flow from others.
    pub(crate) distinguished: DistinguisherMethod,
    pub(crate) kind: RequestKind,
    pub(crate) execution: ExecutionType,
    pub(crate) details: Arc<dyn RequestDetails>,
}
