//! Polls the cluster, and passes each response to the monitor.

use std::convert::Infallible;
use std::time::Duration;

use http::StatusCode;
use insight::live::{Linted, Monitor, Sample, Source};
use insight::{Metrics, Objects};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::upstream::{FetchError, Upstream};
use super::{LEVELS, METRICS, SCHEMAS};

const DUMP_LEVELS: &str = "/debug/api_priority_and_fairness/dump_priority_levels";
const DUMP_QUEUES: &str = "/debug/api_priority_and_fairness/dump_queues";
const DUMP_REQUESTS: &str =
    "/debug/api_priority_and_fairness/dump_requests?includeRequestDetails=1";
const FAULTS: &str = "/apis/rehearsal.apiserver.test/v1alpha1/faults";
const LIVEZ: &str = "/livez";

/// Every path that is polled.
pub(crate) const PATHS: [&str; 8] =
    [DUMP_LEVELS, DUMP_QUEUES, DUMP_REQUESTS, METRICS, SCHEMAS, LEVELS, FAULTS, LIVEZ];

pub(super) const FAST_INTERVAL: Duration = Duration::from_secs(1);
/// APF adjusts its seat limits this often. Scrapes are rare, because each one has megabytes.
const SLOW_INTERVAL: Duration = Duration::from_secs(10);
/// Before an early scrape, wait this many times as long as the last one took, to spare a busy
/// server.
const PAUSE_PER_SCRAPE: u32 = 20;

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(crate) async fn run(upstream: &Upstream, monitor: &Mutex<Monitor>) -> Infallible {
    // The first request holds up all others until it has logged in, so it must not wait in a queue.
    check_liveness(upstream, monitor).await;

    tokio::select! {
        never = follow_sources(upstream, monitor) => never,
        never = follow_liveness(upstream, monitor) => never,
    }
}

async fn follow_liveness(upstream: &Upstream, monitor: &Mutex<Monitor>) -> Infallible {
    loop {
        sleep(FAST_INTERVAL).await;
        if monitor.lock().wants_liveness_check(now()) {
            check_liveness(upstream, monitor).await;
        }
    }
}

async fn check_liveness(upstream: &Upstream, monitor: &Mutex<Monitor>) {
    if upstream.get(LIVEZ, &[]).await.is_ok() {
        monitor.lock().confirm_liveness(now());
    }
}

async fn follow_sources(upstream: &Upstream, monitor: &Mutex<Monitor>) -> Infallible {
    // Scrape first, because this is the baseline from which 429s are counted.
    let took = scrape(upstream, monitor).await;

    let objects = async {
        let mut ticks = ticks(SLOW_INTERVAL);
        let mut linted = None;
        loop {
            ticks.tick().await;
            let seats = monitor.lock().seats();
            match lint(upstream, seats, &mut linted).await {
                Ok(linted) => monitor.lock().configure(linted),
                Err(why) => record_failure(&mut monitor.lock(), Source::Objects, &why),
            }
        }
    };

    tokio::select! {
        never = follow_load(upstream, monitor, took) => never,
        never = objects => never,
        never = follow_faults(upstream, monitor) => never,
    }
}

/// Polls the dumps and the metrics. `took` is how long the first scrape took.
pub(super) async fn follow_load(
    upstream: &Upstream,
    monitor: &Mutex<Monitor>,
    mut took: Duration,
) -> Infallible {
    let metrics = async {
        loop {
            let last = Instant::now();
            sleep((took * PAUSE_PER_SCRAPE).clamp(2 * FAST_INTERVAL, SLOW_INTERVAL)).await;
            while last.elapsed() < SLOW_INTERVAL && !monitor.lock().wants_scrape() {
                sleep(FAST_INTERVAL / 4).await;
            }
            took = scrape(upstream, monitor).await;
        }
    };

    let dumps = async {
        let mut ticks = ticks(FAST_INTERVAL);
        loop {
            ticks.tick().await;
            sample(upstream, monitor).await;
        }
    };

    tokio::select! {
        never = dumps => never,
        never = metrics => never,
    }
}

fn record_failure(monitor: &mut Monitor, source: Source, why: &Failure) {
    let message = match (why.downcast_ref::<FetchError>(), monitor.own_level()) {
        (Some(FetchError::Failed(StatusCode::TOO_MANY_REQUESTS, _)), Some(level)) => {
            format!("This command's own requests go to level {level}, and got a 429.")
        }
        _ => why.to_string(),
    };
    monitor.fail(source, message);
}

fn ticks(period: Duration) -> tokio::time::Interval {
    let mut ticks = tokio::time::interval(period);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    ticks
}

pub(super) async fn sample(upstream: &Upstream, monitor: &Mutex<Monitor>) {
    // Read the time before the request, so that an occasional slow response skips no second.
    let second = now();
    match read_dumps(upstream).await {
        Ok(sample) => monitor.lock().sample(second, sample),
        Err(why) => record_failure(&mut monitor.lock(), Source::Dumps, &why),
    }
}

async fn read_dumps(upstream: &Upstream) -> Result<Sample, Failure> {
    // The dumps are requested one at a time, so that they occupy only one seat.
    let levels = upstream.get(DUMP_LEVELS, &[]).await?;
    let queues = upstream.get(DUMP_QUEUES, &[]).await?;
    Ok(Sample::read(&levels, &queues, &upstream.get(DUMP_REQUESTS, &[]).await?)?)
}

/// Returns how long the scrape took.
pub(super) async fn scrape(upstream: &Upstream, monitor: &Mutex<Monitor>) -> Duration {
    let start = Instant::now();
    let metrics = read_metrics(upstream).await;
    let took = start.elapsed();
    match metrics {
        Ok(metrics) => monitor.lock().scrape(now(), metrics),
        Err(why) => record_failure(&mut monitor.lock(), Source::Metrics, &why),
    }
    took
}

pub(super) async fn read_metrics(upstream: &Upstream) -> Result<Metrics, Failure> {
    let text = upstream.get(METRICS, &[]).await?;
    let scraped = since_1970().as_secs_f64();
    Ok(Metrics::parse(&text)?.scraped_at(scraped))
}

/// Fetches the FlowSchemas and priority levels.
pub(crate) async fn read_objects(upstream: &Upstream) -> Result<Objects, Failure> {
    let schemas = upstream.get(SCHEMAS, &[]).await?;
    let levels = upstream.get(LEVELS, &[]).await?;
    Ok(super::objects(&schemas, &levels)?)
}

/// The server's number of seats, and the resourceVersions of all flow control objects.
type Fingerprint = (Option<u64>, Vec<String>);

/// Fetches and lints the flow control objects. Returns `None` if nothing has changed since `last`.
async fn lint(
    upstream: &Upstream,
    seats: Option<u64>,
    last: &mut Option<Fingerprint>,
) -> Result<Option<Linted>, Failure> {
    let objects = read_objects(upstream).await?;
    let schemas = objects.schemas.values().map(|entry| &entry.object.metadata);
    let all = schemas.chain(objects.levels.values().map(|entry| &entry.object.metadata));
    let fingerprint =
        Some((seats, all.map(|metadata| metadata.resource_version.clone()).collect()));
    if *last == fingerprint {
        return Ok(None);
    }
    let linted = tokio::task::spawn_blocking(move || Linted::new(objects, seats)).await?;
    *last = fingerprint;
    Ok(Some(linted))
}

/// Polls the Faults. Most clusters do not serve them, so after a 404 or 403, polling stops until
/// the server restarts.
async fn follow_faults(upstream: &Upstream, monitor: &Mutex<Monitor>) -> Infallible {
    let mut ticks = ticks(FAST_INTERVAL);
    loop {
        ticks.tick().await;
        let restart = monitor.lock().last_possible_restart();
        let listed = upstream.get(FAULTS, &[]).await;
        let list = listed.as_deref().ok().and_then(|text| api::json::parse(text.as_bytes()));
        monitor.lock().rehearse(&list.unwrap_or_default());
        if let Err(FetchError::NotServed(_) | FetchError::Forbidden(_)) = listed {
            while monitor.lock().last_possible_restart() == restart {
                ticks.tick().await;
            }
        }
    }
}

/// Seconds since 1970.
pub(crate) fn now() -> u64 {
    since_1970().as_secs()
}

fn since_1970() -> Duration {
    use api::time::Clock as _;
    api::time::SystemClock.now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default()
}
