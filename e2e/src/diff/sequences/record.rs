//! Turns a differing sequence into a recorded case that expects kube-apiserver's responses.

use serde_json::{Value, json};

use super::observe::View;
use super::player::Finding;
use crate::diff::record::{differing_step, status_step};
use crate::json::select;
use crate::normalise::Symbols;

const SETTLE_SECONDS: f64 = 0.3;

pub(super) fn case(name: &str, about: &str, finding: &Finding) -> Value {
    let Finding { view, difference, exchange, object, history, .. } = finding;

    let mut steps = Vec::new();
    for (index, sent) in history.iter().enumerate() {
        let is_last = index + 1 == history.len();
        let mut step = match view {
            View::Response if is_last => differing_step(exchange, difference),
            _ => status_step(&sent.request, sent.code),
        };
        let mut captured = json!({"uid": "/metadata/uid", "rv": "/metadata/resourceVersion"});
        // An update sends back the stored deletionTimestamp, which differs in each replay.
        if let Some(time @ Value::String(_)) = step.pointer_mut("/body/metadata/deletionTimestamp")
        {
            *time = "${deleted}".into();
            captured["deleted"] = "/metadata/deletionTimestamp".into();
        }
        if step.to_string().contains("${") || (is_last && *view == View::Events) {
            steps.push(json!({"method": "GET", "path": object, "capture": captured}));
        }
        steps.push(step);
        if sent.settles {
            steps.push(json!({"do": "sleep", "seconds": SETTLE_SECONDS}));
        }
    }
    match view {
        View::Response => {}
        View::Stored | View::Table => steps.push(differing_step(exchange, difference)),
        View::Events => steps.extend(watch_steps(finding)),
    }
    json!([{"about": about, "name": name, "rv": "any", "steps": steps}])
}

fn watch_steps(Finding { difference, exchange, .. }: &Finding) -> [Value; 2] {
    // The difference's pointer starts with the event's number.
    let within = difference.field.splitn(3, '/').nth(2);
    let pointers: Vec<_> = ["type"].into_iter().chain(within).map(|it| format!("/{it}")).collect();
    let mut symbols = Symbols::new(false);
    let events = exchange.outcomes[0].body.as_object();
    let events: Vec<_> = events
        .into_iter()
        .flatten()
        .map(|(_, event)| symbols.value(select(event, &pointers)))
        .collect();
    let headers = json!({"cache-control": "no-cache, private", "content-type": "application/json"});
    let expect = json!({"status": 200, "headers": headers, "events": events});
    [
        json!({"do": "open", "id": "watch", "path": exchange.request.path}),
        json!({"do": "collect", "id": "watch", "events": events.len(), "select": pointers, "expect": expect}),
    ]
}
