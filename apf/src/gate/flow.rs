//! The data about each request and FlowSchema that a `LevelGate` keeps for metrics and debug dumps.

use std::fmt;
use std::sync::{Arc, OnceLock};

use crate::classify::DistinguisherMethod;
use crate::digest::RequestKind;
use crate::observe::{ExecutionType, FlowObserver, Observer};

/// A FlowSchema and its priority level, as they were when a request was classified.
#[repr(align(64))] // Avoids false sharing between the fields and the `Arc`'s reference count.
pub(crate) struct SchemaAndLevel {
    pub(crate) flow_schema: NameAndUid,
    pub(crate) priority_level: NameAndUid,
    observers: Arc<dyn Observer>,
    observer: OnceLock<Arc<dyn FlowObserver>>,
}

impl SchemaAndLevel {
    pub(crate) fn new(
        flow_schema: NameAndUid,
        priority_level: NameAndUid,
        observers: Arc<dyn Observer>,
    ) -> Self {
        Self { flow_schema, priority_level, observers, observer: OnceLock::new() }
    }

    /// Returns this FlowSchema's metrics observer. It is created on first use, because it takes
    /// kilobytes of memory and many FlowSchemas never match a request.
    pub(crate) fn observer(&self) -> &dyn FlowObserver {
        let new = || self.observers.flow(&self.priority_level.name, &self.flow_schema.name);
        &**self.observer.get_or_init(new)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NameAndUid {
    pub(crate) name: String,
    /// The object's UID. It is empty if a built-in default stands in for a missing mandatory
    /// object, and for the synthetic request of `FlowController::occupy`.
    pub(crate) uid: String,
}

impl NameAndUid {
    pub(crate) fn new(name: &str, uid: &str) -> Self {
        Self { name: name.to_owned(), uid: uid.to_owned() }
    }
}

impl fmt::Debug for SchemaAndLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flow")
            .field("flow_schema", &self.flow_schema)
            .field("priority_level", &self.priority_level)
            .finish_non_exhaustive()
    }
}

/// Provides the details of a request on demand, for `dump_requests`.
pub trait RequestDetails: Send + Sync + 'static {
    /// Returns the request's user, verb and target.
    fn describe(&self) -> RequestDescription;
}

/// The details of a request in `dump_requests`. Any of the strings may be empty.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestDescription {
    /// The user's name.
    pub user_name: String,
    /// The request's verb, such as `list`.
    pub verb: String,
    /// The request's URL path.
    pub api_path: String,
    /// The namespace.
    pub namespace: String,
    /// The object's name.
    pub name: String,
    /// `group/version`, or just the version for the core group.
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

/// The attributes of a request that are kept for metrics and debug dumps.
pub(crate) struct RequestAttributes {
    pub(crate) flow: Arc<SchemaAndLevel>,
    /// How the FlowSchema divides requests into flows. `dump_requests` uses this to recompute the
    /// request's flow distinguisher.
    pub(crate) distinguished: DistinguisherMethod,
    pub(crate) kind: RequestKind,
    pub(crate) execution: ExecutionType,
    pub(crate) details: Arc<dyn RequestDetails>,
}
