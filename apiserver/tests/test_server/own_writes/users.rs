//! The controllers' users have the `uid` and `extra` of their credentials in a kubeadm cluster.

use super::*;

#[tokio::test]
async fn a_policy_that_ignores_failures_denies_a_controller_by_its_uid() {
    let (_server, mut admin) = start(&[]).await;
    let spec = json!({"failurePolicy": "Ignore", "matchConstraints": {"resourceRules": rules("DELETE", &["secrets"])},
        "validations": [{"expression": "request.userInfo.uid == 'x'", "message": "no"}]});
    create(&mut admin, POLICIES, "a", json!({"spec": spec})).await;
    let spec = json!({"policyName": "a", "validationActions": ["Deny"]});
    create(&mut admin, BINDINGS, "a", json!({"spec": spec})).await;
    create(&mut admin, NAMESPACES, "doomed", json!({})).await;
    create(&mut admin, &format!("{DOOMED}/secrets"), "a", json!({})).await;
    admin.delete(DOOMED).await;
    let message = "Failed to delete all resource types, 1 remaining: secrets \"Unknown\" is forbidden: \
        ValidatingAdmissionPolicy 'a' with binding 'a' denied request: no";
    wait_for_condition(&mut admin, 2, message).await;
    assert_eq!(admin.get(&format!("{DOOMED}/secrets/a")).await.0, 200);
}

#[tokio::test]
async fn simulated_controllers_have_a_token_and_the_scheduler_and_kubelets_a_certificate() {
    let (_server, mut admin) = start_from(TestServer::builder().flag("--simulate-nodes=1")).await;
    let id = "request.userInfo.extra['authentication.kubernetes.io/credential-id'][0]";
    let uuid = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}";
    let token = format!("request.userInfo.uid.matches('^{uuid}$') && {id}.matches('^JTI={uuid}$')");
    require(&mut admin, "a", rules("CREATE", &["pods"]), &token).await;
    let certificate =
        format!("!has(request.userInfo.uid) && {id}.matches('^X509SHA256=[0-9a-f]{{64}}$')");
    require(&mut admin, "b", rules("*", &["pods/binding", "pods/status"]), &certificate).await;

    let sets = "/apis/apps/v1/namespaces/default/replicasets";
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let spec = json!({"selector": {"matchLabels": {"a": "b"}}, "template": template});
    create(&mut admin, sets, "a", json!({"spec": spec})).await;
    wait_for_field(&mut admin, &format!("{sets}/a"), "/status/readyReplicas", &json!(1)).await;
}
