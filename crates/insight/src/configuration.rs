//! The routing and the seat limits that a server derives from its FlowSchemas and priority levels.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use apf::classify::{DistinguisherMethod, Route, Router};
use apf::config;
use apf::digest::RequestDigest;
use apf::integrator::SeatDemandStatistics;
use apf::queue_wait_limit::QueueWaitLimit;
use apf::seating::{Allotment, Seating};
use api::flowcontrol::v1::FlowSchema;

use crate::Objects;

/// The built-in level for leader election, and the verbs that an election uses on its Lease.
pub(crate) const LEADER_ELECTION: &str = "leader-election";
pub(crate) const LEASE_VERBS: [&str; 3] = ["get", "create", "update"];
/// The built-in level for the heartbeats of nodes.
pub(crate) const NODE_HIGH: &str = "node-high";

/// The flags of kube-apiserver that flow control depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Server {
    /// `--max-requests-inflight` plus `--max-mutating-requests-inflight`.
    pub seats: u64,
    /// The server's `--request-timeout`, from which the longest wait in a queue is derived.
    pub request_timeout: Duration,
}

impl Default for Server {
    fn default() -> Self {
        Self { seats: 600, request_timeout: Duration::from_mins(1) }
    }
}

/// A flow control configuration that is ready to classify requests. It holds the FlowSchemas in
/// matching order, and the seat limits that each priority level has on an idle server.
pub struct Configuration {
    pub(crate) objects: Objects,
    pub(crate) server: Server,
    pub(crate) seating: Seating,
    router: Router,
    /// For each FlowSchema, the index of its level in `seating`, and that level's seats.
    levels: Vec<(usize, Allotment)>,
}

/// The FlowSchema and priority level that a configuration assigns to a request.
#[derive(Clone, Copy)]
pub(crate) struct Classification<'c> {
    pub(crate) route: Route,
    pub(crate) schema: &'c FlowSchema,
    pub(crate) level_index: usize,
    pub(crate) allotment: &'c Allotment,
}

impl Configuration {
    /// Builds the router and the seat limits from these FlowSchemas and priority levels.
    #[must_use]
    pub fn new(objects: Objects, server: Server) -> Self {
        let schemas = objects.schemas.values().map(|entry| Arc::clone(&entry.object)).collect();
        let levels = objects.levels.values().map(|entry| Arc::clone(&entry.object)).collect();
        let digested = config::digest(schemas, levels, &BTreeMap::new(), |_| true);
        let mut seating = Seating::new(server.seats);
        seating.configure(&digested.levels);
        seating.adjust(|_| SeatDemandStatistics::default());
        let by_name = seating.levels().iter().enumerate();
        let by_name: BTreeMap<_, _> =
            by_name.map(|(index, (name, level))| (name.as_str(), (index, *level))).collect();
        let levels =
            digested.flow_schemas.iter().map(|schema| by_name[level_name(schema)]).collect();
        let router = Router::new(digested.flow_schemas, &digested.levels);
        Self { objects, server, seating, router, levels }
    }

    /// The FlowSchemas and priority levels that this configuration was built from.
    #[must_use]
    pub fn objects(&self) -> &Objects {
        &self.objects
    }

    /// The FlowSchemas whose level exists, in matching order.
    pub(crate) fn schemas(&self) -> &[Arc<FlowSchema>] {
        self.router.schemas()
    }

    #[expect(clippy::expect_used, reason = "a digest always has the catch-all FlowSchema")]
    pub(crate) fn classify(&self, digest: &RequestDigest<'_>) -> Classification<'_> {
        let route = self.router.route(digest).expect("catch-all takes the rest");
        let (level_index, allotment) = &self.levels[route.position];
        Classification {
            route,
            schema: &self.schemas()[route.position],
            level_index: *level_index,
            allotment,
        }
    }

    /// How long a request with this `timeout` parameter may wait in a queue.
    pub(crate) fn wait_limit(&self, timeout: Option<Duration>) -> Duration {
        let most = self.server.request_timeout;
        QueueWaitLimit::longest_wait(timeout.map_or(most, |timeout| timeout.min(most)))
    }
}

impl<'c> Classification<'c> {
    pub(crate) fn schema_name(&self) -> &'c str {
        &self.schema.metadata.name
    }

    pub(crate) fn level_name(&self) -> &'c str {
        level_name(self.schema)
    }

    /// Returns the request's flow distinguisher (its user, its namespace, or empty). It is computed
    /// even for priority levels without queues, where it has no effect.
    pub(crate) fn distinguisher<'d>(&self, digest: &RequestDigest<'d>) -> &'d str {
        DistinguisherMethod::from_api(self.schema.spec.distinguisher_method.as_ref())
            .distinguisher(digest)
    }
}

pub(crate) fn level_name(schema: &FlowSchema) -> &str {
    &schema.spec.priority_level_configuration.name
}
