//! Scenarios that are written as data. `data/conformance/README.md` describes the format.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};

use super::super::read_data;
use super::super::subject::Version;
use super::checker::{Checker, Outcome, Reply, could_not_run};
use super::{Needs, Scenario};
use crate::case::Call;
use crate::error::Error;
use crate::harness::{MERGE_PATCH, items};
use crate::http::serve_json_over_tls;

type Variables = BTreeMap<String, Value>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    name: String,
    since: Option<Version>,
    each: Option<Vec<Variables>>,
    /// Each becomes a [`Step`] once its variables have values.
    steps: Vec<Value>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    #[serde(alias = "until")]
    send: String,
    user: Option<String>,
    body: Option<Value>,
    code: Option<u16>,
    has: Option<Value>,
    says: Option<String>,
    count: Option<usize>,
    #[serde(default)]
    save: BTreeMap<String, String>,
}

pub(super) fn scenarios(file: &str) -> Result<Vec<Scenario>, Error> {
    let scenario = |Script { name, since, each, steps }| {
        let rounds = each.unwrap_or_else(|| vec![Variables::new()]);
        let all = move |checker: &Checker<'_>| {
            rounds.iter().try_for_each(|variables| play(checker, &steps, variables.clone()))
        };
        Scenario::new(name, all).needing(since.map_or(Needs::Nothing, Needs::Since))
    };
    Ok(read_data::<Vec<Script>>(file)?.into_iter().map(scenario).collect())
}

fn play(checker: &Checker<'_>, steps: &[Value], mut variables: Variables) -> Outcome {
    let namespace = checker.namespace()?;
    variables.insert("core".into(), format!("/api/v1/namespaces/{namespace}").into());
    variables.insert("namespace".into(), namespace.into());
    if steps.iter().any(|step| step.to_string().contains("$webhook")) {
        let (url, bundle) = serve_json_over_tls(review).map_err(could_not_run("a webhook"))?;
        variables.insert("webhook".into(), json!({ "url": url, "caBundle": bundle }));
    }

    for written in steps {
        let text = filled(written, &variables);
        let step: Step = serde_json::from_str(&text).map_err(could_not_run(&text))?;
        let reply = match written.get("until") {
            Some(_) => checker.eventually(|| step.run(checker))?,
            None => step.run(checker)?,
        };
        for (name, pointer) in step.save {
            let value = reply.json.pointer(&pointer).cloned().unwrap_or_default();
            reply.holds(&format!("has {pointer}"), !value.is_null())?;
            variables.insert(name, value);
        }
    }
    Ok(())
}

/// The JSON text of a step, with each `$variable` replaced by its value.
fn filled(step: &Value, variables: &Variables) -> String {
    // Go through the names in reverse order, so that `$namespace` is replaced before `$name`.
    variables.iter().rev().fold(step.to_string(), |text, (name, value)| {
        let value = value.to_string();
        let text = text.replace(&format!("\"${name}\""), &value);
        text.replace(&format!("${name}"), value.trim_matches('"'))
    })
}

impl Step {
    fn run(&self, checker: &Checker<'_>) -> Outcome<Reply> {
        let (method, path) = self.send.split_once(' ').unwrap_or_default();
        let mut call = match &self.body {
            Some(patch) if method == "PATCH" => Call::patch(path, MERGE_PATCH, patch),
            Some(body) => Call::json(method, path, body),
            None => Call::of(method, path),
        };
        if let Some(user) = &self.user {
            call = call.with_header("Impersonate-User", user);
        }

        let success = if method == "POST" { 201 } else { 200 };
        let mut reply = checker.send(&call)?.code(self.code.unwrap_or(success))?;
        if let Some(count) = self.count {
            reply.equal("items", &json!(count), &json!(items(&reply.json["items"]).len()))?;
        }
        if let Some(part) = &self.says {
            reply = reply.says(part)?;
        }
        reply.has(self.has.as_ref().unwrap_or(&json!({})))
    }
}

/// An admission webhook that does what the data of a ConfigMap tells it to.
fn review(review: &mut Value) {
    let request = review["request"].take();
    let data = &request[if request["object"].is_null() { "oldObject" } else { "object" }]["data"];
    let mut response =
        json!({ "uid": request["uid"], "allowed": data["deny"] != request["operation"] });
    if let Some(patch) = data["patch"].as_str() {
        response["patchType"] = json!("JSONPatch");
        response["patch"] = json!(STANDARD.encode(patch));
    }
    review["response"] = response;
}
