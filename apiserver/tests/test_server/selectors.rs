//! List and watch options in special cases: with a name in the path, on paths that have their own
//! handlers, with shard selectors, and with `resourceVersion=0`.

use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use crate::support::{Client, SECRETS, start};

const WATCHED: &str = "/api/v1/watch/namespaces/default/podtemplates";

#[tokio::test]
async fn a_field_selector_beside_a_name_must_require_that_name() {
    let (_server, mut admin) = start(&[]).await;
    for path in [&format!("{WATCHED}/a"), "/api/v1/watch/namespaces/a"] {
        let mut watch = async |selector: &str| {
            admin.get(&format!("{path}?timeoutSeconds=-1&fieldSelector={selector}")).await
        };
        for selector in ["metadata.name=b", "metadata.name!=b", "metadata.name=a,metadata.name=0"] {
            let (code, status) = watch(selector).await;
            let message = json!("fieldSelector metadata.name doesn't match requested name");
            assert_eq!((code, &status["message"]), (400, &message), "{path} {selector}");
        }
        for selector in ["", "=", "metadata.name==a", "metadata.name=b,metadata.name=a"] {
            assert_eq!(watch(selector).await.0, 200, "{path} {selector}");
        }
    }
    let other_field = format!("{WATCHED}/a?fieldSelector=metadata.namespace=default");
    assert_eq!(admin.get(&other_field).await.0, 400);
}

#[tokio::test]
async fn a_watch_by_its_path_alone_has_the_options_of_a_list() {
    let (_server, mut admin) = start(&[]).await;
    for (query, code) in [
        ("sendInitialEvents=true&resourceVersionMatch=NotOlderThan", 422),
        ("sendInitialEvents=true&resourceVersionMatch=NotOlderThan&watch=1", 200),
        ("resourceVersion=1&resourceVersionMatch=Exact", 200),
        ("resourceVersion=1&resourceVersionMatch=Exact&watch=1", 422),
        ("continue=a", 200),
    ] {
        let (found, _) = admin.get(&format!("{WATCHED}?timeoutSeconds=-1&{query}")).await;
        assert_eq!(found, code, "{query}");
    }
}

#[tokio::test]
async fn component_statuses_are_selected() {
    let (_server, mut admin) = start(&[]).await;
    for (query, count) in [
        ("fieldSelector=metadata.name=etcd-0", 1),
        ("fieldSelector=metadata.name=scheduler", 1),
        ("fieldSelector=metadata.name=other", 0),
        ("labelSelector=a=b", 0),
        ("labelSelector=!a", 3),
    ] {
        let (code, list) = admin.get(&format!("/api/v1/componentstatuses?{query}")).await;
        assert_eq!((code, list["items"].as_array().map_or(0, Vec::len)), (200, count), "{query}");
    }
}

#[tokio::test]
async fn lists_watches_and_deletes_take_only_their_shard() {
    let (server, mut admin) = start(&["--emulated-version=1.38"]).await;
    let since = admin.get(SECRETS).await.1["metadata"]["resourceVersion"].take();
    let mut ranges = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let (_, secret) = admin.call("POST", SECRETS, &json!({"metadata": {"name": name}})).await;
        let uid = secret["metadata"]["uid"].as_str().unwrap();
        let start = uid.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        });
        let end = start + 1;
        ranges.push(format!("shardRange(object.metadata.uid, '{start:#018x}', '{end:#018x}')"));
    }
    let selector = format!("{} || {}", ranges[1], ranges[3]);
    let path = format!("{SECRETS}?shardSelector={}", selector.replace(' ', "").replace('|', "%7C"));
    let name = |object: &Value| object["metadata"]["name"].as_str().unwrap().to_owned();
    let names =
        |list: &Value| list["items"].as_array().unwrap().iter().map(name).collect::<String>();

    let (_, page) = admin.get(&format!("{path}&limit=1")).await;
    assert_eq!(names(&page), "b");
    assert_eq!(page["metadata"]["shardInfo"], json!({"selector": selector}));
    assert_eq!(page["metadata"].get("remainingItemCount"), None);
    let token = page["metadata"]["continue"].as_str().unwrap();
    assert_eq!(names(&admin.get(&format!("{path}&continue={token}")).await.1), "d");

    for version in ["", since.as_str().unwrap()] {
        let path = format!("{path}&watch=1&resourceVersion={version}");
        let mut watcher = Client::connect(server.kubeconfig()).await;
        let mut watch = watcher.send("GET", &path, &Value::Null).await;
        let mut text = String::new();
        while text.matches('\n').count() < 2 {
            let data = watch.frame().await.unwrap().unwrap().into_data().unwrap();
            text.push_str(str::from_utf8(&data).unwrap());
        }
        let added = text.lines().map(|line| name(&line.parse::<Value>().unwrap()["object"]));
        assert_eq!(added.collect::<String>(), "bd");
    }

    assert_eq!(admin.call("DELETE", &format!("{path}x"), &Value::Null).await.0, 400);
    assert_eq!(names(&admin.call("DELETE", &path, &Value::Null).await.1), "bd");
    assert_eq!(names(&admin.get(&format!("{SECRETS}?shardSelector=")).await.1), "ac");
}

#[tokio::test]
async fn with_resource_version_0_a_limit_holds_only_for_events() {
    let (_server, mut admin) = start(&[]).await;
    for (resource, listed) in [("secrets", 3), ("events", 1)] {
        let path = format!("/api/v1/namespaces/default/{resource}");
        for name in ["a", "b", "c"] {
            let object =
                json!({"metadata": {"name": name}, "involvedObject": {"namespace": "default"}});
            assert_eq!(admin.call("POST", &path, &object).await.0, 201);
        }
        assert_eq!(admin.get(&path).await.1["items"].as_array().unwrap().len(), 3);
        let limited = format!("{path}?limit=1&resourceVersion=0");
        assert_eq!(admin.get(&limited).await.1["items"].as_array().unwrap().len(), listed);
        let options = json!({"kind": "DeleteOptions", "apiVersion": "v1"});
        assert_eq!(admin.call("DELETE", &limited, &options).await.0, 200);
        assert_eq!(admin.get(&path).await.1["items"].as_array().unwrap().len(), 3 - listed);
    }
}
