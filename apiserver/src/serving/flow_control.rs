//! Applies API Priority and Fairness: classifies requests and acquires their seats.

use std::sync::Arc;
use std::time::{Duration, Instant};

use apf::controller::{ADJUSTMENT_PERIOD, Admitted, FlowController, Options, Rejected, Request};
use apf::digest::{RequestDigest, RequestKind, Target};
use apf::dump::Detail;
use apf::estimate::{EstimatorConfig, ObjectStatisticsSource, WorkEstimate};
use apf::gate::{RequestDescription, RequestDetails};
use apf::max_in_flight::{MaxInFlight, RETRY_AFTER_SECONDS};
use apf::moment::Moment;
use apf::queue_wait_limit::QueueWaitLimit;
use apf::ratios::{InFlight, Phase};
use apf::watch_tracker::WatchRegistration;
use api::field_selector::FieldSelector;
use api::time::Clock;
use auth::User;
use auth::request_info::RequestInfo;
use settings::config::Settings;

use crate::connections::classified_headers::ClassifiedHeaders;
use crate::serving::request::FlowControlOutcome;
use crate::serving::request::RequestContext;
use crate::serving::request::seats::HeldSeats;
use crate::serving::response::RequestFailure;
use crate::telemetry::metrics::{Counting, Metrics};

/// A request without a deadline waits in a queue for at most `--request-timeout` divided by this.
const DEFAULT_WAIT_DIVISOR: u32 = 4;
/// The defaults of `--max-requests-inflight` and `--max-mutating-requests-inflight`.
const DEFAULT_READS_IN_FLIGHT: u32 = 400;
const DEFAULT_WRITES_IN_FLIGHT: u32 = 200;
/// How often the high watermarks of concurrent requests are recorded.
const WATERMARK_PERIOD: Duration = Duration::from_secs(1);
/// The query parameter that adds request details to a debug dump.
const INCLUDE_REQUEST_DETAILS: &str = "includeRequestDetails";

/// The mechanism that limits concurrent requests.
enum ConcurrencyLimiter {
    /// API Priority and Fairness.
    Levels(Arc<FlowController>),
    /// The max-in-flight limits.
    InFlight(MaxInFlight),
    /// No limit.
    Nothing,
}

/// Classifies requests and gives them their seats.
pub(crate) struct FlowControl {
    limiter: ConcurrencyLimiter,
    /// The counts of in-flight requests, kept with either limiter.
    in_flight: Arc<InFlight>,
    default_wait: Duration,
    /// Whether the flags lower a max-in-flight limit, which a burst must then be able to reach.
    has_tight_in_flight_limit: bool,
}

/// What flow control needs to know to give a request its seats.
pub(crate) struct SeatRequest<'a> {
    /// The request's verb and target.
    pub info: &'a Arc<RequestInfo>,
    /// The request's raw query string.
    pub query: &'a str,
    /// The request's user, after impersonation.
    pub user: &'a Arc<User>,
    /// The request's context, which receives the classification.
    pub record: &'a RequestContext,
    /// When the request was received.
    pub received: Instant,
    /// When the request began to ask for seats.
    pub now: Instant,
    /// The deadline for its response.
    pub deadline: Option<Instant>,
}

impl FlowControl {
    /// Builds the limiter that the flags select. Only the mandatory priority levels exist until the
    /// first configuration is read.
    #[must_use]
    pub(crate) fn new(
        settings: &Settings,
        objects: Arc<dyn ObjectStatisticsSource>,
        counting: &Counting,
        clock: &dyn Clock,
    ) -> Self {
        let default_wait = settings.generic.request_timeout / DEFAULT_WAIT_DIVISOR;
        let has_tight_in_flight_limit = (1..DEFAULT_READS_IN_FLIGHT)
            .contains(&settings.generic.max_requests_inflight)
            || (1..DEFAULT_WRITES_IN_FLIGHT)
                .contains(&settings.generic.max_mutating_requests_inflight);

        if settings.generic.priority_and_fairness {
            let options = Options {
                server_concurrency_limit: settings.generic.server_concurrency(),
                estimator: EstimatorConfig::from(&settings.features),
                observer: Arc::new(counting.observer()),
                objects,
            };
            let controller = Arc::new(
                FlowController::new(options, clock).in_release(settings.features.release()),
            );
            let in_flight = Arc::clone(controller.in_flight());
            let limiter = ConcurrencyLimiter::Levels(controller);
            Self { limiter, in_flight, default_wait, has_tight_in_flight_limit }
        } else {
            let in_flight = Arc::new(InFlight::new(Moment::now()));
            let limits = MaxInFlight::new(
                settings.generic.max_requests_inflight,
                settings.generic.max_mutating_requests_inflight,
                Arc::clone(&in_flight),
            );
            let limiter = limits.map_or(ConcurrencyLimiter::Nothing, ConcurrencyLimiter::InFlight);
            Self { limiter, in_flight, default_wait, has_tight_in_flight_limit }
        }
    }

    /// The counts of in-flight requests.
    #[must_use]
    pub(crate) fn in_flight(&self) -> &Arc<InFlight> {
        &self.in_flight
    }

    /// The API Priority and Fairness controller, or `None` if that feature is disabled.
    #[must_use]
    pub(crate) fn controller(&self) -> Option<&Arc<FlowController>> {
        match &self.limiter {
            ConcurrencyLimiter::Levels(controller) => Some(controller),
            ConcurrencyLimiter::InFlight(_) | ConcurrencyLimiter::Nothing => None,
        }
    }

    /// Records the peak number of executing requests every second. With Priority and Fairness, also
    /// records the peak number of queued requests.
    pub(crate) async fn keep_noting_watermarks(&self, metrics: &Metrics) {
        let phases: &[Phase] = match &self.limiter {
            ConcurrencyLimiter::Levels(_) => &[Phase::Executing, Phase::Waiting],
            ConcurrencyLimiter::InFlight(_) => &[Phase::Executing],
            ConcurrencyLimiter::Nothing => return,
        };
        loop {
            for phase in phases {
                for kind in RequestKind::ALL {
                    let most = self.in_flight.take_watermark(*phase, kind);
                    metrics.note_watermark(*phase, kind, most);
                }
            }
            tasks::next_tick(WATERMARK_PERIOD).await;
        }
    }

    /// Periodically redistributes seats between priority levels according to their demand.
    pub(crate) async fn keep_adjusting(&self) {
        let ConcurrencyLimiter::Levels(controller) = &self.limiter else { return };
        loop {
            tokio::time::sleep(ADJUSTMENT_PERIOD).await;
            controller.adjust();
        }
    }

    /// Gives a request its seats, or rejects it with a 429. Priority and Fairness may queue it,
    /// whereas the max-in-flight limits never wait. Long-running requests are not limited, except
    /// watches under Priority and Fairness.
    pub(crate) async fn acquire_seats(
        &self,
        seat_request: SeatRequest<'_>,
    ) -> Result<HeldSeats, RequestFailure> {
        match &self.limiter {
            ConcurrencyLimiter::Levels(controller)
                if seat_request.info.is_subject_to_flow_control() =>
            {
                self.acquire_level_seats(controller, seat_request).await
            }
            ConcurrencyLimiter::InFlight(limits) if !seat_request.info.is_long_running() => {
                let kind = RequestKind::of_verb(&seat_request.info.verb);
                match limits.try_acquire(kind, &seat_request.user.groups) {
                    Ok(permit) => {
                        if self.has_tight_in_flight_limit {
                            let_arrived_requests_enter().await;
                        }
                        Ok(HeldSeats::InFlight(permit))
                    }
                    Err(_no_room) => Err(RequestFailure::TooManyRequests {
                        retry_after_seconds: RETRY_AFTER_SECONDS,
                    }),
                }
            }
            _ => Ok(HeldSeats::Unlimited),
        }
    }

    /// Classifies the request, and waits for seats in its priority level.
    async fn acquire_level_seats(
        &self,
        controller: &FlowController,
        seat_request: SeatRequest<'_>,
    ) -> Result<HeldSeats, RequestFailure> {
        let SeatRequest { info, query, user, record, received, now, deadline, .. } = seat_request;
        let request = Request {
            digest: RequestDigest {
                user_name: &user.name,
                groups: &user.groups,
                target: info.flow_control_target(),
            },
            precedent: None,
            query,
            arrived: now,
            wait_limit: QueueWaitLimit {
                received: Some(received),
                request_deadline: deadline,
                default_wait: self.default_wait,
            },
            details: Arc::new(DumpDetails { info: Arc::clone(info), user: Arc::clone(user) }),
        };

        // Record the classification for a rejected request too, because the headers of its 429 name
        // the FlowSchema and the priority level.
        let note = |classification, work, waited| {
            let headers = Arc::new(ClassifiedHeaders::of(&classification));
            let _first =
                record.turn.set(FlowControlOutcome { classification, headers, work, waited });
        };

        match controller.admit(&request).await {
            Ok(Admitted { classification, work, waited, seats }) => {
                let lets_others_enter = classification.is_level_tight() && waited.is_zero();
                note(classification, work, waited);
                if lets_others_enter {
                    let_arrived_requests_enter().await;
                }
                Ok(HeldSeats::Level(seats))
            }
            Err(Rejected { classification, work, waited, retry_after_seconds, .. }) => {
                note(classification, work, waited);
                Err(RequestFailure::TooManyRequests { retry_after_seconds })
            }
        }
    }

    /// Classifies a request without acquiring seats. This lets an injected 429 carry the same
    /// Priority and Fairness headers as a real 429.
    pub(crate) fn classify(&self, info: &RequestInfo, user: &User, record: &RequestContext) {
        let digest = RequestDigest {
            user_name: &user.name,
            groups: &user.groups,
            target: info.flow_control_target(),
        };
        let Some(classification) = self.controller().and_then(|levels| levels.classify(&digest))
        else {
            return;
        };
        let headers = Arc::new(ClassifiedHeaders::of(&classification));
        let work =
            WorkEstimate { initial_seats: 1, final_seats: 0, additional_latency: Duration::ZERO };
        let _first = record.turn.set(FlowControlOutcome {
            classification,
            headers,
            work,
            waited: Duration::ZERO,
        });
    }

    /// Registers a watch, which raises the work estimate of writes to the objects that it watches.
    /// Returns `None` if the watch is not counted, like a watch of one node's pods.
    #[must_use]
    pub(crate) fn register_watch(
        &self,
        info: &RequestInfo,
        fields: &FieldSelector,
    ) -> Option<WatchRegistration> {
        match (&self.limiter, info.flow_control_target()) {
            (ConcurrencyLimiter::Levels(controller), Target::Resource(target)) => {
                controller.register_watch(&target, fields.required("spec.nodeName"))
            }
            _ => None,
        }
    }

    /// Returns the debug dump `dump_priority_levels`, `dump_queues` or `dump_requests`. Returns
    /// `None` for any other name, or if Priority and Fairness is disabled. `first_argument` tells
    /// whether the named query parameter is enabled.
    #[must_use]
    pub(crate) fn dump(&self, name: &str, first_argument: impl Fn(&str) -> bool) -> Option<String> {
        let ConcurrencyLimiter::Levels(controller) = &self.limiter else { return None };
        match name {
            "dump_priority_levels" => Some(controller.dump_priority_levels()),
            "dump_queues" => Some(controller.dump_queues()),
            "dump_requests" => {
                let detailed = first_argument(INCLUDE_REQUEST_DETAILS);
                let detail = if detailed { Detail::Included } else { Detail::Omitted };
                Some(controller.dump_requests(detail))
            }
            _ => None,
        }
    }
}

/// Lets the requests that have already arrived ask for seats while this one holds its own, as they
/// would on kube-apiserver. A cheap request otherwise runs to its end without yielding, so each
/// thread would hold seats for only one of them, and a burst might never reach a limit.
async fn let_arrived_requests_enter() {
    tokio::task::yield_now().await;
}

/// A request's details for debug dumps, formatted only when a dump is requested.
struct DumpDetails {
    info: Arc<RequestInfo>,
    user: Arc<User>,
}

impl RequestDetails for DumpDetails {
    fn describe(&self) -> RequestDescription {
        let Self { info, user } = self;
        let api_version = match (info.api_group.as_str(), info.api_version.as_str()) {
            ("", version) => version.to_owned(),
            (group, version) => format!("{group}/{version}"),
        };
        RequestDescription {
            user_name: user.name.clone(),
            verb: info.verb.clone(),
            api_path: info.path.clone(),
            namespace: info.namespace.clone(),
            name: info.name.clone(),
            api_version,
            resource: info.resource.clone(),
            subresource: info.subresource.clone(),
        }
    }
}
