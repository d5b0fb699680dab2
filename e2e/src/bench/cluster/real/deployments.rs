//! Creates, restarts and deletes Deployments with Services, and waits for each step to complete.

use serde_json::{Value, json};

use super::control_plane::ControlPlane;
use crate::bench::cluster::objects::json_container;
use crate::case::Call;
use crate::error::Error;
use crate::harness::{STRATEGIC_PATCH, items};

/// The name of each pod's only container.
pub(super) const CONTAINER: &str = "web";

const PORT: u16 = 8080;

/// The replicas of each Deployment but the last, which has the rest.
const REPLICAS: usize = 30;

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const REPLICA_SETS: &str = "/apis/apps/v1/namespaces/default/replicasets";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
const SERVICES: &str = "/api/v1/namespaces/default/services";
const PODS: &str = "/api/v1/namespaces/default/pods";

pub(super) fn make_roll_and_delete(plane: &mut ControlPlane, pods: usize) -> Result<(), Error> {
    let app = |first: usize| (format!("app-{}", first / REPLICAS), REPLICAS.min(pods - first));
    let apps: Vec<_> = (0..pods).step_by(REPLICAS).map(app).collect();
    for (name, replicas) in &apps {
        plane.call(&Call::json("POST", SERVICES, &service(name)))?;
        plane.call(&Call::json("POST", DEPLOYMENTS, &deployment(name, *replicas)))?;
    }
    wait_until_available(plane, &apps)?;

    let restart =
        json!({ "spec": { "template": { "metadata": { "annotations": { "round": "2" } } } } });
    for (name, _) in &apps {
        plane.call(&Call::patch(format!("{DEPLOYMENTS}/{name}"), STRATEGIC_PATCH, &restart))?;
    }
    wait_until_available(plane, &apps)?;

    for (name, _) in &apps {
        for collection in [DEPLOYMENTS, SERVICES] {
            plane.call(&Call::of("DELETE", format!("{collection}/{name}")))?;
        }
    }

    // The Service `kubernetes` and its EndpointSlice stay. They have no label `app`.
    let labelled = [SERVICES, SLICES].map(|all| format!("{all}?labelSelector=app&limit=1"));
    let others = [DEPLOYMENTS, REPLICA_SETS, PODS].map(|all| format!("{all}?limit=1"));
    for path in others.iter().chain(&labelled) {
        plane.wait("all are gone", path, |list| items(&list["items"]).is_empty())?;
    }
    Ok(())
}

fn wait_until_available(plane: &mut ControlPlane, apps: &[(String, usize)]) -> Result<(), Error> {
    for (name, replicas) in apps {
        plane.wait("it is rolled out", &format!("{DEPLOYMENTS}/{name}"), |deployment| {
            let status = &deployment["status"];
            let counts = ["replicas", "updatedReplicas", "availableReplicas"];
            status["observedGeneration"] == deployment["metadata"]["generation"]
                && counts.into_iter().all(|count| status[count] == *replicas)
        })?;
        let slices = format!("{SLICES}?labelSelector=app%3D{name}");
        plane.wait("each pod is a ready endpoint", &slices, |list| {
            let endpoints =
                items(&list["items"]).iter().flat_map(|slice| items(&slice["endpoints"]));
            endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true).count()
                == *replicas
        })?;
    }
    Ok(())
}

fn service(name: &str) -> Value {
    let labels = json!({ "app": name });
    json!({
        "metadata": { "name": name, "labels": labels },
        "spec": { "selector": labels, "ports": [{ "port": 80, "targetPort": PORT }] },
    })
}

fn deployment(name: &str, replicas: usize) -> Value {
    let labels = json!({ "app": name });
    let spec = json!({
        "containers": [json_container(CONTAINER, PORT)],
        "volumes": [{ "name": "config", "emptyDir": {} }],
    });
    json!({
        "metadata": { "name": name, "labels": labels },
        "spec": {
            "replicas": replicas,
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": spec },
        },
    })
}
