//! Every verb and subresource of every stored resource.
//!
//! Discovery gives a resource's kind, scope, verbs and subresources. `data/conformance/samples.yaml`
//! gives a valid object for it.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::rc::Rc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::super::check::describe;
use super::super::subject::Version;
use super::session::{
    MERGE_PATCH, Outcome, PATIENCE, Reply, Session, Stop, fail, includes, items, unanswered,
};
use super::{Needs, Scenario};
use crate::binary::home;
use crate::case::Call;
use crate::diff::yaml;
use crate::error::Error;
use crate::http::Timeouts;
use crate::json::merge;
use crate::target::OpenBody;

const VERBS: [&str; 7] = ["create", "delete", "get", "list", "patch", "update", "watch"];

/// Subresources that talk to a container.
const NEED_A_NODE: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// An entry of `samples.yaml`, which explains the fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sample {
    since: Option<u32>,
    names: Option<[String; 2]>,
    object: Value,
    change: Option<Value>,
    immutable: Option<Value>,
    #[serde(default)]
    subresources: BTreeMap<String, SubresourceSample>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SubresourceSample {
    since: Option<u32>,
    write: Value,
    result: Option<Value>,
}

/// The samples by `group/version/resource`.
fn samples() -> Result<BTreeMap<String, Sample>, Error> {
    let path = home().join("data/conformance/samples.yaml");
    let invalid = |why: String| Error::Case { place: path.display().to_string(), why };
    let text = std::fs::read(&path).map_err(Error::file(&path))?;
    let mut documents = yaml::documents(&text).map_err(|why| invalid(why.to_string()))?;
    serde_json::from_value(documents.pop().unwrap_or_default())
        .map_err(|why| invalid(why.to_string()))
}

pub(super) fn scenarios() -> Result<Vec<Scenario>, Error> {
    let since = |minor: Option<u32>| minor.map_or(Needs::Nothing, |at| Needs::Since(Version(at)));
    let mut scenarios = Vec::new();
    for (name, sample) in samples()? {
        let sample = Rc::new((name.clone(), sample));
        let shared = Rc::clone(&sample);
        let whole = move |session: &Session<'_>| Resource::find(session, &shared)?.lifecycle();
        scenarios.push(Scenario::new(&name, whole).needing(since(sample.1.since)));
        for (subresource, part) in &sample.1.subresources {
            let scenario_name = format!("{name}/{subresource}");
            let shared = Rc::clone(&sample);
            let subresource = subresource.clone();
            let steps = move |session: &Session<'_>| {
                Resource::find(session, &shared)?.subresource(&subresource)
            };
            let needs = since(part.since.or(sample.1.since));
            scenarios.push(Scenario::new(scenario_name, steps).needing(needs));
        }
    }
    let known: Vec<_> = scenarios.iter().map(|scenario| scenario.name.clone()).collect();
    let complete = move |session: &Session<'_>| nothing_else_is_served(session, &known);
    scenarios.push(Scenario::new("all-discovered-resources", complete));
    Ok(scenarios)
}

fn prefix(api_version: &str) -> String {
    format!("/{}/{api_version}", if api_version == "v1" { "api" } else { "apis" })
}

fn can(entry: &Value, verb: &str) -> bool {
    items(&entry["verbs"]).iter().any(|known| known == verb)
}

/// Names the stored resources and their subresources that have no sample.
fn nothing_else_is_served(session: &Session<'_>, known: &[String]) -> Outcome {
    let groups = session.get("/apis")?.json;
    let versions = items(&groups["groups"]).iter().flat_map(|group| items(&group["versions"]));
    let versions = versions.filter_map(|version| version["groupVersion"].as_str());
    let mut unknown = Vec::new();
    // The samples of CRDs and APIServices may not have left discovery yet.
    for api_version in versions.filter(|version| !version.contains("example.com")).chain(["v1"]) {
        let list = session.get(&prefix(api_version))?.json;
        for entry in items(&list["resources"]) {
            let name = entry["name"].as_str().unwrap_or_default();
            let is_covered_here = match name.split_once('/') {
                Some((_, subresource)) => !NEED_A_NODE.contains(&subresource),
                None => can(entry, "delete"),
            };
            let name = format!("{api_version}/{name}");
            if is_covered_here && !known.contains(&name) {
                unknown.push(name);
            }
        }
    }
    if unknown.is_empty() {
        return Ok(());
    }
    Err(Stop::Skipped(format!("samples.yaml has no object for {}", unknown.join(", "))))
}

/// A resource as discovery describes it, in a namespace of its own.
struct Resource<'a> {
    session: &'a Session<'a>,
    sample: &'a Sample,
    api_version: &'a str,
    plural: &'a str,
    /// The discovery document of the group version.
    discovery: Reply,
    entry: Value,
    /// Also the value of the label by which its objects are selected.
    namespace: String,
}

impl<'a> Resource<'a> {
    fn find(session: &'a Session<'a>, (name, sample): &'a (String, Sample)) -> Outcome<Self> {
        let (api_version, plural) = name.rsplit_once('/').unwrap_or_default();
        if let Some((group, _)) = api_version.split_once('/') {
            let listed = json!({ "name": group, "versions": [{ "groupVersion": api_version }] });
            session.get("/apis")?.has(&json!({ "groups": [listed] }))?;
            session.get(&format!("/apis/{group}"))?.has(&listed)?;
        }
        let mut verbs = VERBS.to_vec();
        if plural != "namespaces" {
            verbs.push("deletecollection");
        }
        let expected = json!({ "resources": [{ "name": plural, "verbs": verbs }] });
        let discovery = session.get(&prefix(api_version))?.has(&expected)?;
        let entry = entry(&discovery, plural)?;
        let namespace = session.namespace()?;
        Ok(Self { session, sample, api_version, plural, discovery, entry, namespace })
    }

    fn in_all_namespaces(&self) -> String {
        format!("{}/{}", prefix(self.api_version), self.plural)
    }

    fn collection(&self) -> String {
        if self.entry["namespaced"] != true {
            return self.in_all_namespaces();
        }
        format!("{}/namespaces/{}/{}", prefix(self.api_version), self.namespace, self.plural)
    }

    fn selector(&self) -> String {
        format!("labelSelector=scenario%3D{}", self.namespace)
    }

    /// Replaces `$name` and `$namespace`.
    fn filled(&self, value: &Value, name: &str) -> Value {
        let text = value.to_string().replace("$namespace", &self.namespace).replace("$name", name);
        serde_json::from_str(&text).unwrap_or_default()
    }

    fn object(&self, name: &str) -> Value {
        let mut object = json!({
            "apiVersion": self.api_version,
            "kind": self.entry["kind"],
            "metadata": { "name": name, "labels": { "scenario": self.namespace } },
        });
        merge(&mut object, &self.filled(&self.sample.object, name));
        object
    }

    fn path(&self, object: &Value) -> String {
        format!("{}/{}", self.collection(), name_of(object))
    }

    fn create(&self, object: &Value) -> Outcome<Reply> {
        self.session.create(&self.collection(), object)?.has(object)
    }

    /// Creates two objects, changes the first in every way, deletes both, and checks what a watch saw.
    fn lifecycle(&self) -> Outcome {
        let session = self.session;
        let names = self.sample.names.clone().unwrap_or(["first".into(), "second".into()]);
        let [first, second] = names.map(|name| self.object(&name));
        let selected = format!("{}?{}", self.collection(), self.selector());
        let empty = session.get(&selected)?;
        empty.lists(&[])?;
        let watch = Watch::open(session, &selected, &empty.json)?;

        let path = self.path(&first);
        let created = self.create(&first)?;
        session.post(&self.collection(), &first)?.code(409)?;
        let has_uid = created.json["metadata"]["uid"].is_string();
        created.equal("has a UID", &json!(true), &json!(has_uid))?;
        let identity = json!({ "metadata": { "uid": created.json["metadata"]["uid"] } });
        session.get(&path)?.has(&first)?.has(&identity)?;
        let apply = format!("{}?fieldManager=scenario", self.path(&second));
        session
            .try_patch(&apply, "application/apply-patch+yaml", &second)?
            .code(201)?
            .has(&second)?;
        let both = [name_of(&first), name_of(&second)];
        session.get(&selected)?.lists(&both)?;
        session.get(&format!("{}?{}", self.in_all_namespaces(), self.selector()))?.lists(&both)?;

        self.change_in_every_way(&path, &created.json)?;

        self.delete(&path)?;
        session.get(&selected)?.lists(&[name_of(&second)])?;
        if can(&self.entry, "deletecollection") {
            self.create(&self.unselected(&first))?;
            session.delete(&format!("{selected}&propagationPolicy=Background"))?;
            self.finish_deletion(&self.path(&second))?;
            session.get(&path)?.has(&json!({ "metadata": { "deletionTimestamp": null } }))?;
            self.delete(&path)?;
        } else {
            self.delete(&self.path(&second))?;
        }
        watch.saw(&[
            json!({ "type": "ADDED", "object": first }),
            json!({ "type": "ADDED", "object": second }),
            json!({ "type": "MODIFIED", "object": annotated("merge") }),
            json!({ "type": "MODIFIED", "object": annotated("update") }),
            json!({ "type": "DELETED", "object": identity }),
            json!({ "type": "DELETED", "object": { "metadata": { "name": name_of(&second) } } }),
        ])
    }

    fn unselected(&self, object: &Value) -> Value {
        let mut object = object.clone();
        object["metadata"]["labels"]["scenario"] = format!("not-{}", self.namespace).into();
        object
    }

    fn change_in_every_way(&self, path: &str, created: &Value) -> Outcome {
        let session = self.session;
        let mut change = annotated("merge");
        merge(&mut change, self.sample.change.as_ref().unwrap_or(&json!({})));
        session.patch(path, &change)?.has(&change)?;
        session.get(path)?.has(&change)?;

        let strategic = annotated("strategic");
        let media_type = "application/strategic-merge-patch+json";
        session.try_patch(path, media_type, &strategic)?.code(200)?.has(&strategic)?;
        let add = json!([{ "op": "add", "path": "/metadata/annotations/json", "value": "done" }]);
        let patched = session.try_patch(path, "application/json-patch+json", &add)?;
        patched.code(200)?.has(&annotated("json"))?;

        // The update takes the sample's change back.
        let mut update = annotated("update");
        if let Some(change) = &self.sample.change {
            merge(&mut update, &original_values(created, change));
        }
        session.try_update(path, path, &update)?.code(200)?.has(&update)?;
        session.get(path)?.has(&update)?;
        let stale =
            json!({ "metadata": { "resourceVersion": created["metadata"]["resourceVersion"] } });
        session.try_patch(path, MERGE_PATCH, &stale)?.code(409)?;

        if let Some(forbidden) = &self.sample.immutable {
            session.try_patch(path, MERGE_PATCH, forbidden)?.code(422)?;
            session.try_update(path, path, forbidden)?.code(422)?;
        }
        Ok(())
    }

    /// Writes the subresource with each verb that discovery lists, each time on a new object.
    fn subresource(&self, name: &str) -> Outcome {
        let session = self.session;
        let entry = entry(&self.discovery, &format!("{}/{name}", self.plural))?;
        let verbs: &[&str] = match name {
            "binding" | "eviction" | "token" => &["create"],
            "finalize" => &["update"],
            _ => &["get", "patch", "update"],
        };
        self.discovery.equal(&format!("verbs of {name}"), &json!(verbs), &entry["verbs"])?;
        let sample = &self.sample.subresources[name];
        for verb in verbs.iter().filter(|verb| **verb != "get") {
            let object_name = format!("{name}-{verb}");
            let object = self.object(&object_name);
            let path = self.path(&object);
            let part = format!("{path}/{name}");
            let write = self.filled(&sample.write, &object_name);
            let created = self.create(&object)?;
            let written = match *verb {
                "create" => session.create(&part, &write)?,
                "patch" => session.patch(&part, &write)?.has(&write)?,
                _ => {
                    let from = if can(&entry, "get") { &part } else { &path };
                    session.try_update(from, &part, &write)?.code(200)?.has(&write)?
                }
            };
            match name {
                "eviction" => session.wait_until_gone(&path)?,
                "token" => {
                    let token = written.json["status"]["token"].as_str().unwrap_or_default();
                    written.equal(
                        "parts of the token",
                        &json!(3),
                        &token.split('.').count().into(),
                    )?;
                }
                _ => {
                    let stored =
                        session.get(&path)?.has(sample.result.as_ref().unwrap_or(&write))?;
                    if name == "status" {
                        stored.equal("spec", &created.json["spec"], &stored.json["spec"])?;
                    }
                }
            }
            if name != "eviction" {
                self.delete(&path)?;
            }
        }
        Ok(())
    }

    fn delete(&self, path: &str) -> Outcome {
        self.session
            .delete(&format!("{path}?propagationPolicy=Background&gracePeriodSeconds=0"))?;
        self.finish_deletion(path)
    }

    /// Removes the finalizers that kube-controller-manager would, and waits for the object to go.
    fn finish_deletion(&self, path: &str) -> Outcome {
        self.session.eventually(|| {
            let reply = self.session.send(&Call::of("GET", path))?;
            let metadata = &reply.json["metadata"];
            let is_protected = items(&metadata["finalizers"])
                .iter()
                .any(|name| name.as_str().is_some_and(|name| name.ends_with("-protection")));
            if metadata["deletionTimestamp"].is_string() {
                if is_protected {
                    self.session.patch(path, &json!({ "metadata": { "finalizers": null } }))?;
                } else if self.plural == "namespaces" {
                    let done = json!({ "spec": { "finalizers": [] } });
                    self.session.try_update(path, &format!("{path}/finalize"), &done)?;
                }
            }
            reply.code(404).map(drop)
        })
    }
}

fn entry(discovery: &Reply, name: &str) -> Outcome<Value> {
    let all = items(&discovery.json["resources"]);
    let entry = all.iter().find(|entry| entry["name"] == name).cloned().unwrap_or_default();
    discovery.equal("resource", &json!(name), &entry["name"])?;
    Ok(entry)
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn annotated(name: &str) -> Value {
    json!({ "metadata": { "annotations": { name: "done" } } })
}

/// The values that `original` has for the fields in `change`.
fn original_values(original: &Value, change: &Value) -> Value {
    match change {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, value)| (name.clone(), original_values(&original[name], value)))
            .collect(),
        _ => original.clone(),
    }
}

/// An open watch. Its events wait in the socket until they are read.
struct Watch {
    call: Call,
    body: OpenBody,
}

impl Watch {
    fn open(session: &Session<'_>, selected: &str, list: &Value) -> Outcome<Self> {
        let version = list["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        let call = Call::of("GET", format!("{selected}&watch=true&resourceVersion={version}"));
        let timeouts = Timeouts { each: PATIENCE, whole: None };
        let (head, body) = session.target.open(&call, timeouts).map_err(unanswered(&call))?;
        if head.status != 200 {
            return fail(describe(&call), "status 200", format!("status {}", head.status));
        }
        Ok(Self { call, body })
    }

    /// Requires these events in this order. Controllers may cause others in between.
    fn saw(self, expected: &[Value]) -> Outcome {
        let mut lines = BufReader::new(self.body).lines().map_while(Result::ok);
        let mut seen = Vec::new();
        for wanted in expected {
            let is_found = lines.any(|line| {
                let event: Value = serde_json::from_str(&line).unwrap_or_default();
                seen.push(format!("{} {}", event["type"], name_of(&event["object"])));
                includes(&event, wanted)
            });
            if !is_found {
                let actual = format!("only these events: {}", seen.join(", "));
                return fail(describe(&self.call), format!("the event {wanted}"), actual);
            }
        }
        Ok(())
    }
}
