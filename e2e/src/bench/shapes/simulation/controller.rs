//! A client that acts like a user's controller. It watches pods and nodes, renews a Lease, writes
//! the status of each Deployment once, and lists all pods periodically.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};

use super::workloads::patch;
use crate::bench::common::{USER, version};
use crate::bench::report::percentile;
use crate::bench::shapes::markdown::number;
use crate::case::Call;
use crate::client::Client;
use crate::clock::{now, poll};
use crate::error::Error;
use crate::harness::all_at_once;
use crate::http::Timeouts;
use crate::target::Target;

const TIMEOUTS: Timeouts = Timeouts { each: Duration::from_secs(120), whole: None };
const RENEWAL_INTERVAL: Duration = Duration::from_millis(100);
const LIST_INTERVAL: Duration = Duration::from_secs(20);

#[derive(Default)]
struct Measurements {
    renewals: Vec<Duration>,
    status_writes: Vec<Duration>,
    lists: Vec<Duration>,
    /// How often an informer has got a 410.
    forced_lists: usize,
}

#[derive(Deserialize)]
struct Event {
    r#type: String,
    object: Object,
}

#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    namespace: String,
    name: String,
    resource_version: String,
}

pub(super) struct Controller<'a> {
    target: &'a Target,
    pub(super) stop: AtomicBool,
    measured: Mutex<Measurements>,
}

impl<'a> Controller<'a> {
    pub(super) fn new(target: &'a Target) -> Self {
        Self { target, stop: AtomicBool::new(false), measured: Mutex::default() }
    }

    /// Runs until `stop` is set.
    pub(super) fn run(&self) -> Result<(), Error> {
        let jobs = [
            Self::renew,
            Self::write_statuses,
            Self::list,
            |this: &Self| this.inform("/api/v1/pods", |_| Ok(())),
            |this: &Self| this.inform("/api/v1/nodes", |_| Ok(())),
        ];
        all_at_once(jobs, |job| job(self)).into_iter().collect()
    }

    /// The table cells for what was measured since the last call.
    pub(super) fn take_cells(&self) -> [String; 4] {
        let Measurements { renewals, status_writes, lists, forced_lists } =
            std::mem::take(&mut *self.measured.lock());
        let cell = |mut times: Vec<Duration>, per_second: f64| {
            times.sort_unstable();
            let slow = percentile(&times, 99).as_secs_f64() * per_second;
            if times.is_empty() { "none".to_owned() } else { number(slow) }
        };
        [cell(renewals, 1e3), cell(status_writes, 1e3), cell(lists, 1.0), forced_lists.to_string()]
    }

    /// Sleeps for `time`. Returns false, early, if `stop` is set.
    fn pause(&self, time: Duration) -> bool {
        poll(time, RENEWAL_INTERVAL, || self.stop.load(Ordering::Relaxed).then_some(())).is_none()
    }

    /// Watches `path`, and resumes with a new watch every few seconds, so that a watch history
    /// that is too short shows as a 410.
    fn inform(
        &self,
        path: &str,
        mut handle: impl FnMut(&Metadata) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let get = |query: &str| Call::get(format!("{path}?{query}")).by(USER);
        let latest =
            || self.target.require(&get("limit=1")).map(|it| version(&it).unwrap_or_default());
        let mut seen = latest()?;

        while !self.stop.load(Ordering::Relaxed) {
            let watch = get(&format!("watch=1&timeoutSeconds=3&resourceVersion={seen}"));
            for line in BufReader::new(self.target.open(&watch, TIMEOUTS)?.1).lines() {
                let line = line.map_err(Error::io("watching"))?;
                let event: Event = serde_json::from_str(&line).map_err(|_| Error::Http(line))?;
                if event.r#type == "ERROR" {
                    self.measured.lock().forced_lists += 1;
                    seen = latest()?;
                } else {
                    handle(&event.object.metadata)?;
                    seen = event.object.metadata.resource_version;
                }
            }
        }
        Ok(())
    }

    fn renew(&self) -> Result<(), Error> {
        const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
        let mut client = Client::connect(self.target)?;
        let mut send = |method, path, lease: Value| {
            let request = Call::json(method, path, &lease).by(USER);
            client.call(&request)?.require(&request)
        };
        let mut lease =
            send("POST", LEASES.to_owned(), json!({ "metadata": { "name": "bench" } }))?;
        while self.pause(RENEWAL_INTERVAL) {
            lease["spec"]["holderIdentity"] = version(&lease).into();
            let begin = now();
            lease = send("PUT", format!("{LEASES}/bench"), lease)?;
            self.measured.lock().renewals.push(begin.elapsed());
        }
        Ok(())
    }

    fn write_statuses(&self) -> Result<(), Error> {
        let mut written = BTreeSet::new();
        let status = json!({ "status": { "conditions": [{ "type": "Seen", "status": "True" }] } });
        self.inform("/apis/apps/v1/deployments", |Metadata { namespace, name, .. }| {
            if written.insert(name.clone()) {
                let path =
                    format!("/apis/apps/v1/namespaces/{namespace}/deployments/{name}/status");
                let begin = now();
                self.target.require(&patch(path, &status).by(USER))?;
                self.measured.lock().status_writes.push(begin.elapsed());
            }
            Ok(())
        })
    }

    fn list(&self) -> Result<(), Error> {
        while self.pause(LIST_INTERVAL) {
            let begin = now();
            let list = Call::get("/api/v1/pods").by(USER);
            let (head, mut body) = self.target.open(&list, TIMEOUTS)?;
            if head.status != 200 {
                return Err(Error::Http(format!("{} for a list of pods", head.status)));
            }
            std::io::copy(&mut body, &mut std::io::sink()).map_err(Error::io("listing"))?;
            self.measured.lock().lists.push(begin.elapsed());
        }
        Ok(())
    }
}
