//! Request and response metrics.
//!
//! Two special cases match kube-apiserver. A list that times out or loses its client while its body
//! is being sent is counted three times: as a request with code 200, as a termination with code
//! 504, and as an abort. A request that times out before it is authorized is counted only as a
//! termination.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use auth::authenticate::{AuthenticationError, Outcome};
use auth::authorize::{Decision, Verdict};
use auth::request_info::RequestInfo;
use features::Change;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::time::Instant;

use super::endpoint::Endpoint;
use super::families::{LazySeries, MetricFamilies, MetricLabels, SERIES_MAX, labels};
use super::float;
use super::instruments::{Counter, Gauge, Histogram};
use super::per_thread::PerThread;

const REJECTED: u16 = 429;
const TIMED_OUT: u16 = 504;
const TOTAL: &str = "apiserver_request_total";
const TERMINATIONS: &str = "apiserver_request_terminations_total";
/// Limits on the number and length of resource names that become labels when an aggregated server
/// is unavailable. The names come from clients, and cannot be checked without that server.
const AGGREGATED_NAMES_MAX: usize = 128;
const AGGREGATED_NAME_BYTES_MAX: usize = 256;
/// How many label sets unauthorized requests may add before new ones get a placeholder resource.
/// Anybody can send such requests for every resource and verb, and they must not use up
/// [`SERIES_MAX`].
pub(super) const UNAUTHORIZED_ENDPOINTS_MAX: usize = 1024;
/// The user names that may appear in labels. A fixed list bounds the cardinality.
const KNOWN_USERS: [&str; 5] =
    ["admin", "client", "kube_proxy", "kubelet", "system:serviceaccount:kube-system:default"];

/// The measurements of a completed request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Answer {
    /// The HTTP status code.
    pub code: u16,
    /// Whether the request ended early: it was rejected for overload, it timed out, or it is not
    /// long-running and its client disconnected.
    pub is_terminated: bool,
    /// The request's total duration.
    pub took: Duration,
    /// The part of `took` that was spent waiting for APF seats or for admission webhooks. The SLI
    /// duration excludes it.
    pub waited: Duration,
    /// The size of the request body, if one was read.
    pub body_bytes: Option<usize>,
    /// The size of the response body, if known.
    pub bytes: Option<u64>,
}

/// A request filter whose latency is recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Filter {
    Authentication,
    Impersonation,
    /// Waiting for seats.
    PriorityAndFairness,
    Authorization,
}

/// Counts requests. It caches the series of each endpoint, so most requests need not look them up.
#[derive(Debug)]
pub(crate) struct RequestMetrics {
    families: Arc<MetricFamilies>,
    endpoints: PerThread<Mutex<BTreeMap<Endpoint, EndpointSeries>>>,
    /// How many unauthorized requests have had a label set that was not in `endpoints`.
    unauthorized_endpoints: AtomicUsize,
    /// Indexed by [`Filter`].
    filters: [LazySeries<Histogram>; 4],
    authenticated: AttemptSeries,
    unauthenticated: AttemptSeries,
    authentication_errors: AttemptSeries,
    allowed: AttemptSeries,
    denied: AttemptSeries,
    no_opinion: AttemptSeries,
    authorization_errors: AttemptSeries,
    certificates: LazySeries<Histogram>,
    /// The (resource, subresource) pairs already used as labels for unavailable aggregated servers.
    aggregated_names: Mutex<BTreeSet<[String; 2]>>,
    known_users: BTreeMap<&'static str, LazySeries<Counter>>,
    email_users: LazySeries<Counter>,
    other_users: LazySeries<Counter>,
}

#[derive(Debug)]
struct AttemptSeries {
    count: LazySeries<Counter>,
    duration: LazySeries<Histogram>,
}

impl AttemptSeries {
    fn record(&self, took: Duration) {
        self.count.get().inc();
        self.duration.get().observe(took.as_secs_f64());
    }
}

#[derive(Debug)]
struct EndpointSeries {
    durations: LazySeries<Histogram>,
    without_waiting: Option<LazySeries<Histogram>>,
    sizes: LazySeries<Histogram>,
    body_sizes: LazySeries<Histogram>,
    long_running: LazySeries<Gauge>,
    deprecated: Option<LazySeries<Gauge>>,
    /// Total and terminated requests, by status code.
    codes: BTreeMap<u16, Box<StatusCodeSeries>>,
}

#[derive(Debug)]
struct StatusCodeSeries {
    total: LazySeries<Counter>,
    terminations: LazySeries<Counter>,
    /// The number of requests that were rejected for overload, for example by flow control.
    rejections: LazySeries<Counter>,
}

impl EndpointSeries {
    fn new(families: &MetricFamilies, endpoint: &Endpoint) -> Self {
        let histogram = |name| families.histogram(name, endpoint.route_labels());
        let has_sli = !endpoint.is_watch()
            && !(endpoint.is_dry_run() && families.release.has(Change::SliWithoutDryRuns));
        let deprecated = |labels| families.gauge("apiserver_requested_deprecated_apis", labels);
        Self {
            durations: histogram("apiserver_request_duration_seconds"),
            without_waiting: has_sli.then(|| histogram("apiserver_request_sli_duration_seconds")),
            sizes: histogram("apiserver_response_sizes"),
            body_sizes: families
                .histogram("apiserver_request_body_size_bytes", endpoint.body_labels()),
            long_running: families.gauge("apiserver_longrunning_requests", endpoint.info_labels()),
            deprecated: endpoint.deprecation_labels().map(deprecated),
            codes: BTreeMap::new(),
        }
    }

    fn series_for_code(
        &mut self,
        families: &MetricFamilies,
        endpoint: &Endpoint,
        code: u16,
    ) -> &StatusCodeSeries {
        self.codes.entry(code).or_insert_with(|| {
            let counter = |name, labels| families.counter(name, with_code(code, labels));
            Box::new(StatusCodeSeries {
                total: counter(TOTAL, endpoint.route_labels()),
                terminations: counter(TERMINATIONS, endpoint.info_labels()),
                rejections: counter(TOTAL, endpoint.rejection_labels()),
            })
        })
    }

    fn record_deprecated_api_use(&self) {
        if let Some(deprecated) = &self.deprecated {
            deprecated.get().set(1.0);
        }
    }
}

/// Adds the label `code`, which sorts before all other labels of a request.
fn with_code(code: u16, mut labels: MetricLabels) -> MetricLabels {
    labels.insert(0, ("code", code.to_string()));
    labels
}

impl RequestMetrics {
    pub(super) fn new(families: Arc<MetricFamilies>, impersonation: &str) -> Self {
        let filter = |name: &str| {
            families
                .histogram("apiserver_request_filter_duration_seconds", labels([("filter", name)]))
        };
        let attempts = |count: &str, duration: &str, result: &str| AttemptSeries {
            count: families.counter(count, labels([("result", result)])),
            duration: families.histogram(duration, labels([("result", result)])),
        };
        let authentication =
            |result| attempts("authentication_attempts", "authentication_duration_seconds", result);
        let authorization = |result| {
            attempts("authorization_attempts_total", "authorization_duration_seconds", result)
        };

        // Create the series for failed reads with the value 0. Without it, Prometheus rules that
        // compute the error ratio return no data. kube-apiserver always has this series, because
        // its own `/readyz` polls fail during startup.
        families.counter(TOTAL, with_code(500, Endpoint::readiness_labels())).get().inc_by(0);

        let user =
            |name| families.counter("authenticated_user_requests", labels([("username", name)]));

        Self {
            filters: ["authentication", impersonation, "priorityandfairness", "authorization"]
                .map(filter),
            authenticated: authentication("success"),
            unauthenticated: authentication("failure"),
            authentication_errors: authentication("error"),
            allowed: authorization("allowed"),
            denied: authorization("denied"),
            no_opinion: authorization("no-opinion"),
            authorization_errors: authorization("error"),
            certificates: families
                .histogram("apiserver_client_certificate_expiration_seconds", MetricLabels::new()),
            aggregated_names: Mutex::default(),
            known_users: KNOWN_USERS.map(|name| (name, user(name))).into(),
            email_users: user("email_id"),
            other_users: user("other"),
            endpoints: PerThread::default(),
            unauthorized_endpoints: AtomicUsize::new(0),
            families,
        }
    }

    /// Locks this thread's cached series of an endpoint. Drop the guard before calling again.
    fn endpoint(&self, endpoint: &Endpoint) -> MappedMutexGuard<'_, EndpointSeries> {
        let known = MutexGuard::try_map(self.endpoints.for_this_thread().lock(), |all| {
            all.get_mut(endpoint)
        });
        known.unwrap_or_else(|mut all| {
            if all.len() >= SERIES_MAX {
                all.clear();
            }
            let new = EndpointSeries::new(&self.families, endpoint);
            MutexGuard::map(all, |all| all.entry(endpoint.clone()).or_insert(new))
        })
    }

    /// Records a completed request.
    pub(crate) fn answered(&self, endpoint: &Endpoint, answer: &Answer) {
        let ended = answer.is_terminated;
        if ended && answer.code == REJECTED {
            return self.rejected(endpoint);
        }
        if !(endpoint.is_counted() || ended) {
            return;
        }

        let mut series = self.endpoint(endpoint);
        let codes = series.series_for_code(&self.families, endpoint, answer.code);
        if ended {
            codes.terminations.get().inc();
        }
        if !endpoint.is_counted() {
            return;
        }

        codes.total.get().inc();
        series.record_deprecated_api_use();
        series.durations.get().observe(answer.took.as_secs_f64());
        if let Some(without_waiting) = &series.without_waiting {
            without_waiting.get().observe(answer.took.saturating_sub(answer.waited).as_secs_f64());
        }

        if let Some(bytes) = answer.bytes
            && endpoint.records_response_size()
        {
            series.sizes.get().observe(float(bytes));
        }
        if let Some(bytes) = answer.body_bytes
            && endpoint.records_request_body_size()
        {
            series.body_sizes.get().observe(float(bytes as u64));
        }
    }

    /// Records a response that was cut off after its headers. As in kube-apiserver, the request
    /// also counts in `apiserver_request_total`, with the status code that was sent.
    pub(crate) fn cut_off(&self, endpoint: &Endpoint) {
        let mut series = self.endpoint(endpoint);
        series.series_for_code(&self.families, endpoint, TIMED_OUT).terminations.get().inc();
        self.families.counter("apiserver_request_aborts_total", endpoint.info_labels()).get().inc();
    }

    /// Records a request that ended before it was authorized. As in kube-apiserver, its timeout
    /// counts only as a termination. Otherwise anybody could lower the measured availability with
    /// `?timeout=1ns`.
    pub(crate) fn turned_away(&self, endpoint: &Endpoint, answer: &Answer) {
        let endpoint = &*self.limit_cardinality(endpoint);
        if answer.is_terminated && answer.code != REJECTED {
            let mut series = self.endpoint(endpoint);
            series.series_for_code(&self.families, endpoint, answer.code).terminations.get().inc();
        } else {
            self.answered(endpoint, answer);
        }
    }

    /// Replaces a new endpoint's resource labels with a placeholder, once unauthorized requests
    /// have added [`UNAUTHORIZED_ENDPOINTS_MAX`] label sets.
    fn limit_cardinality<'a>(&self, endpoint: &'a Endpoint) -> Cow<'a, Endpoint> {
        let mut shards =
            std::iter::once(self.endpoints.for_this_thread()).chain(self.endpoints.all());
        let is_named = shards.any(|known| known.lock().contains_key(endpoint))
            || self.unauthorized_endpoints.fetch_add(1, Ordering::Relaxed)
                < UNAUTHORIZED_ENDPOINTS_MAX;
        if is_named {
            Cow::Borrowed(endpoint)
        } else {
            Cow::Owned(endpoint.with_placeholder_resource())
        }
    }

    /// Records a request that was rejected for overload, for example by flow control.
    fn rejected(&self, endpoint: &Endpoint) {
        let mut series = self.endpoint(endpoint);
        let codes = series.series_for_code(&self.families, endpoint, REJECTED);
        codes.terminations.get().inc();
        codes.rejections.get().inc();
    }

    /// Records a request for an aggregated API server that is not available.
    pub(crate) fn not_forwarded(&self, endpoint: &Endpoint, info: &RequestInfo, code: u16) {
        let subresource = if info.is_resource_request { &info.subresource } else { &info.path };
        let names = [info.resource.clone(), subresource.clone()];
        let mut known = self.aggregated_names.lock();
        if known.len() < AGGREGATED_NAMES_MAX
            && names.iter().all(|name| name.len() <= AGGREGATED_NAME_BYTES_MAX)
        {
            known.insert(names.clone());
        }
        let names = if known.contains(&names) { [&*names[0], &*names[1]] } else { ["", ""] };
        let labels = with_code(code, endpoint.aggregator_labels(info, names));
        self.families.counter(TERMINATIONS, labels).get().inc();
    }

    /// Returns a guard to hold while a request is in an APF queue. If the client disconnects, the
    /// guard counts the request as rejected.
    pub(crate) fn waiting<'a>(&'a self, endpoint: &'a Endpoint) -> QueuedRequestGuard<'a> {
        QueuedRequestGuard { metrics: self, endpoint: Some(endpoint) }
    }

    /// Counts a long-running request as running until the returned guard is dropped.
    pub(crate) fn watching(self: &Arc<Self>, endpoint: &Endpoint, since: Instant) -> Watching {
        let series = self.endpoint(endpoint);
        series.long_running.get().inc();
        series.record_deprecated_api_use();
        let metrics = Arc::clone(self);
        let endpoint = endpoint.clone();
        Watching { metrics, endpoint, since, answered: None, bytes: 0 }
    }

    /// Records a filter's latency.
    pub(crate) fn passed(&self, filter: Filter, took: Duration) {
        self.filters[filter as usize].get().observe(took.as_secs_f64());
    }

    /// Records an authentication attempt; `user_name` is `None` if it failed.
    pub(crate) fn authenticated(&self, user_name: Option<&str>, took: Duration) {
        let Some(name) = user_name else { return self.unauthenticated.record(took) };
        self.authenticated.record(took);
        let unnamed = if name.contains('@') { &self.email_users } else { &self.other_users };
        self.known_users.get(name).unwrap_or(unnamed).get().inc();
    }

    /// Like [`Self::authenticated`], but an invalid credential counts as an error.
    pub(crate) fn identified(&self, outcome: &Outcome, took: Duration) {
        match outcome {
            Outcome::Authenticated(user) => self.authenticated(Some(&user.name), took),
            Outcome::Anonymous => self.authenticated(Some(auth::user::ANONYMOUS), took),
            Outcome::Unauthorized(error) if *error == AuthenticationError::default() => {
                self.authenticated(None, took);
            }
            Outcome::Unauthorized(_) => self.authentication_errors.record(took),
        }
    }

    /// Records how long a request's client certificate is still valid; negative if it has expired.
    pub(crate) fn presented_certificate(&self, seconds_left: i64) {
        let seconds = float(seconds_left.unsigned_abs());
        self.certificates.get().observe(if seconds_left < 0 { -seconds } else { seconds });
    }

    /// Records an authorization decision. Denials, errors and "no opinion" are separate results.
    pub(crate) fn decided(&self, verdict: &Verdict, took: Duration) {
        match verdict.authorization.decision {
            Decision::Allow => self.allowed.record(took),
            _ if verdict.failure.is_some() => self.authorization_errors.record(took),
            Decision::Deny => self.denied.record(took),
            Decision::NoOpinion => self.no_opinion.record(took),
        }
    }
}

/// A guard that counts a watch or other long-running request as active until it is dropped.
#[derive(Debug)]
pub(crate) struct Watching {
    metrics: Arc<RequestMetrics>,
    endpoint: Endpoint,
    since: Instant,
    /// The status code, once the response has started.
    answered: Option<u16>,
    /// The size of the response so far.
    bytes: u64,
}

impl Watching {
    /// Sets the status code with which the watch is counted when it ends.
    pub(crate) fn answered(mut self, code: u16) -> Self {
        self.answered = Some(code);
        self
    }

    /// Adds to the size of the response.
    pub(crate) fn sent(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }
}

impl Drop for Watching {
    fn drop(&mut self) {
        if let Some(code) = self.answered {
            let took = Instant::now().saturating_duration_since(self.since);
            let waited = Duration::ZERO;
            let bytes = Some(self.bytes);
            let answer =
                Answer { code, is_terminated: false, took, waited, body_bytes: None, bytes };
            self.metrics.answered(&self.endpoint, &answer);
        }
        self.metrics.endpoint(&self.endpoint).long_running.get().dec();
    }
}

/// Guards a queued request. Dropping it without calling `end` means that the client left, which
/// counts as a rejection.
pub(crate) struct QueuedRequestGuard<'a> {
    metrics: &'a RequestMetrics,
    endpoint: Option<&'a Endpoint>,
}

impl QueuedRequestGuard<'_> {
    /// Disarms the guard: the request is counted with its response instead.
    pub(crate) fn end(mut self) {
        self.endpoint = None;
    }
}

impl Drop for QueuedRequestGuard<'_> {
    fn drop(&mut self) {
        if let Some(endpoint) = self.endpoint {
            self.metrics.rejected(&self.metrics.limit_cardinality(endpoint));
        }
    }
}
