//! PodCertificateRequests: who may create them, who may issue or deny them, and how issued
//! certificates are validated.

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::{Body, Call};
use eventually::wait_for;
use rcgen::{CertificateParams, KeyPair};
use serde_json::{Value, json};

use crate::support::{
    Requests as _, Running, cluster_role, cluster_role_binding, json_call, named,
};

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/namespaces/default/podcertificaterequests";
const SIGNER: &str = "example.com/a";

fn request(key: &KeyPair) -> Value {
    let stub = CertificateParams::default().serialize_request(key).unwrap();
    json!({ "metadata": { "name": "a" }, "spec": {
        "signerName": SIGNER, "stubPKCS10Request": STANDARD.encode(stub.der()),
        "nodeName": "a", "podName": "a", "serviceAccountName": "a",
        "nodeUID": "u", "podUID": "u", "serviceAccountUID": "u",
    } })
}

fn decided(outcome: &str) -> Value {
    json!({ "status": { "conditions": [{
        "type": outcome, "status": "True", "reason": "A", "lastTransitionTime": "2020-01-01T00:00:00Z",
    }] } })
}

/// A status patch with a certificate that became valid `age` minutes ago and lasts `lifetime`
/// minutes.
fn issued(key: &KeyPair, age: u64, lifetime: u64) -> Value {
    let start = UNIX_EPOCH.elapsed().unwrap().as_secs() - 60 * age;
    let at =
        |minutes: u64| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(start + 60 * minutes);
    let mut certificate = CertificateParams::default();
    certificate.not_before = at(0);
    certificate.not_after = at(lifetime);
    let mut patch = decided("Issued");
    patch["status"]["certificateChain"] = certificate.self_signed(key).unwrap().pem().into();
    for (field, time) in
        [("notBefore", at(0)), ("beginRefreshAt", at(55)), ("notAfter", at(lifetime))]
    {
        let (hour, minute, second) = time.to_hms();
        patch["status"][field] =
            format!("{}T{hour:02}:{minute:02}:{second:02}Z", time.date()).into();
    }
    patch
}

#[track_caller]
fn assert_rejected((code, status): (u16, Value), expected: u16, cause: &str) {
    assert!(
        code == expected && status["message"].as_str().unwrap().contains(cause),
        "{cause}: {status}"
    );
}

#[test]
fn a_kubelet_asks_only_for_its_own_pods() {
    let running =
        Running::with(&["--authorization-mode=Node", "--enable-admission-plugins=NodeRestriction"]);
    let mut own = request(&KeyPair::generate().unwrap());
    let source =
        json!({ "podCertificate": { "signerName": SIGNER, "keyType": "ED25519", "keyPath": "k" } });
    let pod = json!({ "nodeName": "a", "serviceAccountName": "a",
        "containers": [{ "name": "c", "image": "i" }],
        "volumes": [{ "name": "v", "projected": { "sources": [source] } }] });
    for (field, path, spec) in [
        ("nodeUID", "/api/v1/nodes", Value::Null),
        ("serviceAccountUID", "/api/v1/namespaces/default/serviceaccounts", Value::Null),
        ("podUID", "/api/v1/namespaces/default/pods", pod),
    ] {
        let created = running.create(path, json!({ "metadata": { "name": "a" }, "spec": spec }));
        own["spec"][field] = created["metadata"]["uid"].clone();
    }
    let other = running.create("/api/v1/nodes", named("b"));

    let as_node = |node: &str, call: Call| {
        let call = call.with_header("Impersonate-User", &format!("system:node:{node}"));
        running.call(&call.with_header("Impersonate-Group", "system:nodes"))
    };
    let create = |node, request| as_node(node, json_call("POST", REQUESTS, request));
    for (field, cause) in [
        ("nodeName", "is not the requesting node"),
        ("nodeUID", "inconsistent with the running node"),
        ("podName", "while retrieving pod"),
        ("podUID", "which differs from running pod"),
        ("serviceAccountName", "that differs from running pod"),
        ("serviceAccountUID", "differs from the running service account"),
        ("signerName", "does not mount a podCertificate"),
    ] {
        let mut wrong = own.clone();
        wrong["spec"][field] = json!("b");
        assert_rejected(create("a", wrong), 403, cause);
    }

    let mut foreign = own.clone();
    foreign["spec"]["nodeName"] = json!("b");
    foreign["spec"]["nodeUID"] = other["metadata"]["uid"].clone();
    assert_rejected(create("b", foreign), 403, "is not running on node");
    assert_eq!(create("a", own).0, 201);

    let get = |node, rest| as_node(node, Call::of("GET", format!("{REQUESTS}{rest}"))).0;
    wait_for("access to the node's own request").until(|| get("a", "/a"), |status| *status == 200);
    let selector = "?fieldSelector=spec.nodeName=a";
    assert_eq!(
        [get("a", selector), get("a", ""), get("b", selector), get("b", "/a")],
        [200, 403, 403, 403]
    );
}

#[test]
fn the_spec_is_validated_and_immutable() {
    let running = Running::new();
    let valid = request(&KeyPair::generate().unwrap());
    let mut forged = STANDARD.decode(valid["spec"]["stubPKCS10Request"].as_str().unwrap()).unwrap();
    *forged.last_mut().unwrap() ^= 1;
    for (field, value, cause) in [
        ("podUID", json!(""), "must not be empty"),
        ("maxExpirationSeconds", json!(1), "must be in the range [3600, 7862400]"),
        ("stubPKCS10Request", json!("AAAA"), "must be a valid PKCS#10 CSR"),
        ("stubPKCS10Request", json!(STANDARD.encode(forged)), "invalid signature"),
        ("unverifiedUserAnnotations", json!({ "a": "b" }), "must be a domain-prefixed key"),
    ] {
        let mut wrong = valid.clone();
        wrong["spec"][field] = value;
        assert_rejected(running.send("POST", REQUESTS, wrong), 422, cause);
    }
    running.create(REQUESTS, valid);
    let changed = running.patch(&format!("{REQUESTS}/a"), json!({ "spec": { "podName": "b" } }));
    assert_rejected(changed, 422, "field is immutable");
}

#[test]
fn a_certificate_must_fit_the_request_and_is_issued_once() {
    let running = Running::new();
    let key = KeyPair::generate().unwrap();
    running.create(REQUESTS, request(&key));
    let write = |status| running.patch(&format!("{REQUESTS}/a/status"), status);

    for (status, cause) in [
        (decided("Other"), "Unsupported value"),
        (decided("Issued"), "must contain at least one certificate"),
        (json!({ "status": { "certificateChain": "a" } }), "status is immutable unless"),
        (issued(&KeyPair::generate().unwrap(), 0, 120), "not issued to the requested public key"),
        (issued(&key, 10, 120), "within 5 minutes"),
        (issued(&key, 0, 59), "must be >= 1 hour"),
        (issued(&key, 0, 1441), "must be <= spec.maxExpirationSeconds (86400)"),
        (issued(&key, 0, 60), "at least 10 minutes before status.notAfter"),
    ] {
        assert_rejected(write(status), 422, cause);
    }
    assert_eq!(write(issued(&key, 0, 120)).0, 200);
    assert_rejected(write(decided("Denied")), 422, "immutable after");
}

#[test]
fn a_decision_needs_the_permission_to_sign() {
    let running = Running::new();
    running.create(REQUESTS, request(&KeyPair::generate().unwrap()));
    let grant = |verb: &str, resource: &str, name: &str| {
        let rbac = "/apis/rbac.authorization.k8s.io/v1";
        let rule = json!({ "apiGroups": ["certificates.k8s.io"], "verbs": [verb],
            "resources": [resource], "resourceNames": [name] });
        let binding = cluster_role_binding(verb, "User", "signer");
        running.create(&format!("{rbac}/clusterroles"), cluster_role(verb, &json!([rule])));
        running.create(&format!("{rbac}/clusterrolebindings"), binding);
    };

    let deny = Call::of("PATCH", format!("{REQUESTS}/a/status"))
        .with_header("Content-Type", "application/merge-patch+json")
        .with_header("Impersonate-User", "signer")
        .with_body(Body::Json(decided("Denied")));
    let once_not = |code| running.repeat(&deny, |status, _| status != code);
    grant("patch", "podcertificaterequests/status", "a");
    assert_rejected(once_not(403), 422, r#"User "signer" is not permitted to "sign""#);
    grant("sign", "signers", "example.com/*");
    assert_eq!(once_not(422).0, 200);
}
