//! The request shapes that the survey measures, one per row, each with the clients that send it.
//! The headers and queries are those of kubectl 1.34, Helm 4.2, k9s 0.50, and
//! kube-controller-manager and kube-scheduler 1.34. controller-runtime's are taken from its source.

use serde_json::json;

use super::form::{
    DISCOVERY, JSON, JSON_METADATA, JSON_METADATA_LIST, METADATA, METADATA_LIST, OPENAPI_INDEX,
    OPENAPI_PROTOBUF, PROTOBUF, TABLE, TEXT, YAML,
};
use super::objects::{self, GROUPS};
use super::session::{PAGE, unique_marker};
use super::shape::{NONE, Shape, Stored};
use super::stored::{CUSTOM_WRITES, Collection, LEASES, WRITES};
use crate::case::Body;
use crate::harness::{MERGE_PATCH, STRATEGIC_PATCH};

const KUBECTL_GET: &str = "kubectl get";
const RUNTIME: &str = "controller-runtime";
const MANAGER: &str = "controller manager";
const CONTROL_PLANE: &str = "controller manager, scheduler";

/// All rows, for a server with `pods` pods. Reads come first, since writes enlarge the objects.
pub(super) fn all(pods: usize) -> Vec<Shape> {
    let groups = [
        metadata_lists(pods),
        pod_lists(pods),
        built_in_lists(pods),
        custom_lists(pods),
        streaming_lists(pods),
        gets(pods),
        documents(),
        reviews(),
        watches(pods),
        updates(pods),
        creations(pods),
    ];
    groups.into_iter().flatten().collect()
}

/// Lists of metadata only. They run before all other lists, because a list of whole objects leaves
/// their protobuf encoding in the server's cache, from which the metadata could be copied.
fn metadata_lists(count: usize) -> Vec<Shape> {
    let stored = |collection| Stored::new(collection, count);
    let pods = stored(Collection::Pods);
    let mut shapes = vec![
        pods.list(METADATA_LIST).by(NONE),
        pods.informer_list(METADATA_LIST.gzip()).by(RUNTIME),
        pods.list(JSON_METADATA_LIST).by(NONE),
        pods.stream(METADATA).by(RUNTIME),
        pods.stream(JSON_METADATA).by(NONE),
        stored(Collection::Definitions).informer_list(METADATA_LIST).by(MANAGER),
        stored(Collection::Secrets).informer_list(METADATA_LIST.gzip()).by(RUNTIME),
    ];
    for custom in [Collection::Widgets, Collection::Reports].map(stored) {
        shapes.extend([
            custom.informer_list(METADATA_LIST).by(MANAGER),
            custom.list(JSON_METADATA_LIST).by(NONE),
            custom.stream(METADATA).by(MANAGER),
        ]);
    }
    shapes
}

fn pod_lists(count: usize) -> Vec<Shape> {
    let pods = Stored::new(Collection::Pods, count);
    let unfinished = "status.phase!%3DSucceeded,status.phase!%3DFailed";
    let of_scheduler = format!("?fieldSelector={unfinished}&limit=500&resourceVersion=0");
    let of_node = format!("?fieldSelector=spec.nodeName%3Dnode-0,{unfinished}&limit=500");
    let sixth = "?labelSelector=sixth%3D0";
    let on_node = count.div_ceil(GROUPS).min(PAGE);

    vec![
        pods.page(TABLE.gzip()).by(KUBECTL_GET),
        pods.page(TABLE).by("kubectl get --disable-compression"),
        pods.all_pages(TABLE.gzip()).by(KUBECTL_GET),
        pods.select(" with objects", "?includeObject=Object", count, TABLE.gzip())
            .by("kubectl get --sort-by"),
        pods.select(" by label", sixth, count.div_ceil(6), TABLE.gzip()).by("kubectl get -l"),
        pods.page(JSON.gzip()).by("kubectl get -o yaml"),
        pods.informer_list(JSON.gzip()).by("k9s"),
        pods.list(JSON).by(NONE),
        pods.select(" by label", sixth, count.div_ceil(6), YAML).by(NONE),
        pods.informer_list(PROTOBUF).by(MANAGER),
        pods.informer_list(PROTOBUF.gzip()).by(RUNTIME),
        pods.select(" that have not ended", &of_scheduler, count, PROTOBUF).by("scheduler"),
        pods.select(" of a node", &of_node, on_node, PROTOBUF.gzip()).by("kubectl describe node"),
        pods.select(
            " by phase, finding none",
            "?fieldSelector=status.phase%3DFailed",
            0,
            JSON.gzip(),
        )
        .by("kubectl get --field-selector"),
    ]
}

fn built_in_lists(pods: usize) -> Vec<Shape> {
    let stored = |collection| Stored::new(collection, pods);
    let secrets = stored(Collection::Secrets);
    let events = stored(Collection::Events);
    let of_pod =
        "?fieldSelector=involvedObject.name%3Dpod-0,involvedObject.namespace%3Ddefault&limit=500";
    let of_release = "?labelSelector=name%3Drelease-0,owner%3Dhelm";

    vec![
        stored(Collection::Deployments).page(TABLE.gzip()).by(KUBECTL_GET),
        stored(Collection::Deployments).informer_list(PROTOBUF).by(MANAGER),
        stored(Collection::Nodes).page(TABLE.gzip()).by(KUBECTL_GET),
        stored(Collection::Nodes).informer_list(PROTOBUF).by(CONTROL_PLANE),
        stored(Collection::Definitions).page(TABLE.gzip()).by(KUBECTL_GET),
        stored(Collection::Definitions).informer_list(JSON.gzip()).by("k9s"),
        events.page(TABLE.gzip()).by(KUBECTL_GET),
        events
            .select(" of a pod", of_pod, events.count.div_ceil(GROUPS).min(PAGE), PROTOBUF.gzip())
            .by("kubectl describe"),
        secrets.page(TABLE.gzip()).by(KUBECTL_GET),
        secrets
            .select(" by label", "?labelSelector=owner%3Dhelm", secrets.count, PROTOBUF.gzip())
            .by("helm list"),
        secrets
            .select(" of a release", of_release, secrets.count.div_ceil(GROUPS), PROTOBUF.gzip())
            .by("helm upgrade"),
        secrets.informer_list(PROTOBUF).by(MANAGER),
    ]
}

fn custom_lists(pods: usize) -> Vec<Shape> {
    let of = |collection| {
        let custom = Stored::new(collection, pods);
        [
            custom.page(TABLE.gzip()).by("kubectl get, k9s"),
            custom.in_other_version().page(TABLE.gzip()).by(KUBECTL_GET),
            custom.informer_list(JSON.gzip()).by("controller-runtime, k9s"),
            custom.list(JSON).by(NONE),
            custom.in_other_version().list(JSON).by(NONE),
        ]
    };
    [Collection::Widgets, Collection::Reports].into_iter().flat_map(of).collect()
}

fn streaming_lists(count: usize) -> Vec<Shape> {
    let pods = Stored::new(Collection::Pods, count);
    let mut shapes = vec![
        pods.stream(PROTOBUF).by("controller manager, controller-runtime"),
        pods.stream(JSON.gzip()).by("k9s"),
        pods.stream(TABLE).by(NONE),
        Stored::new(Collection::Secrets, count).stream(PROTOBUF).by(MANAGER),
    ];
    for collection in [Collection::Widgets, Collection::Reports] {
        let custom = Stored::new(collection, count);
        shapes.extend([
            custom.stream(JSON.gzip()).by("controller-runtime, k9s"),
            custom.in_other_version().stream(JSON.gzip()).by("controller-runtime, k9s"),
            custom.stream(TABLE).by(NONE),
        ]);
    }
    shapes
}

fn gets(count: usize) -> Vec<Shape> {
    let pods = Stored::new(Collection::Pods, count);
    let secrets = Stored::new(Collection::Secrets, count);
    let mut shapes = vec![
        pods.get(TABLE.gzip()).by(KUBECTL_GET),
        pods.get(JSON.gzip()).by("kubectl apply, Helm"),
        pods.get(PROTOBUF.gzip()).by("kubectl describe"),
        pods.get(METADATA).by(MANAGER),
        pods.get(JSON_METADATA).by(NONE),
        secrets.get(TABLE.gzip()).by(KUBECTL_GET),
        secrets.get(PROTOBUF.gzip()).by("Helm"),
    ];
    for collection in [Collection::Widgets, Collection::Reports] {
        let custom = Stored::new(collection, count);
        shapes.extend([
            custom.get(TABLE.gzip()).by(KUBECTL_GET),
            custom.get(JSON.gzip()).by("kubectl apply, Helm"),
            custom.in_other_version().get(JSON.gzip()).by("kubectl apply, Helm"),
            custom.get(METADATA).by(MANAGER),
        ]);
    }
    shapes
}

fn documents() -> Vec<Shape> {
    let with_crds = [
        Shape::document("discovery", "/apis", DISCOVERY.gzip(), "APIGroupDiscoveryList")
            .by("kubectl, Helm, k9s"),
        Shape::document("the OpenAPI v3 index", "/openapi/v3", OPENAPI_INDEX.gzip(), "api/v1")
            .by("kubectl apply, Helm"),
        Shape::document("OpenAPI v3 of core", "/openapi/v3/api/v1", JSON.gzip(), "PodSpec")
            .by("kubectl apply, kubectl explain"),
        Shape::document("OpenAPI v2", "/openapi/v2", OPENAPI_PROTOBUF.gzip(), "PodSpec").by(NONE),
    ];
    let others = [
        Shape::document("/version", "/version", JSON.gzip(), "gitVersion").by("Helm, k9s"),
        Shape::document("/metrics", "/metrics", TEXT, "apiserver_request_total").by(NONE),
        Shape::document("/metrics", "/metrics", TEXT.gzip(), "apiserver_request_total").by(NONE),
        Shape::new("open a connection and get /livez/ping", |session| {
            session.disconnect();
            session.send(TEXT.request("GET", "/livez/ping")).map(drop)
        })
        .by(NONE),
    ];
    let with_crds = with_crds.map(|shape| shape.needing(Collection::Definitions));
    with_crds.into_iter().chain(others).collect()
}

fn reviews() -> Vec<Shape> {
    let token_request = || {
        let path = format!("{WRITES}/serviceaccounts/default/token");
        JSON.request("POST", &path).with_body(Body::Json(json!({ "spec": {} })))
    };
    let review = |path: &str, spec| {
        JSON.request("POST", path).with_body(Body::Json(json!({ "spec": spec })))
    };
    let allowed = JSON.containing("\"allowed\":true");
    let get_pods = || json!({ "verb": "get", "resource": "pods" });

    vec![
        Shape::new("create a token", move |session| {
            session.read(token_request(), JSON.containing("\"token\":"), 0)
        })
        .by("kubectl create token"),
        Shape::new("review a token", move |session| {
            if session.remembered.is_none() {
                let response = session.fetch_json(token_request())?;
                session.remembered = response["status"]["token"].as_str().map(Vec::from);
            }
            let token = String::from_utf8_lossy(session.remembered.as_deref().unwrap_or_default());
            let call =
                review("/apis/authentication.k8s.io/v1/tokenreviews", json!({ "token": token }));
            session.read(call, JSON.containing("\"authenticated\":true"), 0)
        })
        .by(NONE),
        Shape::new("review one's own access", move |session| {
            let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
            session.read(review(path, json!({ "resourceAttributes": get_pods() })), allowed, 0)
        })
        .by("kubectl auth can-i, k9s"),
        Shape::new("review a user's access", move |session| {
            let spec = json!({ "user": "alice", "resourceAttributes": get_pods() });
            session.read(
                review("/apis/authorization.k8s.io/v1/subjectaccessreviews", spec),
                allowed,
                0,
            )
        })
        .by(NONE),
    ]
}

fn watches(count: usize) -> Vec<Shape> {
    let pods = Stored::new(Collection::Pods, count);
    let mut shapes = vec![
        pods.watch(TABLE.gzip()).by("kubectl get --watch"),
        pods.watch(JSON.gzip()).by("k9s, kubectl wait"),
        pods.watch(PROTOBUF).by("controller manager, scheduler, controller-runtime"),
        pods.watch(METADATA).by(RUNTIME),
        pods.watch(JSON_METADATA).by(NONE),
    ];
    for collection in [Collection::Widgets, Collection::Reports] {
        let custom = Stored::new(collection, count);
        shapes.extend([
            custom.watch(TABLE.gzip()).by("kubectl get --watch"),
            custom.in_other_version().watch(JSON.gzip()).by("controller-runtime, k9s"),
            custom.watch(METADATA).by(MANAGER),
        ]);
    }
    shapes
}

fn updates(count: usize) -> Vec<Shape> {
    let stored = |collection| Stored::new(collection, count);
    let pods = stored(Collection::Pods);
    let deployments = stored(Collection::Deployments);
    let secrets = stored(Collection::Secrets);

    vec![
        pods.label().by("kubectl label"),
        stored(Collection::Widgets).label().by("kubectl label"),
        secrets.label().by("kubectl label"),
        stored(Collection::Reports).label().by("kubectl label"),
        secrets
            .shape("update a large Secret: protobuf", move |session| {
                session.update(&secrets.object(session), PROTOBUF.gzip())
            })
            .by("helm upgrade"),
        deployments
            .shape("apply a Deployment", move |session| {
                let deployment = objects::deployment(&objects::name(session.number));
                session.apply(&deployments.object(session), deployment.to_string())
            })
            .by("kubectl apply --server-side, Helm"),
        deployments
            .shape("restart a Deployment with a strategic merge patch", move |session| {
                let metadata = json!({ "annotations": { "restarted": unique_marker() } });
                let patch = json!({ "spec": { "template": { "metadata": metadata } } });
                session.write(
                    "PATCH",
                    &deployments.object(session),
                    STRATEGIC_PATCH,
                    patch.to_string(),
                )
            })
            .by("kubectl rollout restart"),
        deployments
            .shape("scale a Deployment up and down", move |session| {
                let path = deployments.object(session) + "/scale";
                [2, 1].into_iter().try_for_each(|replicas| {
                    let patch = json!({ "spec": { "replicas": replicas } });
                    session.write("PATCH", &path, MERGE_PATCH, patch.to_string())
                })
            })
            .by("kubectl scale"),
        deployments
            .shape("update a Deployment's status: protobuf", move |session| {
                let path = deployments.object(session) + "/status";
                if session.remembered.is_none() {
                    let condition = json!({
                        "type": "Available", "status": "True", "message": unique_marker(),
                    });
                    let patch = json!({ "status": { "conditions": [condition] } });
                    session.write("PATCH", &path, MERGE_PATCH, patch.to_string())?;
                }
                session.update(&path, PROTOBUF)
            })
            .by(MANAGER),
        Shape::new("renew a Lease: protobuf", |session| {
            if session.remembered.is_none() {
                session.create(LEASES, &objects::lease("survey"))?;
            }
            session.update(&format!("{LEASES}/survey"), PROTOBUF)
        })
        .by(CONTROL_PLANE),
    ]
}

fn creations(pods: usize) -> Vec<Shape> {
    vec![
        Shape::new("create an event", |session| {
            session
                .create(&format!("{WRITES}/events"), &objects::event(&unique_marker(), "writes", 0))
        })
        .by(CONTROL_PLANE),
        Shape::new("create, bind and delete a pod", |session| {
            let name = unique_marker();
            let metadata = json!({ "name": name });
            let pod = json!({ "metadata": metadata, "spec": objects::pod_spec() });
            session.create(&format!("{WRITES}/pods"), &pod)?;
            let binding = json!({ "metadata": metadata, "target": { "name": "node-0" } });
            session.create(&format!("{WRITES}/pods/{name}/binding"), &binding)?;
            session.delete(&format!("{WRITES}/pods/{name}?gracePeriodSeconds=0"))
        })
        .by(CONTROL_PLANE),
        Shape::new("create and delete a Service", |session| {
            let name = unique_marker();
            let service =
                json!({ "metadata": { "name": name }, "spec": { "ports": [{ "port": 80 }] } });
            session.create(&format!("{WRITES}/services"), &service)?;
            session.delete(&format!("{WRITES}/services/{name}"))
        })
        .by("kubectl expose, kubectl delete"),
        Shape::new("create 20 ConfigMaps and delete the collection", |session| {
            let path = format!("{WRITES}/configmaps");
            for _ in 0..20 {
                let metadata = json!({ "name": unique_marker(), "labels": { "kept": "no" } });
                session.create(&path, &json!({ "metadata": metadata }))?;
            }
            session.delete(&format!("{path}?labelSelector=kept%3Dno"))
        })
        .by(NONE),
        apply_report(pods).by("kubectl apply --server-side, Helm"),
        apply_config_map(pods).by("kubectl apply --server-side, Helm"),
        apply_route(pods).by("kubectl apply --server-side, Helm"),
        // This row is last, because a server keeps working on a changed CRD after it has responded.
        Shape::new("apply a large CRD", move |session| {
            let path = format!("{}/operators.example.test", Collection::Definitions.path());
            session.apply(&path, objects::large_definition("operators", pods).to_string())
        })
        .by("kubectl apply --server-side, Helm"),
    ]
}

/// Applies a large custom resource. With 1,000 pods its body has 220 kB.
pub(super) fn apply_report(pods: usize) -> Shape {
    let findings = objects::findings(pods * 5 / 2);
    Shape::new("apply a large custom resource", move |session| {
        let name = format!("applied-{}", session.number);
        session.apply(&format!("{CUSTOM_WRITES}/reports/{name}"), objects::report(&name, &findings))
    })
}

/// Applies a ConfigMap and changes all its values. With 1,000 pods it has 5,000 keys.
pub(super) fn apply_config_map(pods: usize) -> Shape {
    let data = (0..5 * pods).map(|number| (format!("key-{number}"), json!("VALUE")));
    let data: serde_json::Map<_, _> = data.collect();
    let metadata = json!({ "name": "NAME" });
    let template =
        json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data });
    let template = template.to_string();
    Shape::new("apply a ConfigMap with many keys", move |session| {
        let name = format!("applied-{}", session.number);
        let body = template.replacen("NAME", &name, 1).replace("VALUE", &unique_marker());
        session.apply(&format!("{WRITES}/configmaps/{name}"), body)
    })
}

pub(super) fn apply_route(pods: usize) -> Shape {
    Shape::new("apply a custom resource with a quadratic CEL rule", move |session| {
        let name = format!("applied-{}", session.number);
        let route = objects::route(&name, (pods / 4).min(objects::HOSTS_MAX));
        session.apply(&format!("{CUSTOM_WRITES}/routes/{name}"), route.to_string())
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn each_row_has_its_own_name_and_names_its_clients() {
        let mut names = BTreeSet::new();
        for shape in super::all(10) {
            assert!(!shape.clients.is_empty(), "{}", shape.name);
            assert!(names.insert(shape.name.clone()), "{}", shape.name);
        }
    }
}
