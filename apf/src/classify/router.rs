//! Maps a request to its FlowSchema and flow.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::flowcontrol::v1::FlowSchema;

use super::{Claim, Classifier, DistinguisherMethod};
use crate::config::{CATCH_ALL, LevelInUse, LevelSpec};
use crate::digest::RequestDigest;
use crate::shuffle_shard::flow_hash;

/// Maps requests to the active FlowSchemas and to flows.
#[derive(Debug, Default)]
pub struct Router {
    classifier: Classifier,
    /// The [`effective_method`] of each FlowSchema.
    methods: Vec<Option<DistinguisherMethod>>,
    /// The index of the `catch-all` FlowSchema.
    catch_all: usize,
}

/// The FlowSchema and flow of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Route {
    /// The FlowSchema's index in the list that was searched, such as `Router::schemas`.
    pub position: usize,
    /// How the FlowSchema divides requests into flows. It is `DistinguisherMethod::None` if the
    /// priority level has fewer than two queues, because flows then make no difference.
    pub distinguished: DistinguisherMethod,
    /// The flow's hash. Shuffle sharding uses it to select the queues that the flow may join.
    pub flow_hash: u64,
    /// Whether all resource requests from this user get this FlowSchema and flow, so that the route
    /// can be cached.
    pub holds_for_all_resources: bool,
}

impl Router {
    /// Builds a router from the FlowSchemas and levels that [`crate::config::digest`] returns.
    #[must_use]
    pub fn new(schemas: Vec<Arc<FlowSchema>>, levels: &BTreeMap<String, LevelInUse>) -> Self {
        let method = |schema: &Arc<FlowSchema>| {
            let level = levels.get(&schema.spec.priority_level_configuration.name)?;
            effective_method(schema, &level.spec)
        };
        let methods = schemas.iter().map(method).collect();
        let catch_all = schemas.iter().position(|schema| schema.metadata.name == CATCH_ALL);
        let catch_all = catch_all.unwrap_or(schemas.len());
        Self { classifier: Classifier::new(schemas), methods, catch_all }
    }

    /// Returns the FlowSchemas, sorted by matching precedence.
    #[must_use]
    pub fn schemas(&self) -> &[Arc<FlowSchema>] {
        self.classifier.schemas()
    }

    /// Routes a request, falling back to `catch-all`. `None` only if that FlowSchema is missing.
    #[must_use]
    pub fn route(&self, digest: &RequestDigest<'_>) -> Option<Route> {
        let catch_all = Claim { position: self.catch_all, of_all_resources: false };
        let claim = self.classifier.classify(digest).unwrap_or(catch_all);
        let name = &self.schemas().get(claim.position)?.metadata.name;
        Some(Route::new(claim, name, *self.methods.get(claim.position)?, digest))
    }
}

impl Route {
    /// Computes the flow of a request that belongs to the FlowSchema `name`.
    pub(crate) fn new(
        claim: Claim,
        name: &str,
        method: Option<DistinguisherMethod>,
        digest: &RequestDigest<'_>,
    ) -> Self {
        let (distinguished, flow_hash) = match method {
            Some(method) => (method, flow_hash(name, method.distinguisher(digest))),
            None => (DistinguisherMethod::None, 0),
        };
        let holds_for_all_resources =
            distinguished != DistinguisherMethod::ByNamespace && claim.of_all_resources;
        Self { position: claim.position, distinguished, flow_hash, holds_for_all_resources }
    }
}

/// A FlowSchema's distinguisher method. It is `None` if the priority level has fewer than two
/// queues, because there is then no queue to choose and no need to tell flows apart.
pub(crate) fn effective_method(
    schema: &FlowSchema,
    level: &LevelSpec,
) -> Option<DistinguisherMethod> {
    let method = DistinguisherMethod::from_api(schema.spec.distinguisher_method.as_ref());
    (level.queuing()?.dealer.deck_size() > 1).then_some(method)
}
