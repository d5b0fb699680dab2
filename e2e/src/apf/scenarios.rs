//! The loads that are recorded, each under two configurations, on a server of 200 seats.

use std::ops::Range;

use serde_json::{Value, json};

use super::random::object;

/// Requests that arrive at a fixed average rate, regardless of responses (an open loop).
pub(super) struct RequestStream {
    pub(super) user: &'static str,
    /// The name of the user's group, and also of the FlowSchema and the priority level.
    pub(super) level: &'static str,
    pub(super) request: (&'static str, &'static str),
    pub(super) per_second: f64,
    pub(super) seconds: Range<u64>,
    pub(super) service_millis: Range<u64>,
}

pub(super) struct Scenario {
    pub(super) configurations: [Vec<Value>; 2],
    pub(super) streams: Vec<RequestStream>,
    /// The number of watches of [`WATCHED`] that stay open during the load.
    pub(super) watches: usize,
}

pub(super) const WATCHED: &str = "/api/v1/namespaces/default/serviceaccounts?watch=true";
const GET: (&str, &str) = ("GET", "/api/v1/namespaces/default");
const LIST: (&str, &str) = ("GET", "/api/v1/configmaps?resourceVersion=0&labelSelector=none");
const PAGE: (&str, &str) =
    ("GET", "/api/v1/configmaps?resourceVersion=0&labelSelector=none&limit=15");
const WRITE: (&str, &str) = ("POST", "/api/v1/namespaces/default/serviceaccounts?dryRun=All");

fn level(name: &str, shares: u32, lendable: u32, borrowing: u32) -> Vec<Value> {
    let queuing = json!({ "queues": 16, "handSize": 2, "queueLengthLimit": 5 });
    let level = json!({ "type": "Limited", "limited": {
        "nominalConcurrencyShares": shares,
        "lendablePercent": lendable,
        "borrowingLimitPercent": borrowing,
        "limitResponse": { "type": "Queue", "queuing": queuing },
    } });
    let all = ["*"];
    let schema = json!({
        "matchingPrecedence": 500,
        "priorityLevelConfiguration": { "name": name },
        "distinguisherMethod": { "type": "ByUser" },
        "rules": [{
            "subjects": [{ "kind": "Group", "group": { "name": name } }],
            "resourceRules": [{
                "verbs": all, "apiGroups": all, "resources": all, "namespaces": all,
                "clusterScope": true,
            }],
        }],
    });
    vec![object("PriorityLevelConfiguration", name, &level), object("FlowSchema", name, &schema)]
}

pub(super) fn named(name: &str) -> Option<Scenario> {
    let stream = |user, level, request, per_second, seconds, service_millis| RequestStream {
        user,
        level,
        request,
        per_second,
        seconds,
        service_millis,
    };

    let (configurations, streams, watches) = match name {
        // `batch` borrows the idle seats of `web`, which reclaims them when its own load begins.
        "borrowing" => (
            [200, 400].map(|limit| [level("batch", 3, 0, limit), level("web", 7, 90, 0)].concat()),
            vec![
                stream("etl", "batch", GET, 16.0, 0..90, 500..900),
                stream("backup", "batch", GET, 4.0, 0..90, 500..900),
                stream("shop", "web", GET, 9.0, 35..90, 400..700),
            ],
            0,
        ),
        "wide-lists" => (
            [30, 45].map(|shares| level("reads", shares, 0, 0)),
            vec![
                stream("dashboard", "reads", LIST, 8.0, 0..90, 600..1000),
                stream("pager", "reads", PAGE, 4.0, 0..90, 300..600),
                stream("getter", "reads", GET, 8.0, 0..90, 100..300),
            ],
            0,
        ),
        "watched-writes" => (
            [30, 42].map(|shares| level("writes", shares, 0, 0)),
            vec![
                stream("writer", "writes", WRITE, 14.0, 0..90, 400..700),
                stream("getter", "writes", GET, 8.0, 0..90, 200..400),
            ],
            30,
        ),
        _ => return None,
    };

    Some(Scenario { configurations, streams, watches })
}
