//! Helpers shared by the tests of several modules.

use std::time::{Duration, Instant};

pub(crate) use serde_json::Value as Json;

mod counting;
mod harness;
mod random_schemas;
mod request_info;
pub(crate) use counting::CountingObserver;
pub(crate) use harness::{
    ControllerHarness, TestRequest, queue_level, reject_level, schema_for_user,
};
pub(crate) use random_schemas::{arbitrary_schema_for_all_users, subject};
pub(crate) use request_info::RequestInfo;

/// Loads the recorded test vectors in `tests/data/{name}.json`.
pub(crate) fn load_test_vectors(name: &str) -> Json {
    let path = format!("{}/tests/data/{name}.json", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

/// The strings of a JSON list, which may be null.
pub(crate) fn strings(list: &Json) -> Vec<String> {
    list.as_array().into_iter().flatten().map(|item| item.as_str().unwrap().to_owned()).collect()
}

/// Returns the current time on tokio's clock, which tests can pause.
pub(crate) fn tokio_now() -> Instant {
    tokio::time::Instant::now().into_std()
}

pub(crate) fn seconds(json: &Json) -> Duration {
    Duration::from_secs_f64(json.as_f64().unwrap())
}
