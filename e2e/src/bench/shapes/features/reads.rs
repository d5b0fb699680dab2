//! OpenAPI documents, lists in other versions and formats, and gets in special settings.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::{Feature, Trial};
use crate::bench::common::{BINDINGS, FLOW_SCHEMAS, SETTLED_WAIT, USER, flow_schema};
use crate::bench::shapes::form::{Form, JSON, OPENAPI_INDEX, OPENAPI_PROTOBUF, TABLE};
use crate::bench::shapes::objects::{self, name};
use crate::bench::shapes::session::Session;
use crate::bench::shapes::side::Started;
use crate::bench::shapes::stored::Collection;
use crate::error::Error;
use crate::harness::{Folder, all_at_once, file_flag, items, retry};
use crate::http::serve_json_over_tls;
use crate::usage;

const STORED_VERSION: &str = "/apis/example.test/v1/namespaces/default/gadgets";
const OTHER_VERSION: &str = "/apis/example.test/v2/namespaces/default/gadgets";
const CHANGES: usize = 5;
const GETS_ON_A_CONNECTION: usize = 10;

pub(super) fn all() -> Vec<Feature> {
    vec![
        Feature::new("the first OpenAPI v3 index, ms", 0, first_index),
        Feature::new("the first index and the document of apps/v1, ms", 0, first_apply),
        Feature::new("the first OpenAPI v3 index with {} CRDs, ms", 300, first_index),
        Feature::new("the first OpenAPI v2 document, ms", 0, first_openapi_2),
        Feature::new("the first OpenAPI v2 document with {} CRDs, ms", 300, first_openapi_2),
        Feature::new("select none of {} objects that a webhook converts, ms", 200, converted_list),
        Feature::new("five changes under {} watches, objects converted", 20, converted_events),
        Feature::new("list {} Events in events.k8s.io, ms", 500, events),
        Feature::new("list {} autoscalers in v1, ms", 300, autoscalers),
        Feature::new("list {} FlowSchemas as a Table, ms", 1_000, flow_schemas),
        Feature::new("list {} ClusterRoleBindings as a Table, ms", 3_000, bindings),
        Feature::new("a get beside {} ClusterRoleBindings, ms", 10, get_beside_bindings),
        Feature::new("a get beside {} ClusterRoleBindings, ms", 3_000, get_beside_bindings),
        Feature::new("an audited list of {} Secrets of 400 kB, ms", 20, audited_list),
        Feature::new("{} parallel gets with envtest's pause, ms", 2_000, |trial| {
            paused_gets(trial).map(|(milliseconds, _)| milliseconds)
        })
        .without_baseline(),
        Feature::new("{} parallel gets with envtest's pause, threads", 2_000, |trial| {
            paused_gets(trial).map(|(_, threads)| threads as f64)
        })
        .without_baseline(),
    ]
}

/// Starts a server with CRDs, ten in each group.
fn with_definitions<'a>(trial: &Trial<'a>) -> Result<Started<'a>, Error> {
    let server = trial.side.start()?;
    server.running.wait_and_grant_access()?;
    let group = |number: usize| format!("group-{}.example.test", number / 10);
    trial.fill(&server, Collection::Definitions.path(), |number| {
        let mut definition = objects::large_definition(&name(number), 100);
        definition["metadata"]["name"] = json!(format!("{}.{}", name(number), group(number)));
        definition["spec"]["group"] = json!(group(number));
        definition
    })?;

    let mut session = Session::new(server.running.target(), USER, 0);
    for number in 0..trial.count {
        let path = format!("/apis/{}/v1/{}", group(number), name(number));
        retry(SETTLED_WAIT, || session.send(JSON.request("GET", &path)))?;
    }
    Ok(server)
}

fn get_document(session: &mut Session, path: &str, form: Form) -> Result<(), Error> {
    form.containing("apis/apps/v1").check_form(&session.fetch(form.request("GET", path))?)
}

fn first_index(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = with_definitions(trial)?;
    trial.once(&server, |session| get_document(session, "/openapi/v3", OPENAPI_INDEX))
}

/// What `kubectl apply` reads before it writes a Deployment.
fn first_apply(trial: &Trial<'_>) -> Result<f64, Error> {
    trial.once(&with_definitions(trial)?, |session| {
        get_document(session, "/openapi/v3", OPENAPI_INDEX)?;
        get_document(session, "/openapi/v3/apis/apps/v1", JSON.gzip())
    })
}

fn first_openapi_2(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = with_definitions(trial)?;
    trial.once(&server, |session| get_document(session, "/openapi/v2", OPENAPI_PROTOBUF.gzip()))
}

/// Starts a server with a CRD that has a conversion webhook. The counter has the number of objects
/// that the webhook has converted.
fn with_conversion<'a>(trial: &Trial<'a>) -> Result<(Started<'a>, Arc<AtomicUsize>), Error> {
    let converted = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&converted);
    let (url, bundle) = serve_json_over_tls(move |review| {
        let request = review["request"].take();
        let mut objects = items(&request["objects"]).to_vec();
        for object in &mut objects {
            object["apiVersion"] = request["desiredAPIVersion"].clone();
        }
        counter.fetch_add(objects.len(), Ordering::Relaxed);
        review["response"] = json!({
            "uid": request["uid"], "result": { "status": "Success" }, "convertedObjects": objects,
        });
    })?;

    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let mut definition = objects::definition("gadgets", "Gadget", &schema, ".spec.size");
    definition["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
        "conversionReviewVersions": ["v1"], "clientConfig": { "url": url, "caBundle": bundle },
    } });

    let server = trial.start(&[])?;
    let mut session = Session::new(server.running.target(), USER, 0);
    session.create(Collection::Definitions.path(), &definition)?;
    retry(SETTLED_WAIT, || session.send(JSON.request("GET", OTHER_VERSION)))?;
    Ok((server, converted))
}

fn gadget(number: usize) -> Value {
    let mut gadget = objects::widget(&name(number));
    gadget["kind"] = json!("Gadget");
    gadget
}

fn converted_list(trial: &Trial<'_>) -> Result<f64, Error> {
    let (server, _) = with_conversion(trial)?;
    trial.fill(&server, STORED_VERSION, gadget)?;
    list(trial, &server, format!("{OTHER_VERSION}?labelSelector=absent"), JSON, 0)
}

fn converted_events(trial: &Trial<'_>) -> Result<f64, Error> {
    let (server, converted) = with_conversion(trial)?;
    let mut session = Session::new(server.running.target(), USER, 0);
    session.create(STORED_VERSION, &gadget(0))?;
    session.keep_watching(OTHER_VERSION, JSON, trial.count)?;

    let before = converted.load(Ordering::Relaxed);
    for _ in 0..CHANGES {
        let turn = session.label(&format!("{STORED_VERSION}/{}", name(0)))?;
        session.receive(&turn)?;
    }
    Ok((converted.load(Ordering::Relaxed) - before) as f64)
}

fn list(
    trial: &Trial<'_>,
    server: &Started<'_>,
    path: String,
    form: Form,
    found: usize,
) -> Result<f64, Error> {
    trial.repeated(server, move |session| session.read(form.request("GET", &path), form, found))
}

fn events(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    let event = |number| objects::event(&name(number), "default", number);
    trial.fill(&server, Collection::Events.path(), event)?;
    let path = "/apis/events.k8s.io/v1/namespaces/default/events";
    list(trial, &server, path.to_owned(), JSON, trial.count)
}

fn autoscalers(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    let path = |version| {
        format!("/apis/autoscaling/{version}/namespaces/default/horizontalpodautoscalers")
    };
    trial.fill(&server, &path("v2"), |number| {
        let target = json!({ "apiVersion": "apps/v1", "kind": "Deployment", "name": "web" });
        let spec = json!({ "scaleTargetRef": target, "maxReplicas": 5 });
        json!({ "metadata": { "name": name(number) }, "spec": spec })
    })?;
    list(trial, &server, path("v1"), JSON, trial.count)
}

fn flow_schemas(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    trial.fill(&server, FLOW_SCHEMAS, |number| flow_schema(&name(number)))?;
    list(trial, &server, FLOW_SCHEMAS.to_owned(), TABLE, trial.count)
}

fn with_bindings<'a>(trial: &Trial<'a>) -> Result<Started<'a>, Error> {
    let server = trial.start(&[])?;
    trial.fill(&server, BINDINGS, |number| {
        json!({
            "metadata": { "name": name(number) },
            "roleRef": { "kind": "ClusterRole", "name": "view" },
            "subjects": [{ "kind": "User", "name": format!("user-{number}") }],
        })
    })?;
    Ok(server)
}

fn bindings(trial: &Trial<'_>) -> Result<f64, Error> {
    list(trial, &with_bindings(trial)?, BINDINGS.to_owned(), TABLE, trial.count)
}

fn get_beside_bindings(trial: &Trial<'_>) -> Result<f64, Error> {
    list(trial, &with_bindings(trial)?, format!("{BINDINGS}/{}", name(0)), JSON, 1)
}

fn audited_list(trial: &Trial<'_>) -> Result<f64, Error> {
    let rule = json!({ "level": "RequestResponse", "verbs": ["list"], "users": [USER] });
    let policy = json!({ "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule] });
    let folder = Folder::new()?;
    let policy = file_flag(folder.path(), "audit-policy-file", &policy.to_string())?;
    // Standard output would end up in a pipe that nobody reads.
    let log = file_flag(folder.path(), "audit-log-path", "")?;

    let server = trial.start(&[policy, log])?;
    let secrets = Collection::Secrets.path();
    trial.fill(&server, secrets, |number| objects::secret(number, 300_000))?;
    list(trial, &server, secrets.to_owned(), JSON, trial.count)
}

/// The CPU time of all gets, and the number of the server's threads right after them.
fn paused_gets(trial: &Trial<'_>) -> Result<(f64, u64), Error> {
    let server = trial.start(&["--write-response-pause=300us".to_owned()])?;
    let target = server.running.target();
    let get =
        |session: &mut Session| session.send(JSON.request("GET", "/api/v1/namespaces/default"));

    // Connect first, so that TLS handshakes are not counted. The administrator is never queued.
    let connect = |number| {
        let mut session = Session::new(target, "admin", number);
        get(&mut session).map(|_| session)
    };
    let sessions = (0..trial.count.div_ceil(GETS_ON_A_CONNECTION)).map(connect);
    let sessions = sessions.collect::<Result<Vec<_>, _>>()?;

    let milliseconds = trial.once(&server, |_| {
        let outcomes = all_at_once(sessions, |mut session| {
            (0..GETS_ON_A_CONNECTION).try_for_each(|_| get(&mut session).map(drop))
        });
        outcomes.into_iter().collect()
    })?;
    Ok((milliseconds, usage::threads(server.running.replicas[0].pid()).unwrap_or_default()))
}
