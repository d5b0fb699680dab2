//! Seeds from the requests of the recorded cases.

use auth::request_info::RequestInfo;
use codec::{protobuf, yaml};

use super::cases::Request;
use super::{Seeds, choice_and_texts, texts};
use crate::{json, kinds};

pub(super) fn seeds(cases: &[Vec<Request>], seeds: &mut Seeds) {
    for case in cases {
        let mut live = "{}";
        for request in case {
            of_url(request, seeds);
            if !request.accept.is_empty() {
                seeds.insert(("accept", texts(&[&request.accept])));
            }
            if request.body.is_empty() {
                continue;
            }
            if request.method == "PATCH" {
                of_patch(request, live, seeds);
            } else {
                of_body(request, live, seeds);
                live = &request.body;
            }
        }
    }
}

fn of_url(request: &Request, seeds: &mut Seeds) {
    let Request { method, path, query, .. } = request;
    seeds.insert(("request_info", texts(&[method, path, query])));
    for (name, value) in api::query::pairs(query) {
        match &*name {
            "labelSelector" | "fieldSelector" => {
                seeds.insert(("selectors", texts(&[&value, "a"])));
            }
            "continue" => {
                seeds.insert(("continue_token", choice_and_texts(0, &[&value])));
            }
            _ => {}
        }
    }
    for token in [r#"{"v":"meta.k8s.io/v1","rv":7,"start":"a\u0000"}"#, r#"{"v":"x","rv":-1}"#] {
        seeds.insert(("continue_token", choice_and_texts(1, &[token])));
    }
}

/// Returns the selector byte for the kind that a request addresses.
fn choice(request: &Request) -> Option<u8> {
    let info = RequestInfo::resolve(&request.method, &request.path, None).ok()?;
    kinds::choice_of(&info.api_group, &info.api_version, &info.resource)
}

fn of_body(request: &Request, live: &str, seeds: &mut Seeds) {
    let body = &request.body;
    seeds.insert(("yaml", body.clone().into_bytes()));
    let Some(choice) = choice(request) else { return };
    seeds.insert(("validation", choice_and_texts(choice, &[body, live])));
    let paths = "metadata.name\n#metadata.labels\n1spec.containers\nspec.ports.port\n#data\nstatus";
    seeds.insert(("stored_text", choice_and_texts(choice, &[body, paths])));
    if let Some(object) = json(body) {
        in_other_forms(&object, seeds);
    }
}

fn in_other_forms(object: &serde_json::Value, seeds: &mut Seeds) {
    seeds.insert(("yaml", yaml::to_vec(object)));
    seeds.extend(protobuf::known::write(object).map(|message| ("protobuf", message)));
}

fn of_patch(request: &Request, live: &str, seeds: &mut Seeds) {
    let target = match request.content_type.split(';').next().unwrap_or_default() {
        "application/json-patch+json" => "json_patch",
        "application/merge-patch+json" => "merge_patch",
        "application/strategic-merge-patch+json" => "strategic_patch",
        "application/apply-patch+yaml" => "apply",
        _ => return,
    };
    let parts = [live, request.body.as_str()];
    let input = match (target, choice(request)) {
        ("json_patch" | "merge_patch", _) => Some(texts(&parts)),
        (_, choice) => choice.map(|choice| choice_and_texts(choice, &parts)),
    };
    seeds.extend(input.map(|input| (target, input)));
}
