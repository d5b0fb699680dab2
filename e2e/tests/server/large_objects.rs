//! Objects near and above etcd's request size limit. The expected responses are those of
//! kube-apiserver 1.34.3.

use std::path::Path;
use std::time::Duration;

use e2e::case::Call;
use e2e::server::{Backend, Launch, Server};
use serde_json::{Value, json};

use crate::support::*;

const WIDGETS: &str = "/apis/a.io/v1/ws";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const TOO_LARGE: &str = "etcdserver: request is too large";

fn crd_with(kind: &str, descriptions: &[&str]) -> Value {
    let versions = descriptions.iter().zip(["v1", "v2"]).map(|(description, name)| {
        let schema = json!({
            "type": "object", "description": description, "x-kubernetes-preserve-unknown-fields": true,
        });
        crd_version(name, &schema)
    });
    crd_in("a.io", "Cluster", &format!("{}s", kind.to_lowercase()), kind, &Vec::from_iter(versions))
}

fn serve_widgets(server: &Server) {
    server.create(CRDS, crd_with("W", &["a"]));
    server.wait_for_status(WIDGETS, 200);
}

fn widget(name: &str, bytes: usize) -> Value {
    json!({ "apiVersion": "a.io/v1", "kind": "W", "metadata": { "name": name }, "spec": "x".repeat(bytes) })
}

fn deployment(name: &str, bytes: usize) -> Value {
    let containers = json!([{ "name": "a", "image": "a", "args": ["x".repeat(bytes)] }]);
    let template =
        json!({ "metadata": { "labels": { "a": "b" } }, "spec": { "containers": containers } });
    let spec = json!({ "selector": { "matchLabels": { "a": "b" } }, "template": template });
    json!({ "metadata": { "name": name }, "spec": spec })
}

fn config_map(name: &str, data: &Value) -> Value {
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name }, "data": data })
}

/// ConfigMap data with 900 kB of text, which is 2.4 MB as JSON because `<` and `>` are escaped.
fn markup() -> Value {
    json!({ "a": "<row/>".repeat(150_000) })
}

/// ConfigMap data with 900 kB of keys, which are stored a second time in managedFields.
fn many_keys() -> Value {
    (0..3600).map(|number| (format!("{number:0246}"), "v")).collect()
}

fn apply(path: &str, object: Value) -> Call {
    json_call("PATCH", format!("{path}?fieldManager=m&force=true"), object)
        .with_header("Content-Type", "application/apply-patch+yaml")
}

fn post(path: &str, object: Value) -> Call {
    json_call("POST", path, object)
}

fn grpc_size_error(bytes: usize) -> String {
    format!(
        "rpc error: code = ResourceExhausted desc = trying to send message larger than max ({bytes} vs. 2097152)"
    )
}

/// Sends `call`. Returns the message of a 500, or else the status code, followed by ` unmanaged`
/// if the returned object has no managedFields.
fn outcome(server: &Server, call: &Call) -> String {
    match server.call(call) {
        (500, status) => status["message"].as_str().unwrap().to_owned(),
        (code, object) if object["metadata"]["managedFields"].is_null() => {
            format!("{code} unmanaged")
        }
        (code, _) => code.to_string(),
    }
}

fn as_under_envtest(folder: &Path, backend: Backend) -> Launch {
    let link = folder.join("kube-apiserver");
    std::os::unix::fs::symlink(server_binary(), &link).unwrap();
    Launch::new(&link, folder, backend)
}

fn assert_limits_of_kubernetes(server: &Server) {
    serve_widgets(server);
    let [put, patched, applied] = ["put", "patched", "applied"].map(|name| {
        server.create(CONFIG_MAPS, config_map(name, &json!({ "a": "b" })));
        format!("{CONFIG_MAPS}/{name}")
    });

    let [text, other_text] = ["x", "y"].map(|letter| letter.repeat(900_000));
    let keys = many_keys();
    let rows = [
        (post(CONFIG_MAPS, config_map("markup", &markup())), "201"),
        (post(CONFIG_MAPS, config_map("keys", &keys)), "201 unmanaged"),
        (json_call("PUT", put, config_map("put", &keys)), "200 unmanaged"),
        (usual_call("PATCH", &patched, json!({ "data": keys })), "200 unmanaged"),
        (apply(&applied, config_map("applied", &keys)), TOO_LARGE),
        (apply(&format!("{CONFIG_MAPS}/new"), config_map("new", &keys)), TOO_LARGE),
        (post(CRDS, crd_with("Same", &[&text, &text])), "201"),
        (post(CRDS, crd_with("Other", &[&text, &other_text])), TOO_LARGE),
        (post(&format!("{WIDGETS}?dryRun=All"), widget("a", 1_700_000)), "201"),
        (post(WIDGETS, widget("a", 2_200_000)), &grpc_size_error(2_200_236)),
        (post(DEPLOYMENTS, deployment("a", 2_200_000)), &grpc_size_error(2_200_443)),
        // The sizes on either side of the limit are 10 bytes apart, because the size of etcd's own
        // request header varies by a few bytes.
        (post(WIDGETS, widget("boundary", 1_572_600)), TOO_LARGE),
        (post(WIDGETS, widget("boundary", 1_572_590)), "201 unmanaged"),
        (post(DEPLOYMENTS, deployment("boundary", 1_572_400)), TOO_LARGE),
        (post(DEPLOYMENTS, deployment("boundary", 1_572_390)), "201 unmanaged"),
    ];

    for (row, (call, expected)) in rows.into_iter().enumerate() {
        assert_eq!(outcome(server, &call), expected, "row {row}");
    }
    assert_eq!(server.get(&applied).1["data"], json!({ "a": "b" }));
    assert!(server.get(&patched).1["metadata"]["managedFields"].is_null());
}

/// Imports a widget that Kubernetes would have rejected as too large into the store of `target`.
fn import_oversized_widget(target: &Launch, flags: &[&str]) {
    let folder = tempfile::tempdir().unwrap();
    let source = launch(folder.path(), Backend::Sled);
    let server = start(&source);
    serve_widgets(&server);
    let mut small = widget("a", 100);
    small["metadata"]["finalizers"] = json!(["a.io/a", "a.io/b", "a.io/c"]);
    server.create(WIDGETS, small);
    stop(server, Duration::from_secs(60));

    let file = folder.path().join("export");
    let path = file.to_str().unwrap();
    storage(&source, &["export", "-f", path]);
    let export = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, export.replace(&"x".repeat(100), &"x".repeat(1_700_000))).unwrap();
    storage(target, &[&["import", "-f", path], flags].concat());
}

fn assert_oversized_widget_can_be_deleted(server: &Server) {
    let path = format!("{WIDGETS}/a");
    let patch = |patch| outcome(server, &usual_call("PATCH", &path, patch));
    let keep = |finalizers: &[&str]| patch(json!({ "metadata": { "finalizers": finalizers } }));

    let stored = server.until(&path, |status, _| status == 200);
    assert_eq!(stored["spec"].as_str().unwrap().len(), 1_700_000);
    assert_eq!(patch(json!({ "status": "grown" })), TOO_LARGE);
    assert_eq!(keep(&["a.io/a", "a.io/b"]), "200");
    assert_eq!(server.delete(&path).0, 200);
    assert_eq!(patch(json!({ "status": "terminating" })), "200");
    assert_eq!(keep(&["a.io/a"]), "200");
    assert_eq!(keep(&[]), "200");
    assert_eq!(server.get(&path).0, 404);
}

#[test]
#[ignore = "slow: writes objects at the size limits"]
fn a_local_store_has_the_limits_of_kubernetes() {
    assert_limits_of_kubernetes(&Running::new());
}

#[test]
fn an_oversized_object_is_rejected_in_every_mode() {
    for server in [
        Running::launched(|folder| launch(folder, Backend::Sled)),
        Running::launched(|folder| launch(folder, Backend::Memory)),
        Running::launched(|folder| as_under_envtest(folder, Backend::Memory)),
    ] {
        assert_eq!(outcome(&server, &post(DEPLOYMENTS, deployment("a", 1_700_000))), TOO_LARGE);
    }
}

#[test]
fn a_stored_oversized_object_can_be_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let on_sled = launch(folder.path(), Backend::Sled);
    import_oversized_widget(&on_sled, &[]);
    assert_oversized_widget_can_be_deleted(&start(&on_sled));
}

mod etcd {
    use super::*;

    /// Starts etcd, and returns it with the `--etcd-servers` flag that points to it.
    fn etcd_with(folder: &Path, flags: &[&str]) -> (KillOnDrop, String) {
        let (etcd, address) = start_etcd_with("etcd".as_ref(), folder, flags);
        (etcd, format!("--etcd-servers=http://{address}"))
    }

    fn replica(folder: &Path, servers: &str) -> Launch {
        launch(folder, Backend::Memory).flag("--storage-backend=etcd").flag(servers)
    }

    #[test]
    #[ignore = "needs etcd"]
    fn etcd_has_the_limits_of_kubernetes() {
        let folder = tempfile::tempdir().unwrap();
        let (_etcd, servers) = etcd_with(folder.path(), &[]);
        assert_limits_of_kubernetes(&start(&replica(folder.path(), &servers)));
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_lower_or_higher_limit_of_etcd_is_followed() {
        for limit in [200_000, 1_800_000] {
            let folder = tempfile::tempdir().unwrap();
            let flag = format!("--max-request-bytes={limit}");
            let (_etcd, servers) = etcd_with(folder.path(), &[&flag]);
            let server = start(&replica(folder.path(), &servers));
            assert_eq!(outcome(&server, &post(DEPLOYMENTS, deployment("a", limit))), TOO_LARGE);
            assert_eq!(outcome(&server, &post(DEPLOYMENTS, deployment("a", limit - 5000))), "201");
            server.create(CONFIG_MAPS, config_map("a", &json!({ "a": "<".repeat(limit / 5) })));
        }
    }

    #[test]
    #[ignore = "needs etcd"]
    fn an_imported_oversized_object_can_be_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let (_etcd, servers) = etcd_with(folder.path(), &[]);
        let replica = replica(folder.path(), &servers);
        import_oversized_widget(&replica, &[&servers]);
        assert_oversized_widget_can_be_deleted(&start(&replica));
    }

    #[test]
    #[ignore = "needs etcd"]
    fn a_compressed_object_is_whole_after_a_restart_and_a_move_to_sled() {
        let keys = json!([{ "name": "a", "secret": "A".repeat(32) }]);
        for provider in [json!({ "identity": {} }), json!({ "aescbc": { "keys": keys } })] {
            let folder = tempfile::tempdir().unwrap();
            let folder = folder.path();
            let configuration = json!({
                "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
                "resources": [{ "resources": ["configmaps"], "providers": [provider] }],
            });
            std::fs::write(folder.join("keys"), configuration.to_string()).unwrap();
            let (_etcd, servers) = etcd_with(folder, &[]);
            let [on_etcd, on_sled] = [replica(folder, &servers), launch(folder, Backend::Sled)]
                .map(|launch| launch.flag("--encryption-provider-config=keys"));
            let created = start(&on_etcd).create(CONFIG_MAPS, config_map("a", &markup()));
            assert!(created["data"] == markup());

            storage(&on_etcd, &["export", "-f", "export", &servers]);
            let export = std::fs::read_to_string(folder.join("export")).unwrap();
            assert_eq!(export.contains("u003crow/"), provider.get("identity").is_some());
            storage(&on_sled, &["import", "-f", "export"]);
            for launch in [on_etcd, on_sled] {
                // A patch that changes nothing must also keep the resourceVersion.
                let read = start(&launch).patch(&format!("{CONFIG_MAPS}/a"), json!({})).1;
                assert!(read == created, "{provider}: {}", read["metadata"]);
            }
        }
    }
}
