//! A simulated kubelet. It registers its node, renews its Lease, and reports that its pods start
//! and stop without delay.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use std::time::{Duration, UNIX_EPOCH};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::deployments::CONTAINER;
use crate::bench::cluster::objects::{image, pods_of_node};
use crate::bench::cluster::protobuf::{Message, field, object_of};
use crate::bench::cluster::watchers::{Http, Watcher};
use crate::bench::cluster::{Encoding, Size};
use crate::case::{Body, Call};
use crate::client::Client;
use crate::clock::{Deadline, Pace};
use crate::error::Error;
use crate::harness::STRATEGIC_PATCH;
use crate::http::Address;
use crate::target::Target;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
const RENEWAL: Duration = Duration::from_secs(10);

/// The pause before a request is repeated, and the least time between two watches.
const RETRY: Duration = Duration::from_millis(500);

/// How long a 403 is retried, because the Node authorizer may learn of a pod after its kubelet.
const AUTHORIZER_WAIT: Duration = Duration::from_secs(20);

/// The value of every timestamp in a status. The controllers use the time at which they saw a
/// change instead.
const TIME: &str = "2026-01-01T00:00:00Z";

const FIRST_NODE: Ipv4Addr = Ipv4Addr::new(10, 1, 0, 1);
const FIRST_POD: Ipv4Addr = Ipv4Addr::new(10, 128, 0, 1);

pub(super) fn name(number: usize) -> String {
    format!("node-{number}")
}

/// The line of `--token-auth-file` for a kubelet, whose token is its node's name.
pub(super) fn token_line(number: usize) -> String {
    format!("{0},system:node:{0},{0},system:nodes\n", name(number))
}

/// Registers the node, and starts two threads: one renews the Lease, and one runs the pods. Each
/// ends when one of its requests fails, for example because the server has exited.
pub(super) fn start(
    server: &Address,
    number: usize,
    size: Size,
    failed: &SyncSender<Error>,
) -> Result<(), Error> {
    // Requests are sent as `admin` by default, so give that name the kubelet's token.
    let target = Target::new(server.clone(), &format!("admin={}", name(number)));
    let client = Mutex::new(Client::connect(&target)?);
    let kubelet = Arc::new(Kubelet { number, size, target, client });
    kubelet.send(Call::json("POST", "/api/v1/nodes", &kubelet.node()))?;
    for job in [Kubelet::renew_lease, Kubelet::run_pods] {
        let kubelet = Arc::clone(&kubelet);
        let failed = failed.clone();
        let thread = std::thread::Builder::new().spawn(move || {
            if let Err(why) = job(&kubelet) {
                // Only the first failure of a run is reported.
                let _sent = failed.try_send(Error::program(name(number), why.to_string()));
            }
        });
        thread.map_err(Error::io("starting a kubelet"))?;
    }
    Ok(())
}

struct Kubelet {
    number: usize,
    size: Size,
    target: Target,
    client: Mutex<Client>,
}

/// What a kubelet reports about a pod.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PodStage {
    Creating,
    Running(Ipv4Addr),
    Stopped,
}

impl Kubelet {
    fn renew_lease(&self) -> Result<(), Error> {
        let name = name(self.number);
        // Spread the nodes' renewals over the interval, as in a real cluster.
        std::thread::sleep(RENEWAL.mul_f64(self.number as f64 / self.size.nodes as f64));
        let mut call = Call::of("POST", LEASES);
        let mut metadata = Message::of(1, &name).as_ref().to_vec();
        loop {
            let now = UNIX_EPOCH.elapsed().unwrap_or_default();
            let now = Message::default().number(1, now.as_secs()).number(2, now.subsec_nanos());
            let spec = Message::of(1, &name).number(2, 40_u8).with(4, now);
            let lease = Message::of(1, &metadata).with(2, spec);
            let body = lease.into_body("coordination.k8s.io/v1", "Lease");
            let stored = self.send(with_protobuf(call, body))?.unwrap_or_default();
            let stored = object_of(&stored).and_then(|lease| field(lease, &[1]));
            metadata = stored.ok_or_else(|| Error::Http("the Lease is gone".to_owned()))?.to_vec();
            call = Call::of("PUT", format!("{LEASES}/{name}"));
            std::thread::sleep(RENEWAL);
        }
    }

    fn run_pods(&self) -> Result<(), Error> {
        let path = format!("{}&watch=1&resourceVersion=0", pods_of_node(self.number));
        let mut stages = BTreeMap::<String, PodStage>::new();
        let mut pace = Pace::new(RETRY);

        // A server may end a watch. The next one begins with all pods of the node.
        loop {
            pace.wait();
            let mut watch = Watcher::open(&self.target, &path, Encoding::Protobuf, Http::One, 0)?;
            while watch.next().is_ok() {
                let event = watch.last_event();
                let pod = Pod::of_event(event).ok_or_else(|| {
                    Error::Http(format!("the event {:?}", String::from_utf8_lossy(event)))
                })?;
                let stage = match (stages.get(&pod.uid), pod.is_terminating) {
                    (Some(PodStage::Stopped), _) | (Some(_), false) => continue,
                    (_, true) => self.stop(&pod)?,
                    (None, false) => {
                        self.report(&pod, PodStage::Creating)?;
                        let earlier = stages.len() * self.size.nodes;
                        self.report(
                            &pod,
                            PodStage::Running(nth_address(FIRST_POD, earlier + self.number)),
                        )?
                    }
                };
                stages.insert(pod.uid, stage);
            }
        }
    }

    fn stop(&self, pod: &Pod) -> Result<PodStage, Error> {
        self.report(pod, PodStage::Stopped)?;
        // No grace period, and the UID as a precondition.
        let options = Message::default().number(1, 0_u8).with(2, Message::of(1, &pod.uid));
        let body = options.into_body("v1", "DeleteOptions");
        self.send(with_protobuf(Call::of("DELETE", &pod.path), body))?;
        Ok(PodStage::Stopped)
    }

    /// Patches the pod's status for `stage`. Like a real kubelet, it first reads the pod.
    fn report(&self, pod: &Pod, stage: PodStage) -> Result<PodStage, Error> {
        if self.send(Call::get(&pod.path))?.is_some() {
            let status = self.status(pod, stage);
            let patch = json!({ "metadata": { "uid": pod.uid }, "status": status });
            let call = Call::of("PATCH", format!("{}/status", pod.path))
                .with_header("Content-Type", STRATEGIC_PATCH);
            self.send(call.with_body(Body::Json(patch)))?;
        }
        Ok(stage)
    }

    /// Returns the response's body, or `None` if the object is gone: other clients delete pods too.
    fn send(&self, call: Call) -> Result<Option<Vec<u8>>, Error> {
        let call = call.with_header("Accept", Encoding::Protobuf.media_type());
        let deadline = Deadline::after(AUTHORIZER_WAIT);
        loop {
            let response = self.client.lock().call(&call)?;
            match response.head.status {
                200..300 => return Ok(Some(response.body)),
                403 if !deadline.passed() => std::thread::sleep(RETRY),
                // A node may not read a pod that no longer exists.
                403 if call.method == "GET" => return Ok(None),
                404 => return Ok(None),
                429 => std::thread::sleep(RETRY),
                status => {
                    let body = response.text();
                    return Err(Error::Http(format!("{status} for {}: {body:?}", call.path)));
                }
            }
        }
    }

    fn node(&self) -> Value {
        let name = name(self.number);
        // Room for the old and the new pods of a rollout.
        let pods = (3 * self.size.pods.div_ceil(self.size.nodes)).max(110).to_string();
        let room = json!({ "cpu": pods, "memory": format!("{pods}Gi"), "pods": pods });
        let ready = json!({
            "type": "Ready", "status": "True", "reason": "KubeletReady",
            "lastHeartbeatTime": TIME, "lastTransitionTime": TIME,
        });
        let labels = json!({ "kubernetes.io/hostname": name, "kubernetes.io/os": "linux" });
        json!({
            "metadata": { "name": name, "labels": labels },
            "status": {
                "capacity": room,
                "allocatable": room,
                "conditions": [ready],
                "addresses": [
                    { "type": "InternalIP", "address": nth_address(FIRST_NODE, self.number) },
                ],
            },
        })
    }

    /// The fields of the pod's status that change when it enters `stage`.
    fn status(&self, pod: &Pod, stage: PodStage) -> Value {
        let id = format!("containerd://{}", pod.uid);
        let (mut status, state) = match stage {
            PodStage::Creating => {
                let host = nth_address(FIRST_NODE, self.number);
                let status =
                    json!({ "hostIP": host, "hostIPs": [{ "ip": host }], "startTime": TIME });
                (status, json!({ "waiting": { "reason": "ContainerCreating" } }))
            }
            PodStage::Running(ip) => (
                json!({ "phase": "Running", "podIP": ip, "podIPs": [{ "ip": ip }] }),
                json!({ "running": { "startedAt": TIME } }),
            ),
            PodStage::Stopped => {
                let ended = json!({
                    "exitCode": 0, "reason": "Completed", "containerID": id,
                    "startedAt": TIME, "finishedAt": TIME,
                });
                (json!({ "phase": "Succeeded" }), json!({ "terminated": ended }))
            }
        };

        let runs = matches!(stage, PodStage::Running(_));
        let mut container = json!({
            "name": CONTAINER, "image": image(CONTAINER), "imageID": "", "state": state,
            "lastState": {}, "ready": runs, "started": runs, "restartCount": 0,
        });
        if stage != PodStage::Creating {
            container["containerID"] = id.into();
        }

        let kinds = ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady"];
        let condition = |kind: &str| {
            let holds = if runs || kind == "Initialized" { "True" } else { "False" };
            json!({ "type": kind, "status": holds, "lastTransitionTime": TIME })
        };
        let order = kinds.into_iter().chain(["PodScheduled"]);
        status["$setElementOrder/conditions"] = order.map(|kind| json!({ "type": kind })).collect();
        status["conditions"] = kinds.into_iter().map(condition).collect();
        status["containerStatuses"] = json!([container]);
        status
    }
}

struct Pod {
    path: String,
    uid: String,
    is_terminating: bool,
}

impl Pod {
    /// `None` for an event without a pod, such as an error.
    fn of_event(event: &[u8]) -> Option<Self> {
        let metadata = field(object_of(field(event, &[2, 1])?)?, &[1])?;
        let text = |number| std::str::from_utf8(field(metadata, &[number])?).ok();
        let name = text(1)?;
        let namespace = text(3)?;
        let uid = text(5)?;
        Some(Self {
            path: format!("/api/v1/namespaces/{namespace}/pods/{name}"),
            uid: uid.to_owned(),
            is_terminating: field(metadata, &[9]).is_some(),
        })
    }
}

fn with_protobuf(call: Call, body: Vec<u8>) -> Call {
    call.with_header("Content-Type", Encoding::Protobuf.media_type()).with_body(Body::Bytes(body))
}

fn nth_address(first: Ipv4Addr, number: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(first.to_bits().saturating_add(u32::try_from(number).unwrap_or(u32::MAX)))
}
