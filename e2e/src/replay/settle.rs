//! Waits for the server's APF controller, so that responses do not depend on the machine's load.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::Value;

use crate::case::Call;
use crate::clock::poll;
use crate::http::Response;
use crate::target::Target;

const GROUP: &str = "/apis/flowcontrol.apiserver.k8s.io/";
const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
const PRIORITY_LEVELS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";

const DUMP: &str = "/debug/api_priority_and_fairness/dump_priority_levels";

/// The wait is bounded, because some servers do not run the controller.
const WAIT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(10);

/// Waits for the controller, and remembers objects that timed out so as not to wait for them again.
#[derive(Debug, Default)]
pub(super) struct Settling {
    given_up: BTreeSet<String>,
}

impl Settling {
    /// Calls [`Self::wait`] if `call`, a write, has changed an APF object.
    pub(super) fn after(&mut self, target: &Target, call: &Call, response: &Response) {
        let wrote = call.path.starts_with(GROUP) && response.head.status < 300;
        if wrote && !call.path.contains("dryRun") {
            self.wait(target);
        }
    }

    /// Waits until every FlowSchema has the right `Dangling` condition, and every deleted priority
    /// level is gone or quiescing.
    pub(super) fn wait(&mut self, target: &Target) {
        let settled = poll(WAIT, PAUSE, || {
            let unsettled = unsettled(target)?;
            unsettled.is_subset(&self.given_up).then_some(())
        });
        if settled.is_none() {
            self.given_up.extend(unsettled(target).unwrap_or_default());
        }
    }
}

/// The names of the FlowSchemas with a missing or wrong condition, and of deleted levels that are
/// still active. `None` if the server does not provide that information.
fn unsettled(target: &Target) -> Option<BTreeSet<String>> {
    let levels = items(target, PRIORITY_LEVELS)?;
    let levels: BTreeSet<&str> = levels.iter().filter_map(name).collect();
    let schemas = items(target, FLOW_SCHEMAS)?;
    let schemas = schemas.iter().filter(|schema| !is_settled(schema, &levels)).filter_map(name);
    let dump = String::from_utf8(get(target, DUMP)?.body).ok()?;
    let left = active_levels(&dump).filter(|level| !levels.contains(level));
    Some(schemas.chain(left).map(str::to_owned).collect())
}

/// The priority levels in a debug dump whose `IsQuiescing` column is `false`.
fn active_levels(dump: &str) -> impl Iterator<Item = &str> {
    let column = dump.lines().next().unwrap_or_default();
    let column = column.split(',').position(|heading| heading.trim() == "IsQuiescing");
    dump.lines().skip(1).filter_map(move |row| {
        let mut cells = row.split(',').map(str::trim);
        let level = cells.next()?;
        (cells.nth(column?.checked_sub(1)?)? == "false").then_some(level)
    })
}

fn is_settled(schema: &Value, levels: &BTreeSet<&str>) -> bool {
    let level = schema["spec"]["priorityLevelConfiguration"]["name"].as_str();
    let expected = if level.is_some_and(|level| levels.contains(level)) { "False" } else { "True" };
    let conditions = schema["status"]["conditions"].as_array().into_iter().flatten();
    let mut dangling = conditions.filter(|condition| condition["type"] == "Dangling");
    dangling.next().is_some_and(|condition| condition["status"] == expected)
}

fn name(object: &Value) -> Option<&str> {
    object["metadata"]["name"].as_str()
}

fn items(target: &Target, path: &str) -> Option<Vec<Value>> {
    get(target, path)?.json()["items"].as_array().cloned()
}

fn get(target: &Target, path: &str) -> Option<Response> {
    target.call(&Call::get(path)).ok().filter(|got| got.head.status == 200)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_flow_schema_is_settled_when_its_dangling_condition_is_right() {
        let schema = |status: &str| {
            json!({
                "spec": { "priorityLevelConfiguration": { "name": "a" } },
                "status": { "conditions": [{ "type": "Dangling", "status": status }] },
            })
        };
        let there = BTreeSet::from(["a"]);
        let gone = BTreeSet::new();
        assert!(is_settled(&schema("False"), &there) && !is_settled(&schema("True"), &there));
        assert!(is_settled(&schema("True"), &gone) && !is_settled(&schema("False"), &gone));
        assert!(!is_settled(&json!({ "status": {} }), &gone));
    }

    #[test]
    fn quiescing_levels_are_not_active() {
        let dump = "PriorityLevelName, ActiveQueues, IsIdle, IsQuiescing, Waiting\n\
                    a,                 1,            true,   false,       0\n\
                    b,                 1,            false,  true,        0\n\
                    c,                 <none>,       <none>, <none>,      <none>\n";
        assert_eq!(active_levels(dump).collect::<Vec<_>>(), ["a"]);
    }
}
