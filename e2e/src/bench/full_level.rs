//! A priority level with no free seats, for measuring the cost of a 429.

use std::time::Duration;

use serde_json::json;

use super::common::{CONFIG_MAPS, FLOW_SCHEMAS, SETTLED_WAIT, USER};
use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::http::{Connection, Timeouts};
use crate::target::{Target, send};

const LEVELS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";
const NAME: &str = "bench-full-level";

/// The level stays full at least this long: servers time requests out after a minute.
pub(super) const FULL_FOR: Duration = Duration::from_secs(30);

/// The request that the full level rejects.
pub(super) fn request() -> Call {
    Call::get(format!("{CONFIG_MAPS}/{NAME}")).by(USER)
}

/// Fills the level, so that [`request`] is rejected while the returned connections stay open. One
/// of them holds the level's only seat with a request whose last byte is never sent.
pub(super) fn fill(target: &Target) -> Result<Vec<Connection>, Error> {
    configure(target)?;
    let mut held = Vec::new();
    // Requests sent before the configuration takes effect take seats in another level, so retry.
    let full = poll(SETTLED_WAIT, Duration::from_millis(200), || {
        let is_full = target.call(&request()).ok()?.head.status == 429;
        if !is_full {
            held.push(hold(target).ok()?);
        }
        is_full.then_some(())
    });
    full.map(|()| held).ok_or_else(|| Error::Http(format!("{NAME} rejects nothing")))
}

fn hold(target: &Target) -> Result<Connection, Error> {
    let create = Call::json("POST", CONFIG_MAPS, &json!({})).by(USER);
    let mut bytes = target.message(&create)?.to_bytes(&target.address);
    bytes.pop();
    let mut connection = target.address.connect(Timeouts { each: FULL_FOR, whole: None })?;
    send(&mut connection, &bytes)?;
    Ok(connection)
}

fn configure(target: &Target) -> Result<(), Error> {
    let level = json!({
        "type": "Limited",
        "limited": {
            "nominalConcurrencyShares": 0,
            "borrowingLimitPercent": 0,
            "limitResponse": { "type": "Reject" },
        },
    });
    let schema = json!({
        "priorityLevelConfiguration": { "name": NAME },
        "rules": [{
            "subjects": [{ "kind": "User", "user": { "name": USER } }],
            "resourceRules": [{
                "verbs": ["get", "create"],
                "apiGroups": [""],
                "resources": ["configmaps"],
                "namespaces": ["*"],
            }],
        }],
    });

    for (path, spec) in [(LEVELS, level), (FLOW_SCHEMAS, schema)] {
        let object = json!({ "metadata": { "name": NAME }, "spec": spec });
        target.require(&Call::json("POST", path, &object))?;
    }
    Ok(())
}
