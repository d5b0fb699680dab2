//! Checks the verbs and subresources of every stored resource, except the subresources that need a
//! real node.
//!
//! Discovery gives a resource's kind, scope, verbs and subresources. `data/conformance/samples.yaml`
//! gives a valid object for it.

use std::collections::BTreeMap;
use std::rc::Rc;

use serde::Deserialize;
use serde_json::{Value, json};

use super::super::read_data;
use super::super::subject::Version;
use super::checker::{Checker, Outcome, Reply, ScenarioStop, includes, name_of};
use super::watch::Watch;
use super::{Needs, Scenario};
use crate::case::Call;
use crate::error::Error;
use crate::harness::{APPLY_PATCH, JSON_PATCH, MERGE_PATCH, STRATEGIC_PATCH, items};
use crate::json::merge;

const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io";

const VERBS: [&str; 7] = ["create", "delete", "get", "list", "patch", "update", "watch"];

/// Subresources that connect to a kubelet or a container, and so need a real node.
const NEED_A_NODE: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// An entry of `samples.yaml`. That file explains the fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Sample {
    since: Option<Version>,
    names: Option<[String; 2]>,
    object: Value,
    #[serde(default)]
    row: BTreeMap<String, Value>,
    change: Option<Value>,
    immutable: Option<Value>,
    #[serde(default)]
    subresources: BTreeMap<String, SubresourceSample>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct SubresourceSample {
    since: Option<Version>,
    write: Value,
    result: Option<Value>,
    ignored: Option<Value>,
    protected_since: Option<Version>,
}

pub(super) fn scenarios() -> Result<Vec<Scenario>, Error> {
    let since = |first: Option<Version>| first.map_or(Needs::Nothing, Needs::Since);
    let mut scenarios = Vec::new();
    for (name, sample) in read_data::<BTreeMap<String, Sample>>("samples")? {
        let sample = Rc::new((name.clone(), sample));
        let shared = Rc::clone(&sample);
        let whole = move |checker: &Checker<'_>| Resource::find(checker, &shared)?.lifecycle();
        scenarios.push(Scenario::new(&name, whole).needing(since(sample.1.since)));
        for (subresource, part) in &sample.1.subresources {
            let scenario_name = format!("{name}/{subresource}");
            let shared = Rc::clone(&sample);
            let subresource = subresource.clone();
            let steps = move |checker: &Checker<'_>| {
                Resource::find(checker, &shared)?.subresource(&subresource)
            };
            let needs = since(part.since.or(sample.1.since));
            scenarios.push(Scenario::new(scenario_name, steps).needing(needs));
        }
    }

    let known: Vec<_> = scenarios.iter().map(|scenario| scenario.name.clone()).collect();
    let complete = move |checker: &Checker<'_>| nothing_else_is_served(checker, &known);
    scenarios.push(Scenario::new("all-discovered-resources", complete));
    Ok(scenarios)
}

fn prefix(api_version: &str) -> String {
    format!("/{}/{api_version}", if api_version == "v1" { "api" } else { "apis" })
}

fn can(entry: &Value, verb: &str) -> bool {
    items(&entry["verbs"]).iter().any(|known| known == verb)
}

/// Passes if every stored resource and subresource in discovery has a sample, except those in
/// `NEED_A_NODE`. Otherwise the check is skipped, with the names of those that have none.
fn nothing_else_is_served(checker: &Checker<'_>, known: &[String]) -> Outcome {
    let groups = checker.get("/apis")?.json;
    let versions = items(&groups["groups"]).iter().flat_map(|group| items(&group["versions"]));
    let versions = versions.filter_map(|version| version["groupVersion"].as_str());

    let mut unknown = Vec::new();
    // Skip the groups that the sample CRDs and APIServices added: they may still be in discovery.
    for api_version in versions.filter(|version| !version.contains("example.com")).chain(["v1"]) {
        let list = checker.get(&prefix(api_version))?.json;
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
    Err(ScenarioStop::Skipped(format!("samples.yaml has no object for {}", unknown.join(", "))))
}

/// A resource as discovery describes it, in a namespace of its own.
struct Resource<'a> {
    checker: &'a Checker<'a>,
    sample: &'a Sample,
    api_version: &'a str,
    plural: &'a str,
    /// The discovery document of the group version.
    discovery: Reply,
    entry: Value,
    /// The scenario's namespace. Its name is also the value of the label that selects the objects.
    namespace: String,
}

impl<'a> Resource<'a> {
    fn find(checker: &'a Checker<'a>, (name, sample): &'a (String, Sample)) -> Outcome<Self> {
        let (api_version, plural) = name.rsplit_once('/').unwrap_or_default();
        if let Some((group, _)) = api_version.split_once('/') {
            let listed = json!({ "name": group, "versions": [{ "groupVersion": api_version }] });
            checker.get("/apis")?.has(&json!({ "groups": [listed] }))?;
            checker.get(&format!("/apis/{group}"))?.has(&listed)?;
        }

        let mut verbs = VERBS.to_vec();
        if plural != "namespaces" {
            verbs.push("deletecollection");
        }
        let expected = json!({ "resources": [{ "name": plural, "verbs": verbs }] });
        let discovery = checker.get(&prefix(api_version))?.has(&expected)?;
        let entry = entry(&discovery, plural)?;

        let namespace = checker.namespace()?;
        Ok(Self { checker, sample, api_version, plural, discovery, entry, namespace })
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
        self.checker.create(&self.collection(), object)?.has(object)
    }

    /// Creates an object with the same name and labels in the namespace `default`. Returns its
    /// path, or `None` if the resource is cluster-scoped.
    fn create_twin(&self, object: &Value) -> Outcome<Option<String>> {
        if self.entry["namespaced"] != true {
            return Ok(None);
        }
        let moved = |text: String| text.replace(&self.namespace, "default");
        let mut twin: Value = serde_json::from_str(&moved(object.to_string())).unwrap_or_default();
        twin["metadata"] = object["metadata"].clone();
        self.checker.create(&moved(self.collection()), &twin)?;
        Ok(Some(moved(self.path(object))))
    }

    /// Creates two objects, changes the first with each patch type and a PUT, deletes both, and
    /// checks the events that a watch received.
    fn lifecycle(&self) -> Outcome {
        let checker = self.checker;
        let names = self.sample.names.clone().unwrap_or(["first".into(), "second".into()]);
        let [first, second] = names.map(|name| self.object(&name));
        let selected = format!("{}?{}", self.collection(), self.selector());
        let empty = checker.get(&selected)?;
        empty.lists(&[])?;
        let watch = Watch::open(checker, &selected, &empty.json)?;

        let path = self.path(&first);
        let twin = self.create_twin(&first)?;
        checker.send(&Call::get(&path))?.code(404)?;
        let created = self.create(&first)?;
        checker.post(&self.collection(), &first)?.code(409)?;
        created.holds("has a UID", created.json["metadata"]["uid"].is_string())?;
        let identity = json!({ "metadata": { "uid": created.json["metadata"]["uid"] } });
        checker.get(&path)?.has(&first)?.has(&identity)?;
        let apply = format!("{}?fieldManager=scenario", self.path(&second));
        checker.try_patch(&apply, APPLY_PATCH, &second)?.code(201)?.has(&second)?;
        let both = [name_of(&first), name_of(&second)];
        checker.get(&selected)?.lists(&both)?;
        let everywhere: Vec<_> = twin.iter().map(|_| both[0]).chain(both).collect();
        checker
            .get(&format!("{}?{}", self.in_all_namespaces(), self.selector()))?
            .lists(&everywhere)?;
        self.check_table(&selected, &identity)?;

        self.change_in_every_way(&path, &selected, &created.json)?;
        self.refuses_stale_writes(&path, &path, &marked("stale"), &created.json)?;
        self.refuses_stale_deletes(&path, &selected, &created.json)?;
        let labels = json!({ "stale": null, "update": "done" });
        checker
            .get(&path)?
            .has(&json!({ "metadata": { "deletionTimestamp": null, "labels": labels } }))?;

        self.delete(&path)?;
        checker.get(&selected)?.lists(&[name_of(&second)])?;
        if can(&self.entry, "deletecollection") {
            self.create(&self.unselected(&first))?;
            checker.delete(&format!("{selected}&propagationPolicy=Background"))?;
            self.finish_deletion(&self.path(&second))?;
            let others = selected.replace("scenario%3D", "scenario%3Dnot-");
            checker.get(&others)?.lists(&[name_of(&first)])?;
            checker.get(&path)?.has(&json!({ "metadata": { "deletionTimestamp": null } }))?;
            self.delete(&path)?;
        } else {
            self.delete(&self.path(&second))?;
        }
        checker.get(&selected)?.lists(&[])?;
        if let Some(twin) = twin {
            let metadata = json!({ "deletionTimestamp": null, "labels": { "update": null } });
            checker.get(&twin)?.has(&json!({ "metadata": metadata }))?;
            self.delete(&twin)?;
        }
        let namespace = &created.json["metadata"]["namespace"];
        let scope = json!({ "namespace": namespace, "labels": { "scenario": self.namespace } });
        watch.saw(&scope, &[
            json!({ "type": "ADDED", "object": first }),
            json!({ "type": "ADDED", "object": second }),
            json!({ "type": "MODIFIED", "object": marked("merge") }),
            json!({ "type": "MODIFIED", "object": marked("update") }),
            json!({ "type": "DELETED", "object": identity }),
            json!({ "type": "DELETED", "object": { "metadata": { "name": name_of(&second) } } }),
        ])
    }

    fn unselected(&self, object: &Value) -> Value {
        let mut object = object.clone();
        object["metadata"]["labels"]["scenario"] = format!("not-{}", self.namespace).into();
        object
    }

    /// Requires a Table with a row for each of the two objects. The row of `first` must have the
    /// sample's cells.
    fn check_table(&self, selected: &str, first: &Value) -> Outcome {
        let table =
            self.checker.send(&Call::get(selected).with_header("Accept", TABLE))?.code(200)?;
        let [columns, rows] = ["columnDefinitions", "rows"].map(|part| items(&table.json[part]));
        table.equal("rows", &json!(2), &json!(rows.len()))?;
        let row = rows.iter().find(|row| includes(&row["object"], first)).unwrap_or(&Value::Null);
        // The row of an IPAddress has one cell more than there are columns.
        table.holds("each column has a cell", items(&row["cells"]).len() >= columns.len())?;
        let name = ("Name".to_owned(), json!(name_of(&row["object"])));
        self.sample.row.clone().into_iter().chain([name]).try_for_each(|(name, expected)| {
            let place = columns.iter().position(|column| column["name"] == name);
            let cell = place.map_or(&Value::Null, |place| &row["cells"][place]);
            table.equal(&format!("the column {name}"), &expected, cell)
        })
    }

    fn change_in_every_way(&self, path: &str, selected: &str, created: &Value) -> Outcome {
        let checker = self.checker;
        let mut change = marked("merge");
        merge(&mut change, self.sample.change.as_ref().unwrap_or(&json!({})));
        checker.patch(path, &change)?.has(&change)?;
        checker.get(path)?.has(&change)?;

        let add =
            |map| json!({ "op": "add", "path": format!("/metadata/{map}/json"), "value": "done" });
        for (mark, media_type, patch) in [
            ("strategic", STRATEGIC_PATCH, marked("strategic")),
            ("json", JSON_PATCH, json!([add("labels"), add("annotations")])),
            ("apply", APPLY_PATCH, applied(created, &marked("apply"))),
        ] {
            merge(&mut change, &marked(mark));
            let path = format!("{path}?fieldManager=scenario");
            checker.try_patch(&path, media_type, &patch)?.code(200)?.has(&change)?;
        }
        let by_new_label = format!("{selected},merge%3Ddone");
        checker
            .get(&by_new_label)?
            .has(&json!({ "items": [change] }))?
            .lists(&[name_of(created)])?;
        checker.patch(path, &json!({ "metadata": { "labels": { "merge": null } } }))?;
        checker.get(&by_new_label)?.lists(&[])?;

        // The update reverts the sample's change.
        let mut update = marked("update");
        if let Some(change) = &self.sample.change {
            merge(&mut update, &original_values(created, change));
        }
        checker.try_update(path, path, &update)?.code(200)?.has(&update)?;
        checker.get(path)?.has(&update)?;

        if let Some(forbidden) = &self.sample.immutable {
            checker.try_patch(path, MERGE_PATCH, forbidden)?.code(422)?;
            checker.try_update(path, path, forbidden)?.code(422)?;
        }
        Ok(())
    }

    /// Requires a 409 for a PUT that sends `change` to the path `to` with the stale resourceVersion
    /// of `old`. The PUT's object is read from `from`. If `from` equals `to`, also requires a 409
    /// for each patch type.
    fn refuses_stale_writes(&self, from: &str, to: &str, change: &Value, old: &Value) -> Outcome {
        let version = &old["metadata"]["resourceVersion"];
        let mut change = change.clone();
        change["metadata"]["resourceVersion"] = version.clone();
        let mut whole = self.checker.get(from)?.json;
        merge(&mut whole, &change);
        let mut calls = vec![Call::json("PUT", to, &whole)];
        // The paths differ only for `finalize`, which can be neither read nor patched.
        if from == to {
            let replace =
                json!([{ "op": "replace", "path": "/metadata/resourceVersion", "value": version }]);
            let forced = format!("{to}?fieldManager=stale&force=true");
            calls.extend([
                Call::patch(to, MERGE_PATCH, &change),
                Call::patch(to, STRATEGIC_PATCH, &change),
                Call::patch(to, JSON_PATCH, &replace),
                Call::patch(forced, APPLY_PATCH, &applied(&whole, &change)),
            ]);
        }
        calls.iter().try_for_each(|call| self.conflicts(call))
    }

    fn refuses_stale_deletes(&self, path: &str, selected: &str, old: &Value) -> Outcome {
        let stale = json!({ "preconditions": version_of(old) });
        if can(&self.entry, "deletecollection") {
            self.conflicts(&Call::json("DELETE", format!("{selected},update%3Ddone"), &stale))?;
        }
        self.conflicts(&Call::json("DELETE", path, &stale))?;
        self.conflicts(&Call::json("DELETE", path, &json!({ "preconditions": { "uid": "other" } })))
    }

    fn conflicts(&self, call: &Call) -> Outcome {
        self.checker.send(call)?.code(409)?.has(&json!({ "reason": "Conflict" })).map(drop)
    }

    /// Writes the subresource with each verb that discovery lists, each time on a new object.
    fn subresource(&self, name: &str) -> Outcome {
        let checker = self.checker;
        let entry = entry(&self.discovery, &format!("{}/{name}", self.plural))?;
        let verbs: &[&str] = match name {
            "binding" | "eviction" | "token" => &["create"],
            "finalize" => &["update"],
            _ => &["get", "patch", "update"],
        };
        self.discovery.equal(&format!("verbs of {name}"), &json!(verbs), &entry["verbs"])?;

        for verb in verbs.iter().filter(|verb| **verb != "get") {
            let object_name = format!("{name}-{verb}");
            let created = self.create(&self.object(&object_name))?.json;
            let path = self.path(&created);
            // This patch makes the resourceVersion of `created` stale.
            checker.patch(&path, &marked("merge"))?;

            let sample = &self.sample.subresources[name];
            let write = self.filled(&sample.write, &object_name);
            match *verb {
                "create" => self.create_subresource(name, &created, &write)?,
                _ => self.change_subresource(name, verb, &created, &write)?,
            }
            if name == "eviction" {
                return checker.wait_until_gone(&path);
            }

            let result = sample.result.as_ref().unwrap_or(&write);
            checker.get(&path)?.has(result)?;
            if verbs.contains(&"get") {
                checker.get(&format!("{path}/{name}"))?.has(result)?;
            }
            self.delete(&path)?;
        }
        Ok(())
    }

    fn create_subresource(&self, name: &str, created: &Value, write: &Value) -> Outcome {
        let part = format!("{}/{name}", self.path(created));
        let mut stale = match name {
            "binding" => json!({ "metadata": version_of(created) }),
            "eviction" => json!({ "deleteOptions": { "preconditions": version_of(created) } }),
            _ => {
                let reply = self.checker.create(&part, write)?;
                let token = reply.json["status"]["token"].as_str().unwrap_or_default();
                return reply.holds("the token has three parts", token.split('.').count() == 3);
            }
        };
        merge(&mut stale, write);
        self.conflicts(&Call::json("POST", &part, &stale))?;
        self.checker.create(&part, write).map(drop)
    }

    fn change_subresource(
        &self,
        name: &str,
        verb: &str,
        created: &Value,
        write: &Value,
    ) -> Outcome {
        let checker = self.checker;
        let path = self.path(created);
        let part = format!("{path}/{name}");
        let from = if name == "finalize" { &path } else { &part };
        let send = |from: &str, to: &str, change: &Value| match verb {
            "patch" => checker.patch(to, change),
            _ => checker.try_update(from, to, change)?.code(200),
        };

        if verb == "update" {
            self.refuses_stale_writes(from, &part, write, created)?;
        }

        let Sample { change, immutable, subresources, .. } = self.sample;
        let is_protected =
            subresources[name].protected_since.is_none_or(|first| checker.subject.version >= first);
        if is_protected && write.get("status").is_some() {
            let reply = send(&path, &path, write)?;
            reply.holds("the status is ignored", !includes(&reply.json, write))?;
        }

        if name != "status" {
            return send(from, &part, write)?.has(write).map(drop);
        }

        let other_spec =
            [&subresources[name].ignored, change, immutable].into_iter().flatten().next();
        let mut both = other_spec.cloned().unwrap_or_default();
        merge(&mut both, write);
        let reply = send(from, &part, &both)?.has(write)?;
        reply.holds("samples.yaml has a change of the spec", both["spec"].is_object())?;
        reply.equal("spec", &created["spec"], &checker.get(&path)?.json["spec"])
    }

    fn delete(&self, path: &str) -> Outcome {
        self.checker
            .delete(&format!("{path}?propagationPolicy=Background&gracePeriodSeconds=0"))?;
        self.finish_deletion(path)
    }

    /// Removes the finalizers that kube-controller-manager would remove, and waits until the object
    /// is gone.
    fn finish_deletion(&self, path: &str) -> Outcome {
        self.checker.eventually(|| {
            let reply = self.checker.send(&Call::get(path))?;
            let metadata = &reply.json["metadata"];
            let is_protected = items(&metadata["finalizers"])
                .iter()
                .any(|name| name.as_str().is_some_and(|name| name.ends_with("-protection")));
            if metadata["deletionTimestamp"].is_string() {
                if is_protected {
                    self.checker.patch(path, &json!({ "metadata": { "finalizers": null } }))?;
                } else if self.plural == "namespaces" {
                    let done = json!({ "spec": { "finalizers": [] } });
                    self.checker.try_update(path, &format!("{path}/finalize"), &done)?;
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

fn version_of(object: &Value) -> Value {
    json!({ "resourceVersion": object["metadata"]["resourceVersion"] })
}

/// The apply configuration that makes a change to an object.
fn applied(object: &Value, change: &Value) -> Value {
    let mut configuration = json!({ "apiVersion": object["apiVersion"], "kind": object["kind"] });
    merge(&mut configuration, change);
    configuration["metadata"]["name"] = name_of(object).into();
    configuration
}

fn marked(name: &str) -> Value {
    json!({ "metadata": { "labels": { name: "done" }, "annotations": { name: "done" } } })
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
