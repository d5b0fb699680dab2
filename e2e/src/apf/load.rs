//! Records the audit log of one load under two configurations.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use super::cluster::{Cluster, log_field, write_gzip};
use super::scenarios::{self, Scenario, WATCHED};
use super::webhook::{self, SLEEP_HEADER};
use crate::case::{Body, Call};
use crate::client::Client;
use crate::clock::now;
use crate::error::Error;
use crate::harness::all_at_once;
use crate::http::Timeouts;
use crate::rng::SeededRng;

/// More than the number of requests that the recorded loads have queued and executing at once.
const CONNECTIONS: usize = 400;
/// The recording fails if a request is sent this much later than planned, because the load would
/// no longer be an open loop.
const LATE: Duration = Duration::from_millis(500);

pub(super) struct PlannedRequest<'a> {
    pub(super) at: Duration,
    pub(super) user: &'a str,
    pub(super) call: Call,
}

/// Records the scenario `name` under its configurations `a` and `b`. For each, writes the audit log
/// (`NAME-a.audit.jsonl.gz`) and the objects, metrics and median waits (`NAME-a.json.gz`).
///
/// # Errors
///
/// [`Error`] if there is no such scenario, or the server does not respond as expected.
pub fn record(
    cluster: &Cluster,
    name: &str,
    webhook_port: u16,
    folder: &Path,
) -> Result<(), Error> {
    let scenario = scenarios::named(name)
        .ok_or_else(|| Error::program(name, "not borrowing, wide-lists or watched-writes"))?;
    webhook::start(webhook_port)?;
    cluster.fill()?;

    let plan = plan(&scenario);
    let audit_log = || std::fs::read(&cluster.audit_log).map_err(Error::file(&cluster.audit_log));
    for (variant, objects) in ["a", "b"].into_iter().zip(&scenario.configurations) {
        cluster.configure(&objects.iter().map(Value::to_string).collect::<Vec<_>>())?;

        let clients = connect(cluster)?;
        let start = audit_log()?.len();
        let watch = |_| cluster.target.open(&Call::get(WATCHED), Timeouts::of_seconds(600));
        let watches = (0..scenario.watches).map(watch).collect::<Result<Vec<_>, _>>()?;

        let served = send(clients, &plan)?;
        let metrics = cluster.metrics()?;
        let log = audit_log()?;
        drop(watches);

        write_gzip(&folder.join(format!("{name}-{variant}.audit.jsonl.gz")), &log[start..])?;
        let state = json!({
            "objects": cluster.dump()?.0,
            "metrics": metrics,
            "medianWaitSeconds": median_waits(&served, &cluster.logged_requests()?),
        });
        write_gzip(
            &folder.join(format!("{name}-{variant}.json.gz")),
            state.to_string().as_bytes(),
        )?;
    }

    cluster.configure(&[])
}

/// Poisson arrivals, the same for every configuration.
fn plan(scenario: &Scenario) -> Vec<PlannedRequest<'static>> {
    let mut rng = SeededRng::new(2);
    let mut plan = Vec::new();
    for stream in &scenario.streams {
        let mut at = stream.seconds.start as f64;
        while at < stream.seconds.end as f64 {
            let millis = &stream.service_millis;
            let sleep = millis.start + rng.below(millis.end - millis.start);
            let mut call = Call::of(stream.request.0, stream.request.1)
                .with_header("Impersonate-User", stream.user)
                .with_header("Impersonate-Group", stream.level)
                .with_header(SLEEP_HEADER, &sleep.to_string());
            if call.method == "POST" {
                call.body = Body::Json(json!({ "metadata": { "name": "new" } }));
            }
            plan.push(PlannedRequest { at: Duration::from_secs_f64(at), user: stream.user, call });
            at += poisson_interval(&mut rng, stream.per_second);
        }
    }
    plan.sort_by_key(|planned| planned.at);
    plan
}

/// The seconds between two Poisson arrivals.
pub(super) fn poisson_interval(rng: &mut SeededRng, per_second: f64) -> f64 {
    -((rng.below(1 << 30) + 1) as f64 / f64::from(1 << 30)).ln() / per_second
}

pub(super) fn connect(cluster: &Cluster) -> Result<Vec<Client>, Error> {
    let clients = (0..CONNECTIONS).map(|_| {
        // The first request completes the handshake.
        let mut client = Client::connect(&cluster.target)?;
        client.call(&Call::get("/livez/ping")).map(|_| client)
    });
    clients.collect()
}

/// Sends each request at its planned time. Returns the user and audit ID of each request that was
/// served, and not rejected with a 429.
pub(super) fn send<'a>(
    clients: Vec<Client>,
    plan: &[PlannedRequest<'a>],
) -> Result<Vec<(&'a str, String)>, Error> {
    let start = now() + Duration::from_secs(1);
    let next = AtomicUsize::new(0);
    let work = |mut client: Client| {
        let mut served = Vec::new();
        while let Some(PlannedRequest { at, user, call }) =
            plan.get(next.fetch_add(1, Ordering::Relaxed))
        {
            std::thread::sleep((start + *at).saturating_duration_since(now()));
            if now() > start + *at + LATE {
                return Err(Error::program("the load", "a request could not be sent in time"));
            }
            let head = client.call(call)?.head;
            match head.status {
                200 | 201 => served.extend(head.header("audit-id").map(|id| (*user, id.into()))),
                429 => {}
                code => return Err(Error::program(&call.path, format!("status {code}"))),
            }
        }
        Ok(served)
    };

    Ok(all_at_once(clients, work).into_iter().collect::<Result<Vec<_>, Error>>()?.concat())
}

/// The median queue wait of each user. A request's wait is its latency minus its execution time.
fn median_waits(served: &[(&str, String)], logged: &BTreeMap<String, String>) -> Value {
    let seconds = |line: &str, name| {
        let text = log_field(line, name)?;
        let (number, unit) = text.strip_suffix("ms").map_or((text, 1.0), |number| (number, 1e-3));
        Some(number.trim_end_matches('s').parse::<f64>().ok()? * unit)
    };
    let wait =
        |line: &String| Some(seconds(line, "latency")? - seconds(line, "apf_execution_time")?);

    let mut waits: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for (user, id) in served {
        waits.entry(user).or_default().extend(logged.get(id).and_then(wait));
    }

    Value::from_iter(waits.into_iter().map(|(user, mut waits)| {
        waits.sort_by(f64::total_cmp);
        (user, waits.get(waits.len() / 2).copied())
    }))
}
