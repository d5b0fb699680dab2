//! A stored rule is in force for the very next request, so these tests never wait for one.

use serde_json::{Value, json};

use crate::support::{
    ADMISSION, CONFIG_MAPS, Client, DEFAULT, RBAC, connect_as, named, start, webhook_entry,
};

async fn create_config_map(client: &mut Client) -> u16 {
    client.call("POST", CONFIG_MAPS, &json!({"metadata": {"generateName": "a"}})).await.0
}

#[tokio::test]
async fn a_permission_comes_and_goes_with_the_part_of_an_aggregated_role() {
    let (server, mut admin) = start(&["--controllers=*,-clusterrole-aggregation"]).await;
    let mut alice = connect_as(&server, "alice", &[]).await;
    let rule = |resource: &str| json!({"apiGroups": [""], "resources": [resource], "verbs": ["*"]});
    // Act as the aggregation controller, which has stored rules in this role. They are outdated
    // until the controller writes them again.
    let whole = json!({"metadata": {"name": "whole"}, "rules": [rule("configmaps")],
        "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"part": "yes"}}]}});
    let binding = json!({"metadata": {"name": "a"}, "subjects": [{"kind": "User", "name": "alice"}],
        "roleRef": {"kind": "ClusterRole", "name": "whole"}});
    let as_controller =
        format!("{RBAC}/clusterroles?fieldManager=clusterrole-aggregation-controller");
    admin.call_ok("POST", &as_controller, &whole).await;
    admin.call_ok("POST", &format!("{RBAC}/clusterrolebindings"), &binding).await;

    let review = json!({"spec": {"user": "alice",
        "resourceAttributes": {"verb": "list", "resource": "configmaps"}}});
    let reviews = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    for (round, is_granted) in [true, false, true, false].into_iter().enumerate() {
        let mut rules: Vec<_> = (0..1000).map(|number| rule(&format!("r{number}"))).collect();
        if is_granted {
            rules.push(rule("configmaps"));
        }
        let part = json!({"metadata": {"name": "part", "labels": {"part": "yes"}}, "rules": rules});
        admin.call_ok("PUT", &format!("{RBAC}/clusterroles/part"), &part).await;
        let is_allowed = if round < 2 {
            alice.get(CONFIG_MAPS).await.0 == 200
        } else {
            admin.call_ok("POST", reviews, &review).await["status"]["allowed"] == true
        };
        assert_eq!(is_allowed, is_granted, "round {round}");
    }
}

#[tokio::test]
async fn a_kubelet_may_read_a_secret_for_exactly_as_long_as_its_pod_exists() {
    let (server, mut admin) = start(&["--authorization-mode=Node,RBAC"]).await;
    let mut kubelet = connect_as(&server, "system:node:a", &["system:nodes"]).await;
    let account = named("own");
    admin.call_ok("POST", &format!("{DEFAULT}/serviceaccounts"), &account).await;
    let env: Vec<_> = (0..2000).map(|number| json!({"name": format!("V{number}")})).collect();
    let pod = json!({"metadata": {"name": "a"}, "spec": {"nodeName": "a",
        "serviceAccountName": "own", "imagePullSecrets": [{"name": "s"}],
        "containers": [{"name": "a", "image": "a", "env": env}]}});
    let secret = format!("{DEFAULT}/secrets/s");
    let deletion = json!({"gracePeriodSeconds": 0});
    for _ in 0..3 {
        admin.call_ok("POST", &format!("{DEFAULT}/pods"), &pod).await;
        assert_eq!(kubelet.get(&secret).await.0, 404);
        admin.call_ok("DELETE", &format!("{DEFAULT}/pods/a"), &deletion).await;
        assert_eq!(kubelet.get(&secret).await.0, 403);
    }
}

#[tokio::test]
async fn the_next_write_follows_a_changed_policy_binding_or_webhook() {
    let (_server, mut admin) = start(&[]).await;
    let rules = json!([{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
        "resources": ["configmaps"]}]);
    let policy = |last: &str| {
        let slow = (0..200).map(|number| json!({"expression": format!("{number} + 1 > 0")}));
        let validations: Vec<_> = slow.chain([json!({"expression": last})]).collect();
        json!({"metadata": {"name": "a"},
            "spec": {"matchConstraints": {"resourceRules": rules}, "validations": validations}})
    };
    let policies = format!("{ADMISSION}/validatingadmissionpolicies");
    let bindings = format!("{ADMISSION}/validatingadmissionpolicybindings");
    let binding = json!({"metadata": {"name": "a"},
        "spec": {"policyName": "a", "validationActions": ["Deny"]}});
    admin.call_ok("POST", &bindings, &binding).await;
    for (last, code) in [("false", 422), ("true", 201), ("false", 422)] {
        admin.call("DELETE", &format!("{policies}/a"), &Value::Null).await;
        admin.call_ok("POST", &policies, &policy(last)).await;
        assert_eq!(create_config_map(&mut admin).await, code);
    }
    admin.call_ok("DELETE", &format!("{bindings}/a"), &Value::Null).await;
    assert_eq!(create_config_map(&mut admin).await, 201);

    // The webhook's Service does not exist, so each call fails.
    let webhook = json!({"metadata": {"name": "a"}, "webhooks": [webhook_entry(json!({"rules": rules,
        "matchConditions": [{"name": "a", "expression": "true"}],
        "clientConfig": {"service": {"namespace": "default", "name": "none"}}}))]});
    for plural in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
        admin.call_ok("POST", &format!("{ADMISSION}/{plural}"), &webhook).await;
        assert_eq!(create_config_map(&mut admin).await, 500);
        admin.call_ok("DELETE", &format!("{ADMISSION}/{plural}/a"), &Value::Null).await;
        assert_eq!(create_config_map(&mut admin).await, 201);
    }
}

#[tokio::test]
async fn the_next_request_follows_a_new_flow_schema_among_many() {
    const SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
    let (server, mut admin) = start(&[]).await;
    let mut alice = connect_as(&server, "alice", &[]).await;
    // Each FlowSchema precedes the earlier ones.
    for number in 0..520 {
        if number == 500 {
            // On a busy machine, the server may have closed Alice's idle connection by now.
            alice = connect_as(&server, "alice", &[]).await;
        }
        let rule = json!({"subjects": [{"kind": "User", "user": {"name": "alice"}}],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]});
        let schema = json!({"metadata": {"name": format!("s{number}")}, "spec": {"rules": [rule],
            "matchingPrecedence": 1000 - number, "priorityLevelConfiguration": {"name": "global-default"}}});
        let schema = admin.call_ok("POST", SCHEMAS, &schema).await;
        if !(10..500).contains(&number) {
            let response = alice.send("GET", "/version", &Value::Null).await;
            let uid = &response.headers()["x-kubernetes-pf-flowschema-uid"];
            assert_eq!(
                schema["metadata"]["uid"],
                str::from_utf8(uid.as_bytes()).unwrap(),
                "{number}"
            );
        }
    }
}

#[tokio::test]
async fn the_next_write_follows_a_new_or_changed_quota() {
    let (_server, mut admin) = start(&[]).await;
    let quotas = format!("{DEFAULT}/resourcequotas");
    let secrets = format!("{DEFAULT}/secrets");
    let quota = |limit| json!({"metadata": {"name": "a"}, "spec": {"hard": {"secrets": limit}}});
    let secret = json!({"metadata": {"generateName": "a"}});
    admin.call_ok("POST", &quotas, &quota("0")).await;
    assert_eq!(admin.call("POST", &secrets, &secret).await.0, 403);
    for (limit, code) in [("5", 201), ("1", 403)] {
        admin.call_ok("PUT", &format!("{quotas}/a"), &quota(limit)).await;
        assert_eq!(admin.call("POST", &secrets, &secret).await.0, code);
    }
}
