//! Compares discovery, Table columns, OpenAPI schemas, feature gates, default roles and flow
//! control objects with recordings of kube-apiserver.

use std::collections::BTreeSet;
use std::path::PathBuf;

use e2e::case::Call;
use e2e::target::Target;
use serde_json::{Value, json};

use super::{get, start};

const BOOTSTRAPPED: [&str; 6] = [
    "flowcontrol.apiserver.k8s.io/v1/flowschemas",
    "flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations",
    "rbac.authorization.k8s.io/v1/clusterrolebindings?labelSelector=kubernetes.io/bootstrapping",
    "rbac.authorization.k8s.io/v1/clusterroles?labelSelector=kubernetes.io/bootstrapping",
    "rbac.authorization.k8s.io/v1/rolebindings?labelSelector=kubernetes.io/bootstrapping",
    "rbac.authorization.k8s.io/v1/roles?labelSelector=kubernetes.io/bootstrapping",
];

pub(crate) fn file(release: &str) -> PathBuf {
    e2e::binary::home().join(format!("data/releases/{release}.txt"))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Describes a newly started server in lines of text: its version, feature gates, default objects,
/// resources, Table columns and schemas.
pub(crate) fn of(target: &Target) -> BTreeSet<String> {
    let version = get(target, "/version");
    let version = ["gitVersion", "minor", "emulationMinor", "minCompatibilityMinor"]
        .map(|field| &version[field]);
    let mut facts = BTreeSet::from([format!("version {}", json!(version))]);

    let metrics = target.call(&Call::of("GET", "/metrics")).unwrap().body;
    let metrics = String::from_utf8_lossy(&metrics);
    let gates = metrics.lines().filter_map(|line| line.strip_prefix("kubernetes_feature_enabled"));
    facts.extend(gates.map(|gate| format!("gate {gate}")));

    for path in BOOTSTRAPPED {
        let list = get(target, &format!("/apis/{path}"));
        for object in items(&list["items"]) {
            let content = ["spec", "rules", "roleRef", "subjects"].map(|field| object.get(field));
            let mut content: Value = content.into_iter().flatten().cloned().collect();
            content.sort_all_objects();
            facts.insert(format!(
                "object {} {} {content}",
                list["kind"], object["metadata"]["name"]
            ));
        }
    }

    facts.extend(group_version_facts(target, "api/v1"));
    for version in
        items(&get(target, "/apis")["groups"]).flat_map(|group| items(&group["versions"]))
    {
        facts.extend(group_version_facts(
            target,
            &format!("apis/{}", version["groupVersion"].as_str().unwrap()),
        ));
    }
    facts
}

fn group_version_facts(target: &Target, path: &str) -> Vec<String> {
    let mut facts = Vec::new();
    for resource in items(&get(target, &format!("/{path}"))["resources"]) {
        let name = format!("{path}/{}", resource["name"].as_str().unwrap());
        let fields = ["kind", "namespaced", "verbs", "shortNames", "categories"]
            .map(|field| &resource[field]);
        facts.push(format!("resource {name} {}", json!(fields)));

        if items(&resource["verbs"]).any(|verb| verb == "watch") {
            let call = Call::of("GET", format!("/{name}"))
                .with_header("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io");
            let table: Value = serde_json::from_slice(&target.call(&call).unwrap().body).unwrap();
            let columns: Value =
                items(&table["columnDefinitions"]).map(|column| column["name"].clone()).collect();
            facts.push(format!("columns {name} {columns}"));
        }
    }

    for (name, schema) in
        get(target, &format!("/openapi/v3/{path}"))["components"]["schemas"].as_object().unwrap()
    {
        let fields: BTreeSet<_> =
            schema["properties"].as_object().into_iter().flat_map(|fields| fields.keys()).collect();
        facts.push(format!("type {name} {}", json!(fields)));
        facts.push(format!("schema {name} {} {}", schema["required"], digest(schema)));
    }
    facts
}

/// A checksum of a schema, including its defaults, enums and list types. Descriptions are left out
/// because this project has its own. So is `x-kubernetes-group-version-kind`, which for shared
/// types depends on the API groups that are compiled into a server.
fn digest(schema: &Value) -> String {
    let mut schema = schema.clone();
    schema["x-kubernetes-group-version-kind"] = Value::Null;
    drop_descriptions(&mut schema);
    schema.sort_all_objects();
    let mut checksum = flate2::Crc::new();
    checksum.update(schema.to_string().as_bytes());
    format!("{:08x}", checksum.sum())
}

fn drop_descriptions(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|name, value| name != "description" || !value.is_string());
        for field in fields.values_mut() {
            drop_descriptions(field);
        }
    }
}

#[test]
fn a_new_server_equals_the_recording_of_its_release() {
    for release in ["1.34", "1.33"] {
        let recorded: BTreeSet<_> =
            std::fs::read_to_string(file(release)).unwrap().lines().map(str::to_owned).collect();
        let served = of(start(release, &["--feature-gates=APIServerIdentity=true"]).target());
        let different = recorded
            .symmetric_difference(&served)
            .map(|fact| format!("{} {fact}\n", if served.contains(fact) { '+' } else { '-' }));
        assert!(recorded == served, "{release}:\n{}", different.collect::<String>());
    }
}
