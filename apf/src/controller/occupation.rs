//! A phantom request that takes a whole level, for rehearsals of overload.

use std::sync::Arc;
use std::time::Duration;

use super::FlowController;
use crate::classify::DistinguisherMethod;
use crate::digest::RequestKind;
use crate::estimate::WorkEstimate;
use crate::gate::{Entered, Flow, NameAndUid, RequestDetails, Seats, Visitor};
use crate::moment::Moment;
use crate::observe::ExecutionType;

/// How long it keeps its place in a queue.
const PATIENCE: Duration = Duration::from_secs(3600);

/// Why a level was not taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotOccupied {
    /// There is no level of that name.
    #[error("the priority level does not exist")]
    Missing,
    /// The level has no limit.
    #[error("the priority level is exempt, and has no seats to take")]
    Exempt,
    /// Requests are executing.
    #[error("the priority level is still serving requests")]
    Busy,
}

impl FlowController {
    /// Waits until a level is idle, and takes as many seats there as the whole server has, so that
    /// no borrowing makes room. Dumps and metrics show the FlowSchema `flow`.
    ///
    /// # Errors
    ///
    /// [`NotOccupied`]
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
        let visitor = Visitor {
            flow: Arc::new(Flow::new(flow, level, Arc::clone(&self.options.observer))),
            distinguished: DistinguisherMethod::None,
            kind: RequestKind::of_verb("get"),
            execution: ExecutionType::of_verb("get"),
            details,
        };
        let initial_seats = u64::from(self.options.server_concurrency_limit).max(1);
        let work =
            WorkEstimate { initial_seats, final_seats: 0, additional_latency: Duration::ZERO };
        match gate.enter(Moment::now(), visitor, 0, work).map_err(|_| NotOccupied::Missing)? {
            Entered::Executing(seats) => Ok(seats),
            Entered::Waiting(ticket) => ticket
                .wait(tokio::time::Instant::now().into_std() + PATIENCE)
                .await
                .map_err(|_| NotOccupied::Busy),
            Entered::Rejected(..) => Err(NotOccupied::Busy),
        }
    }
}
