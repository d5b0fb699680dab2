//! Fault injection: a synthetic request takes all seats of a priority level to simulate overload.

use std::sync::Arc;
use std::time::Duration;

use super::FlowController;
use crate::classify::DistinguisherMethod;
use crate::digest::RequestKind;
use crate::estimate::WorkEstimate;
use crate::gate::{
    NameAndUid, RequestAttributes, RequestDetails, SchemaAndLevel, Seats, SubmitOutcome,
};
use crate::moment::Moment;
use crate::observe::ExecutionType;

/// How long the synthetic request may wait in a queue.
const MAX_QUEUE_WAIT: Duration = Duration::from_secs(3600);

/// The reason that the synthetic request could not take all seats of a priority level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotOccupied {
    /// There is no level of that name.
    #[error("the priority level does not exist")]
    Missing,
    /// The level is exempt and has no concurrency limit.
    #[error("the priority level is exempt, and has no seats to take")]
    Exempt,
    /// The level is still serving other requests, so the synthetic one was rejected or timed out.
    #[error("the priority level is still serving requests")]
    Busy,
}

impl FlowController {
    /// Blocks `level` with a synthetic request, once the level is idle. The request takes as many
    /// seats as the whole server has, so the level normally stays full even if it borrows seats.
    /// Dumps and metrics show `flow` as the request's FlowSchema.
    ///
    /// # Errors
    ///
    /// [`NotOccupied`] if the level is missing or exempt, or does not become idle.
    pub async fn occupy(
        &self,
        level: &str,
        flow: &str,
        details: Arc<dyn RequestDetails>,
    ) -> Result<Seats, NotOccupied> {
        let gate = {
            let levels = self.levels.lock();
            let (in_use, state) = levels
                .in_use
                .get(level)
                .zip(levels.states.get(level))
                .ok_or(NotOccupied::Missing)?;
            if in_use.object.spec.limited.is_none() {
                return Err(NotOccupied::Exempt);
            }
            Arc::clone(&state.gate)
        };

        let [flow, level] = [flow, level].map(|name| NameAndUid::new(name, ""));
        let attributes = RequestAttributes {
            flow: Arc::new(SchemaAndLevel::new(flow, level, Arc::clone(&self.options.observer))),
            distinguished: DistinguisherMethod::None,
            kind: RequestKind::of_verb("get"),
            execution: ExecutionType::of_verb("get"),
            details,
        };

        let initial_seats = u64::from(self.options.server_concurrency_limit).max(1);
        let work =
            WorkEstimate { initial_seats, final_seats: 0, additional_latency: Duration::ZERO };
        match gate.submit(Moment::now(), attributes, 0, work).map_err(|_| NotOccupied::Missing)? {
            SubmitOutcome::Executing(seats) => Ok(seats),
            SubmitOutcome::Waiting(ticket) => ticket
                .wait(tokio::time::Instant::now().into_std() + MAX_QUEUE_WAIT)
                .await
                .map_err(|_| NotOccupied::Busy),
            SubmitOutcome::Rejected(..) => Err(NotOccupied::Busy),
        }
    }
}
