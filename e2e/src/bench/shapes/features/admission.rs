//! Writes that pass admission webhooks, policies and Pod Security.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Feature, Trial};
use crate::bench::common::{SETTLED_WAIT, USER};
use crate::bench::shapes::objects::{self, name};
use crate::bench::shapes::session::Session;
use crate::bench::shapes::side::Started;
use crate::bench::shapes::stored::Collection;
use crate::case::Call;
use crate::error::Error;
use crate::harness::{MERGE_PATCH, items, retry};
use crate::http::serve_json_over_tls;

const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1";

pub(super) fn all() -> Vec<Feature> {
    vec![
        Feature::new("create a Deployment under {} mutating webhook, ms", 1, webhooks),
        Feature::new("create a Deployment under {} mutating webhooks, ms", 10, webhooks),
        Feature::new("create a Deployment under {} validating policy, ms", 1, policies),
        Feature::new("create a Deployment under {} validating policies, ms", 100, policies),
        Feature::new("a Pod Security label over {} pods, ms", 1_000, pod_security_label),
    ]
}

fn rule() -> Value {
    json!({
        "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"],
        "operations": ["CREATE"],
    })
}

/// A dry run, so that the cost of storing the object does not hide that of admission.
fn create(deployment: &Value) -> Call {
    Call::json("POST", format!("{}?dryRun=All", Collection::Deployments.path()), deployment)
}

fn measure(trial: &Trial<'_>, server: &Started<'_>) -> Result<f64, Error> {
    let call = create(&objects::deployment("web"));
    trial.repeated(server, move |session| session.send(call.clone()).map(drop))
}

fn pod_security_label(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    Collection::Pods.fill(server.running.target(), 0..trial.count, trial.count)?;
    let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
    let patch = json!({ "metadata": { "labels": labels } }).to_string();
    trial.once(&server, |session| {
        session.write("PATCH", "/api/v1/namespaces/default", MERGE_PATCH, patch)
    })
}

fn webhooks(trial: &Trial<'_>) -> Result<f64, Error> {
    // Each call adds a finalizer, so the response shows how many webhooks are active.
    let (url, bundle) = serve_json_over_tls(|review| {
        let request = review["request"].take();
        let count = items(&request["object"]["metadata"]["finalizers"]).len();
        let finalizers: Vec<_> = (0..=count).map(|it| format!("example.test/{it}")).collect();
        let patch = json!([{ "op": "add", "path": "/metadata/finalizers", "value": finalizers }]);
        review["response"] = json!({
            "uid": request["uid"], "allowed": true,
            "patchType": "JSONPatch", "patch": STANDARD.encode(patch.to_string()),
        });
    })?;

    let server = trial.start(&[])?;
    trial.fill(&server, &format!("{ADMISSION}/mutatingwebhookconfigurations"), |number| {
        json!({ "metadata": { "name": name(number) }, "webhooks": [{
            "name": "add.example.test", "rules": [rule()], "sideEffects": "None",
            "admissionReviewVersions": ["v1"], "clientConfig": { "url": url, "caBundle": bundle },
        }] })
    })?;

    let mut session = Session::new(server.running.target(), USER, 0);
    retry(SETTLED_WAIT, || {
        let created = session.fetch_json(create(&objects::deployment("web")))?;
        match items(&created["metadata"]["finalizers"]).len() {
            called if called == trial.count => Ok(()),
            called => Err(Error::Http(format!("only {called} webhooks were called"))),
        }
    })?;
    measure(trial, &server)
}

fn policies(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    trial.fill(&server, &format!("{ADMISSION}/validatingadmissionpolicies"), |number| {
        let images = "object.spec.template.spec.containers.all(c, !c.image.endsWith(':latest'))";
        json!({ "metadata": { "name": name(number) }, "spec": {
            "matchConstraints": { "resourceRules": [rule()] },
            "validations": [{ "expression": images }],
        } })
    })?;
    trial.fill(&server, &format!("{ADMISSION}/validatingadmissionpolicybindings"), |number| {
        let spec = json!({ "policyName": name(number), "validationActions": ["Deny"] });
        json!({ "metadata": { "name": name(number) }, "spec": spec })
    })?;

    // kube-apiserver activates new policies once a second.
    std::thread::sleep(trial.each() * 5);
    let mut invalid = objects::deployment("web");
    invalid["spec"]["template"]["spec"]["containers"][0]["image"] = json!("web:latest");
    let invalid = create(&invalid).by(USER);
    retry(SETTLED_WAIT, || match server.running.target().call(&invalid)?.head.status {
        422 => Ok(()),
        status => Err(Error::Http(format!("{status} for a Deployment that the policies deny"))),
    })?;
    measure(trial, &server)
}
