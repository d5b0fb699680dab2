//! Sends the workload's requests to one server, and measures the server's CPU time.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::objects::{self, NAMESPACES, POD_MARK, Pod};
use super::watchers::{Http, Mark, Watcher, receive_during};
use super::{Encoding, Size};
use crate::bench::common::version;
use crate::bench::lanes::{self, Lane, RequestSource};
use crate::case::{Body, Call};
use crate::error::Error;
use crate::harness::{Program, Running, STRATEGIC_PATCH};
use crate::target::Target;

/// The number of concurrent requests.
pub(super) const CONNECTIONS: usize = 16;

/// The number of unfiltered pod watches, like those that controllers keep.
pub(super) const FULL_WATCHES: usize = 100;

/// Reads are repeated until they have used this much CPU time.
const READ_TIME: Duration = Duration::from_millis(500);

/// Disables the ServiceAccount admission plugin. No kube-controller-manager runs, so kube-apiserver
/// would lack the ServiceAccounts that the plugin needs.
const FLAGS: [&str; 1] = ["--disable-admission-plugins=ServiceAccount"];

/// Starts a server for the workload; it may not respond yet.
pub(super) fn start(program: &Program, folder: &Path, size: Size) -> Result<Running, Error> {
    let mut flags = FLAGS.map(str::to_owned).to_vec();
    if !matches!(program, Program::KubeApiserver { .. }) {
        // All nodes connect from one address.
        let connections = size.nodes + 1_000;
        flags.push(format!("--max-connections={}", 2 * connections));
        flags.push(format!("--max-connections-per-address={connections}"));
    }
    program.start_with(folder, &flags)
}

/// A ready server with the namespaces of the workload. The methods that measure return the server's
/// CPU time per request, in milliseconds.
pub(super) struct Driver {
    pub(super) running: Running,
    pub(super) size: Size,
    pub(super) encoding: Encoding,
    /// The number of rounds of patches so far.
    rounds: usize,
}

impl Driver {
    pub(super) fn new(running: Running, size: Size, encoding: Encoding) -> Result<Self, Error> {
        running.wait_until_ready()?;
        let driver = Self { running, size, encoding, rounds: 0 };
        driver.send(0..NAMESPACES, 201, |number| {
            let namespace = json!({ "metadata": { "name": format!("team-{number}") } });
            Call::json("POST", "/api/v1/namespaces", &namespace)
        })?;
        Ok(driver)
    }

    pub(super) fn target(&self) -> &Target {
        self.running.target()
    }

    pub(super) fn pod(&self, number: usize) -> Pod {
        Pod::new(number, self.size)
    }

    /// A request that accepts only the driver's encoding.
    pub(super) fn request(&self, method: &str, path: String) -> Call {
        Call::of(method, path).with_header("Accept", self.encoding.media_type())
    }

    /// Measures `request` for each of `numbers`. Every response must have the code `status`.
    pub(super) fn write(
        &self,
        numbers: Range<usize>,
        status: u16,
        request: impl Fn(usize) -> Call,
    ) -> Result<f64, Error> {
        let count = numbers.len();
        Ok(milliseconds_per_request(self.send(numbers, status, request)?, count))
    }

    /// Measures GETs of the paths for `0..count`.
    pub(super) fn read(&self, count: usize, path: impl Fn(usize) -> String) -> Result<f64, Error> {
        let mut lanes = self.lanes()?;
        let request = |number| self.request("GET", path(number));
        let stopwatch = self.running.stopwatch()?;
        let mut sent = 0;

        loop {
            let mut requests = Requests { target: self.target(), calls: (0..count).map(request) };
            sent += lanes::run(&mut lanes, 200, &mut requests)?.len();
            let used = stopwatch.used()?;
            if used >= READ_TIME {
                return Ok(milliseconds_per_request(used, sent));
            }
        }
    }

    pub(super) fn create_pods(&self, numbers: Range<usize>) -> Result<f64, Error> {
        self.write(numbers, 201, |number| {
            let pod = self.pod(number);
            self.request("POST", pod.collection())
                .with_header("Content-Type", self.encoding.media_type())
                .with_body(Body::Bytes(pod.body(self.encoding)))
        })
    }

    /// Measures status patches of the first `count` pods, until the watchers have all events.
    pub(super) fn patch_pods(
        &mut self,
        count: usize,
        watchers: &mut [Watcher],
    ) -> Result<f64, Error> {
        let mark = self.next_round()?;
        let mut lanes = self.lanes()?;
        let stopwatch = self.running.stopwatch()?;
        receive_during(watchers, &mark, || self.send_patches(&mut lanes, 0..count, &mark))?;
        Ok(milliseconds_per_request(stopwatch.used()?, count))
    }

    /// Returns a new text for the next round of patches, by which watchers recognize its events.
    pub(super) fn next_round(&mut self) -> Result<Mark, Error> {
        self.rounds += 1;
        Mark::new(&format!("round {}", self.rounds)).map_err(|why| Error::Http(why.to_string()))
    }

    pub(super) fn send_patches(
        &self,
        lanes: &mut [Lane],
        pods: Range<usize>,
        mark: &Mark,
    ) -> Result<(), Error> {
        let calls = pods.map(|number| {
            self.request("PATCH", format!("{}/status", self.pod(number).path()))
                .with_header("Content-Type", STRATEGIC_PATCH)
                .with_body(Body::Json(objects::status_patch(mark.as_str())))
        });
        lanes::run(lanes, 200, &mut Requests { target: self.target(), calls }).map(drop)
    }

    /// Opens [`FULL_WATCHES`] watches, each of which expects `events` events.
    pub(super) fn watch_all(&self, events: usize, http: Http) -> Result<Vec<Watcher>, Error> {
        self.watch(std::iter::repeat_n(("/api/v1/pods?".to_owned(), events), FULL_WATCHES), http)
    }

    /// Opens a watch per node. Each expects an event for each of its pods among the first
    /// `patched`.
    pub(super) fn watch_nodes(&self, patched: usize) -> Result<Vec<Watcher>, Error> {
        let mut events = vec![0; self.size.nodes];
        for number in 0..patched {
            events[self.pod(number).node] += 1;
        }
        self.watch((0..).map(objects::pods_of_node).zip(events), Http::One)
    }

    /// Opens a watch at the current resourceVersion for each pair of URI and expected event count.
    fn watch(
        &self,
        watches: impl Iterator<Item = (String, usize)>,
        http: Http,
    ) -> Result<Vec<Watcher>, Error> {
        let list = self.target().require(&Call::get("/api/v1/pods?limit=1"))?;
        let now = version(&list).unwrap_or_default();
        let open = |((path, events), target)| {
            let path = format!("{path}&watch=1&resourceVersion={now}");
            Watcher::open(target, &path, self.encoding, http, events)
        };
        watches.zip(self.running.targets().cycle()).map(open).collect()
    }

    /// Fails unless the list at `path` has `expected` pods.
    pub(super) fn expect_pods(&self, path: String, expected: usize) -> Result<(), Error> {
        let request = self.request("GET", path);
        match count_pods(self.target(), &request)? {
            found if found == expected => Ok(()),
            found => Err(Error::Http(format!("{found} pods, not {expected}: {}", request.path))),
        }
    }

    pub(super) fn first_pod(&self) -> Result<Value, Error> {
        self.target().require(&Call::get(self.pod(0).path()))
    }

    /// Opens the connections for concurrent requests, spread over the replicas.
    pub(super) fn lanes(&self) -> Result<Vec<Lane>, Error> {
        self.running.targets().cycle().take(CONNECTIONS).map(Lane::open).collect()
    }

    fn send(
        &self,
        numbers: Range<usize>,
        status: u16,
        request: impl Fn(usize) -> Call,
    ) -> Result<Duration, Error> {
        let mut lanes = self.lanes()?;
        let mut requests = Requests { target: self.target(), calls: numbers.map(request) };
        let stopwatch = self.running.stopwatch()?;
        lanes::run(&mut lanes, status, &mut requests)?;
        stopwatch.used()
    }
}

/// Sends a list request and counts the pods in the response.
pub(super) fn count_pods(target: &Target, list: &Call) -> Result<usize, Error> {
    let response = target.call(list)?;
    let body = response.text();
    match response.head.status {
        200 => Ok(body.matches(POD_MARK).count()),
        status => Err(Error::Http(format!("{status} for {}: {body}", list.path))),
    }
}

pub(super) fn milliseconds_per_request(time: Duration, requests: usize) -> f64 {
    time.as_secs_f64() * 1_000.0 / requests.max(1) as f64
}

/// Requests that are built lazily, just before they are sent.
struct Requests<'a, I> {
    target: &'a Target,
    calls: I,
}

impl<I: Iterator<Item = Call>> RequestSource for Requests<'_, I> {
    fn next(&mut self, bytes: &mut Vec<u8>, _: Instant) -> Result<bool, Error> {
        let Some(call) = self.calls.next() else { return Ok(false) };
        *bytes = self.target.message(&call)?.to_bytes(&self.target.address);
        Ok(true)
    }
}
