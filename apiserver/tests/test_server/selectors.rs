//! Selectors beside a name, on the paths that have handlers of their own, and of shards.

use serde_json::{Value, json};

use crate::settings::start;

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
        ("fieldSelector=metadata.name=scheduler", 0),
        ("labelSelector=a=b", 0),
        ("labelSelector=!a", 1),
    ] {
        let (code, list) = admin.get(&format!("/api/v1/componentstatuses?{query}")).await;
        assert_eq!((code, list["items"].as_array().map_or(0, Vec::len)), (200, count), "{query}");
    }
}

#[tokio::test]
async fn a_shard_selector_is_refused_where_kubernetes_honours_it() {
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";
    const SHARD: &str =
        "shardSelector=shardRange(object.metadata.uid,'0x0000000000000000','0x0000000000000001')";
    for (flag, code, code_of_object) in [
        ("--emulated-version=1.38", 400, 200),
        ("--feature-gates=ShardedListAndWatch=true", 400, 200),
        ("--emulated-version=1.37", 200, 404),
    ] {
        let (_server, mut admin) = start(&[flag]).await;
        assert_eq!(admin.call("POST", SECRETS, &json!({"metadata": {"name": "a"}})).await.0, 201);
        for (method, rest) in [("GET", ""), ("GET", "&watch=1&timeoutSeconds=-1"), ("DELETE", "")] {
            let path = format!("{SECRETS}?{SHARD}{rest}");
            assert_eq!(
                admin.call(method, &path, &Value::Null).await.0,
                code,
                "{flag}: {method} {path}"
            );
        }
        assert_eq!(admin.get(&format!("{SECRETS}/a")).await.0, code_of_object, "{flag}");
        assert_eq!(admin.get(&format!("{SECRETS}?shardSelector=")).await.0, 200, "{flag}");
    }
}
