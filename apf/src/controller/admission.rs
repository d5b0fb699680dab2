//! Decides when a request may execute: classifies it, estimates its work and waits for seats.
//! Upstream: `configController.Handle`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::snapshot::ActiveSchema;
use super::{Classification, FlowController, Precedent};
use crate::classify::Route;
use crate::digest::{RequestDigest, RequestKind};
use crate::estimate::{Estimator, WorkEstimate};
use crate::gate::{LevelRetired, RequestAttributes, RequestDetails, Seats, SubmitOutcome};
use crate::moment::Moment;
use crate::observe::ExecutionType;
use crate::queue_wait_limit::QueueWaitLimit;
use crate::queueset::RejectReason;

/// The description of an incoming request that is passed to `FlowController::admit`.
pub struct Request<'a> {
    /// The user and target of the request.
    pub digest: RequestDigest<'a>,
    /// The cached classification of an earlier request with the same user name and groups. Passing
    /// it can speed up classification, but never changes the result.
    pub precedent: Option<Precedent>,
    /// The raw query string, without the question mark.
    pub query: &'a str,
    /// The time at which the request starts to wait for seats.
    pub arrived: Instant,
    /// The limit on the time the request may spend in a queue.
    pub wait_limit: QueueWaitLimit,
    /// Describes the request in the `dump_requests` debug endpoint.
    pub details: Arc<dyn RequestDetails>,
}

/// A request that has its seats and may execute. This is unrelated to admission plugins and
/// webhooks.
#[derive(Debug)]
pub struct Admitted {
    /// The request's FlowSchema and priority level.
    pub classification: Classification,
    /// The request's work estimate.
    pub work: WorkEstimate,
    /// The time spent in a queue.
    pub waited: Duration,
    /// The request's seats. Keep this guard while serving the request. Dropping it frees them
    /// after the work estimate's `additional_latency`, if there is any.
    pub seats: Seats,
}

/// A rejected request, which gets a 429 response.
#[derive(Debug)]
pub struct Rejected {
    /// The request's FlowSchema and priority level.
    pub classification: Classification,
    /// The request's work estimate.
    pub work: WorkEstimate,
    /// The time spent in a queue.
    pub waited: Duration,
    /// The reason for the rejection.
    pub reason: RejectReason,
    /// The value of the `Retry-After` header.
    pub retry_after_seconds: u64,
}

/// A request that was classified and submitted to its priority level.
struct SubmittedRequest {
    classification: Classification,
    work: WorkEstimate,
    entered: SubmitOutcome,
}

impl FlowController {
    /// Classifies a request and waits until it has seats, as kube-apiserver's `Handle` does.
    /// Dropping the future removes the request from its queue.
    ///
    /// # Errors
    ///
    /// [`Rejected`] if the queue is full, the wait times out, or a level without queues is full.
    pub async fn admit(&self, request: &Request<'_>) -> Result<Admitted, Rejected> {
        let arrived = Moment::from(request.arrived);
        let SubmittedRequest { classification, work, entered } =
            self.classify_and_submit(arrived, request);
        let (reason, retry_after_seconds) = match entered {
            SubmitOutcome::Executing(seats) => {
                return Ok(Admitted { classification, work, waited: Duration::ZERO, seats });
            }
            SubmitOutcome::Waiting(ticket) => {
                match ticket.wait(request.wait_limit.deadline(request.arrived)).await {
                    Ok(seats) => {
                        let waited = Moment::now().since(arrived);
                        return Ok(Admitted { classification, work, waited, seats });
                    }
                    Err(seconds) => (RejectReason::TimeOut, seconds),
                }
            }
            SubmitOutcome::Rejected(reason, seconds) => (reason, seconds),
        };
        let waited = Moment::now().since(arrived);
        Err(Rejected { classification, work, waited, reason, retry_after_seconds })
    }

    /// Classifies a request and submits it to its priority level. If a configuration change has
    /// just removed that level, the request is classified again.
    fn classify_and_submit(&self, now: Moment, request: &Request<'_>) -> SubmittedRequest {
        loop {
            let in_use = self.in_use.load();
            if let Some((schema, classified)) = in_use.classify(&request.digest, request.precedent)
                && let Ok(submitted) = self.submit_to_level(now, schema, classified, request)
            {
                return submitted;
            }
            drop(in_use);
            // A concurrent configuration change has removed the level. That change holds the
            // `levels` lock until the new configuration is published, so wait for the lock before
            // retrying.
            drop(self.levels.lock());
        }
    }

    /// Estimates the request's work and submits the request to its priority level.
    fn submit_to_level(
        &self,
        now: Moment,
        schema: &ActiveSchema,
        classification: Classification,
        request: &Request<'_>,
    ) -> Result<SubmittedRequest, LevelRetired> {
        let verb = request.digest.verb();
        let Route { distinguished, flow_hash, .. } = classification.precedent().route;
        let work = self.estimate(schema, request);
        let attributes = RequestAttributes {
            flow: Arc::clone(&schema.flow),
            distinguished,
            kind: RequestKind::of_verb(verb),
            execution: ExecutionType::of_verb(verb),
            details: Arc::clone(&request.details),
        };
        let entered = schema.gate.submit(now, attributes, flow_hash, work)?;
        Ok(SubmittedRequest { classification, work, entered })
    }

    /// Estimates how many seats the request needs and for how long. Records the seats and any watch
    /// count in the metrics.
    fn estimate(&self, schema: &ActiveSchema, request: &Request<'_>) -> WorkEstimate {
        let estimator = Estimator {
            config: self.options.estimator,
            level_max_seats: schema.level_max_seats,
            objects: &*self.options.objects,
            interested_watches: &|target| self.watches.interested_watches(target),
        };
        let estimated = estimator.estimate(self.release, &request.digest.target, request.query);
        let observer = schema.flow.observer();
        if let Some(watches) = estimated.watch_count {
            observer.watches_counted(watches);
        }
        observer.estimated(estimated.work.max_seats());
        estimated.work
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::RequestDescription;
    use crate::test_support::{ControllerHarness, TestRequest, tokio_now};

    #[tokio::test(start_paused = true)]
    async fn a_level_that_is_removed_after_classification_takes_no_request() {
        let harness = ControllerHarness::with_one_seat(5, &["a"]);
        let controller = &harness.controller;
        let input = TestRequest::by("a");
        let request = Request {
            digest: input.digest(),
            precedent: None,
            query: "",
            arrived: tokio_now(),
            wait_limit: QueueWaitLimit::without_deadline(input.wait),
            details: Arc::new(RequestDescription::default()),
        };
        let former = controller.in_use.load_full();
        let (schema, classified) = former.classify(&request.digest, None).unwrap();

        // The seats of the removed level now belong to the others, so they must not be used twice.
        drop(controller.digest(Vec::new(), Vec::new()));
        assert!(controller.submit_to_level(Moment::now(), schema, classified, &request).is_err());
    }
}
