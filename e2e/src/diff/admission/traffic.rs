//! Sends the requests of `data/diff/admission/traffic.yaml`, which also describes its format.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::webhooks::{PHASES, Webhooks};
use crate::binary::home;
use crate::case::{Body, Call};
use crate::client::Client;
use crate::clock::poll;
use crate::diff::compare::Outcome;
use crate::diff::discovery::{Resource, prefix};
use crate::diff::manifests::Manifests;
use crate::diff::yaml;
use crate::error::Error;
use crate::harness::{APPLY_PATCH, MERGE_PATCH, items, wait_until};
use crate::json::merge;
use crate::target::Target;

const WAIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);
const DEFAULT_NAMESPACE: &str = "/api/v1/namespaces/default/";

#[derive(Deserialize)]
struct Traffic {
    conditions: BTreeMap<String, [String; 2]>,
    seeds: Vec<Value>,
    routes: Vec<Step>,
    cases: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    send: String,
    from: Option<Source>,
    body: Option<Value>,
    #[serde(default)]
    mutate: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Source {
    Seed,
    Stored,
}

impl Traffic {
    fn load() -> Result<Self, Error> {
        let path = home().join("data/diff/admission/traffic.yaml");
        let invalid = |why| Error::Case { place: path.display().to_string(), why };
        let text = std::fs::read(&path).map_err(Error::file(&path))?;
        let document = yaml::documents(&text).map_err(|why| invalid(why.to_string()))?.pop();
        let mut traffic = Self::deserialize(document.unwrap_or_default())
            .map_err(|why| invalid(why.to_string()))?;
        let mut manifests = Manifests::default();
        manifests.read(&home().join("data/diff/seeds"))?;
        traffic.seeds.extend(manifests.objects);
        Ok(traffic)
    }
}

impl Step {
    fn method_and_path(&self) -> (&str, &str) {
        self.send.split_once(' ').unwrap_or((&self.send, ""))
    }

    /// The step's verb and resource as discovery names them, such as `patch pods/status`.
    fn route(&self, plural: &str) -> String {
        let (method, path) = self.method_and_path();
        let verb = match method {
            "POST" => "create",
            "PUT" => "update",
            "DELETE" if path.starts_with('/') => "delete",
            "DELETE" => "deletecollection",
            _ => "patch",
        };
        match without_query(path).split('/').nth(2) {
            Some(subresource) => format!("{verb} {plural}/{subresource}"),
            None => format!("{verb} {plural}"),
        }
    }

    fn call(&self, path: &str, seed: &Value, stored: Value) -> Call {
        let (method, media_type) = match self.method_and_path().0 {
            "APPLY" => ("PATCH", APPLY_PATCH),
            "PATCH" => ("PATCH", MERGE_PATCH),
            method => (method, "application/json"),
        };
        let mut body = match self.from {
            Some(Source::Seed) => seed.clone(),
            Some(Source::Stored) => stored,
            None => Value::Null,
        };
        if let Some(change) = &self.body {
            merge(&mut body, change);
        }
        let body = if body.is_null() { Body::None } else { Body::Text(body.to_string()) };
        Call::of(method, path).with_header("Content-Type", media_type).with_body(body)
    }
}

struct Recorder<'a> {
    traffic: &'a Traffic,
    client: Client,
    webhooks: Webhooks,
    results: Map<String, Value>,
}

/// Returns the result of each request, by the number of its step, its method and its path.
pub(super) fn send(target: &Target) -> Result<Map<String, Value>, Error> {
    let traffic = &Traffic::load()?;
    let client = Client::connect(target)?;
    let mut recorder =
        Recorder { traffic, client, webhooks: Webhooks::default(), results: Map::new() };
    recorder.configure_webhooks()?;

    for (number, step) in traffic.cases.iter().enumerate() {
        let (_, path) = step.method_and_path();
        let path = format!("{}{path}", if path.starts_with('/') { "" } else { DEFAULT_NAMESPACE });
        let stored = recorder.settled(without_query(&path))?;
        recorder.record(
            &format!("case {number}"),
            step,
            &step.call(&path, &Value::Null, stored),
        )?;
    }

    let has_crd =
        |groups: &Value| items(&groups["groups"]).iter().any(|it| it["name"] == "example.com");
    let groups = recorder.get_until("/apis", has_crd)?;
    let versions = items(&groups["groups"]).iter().flat_map(|group| items(&group["versions"]));
    let versions = versions.filter_map(|version| version["groupVersion"].as_str());
    for api_version in std::iter::once("v1").chain(versions) {
        recorder.write_to_every_route(api_version)?;
    }
    Ok(recorder.results)
}

impl Recorder<'_> {
    fn configure_webhooks(&mut self) -> Result<(), Error> {
        for phase in PHASES {
            self.client.call(&self.webhooks.start(phase)?)?;
        }
        let marker = Call::json(
            "POST",
            format!("{DEFAULT_NAMESPACE}configmaps?dryRun=All"),
            &json!({"metadata": {"name": "marker"}}),
        );
        wait_until("a call of the webhooks", WAIT, || {
            let (_, reviews) = self.webhooks.during(&Value::Null, || self.client.call(&marker));
            reviews.len() == PHASES.len()
        })
    }

    fn write_to_every_route(&mut self, api_version: &str) -> Result<(), Error> {
        let traffic = self.traffic;
        let list = self.get_until(&prefix(api_version), |list| list["resources"].is_array())?;
        let entries = items(&list["resources"]);
        let routes: BTreeSet<String> = entries.iter().flat_map(writing_routes).collect();
        let mut unreached = routes.clone();

        for resource in entries.iter().filter_map(|entry| Resource::of(api_version, entry)) {
            let is_of_kind =
                |seed: &&Value| seed["apiVersion"] == api_version && seed["kind"] == resource.kind;
            let Some(seed) = traffic.seeds.iter().find(is_of_kind) else { continue };
            let name = seed["metadata"]["name"].as_str().unwrap_or_default();
            for (number, step) in traffic.routes.iter().enumerate() {
                let Some(route) = routes.get(&step.route(&resource.plural)) else { continue };
                unreached.remove(route);
                let stored = self.settled(&format!("{}/{name}", resource.collection()))?;
                let path = resource.collection() + &step.method_and_path().1.replace("NAME", name);
                self.record(&format!("route {number}"), step, &step.call(&path, seed, stored))?;
            }
        }

        if unreached.is_empty() {
            return Ok(());
        }
        let why = format!("no seed or no step for {unreached:?}");
        Err(Error::Case { place: api_version.to_owned(), why })
    }

    fn record(&mut self, title: &str, step: &Step, call: &Call) -> Result<(), Error> {
        let (response, reviews) = self.webhooks.during(&step.mutate, || self.client.call(call));
        let Outcome { code, body, .. } = Outcome::of(&response?);
        let mut result = json!({"code": code, "reviews": reviews});
        if !step.mutate.is_null() {
            result["response"] = body;
        }
        self.results.insert(format!("{title}: {} {}", call.method, call.path), result);
        Ok(())
    }

    /// Reads an object, after waiting until it has the condition that `traffic.yaml` names for its
    /// kind and the watch cache has caught up. Otherwise kube-apiserver would first run admission
    /// for the next write against an older state.
    fn settled(&mut self, path: &str) -> Result<Value, Error> {
        let conditions = &self.traffic.conditions;
        let object = self.get_until(path, |object| {
            let present = items(&object["status"]["conditions"]);
            let awaited = object["kind"].as_str().and_then(|kind| conditions.get(kind));
            awaited.is_none_or(|[name, status]| {
                present.iter().any(|it| it["type"] == *name && it["status"] == *status)
            })
        })?;
        if object["metadata"]["uid"].is_string() {
            self.get_until(&format!("{path}?resourceVersion=0"), |cached| {
                cached["metadata"] == object["metadata"]
            })?;
        }
        Ok(object)
    }

    fn get_until(
        &mut self,
        path: &str,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Result<Value, Error> {
        let found = poll(WAIT, POLL, || {
            let body = self.client.call(&Call::get(path)).map(|it| Outcome::of(&it).body);
            body.map(|body| is_wanted(&body).then_some(body)).transpose()
        });
        found.ok_or_else(|| Error::Http(format!("{path} never becomes ready")))?
    }
}

/// The write verbs of a resource in discovery, each in the form of [`Step::route`].
fn writing_routes(entry: &Value) -> impl Iterator<Item = String> {
    let name = entry["name"].as_str().unwrap_or_default();
    let verbs = items(&entry["verbs"]).iter().filter_map(Value::as_str);
    let writing = verbs.filter(|verb| !matches!(*verb, "get" | "list" | "watch"));
    writing.map(move |verb| format!("{verb} {name}"))
}

fn without_query(path: &str) -> &str {
    path.split_once('?').map_or(path, |(path, _)| path)
}
