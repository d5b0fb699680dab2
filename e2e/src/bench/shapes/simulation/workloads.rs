//! The workloads of each row, and the phases that they go through.

use std::time::Duration;

use serde_json::{Value, json};

use crate::bench::cluster::Size;
use crate::case::{Body, Call};
use crate::clock::poll;
use crate::error::Error;
use crate::harness::STRATEGIC_PATCH;
use crate::target::Target;

/// Kubernetes' scalability threshold for the pods in one namespace.
const PODS_PER_NAMESPACE: usize = 3_000;
const WAIT_MAX: Duration = Duration::from_mins(30);

#[derive(Debug, Clone, Copy)]
pub(super) enum Phase {
    Rollout,
    Update,
    /// One node joins each second, for at most a minute.
    Growth,
    Deletion,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WorkloadVariant {
    Plain,
    /// The image is changed before the deletion.
    Updated,
    /// All pods of a namespace are behind one Service.
    OneService,
    /// The pods select half of the nodes, and have anti-affinity to the pods of their workload.
    Affinity,
    /// Each workload has one pod.
    OnePod,
    /// Only a tenth of the pods are created, and their node selector matches no node.
    Waiting,
}

pub(super) struct WorkloadRow {
    pub(super) name: &'static str,
    plural: &'static str,
    variant: WorkloadVariant,
}

pub(super) const ROWS: &[WorkloadRow] = &[
    WorkloadRow {
        name: "Deployments of 100",
        plural: "deployments",
        variant: WorkloadVariant::Plain,
    },
    WorkloadRow {
        name: "rolling update",
        plural: "deployments",
        variant: WorkloadVariant::Updated,
    },
    WorkloadRow {
        name: "one large Service",
        plural: "deployments",
        variant: WorkloadVariant::OneService,
    },
    WorkloadRow { name: "affinity", plural: "deployments", variant: WorkloadVariant::Affinity },
    WorkloadRow { name: "DaemonSets", plural: "daemonsets", variant: WorkloadVariant::Plain },
    WorkloadRow { name: "StatefulSets", plural: "statefulsets", variant: WorkloadVariant::Plain },
    WorkloadRow { name: "Jobs", plural: "jobs", variant: WorkloadVariant::Plain },
    WorkloadRow {
        name: "one-pod Deployments",
        plural: "deployments",
        variant: WorkloadVariant::OnePod,
    },
    WorkloadRow { name: "one-pod Jobs", plural: "jobs", variant: WorkloadVariant::OnePod },
    WorkloadRow { name: "waiting pods", plural: "deployments", variant: WorkloadVariant::Waiting },
];

pub(super) struct Workloads {
    row: &'static WorkloadRow,
    nodes: usize,
    count: usize,
    replicas: usize,
}

impl Workloads {
    pub(super) fn new(row: &'static WorkloadRow, Size { pods, nodes }: Size) -> Self {
        let pods = if row.variant == WorkloadVariant::Waiting { pods.div_ceil(10) } else { pods };
        let replicas = match (row.plural, row.variant) {
            (_, WorkloadVariant::OnePod) => 1,
            ("daemonsets", _) => nodes,
            (_, WorkloadVariant::Affinity) => pods.min(100).min(nodes.div_ceil(2)),
            ("deployments", _) => pods.min(100),
            _ => pods.min(PODS_PER_NAMESPACE),
        };
        Self { row, nodes, count: pods.div_ceil(replicas), replicas }
    }

    pub(super) fn pods(&self) -> usize {
        self.count * self.replicas
    }

    pub(super) fn phases(&self) -> &'static [Phase] {
        match self.row.variant {
            WorkloadVariant::Updated => &[Phase::Rollout, Phase::Update, Phase::Deletion],
            WorkloadVariant::OnePod => &[Phase::Rollout],
            WorkloadVariant::Waiting => &[Phase::Rollout, Phase::Growth],
            _ => &[Phase::Rollout, Phase::Deletion],
        }
    }

    fn namespaces(&self) -> usize {
        self.pods().div_ceil(PODS_PER_NAMESPACE).min(self.count)
    }

    /// The path of a resource in the namespace of a workload.
    fn path(&self, number: usize, plural: &str) -> String {
        let prefix = match plural {
            "pods" | "services" => "api",
            "jobs" => "apis/batch",
            "endpointslices" => "apis/discovery.k8s.io",
            _ => "apis/apps",
        };
        format!("/{prefix}/v1/namespaces/n{}/{plural}", number % self.namespaces())
    }

    /// Creates the namespaces, and labels the nodes that the pods select.
    pub(super) fn prepare(&self, target: &Target) -> Result<(), Error> {
        for number in 0..self.namespaces() {
            let namespace = json!({ "metadata": { "name": format!("n{number}") } });
            target.require(&Call::json("POST", "/api/v1/namespaces", &namespace))?;
        }

        let label = json!({ "metadata": { "labels": { "pool": "even" } } });
        for number in
            (0..self.nodes).step_by(2).filter(|_| self.row.variant == WorkloadVariant::Affinity)
        {
            target.require(&patch(format!("/api/v1/nodes/node-{number}"), &label))?;
        }
        Ok(())
    }

    /// Begins a phase, and waits for its end.
    pub(super) fn run(&self, phase: Phase, target: &Target) -> Result<(), Error> {
        let requests: Vec<_> = match phase {
            Phase::Rollout => (0..self.count).flat_map(|number| self.creations(number)).collect(),
            Phase::Update => (0..self.count).map(|number| self.update(number)).collect(),
            Phase::Growth => return self.add_nodes(target),
            Phase::Deletion => (0..self.namespaces())
                .map(|number| Call::of("DELETE", format!("/api/v1/namespaces/n{number}")))
                .collect(),
        };
        for request in &requests {
            target.require(request)?;
        }

        if matches!(phase, Phase::Deletion) {
            let terminating = "/api/v1/namespaces?fieldSelector=status.phase%3DTerminating";
            return wait_for(target, terminating, <[Value]>::is_empty);
        }
        (0..self.namespaces())
            .try_for_each(|namespace| self.wait_until_rolled_out(target, namespace))
    }

    fn add_nodes(&self, target: &Target) -> Result<(), Error> {
        for number in 0..self.nodes.min(60) {
            let node = json!({ "metadata": { "name": format!("new-{number}") } });
            target.require(&Call::json("POST", "/api/v1/nodes".to_owned(), &node))?;
            std::thread::sleep(Duration::from_secs(1));
        }
        Ok(())
    }

    fn wait_until_rolled_out(&self, target: &Target, namespace: usize) -> Result<(), Error> {
        let pods = (namespace..self.count).step_by(self.namespaces()).count() * self.replicas;
        if self.row.variant == WorkloadVariant::Waiting {
            return wait_for(target, &self.path(namespace, "pods"), |all| {
                all.iter().filter(|pod| pod["status"]["conditions"].is_array()).count() == pods
            });
        }

        let is_done = |workload: &Value| {
            let all = |field: &str| workload["status"][field] == self.replicas;
            match self.row.plural {
                "jobs" => all("succeeded"),
                "daemonsets" => all("numberAvailable"),
                _ => {
                    workload["status"]["observedGeneration"] == workload["metadata"]["generation"]
                        && ["replicas", "updatedReplicas", "availableReplicas"].into_iter().all(all)
                }
            }
        };
        wait_for(target, &self.path(namespace, self.row.plural), |all| all.iter().all(is_done))?;

        wait_for(target, &self.path(namespace, "endpointslices"), |slices| {
            let endpoints = slices.iter().filter_map(|it| it["endpoints"].as_array()).flatten();
            let ready = endpoints.map(|endpoint| endpoint["conditions"]["ready"] == true);
            self.row.plural == "jobs" || ready.eq(std::iter::repeat_n(true, pods))
        })
    }

    /// The requests that create a workload and, if it gets one, its Service.
    fn creations(&self, number: usize) -> Vec<Call> {
        let name = format!("app-{number}");
        let create = |plural, spec| {
            Call::json(
                "POST",
                self.path(number, plural),
                &json!({ "metadata": { "name": name }, "spec": spec }),
            )
        };
        let selector = match self.row.variant {
            WorkloadVariant::OneService => {
                (number < self.namespaces()).then(|| json!({ "tier": "web" }))
            }
            _ => (self.row.plural != "jobs").then(|| json!({ "app": name })),
        };
        let service =
            selector.map(|labels| json!({ "selector": labels, "ports": [{ "port": 80 }] }));
        let mut requests = vec![create(self.row.plural, self.spec(&name))];
        requests.extend(service.map(|spec| create("services", spec)));
        requests
    }

    fn spec(&self, name: &str) -> Value {
        let variables =
            (0..10).map(|at| json!({ "name": format!("E{at}"), "value": "v".repeat(20) }));
        let container = json!({
            "name": "app", "image": "app:1", "env": Value::from_iter(variables),
            "resources": { "requests": { "cpu": "10m" } },
        });

        let selector = json!({ "matchLabels": { "app": name } });
        let replicas = self.replicas;
        let mut pod = json!({ "containers": [container] });
        if self.row.variant == WorkloadVariant::Affinity {
            let term =
                json!({ "labelSelector": selector, "topologyKey": "kubernetes.io/hostname" });
            pod["affinity"]["podAntiAffinity"] =
                json!({ "requiredDuringSchedulingIgnoredDuringExecution": [term] });
            pod["nodeSelector"] = json!({ "pool": "even" });
        } else if self.row.variant == WorkloadVariant::Waiting {
            pod["nodeSelector"] = json!({ "pool": "absent" });
        }

        let mut spec = match self.row.plural {
            "jobs" => {
                pod["restartPolicy"] = "Never".into();
                json!({ "completions": replicas, "parallelism": replicas })
            }
            "daemonsets" => json!({ "selector": selector }),
            "statefulsets" => {
                json!({ "selector": selector, "replicas": replicas, "podManagementPolicy": "Parallel" })
            }
            _ => json!({ "selector": selector, "replicas": replicas }),
        };

        spec["template"] =
            json!({ "metadata": { "labels": { "app": name, "tier": "web" } }, "spec": pod });
        spec
    }

    fn update(&self, number: usize) -> Call {
        let pod = json!({ "containers": [{ "name": "app", "image": "app:2" }] });
        let path = format!("{}/app-{number}", self.path(number, self.row.plural));
        patch(path, &json!({ "spec": { "template": { "spec": pod } } }))
    }
}

fn wait_for(target: &Target, path: &str, is_done: impl Fn(&[Value]) -> bool) -> Result<(), Error> {
    let check = || match target.require(&Call::get(path)) {
        Ok(list) => is_done(list["items"].as_array()?).then_some(Ok(())),
        Err(why) => Some(Err(why)),
    };
    let outcome = poll(WAIT_MAX, Duration::from_millis(500), check);
    outcome.unwrap_or_else(|| Err(Error::Http(format!("{path} did not reach its state in time"))))
}

pub(super) fn patch(path: String, patch: &Value) -> Call {
    Call::of("PATCH", path)
        .with_header("Content-Type", STRATEGIC_PATCH)
        .with_body(Body::Bytes(patch.to_string().into_bytes()))
}
