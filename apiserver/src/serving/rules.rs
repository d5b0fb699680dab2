//! Makes a request wait until recent changes to RBAC, admission and flow control objects have taken
//! effect, so that rules that were already outdated when it arrived are not applied to it.
//!
//! This module does not wait for LimitRanges, quotas or the parameters of admission policies,
//! because admission reads them directly from the watch caches.
//!
//! Requests wait for RBAC changes, except most reads by `system:masters`. They wait for flow
//! control changes, except `/healthz`, `/livez`, `/readyz` and requests by `system:masters`. Writes
//! and subresource requests wait for admission changes. Access reviews and kubelets wait for the
//! Node authorizer's graph, except when a kubelet accesses Leases, Nodes, Events or pod status. A
//! forwarded webhook call (see `serving::loopback`) skips all of these waits.

use std::time::Duration;

use api::status::Status;
use auth::User;
use auth::authorize::{Attributes, node};
use auth::request_info::RequestInfo;
use auth::user::MASTERS_GROUP;
use controllers::InForce;
use tokio::time::Instant;

use super::holds::ManifestHolds;

/// The time limit of one wait for rule changes, after which the request gets a 429. A request can
/// wait more than once, for example if it uses impersonation.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// Returns the time at which a request stops waiting for rule changes and gets a 429. The wait uses
/// at most half of the request's remaining time, because clients retry after a 429 but not after a
/// timeout.
pub(crate) fn rule_wait_deadline(deadline: Option<Instant>) -> Instant {
    let now = Instant::now();
    now + deadline.map_or(WAIT_MAX, |deadline| WAIT_MAX.min((deadline - now) / 2))
}

/// Tracks whether the controllers have applied the latest stored RBAC, admission and flow control
/// objects. A request that waits too long for them gets a 429.
#[derive(Debug, Default)]
pub(crate) struct RulesInForce {
    pub(crate) flow_control: InForce,
    pub(crate) rbac: InForce,
    pub(crate) node_graph: InForce,
    pub(crate) admission: InForce,
    pub(crate) holds: ManifestHolds,
}

impl RulesInForce {
    /// Waits until all rule changes that affect the request have taken effect. The request holds no
    /// seats while it waits.
    pub(crate) async fn wait(
        &self,
        user: &User,
        info: &RequestInfo,
        give_up: Instant,
    ) -> Result<(), Status> {
        // RBAC and flow control objects cannot restrict `system:masters`. It bypasses RBAC, and no
        // FlowSchema can take precedence over `exempt`.
        let is_limited = !user.is_in(MASTERS_GROUP);
        // Admission runs for writes, which include reviews (verb `create`), and also for a GET of a
        // subresource such as `exec`.
        let may_reach_admission = info.is_resource_request
            && (!matches!(&*info.verb, "get" | "list" | "watch") || !info.subresource.is_empty());
        let is_access_review = info.api_group == "authorization.k8s.io";

        // Health probes do not wait: applying a large number of FlowSchemas is slow, and could make
        // them fail.
        if is_limited && !matches!(&*info.path, "/healthz" | "/livez" | "/readyz") {
            self.flow_control.wait(give_up).await?;
        }

        // Even a write by `system:masters` waits for RBAC, because access reviews and admission
        // policies can check the permissions of any user.
        if is_limited || may_reach_admission {
            self.rbac.wait(give_up).await?;
        }

        if is_access_review || node::needs_graph(&Attributes::of_request(user, info)) {
            self.node_graph.wait(give_up).await?;
        }

        if may_reach_admission {
            self.admission.wait(give_up).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_before_the_request_times_out() {
        let after = |seconds| Some(Instant::now() + Duration::from_secs(seconds));
        let waits = [None, after(600), after(4)]
            .map(|deadline| (rule_wait_deadline(deadline) - Instant::now()).as_secs());
        assert_eq!(waits, [30, 30, 2]);
    }
}
