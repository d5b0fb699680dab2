//! Manifests that are applied before the server is ready.

use std::path::Path;

use apiserver::{Error, ManifestError, ManifestFault, TestServer, TestServerBuilder};
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Client, connect_as, crd_in, crd_version, start_from};

/// Manifests in the wrong order: objects come before the objects that they depend on.
const BACKWARDS: &str = include_str!("backwards.yaml");

fn config_map(name: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name } })
}

fn crd(plural: &str, kind: &str) -> String {
    let schema = json!({ "type": "object" });
    crd_in("example.com", "Cluster", plural, kind, &[crd_version("v1", &schema)]).to_string()
}

fn rejection(builder: TestServerBuilder) -> ManifestError {
    match builder.start_blocking() {
        Err(Error::Manifest(error)) => error,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn objects_load_in_any_order_and_hold_from_the_first_request() {
    let server = TestServer::builder().manifest_text(BACKWARDS).start().await.unwrap();
    let mut tenant = connect_as(&server, "tenant", &["shoppers"]).await;
    let response =
        tenant.send("GET", "/apis/example.com/v1/namespaces/shop/widgets/one", &Value::Null).await;
    assert_eq!(response.status(), 200, "the RoleBinding holds");

    let mut admin = Client::connect(server.kubeconfig()).await;
    let (_, schema) = admin.get("/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/shoppers").await;
    assert_eq!(
        response.headers()["x-kubernetes-pf-flowschema-uid"],
        schema["metadata"]["uid"].as_str().unwrap()
    );

    let (_, pod) = admin.get("/api/v1/namespaces/shop/pods/web").await;
    assert_eq!(pod["spec"]["priority"], 7);
    assert_eq!(pod["spec"]["containers"][0]["resources"]["limits"]["cpu"], "1");
    let second = json!({ "metadata": { "name": "b" }, "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    let (_, status) = admin.call("POST", "/api/v1/namespaces/shop/pods", &second).await;
    assert!(status["message"].as_str().unwrap().contains("exceeded quota: one-pod"), "{status}");

    // The webhook is unreachable. It did not see the loaded ConfigMap, and sees this one.
    assert_eq!(admin.get("/api/v1/namespaces/shop/configmaps/settings").await.0, 200);
    let (_, status) =
        admin.call("POST", "/api/v1/namespaces/shop/configmaps", &config_map("b")).await;
    assert!(status["message"].as_str().unwrap().contains("failed calling webhook"), "{status}");
}

#[tokio::test]
async fn a_second_start_applies_what_changed() {
    let data = tempfile::tempdir().unwrap();
    let changed = BACKWARDS
        .replace("{size: {type: integer}}", "{color: {type: string}}")
        .replace("size: 3", "color: red");
    for (manifests, spec) in
        [(BACKWARDS, json!({ "size": 3 })), (&changed, json!({ "color": "red" }))]
    {
        let builder = TestServer::builder().flag("--data-dir").flag(data.path());
        let (_server, mut admin) = start_from(builder.manifest_text(manifests)).await;
        let (_, widget) = admin.get("/apis/example.com/v1/namespaces/shop/widgets/one").await;
        assert_eq!(widget["spec"], spec);
    }
}

#[tokio::test]
async fn a_directory_gives_its_manifests_however_they_were_saved() {
    let directory = tempfile::tempdir().unwrap();
    let write =
        |name: &str, content: &[u8]| std::fs::write(directory.path().join(name), content).unwrap();
    let yaml =
        |name| format!("\u{feff}apiVersion: v1\r\nkind: ConfigMap\r\nmetadata:\r\n  name: {name}");
    write("a.YML", yaml("crlf").as_bytes());
    write("b.yaml", &yaml("utf-16").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>());
    let mut dumped = config_map("dumped");
    dumped["metadata"] =
        json!({ "name": "dumped", "uid": "1", "resourceVersion": "99", "managedFields": [{}] });
    let generated = json!({ "metadata": { "generateName": "generated-" } });
    write(
        "c.json",
        json!({ "apiVersion": "v1", "kind": "ConfigMapList", "items": [dumped, generated] })
            .to_string()
            .as_bytes(),
    );
    write("d.yaml", b"# switched off\n---\nnull\n");
    let role = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: 'a b?c', namespace: x}}";
    write("e.yaml", role.as_bytes());
    write("README.md", b"no manifest");
    write("._a.yaml", b"\0\x05\x16\x07");
    std::fs::create_dir(directory.path().join("below.yaml")).unwrap();
    write("below.yaml/f.yaml", b"not read");

    let server = TestServer::builder().controllers(["namespace"]).manifests(directory.path());
    let (_server, mut admin) = start_from(server).await;
    let (_, list) = admin.get(CONFIG_MAPS).await;
    let items = list["items"].as_array().unwrap().iter().map(|item| &item["metadata"]);
    let names: Vec<_> =
        items.map(|metadata| metadata.get("generateName").unwrap_or(&metadata["name"])).collect();
    assert_eq!(names, ["crlf", "dumped", "generated-", "utf-16"]);
    assert_eq!(admin.get("/apis/rbac.authorization.k8s.io/v1/clusterroles/a%20b%3Fc").await.0, 200);
}

#[test]
fn a_bad_manifest_ends_the_start_with_its_line_and_cause() {
    let taken = format!("{}\n{}", crd("as", "Same"), crd("bs", "Same"));
    for (document, expected) in [
        ("a: [1\nb: 2", "4: yaml: did not find expected ',' or ']'"),
        ("- a", "3: an object is needed, not a value of type array"),
        ("kind: Pod", "3: apiVersion is missing"),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: 1}}",
            "3: metadata.name must be of type string, not number",
        ),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: a/status}}",
            "3: metadata.name: Invalid value: \"a/status\": may not contain '/'",
        ),
        (
            "{apiVersion: v1, kind: List, items: [{kind: Widget}]}",
            "3: item 0: apiVersion is missing",
        ),
        (
            "{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Widget}]}",
            "3: item 0: no matches for kind \"Widget\" in version \"v1\"",
        ),
        (
            "{apiVersion: v1, kind: Secret, metadata: {name: A}}",
            "3: Secret \"A\" is invalid: metadata.name: Invalid value",
        ),
        (
            "{apiVersion: v1, kind: Secret, metadata: {name: a}, dta: {}}",
            "3: unknown field \"dta\"",
        ),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: b}}",
            "3: namespaces \"b\" not found",
        ),
        (&taken, "4: CRD \"bs.example.com\" is not established: \"SameList\" is already in use"),
    ] {
        let text = format!("{}\n---\n{document}", config_map("good"));
        let error = rejection(TestServer::builder().manifest_text(text)).to_string();
        assert!(error.starts_with("<text 1>:") && error.contains(expected), "{error}");
    }
}

/// A CRD that takes much longer to parse and to validate than one of [`crd`].
fn large_crd(plural: &str, kind: &str, field_type: &str) -> String {
    let field = json!({ "type": "string", "description": "Größe in Metern" });
    let mut fields: Value = (0..2_000).map(|it| (format!("field{it}"), field.clone())).collect();
    fields["last"] = json!({ "type": field_type });
    let schema = json!({ "type": "object", "properties": fields });
    crd_in("example.com", "Cluster", plural, kind, &[crd_version("v1", &schema)]).to_string()
}

#[test]
fn the_first_fault_is_reported_even_if_a_later_one_is_found_sooner() {
    let large = large_crd("as", "Same", "string");
    let invalid = crd("cs", "not a kind");
    for (documents, expected) in [
        ([format!("{large}\n{{]"), "a: [".into()], "<text 1>:2: json:"),
        ([large_crd("as", "A", "text"), invalid.clone()], "<text 1>:1: CustomResourceDefinition"),
        ([large_crd("as", "A", "text"), crd("a/b", "B")], "<text 1>:1: CustomResourceDefinition"),
        ([large.clone(), invalid], "<text 1>:3: CustomResourceDefinition"),
        // The CRD that is stored first gets the name.
        ([large, crd("bs", "Same")], "<text 1>:3: CRD \"bs.example.com\" is not established"),
    ] {
        let text = documents.join("\n---\n");
        let error = rejection(TestServer::builder().manifest_text(text)).to_string();
        assert!(error.starts_with(expected), "{error}");
    }

    let unreadable = TestServer::builder().manifest_text("a: [").manifests("missing.yaml");
    assert!(matches!(rejection(unreadable).cause, ManifestFault::Malformed(_)));
}

#[tokio::test]
async fn more_crds_than_are_applied_at_once_are_all_served_from_the_first_request() {
    let crds = (0..30).map(|number| match number % 10 {
        0 => large_crd(&format!("things{number}"), &format!("Thing{number}"), "string"),
        _ => crd(&format!("things{number}"), &format!("Thing{number}")),
    });
    let text = Vec::from_iter(crds).join("\n---\n");
    let (_server, mut admin) = start_from(TestServer::builder().manifest_text(text)).await;

    for number in 0..30 {
        let (code, list) = admin.get(&format!("/apis/example.com/v1/things{number}")).await;
        assert_eq!((code, &list["kind"]), (200, &json!(format!("Thing{number}List"))));
    }
}

#[tokio::test]
async fn a_loaded_crd_has_the_conditions_of_one_that_is_applied_later() {
    const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    let mut converted: Value = serde_json::from_str(&crd("bs", "B")).unwrap();
    let client_config = json!({ "url": "https://localhost:1", "caBundle": "bm90IFBFTQ==" });
    let webhook = json!({ "conversionReviewVersions": ["v1"], "clientConfig": client_config });
    converted["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": webhook });
    let text = format!("{}\n{converted}", crd("as", "A"));
    let (_server, mut admin) = start_from(TestServer::builder().manifest_text(text)).await;

    for (plural, established) in [("as", "InitialNamesAccepted"), ("bs", "InvalidCABundle")] {
        let (_, stored) = admin.get(&format!("{CRDS}/{plural}.example.com")).await;
        let conditions = stored["status"]["conditions"].as_array().unwrap();
        let reasons = Vec::from_iter(conditions.iter().map(|condition| &condition["reason"]));
        assert_eq!(reasons, ["NoConflicts", established]);
    }
}

#[test]
fn a_path_without_manifests_is_an_error_and_nothing_is_stored() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let load = |path: &Path| {
        rejection(TestServer::builder().flag("--data-dir").flag(&data).manifests(path))
    };
    assert_eq!(load(directory.path()).cause, ManifestFault::EmptyDirectory);
    std::fs::write(directory.path().join("empty.yaml"), "# nothing\n---\n").unwrap();
    assert_eq!(load(directory.path()).cause, ManifestFault::NoObjects);
    let missing = load(&directory.path().join("missing.yaml"));
    assert!(matches!(missing.cause, ManifestFault::Unreadable(_)), "{missing}");
    assert_eq!(
        (missing.location.file, missing.location.line),
        (directory.path().join("missing.yaml"), None)
    );
    assert!(!data.exists());
}
