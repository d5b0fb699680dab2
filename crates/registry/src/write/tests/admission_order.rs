//! The order in which a write calls plugins and hooks.

use auth::authorize::Authorizer;
use std::sync::Arc;

use api::status::Status;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::config_map;
use crate::admission::{Admitting, Attributes, Mutated, Pass, Phase, Plugin, Reservation};
use crate::hooks::{Hooks, ResourceHook};
use crate::options::DeleteOptions;
use crate::testing::TestCluster;
use crate::write::WriteContext;
use crate::{Registry, Subresource};

/// A plugin or hook that logs its calls. The object's labels tell it to reject or change something.
#[derive(Clone)]
struct LoggingPlugin {
    name: &'static str,
    calls: Arc<Mutex<Vec<String>>>,
}

impl LoggingPlugin {
    fn call(&self, step: &str, object: &Value) -> Result<(), Status> {
        let call = format!("{}.{step}", self.name);
        self.calls.lock().push(call.clone());
        if object["metadata"]["labels"]["reject"] == call {
            Err(Status::other(call))
        } else {
            Ok(())
        }
    }

    fn log_and_reserve(
        &self,
        step: &str,
        object: &Value,
    ) -> Admitting<'_, Option<Box<dyn Reservation>>> {
        let called = self.call(step, object);
        Box::pin(async { called.map(|()| Some(Box::new(self.clone()) as _)) })
    }

    fn log(&self, step: &str) -> BoxFuture<'static, ()> {
        self.call(step, &Value::Null).unwrap();
        Box::pin(async {})
    }
}

impl Plugin for LoggingPlugin {
    fn handles(&self, _: Phase, _: &Attributes<'_>) -> bool {
        true
    }

    fn mutate<'a>(
        &'a self,
        _: &'a Attributes<'a>,
        object: &'a mut Value,
        pass: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        Box::pin(async {
            self.call(if pass.is_second { "reinvoke" } else { "mutate" }, object)?;
            let changes = object.pointer("/metadata/labels/change") == Some(&json!(self.name));
            Ok(if changes { Mutated::Changed } else { Mutated::Unchanged })
        })
    }

    fn restrict(
        &self,
        _: &Attributes<'_>,
        object: &Value,
        _: &dyn Authorizer,
    ) -> Result<(), Status> {
        self.call("restrict", object)
    }

    fn validate<'a>(&'a self, _: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        Box::pin(async { self.call("validate", object) })
    }

    fn reserve<'a>(
        &'a self,
        _: &'a Attributes<'a>,
        object: &'a Value,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        self.log_and_reserve("reserve", object)
    }
}

impl ResourceHook for LoggingPlugin {
    fn prepare(
        &self,
        _: &WriteContext<'_>,
        object: &mut Value,
        _: Option<&Value>,
    ) -> Result<(), Status> {
        self.call("prepare", object)
    }

    fn validate(
        &self,
        _: &WriteContext<'_>,
        _: &dyn Authorizer,
        object: &Value,
        _: Option<&Value>,
    ) -> Result<(), Status> {
        self.call("validate", object)
    }

    fn allocate<'a>(
        &'a self,
        _: &'a WriteContext<'a>,
        object: &'a mut Value,
        _: Option<&'a Value>,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        self.log_and_reserve("allocate", object)
    }

    fn after_delete<'a>(&'a self, _: &'a Registry, _: &'a Value) -> BoxFuture<'a, ()> {
        self.log("after_delete")
    }
}

impl Reservation for LoggingPlugin {
    fn commit(self: Box<Self>, _: &Registry) -> BoxFuture<'_, ()> {
        self.log("commit")
    }

    fn cancel(self: Box<Self>, _: &Registry) -> BoxFuture<'_, ()> {
        self.log("cancel")
    }
}

/// Starts a cluster with the plugins `a` and `b` and a hook. The returned function returns and
/// clears the log of their calls.
async fn cluster_with_logging_plugins() -> (TestCluster, impl Fn() -> String) {
    let mut cluster = TestCluster::start().await;
    let calls = Arc::default();
    let probe = |name| Box::new(LoggingPlugin { name, calls: Arc::clone(&calls) });
    cluster.registry.admission = [probe("a") as Box<dyn Plugin>, probe("b")].into_iter().collect();
    cluster.registry.hooks = Hooks(vec![("", &["configmaps"], probe("hook"))]);
    (cluster, move || std::mem::take(&mut *calls.lock()).join(" "))
}

fn config_map_with_label(key: &str, value: &str) -> Value {
    let mut object = config_map("a");
    object["metadata"]["labels"] = json!({ key: value });
    object
}

const BEFORE_VALIDATION: &str = "a.mutate b.mutate hook.prepare a.restrict b.restrict";
const BEFORE_COMMIT: &str = "hook.validate a.validate b.validate a.reserve b.reserve hook.allocate";

#[tokio::test]
async fn create_and_update_run_the_same_steps_in_the_same_order() {
    let (cluster, calls) = cluster_with_logging_plugins().await;
    let expected = format!("{BEFORE_VALIDATION} {BEFORE_COMMIT} hook.commit b.commit a.commit");
    cluster.create(&config_map("a")).await.unwrap();
    assert_eq!(calls(), expected);
    cluster.update(&config_map_with_label("k", "v"), Subresource::NONE).await.unwrap();
    assert_eq!(calls(), expected);
}

#[tokio::test]
async fn delete_runs_the_restrict_phase_before_looking_up_the_object() {
    let (cluster, calls) = cluster_with_logging_plugins().await;
    assert!(cluster.delete(&config_map("a"), &DeleteOptions::default()).await.is_err());
    assert_eq!(calls(), "a.restrict b.restrict");
    cluster.create(&config_map("a")).await.unwrap();
    calls();
    assert!(cluster.delete(&config_map("a"), &DeleteOptions::default()).await.is_ok());
    assert_eq!(
        calls(),
        "a.restrict b.restrict a.mutate b.mutate a.validate b.validate hook.after_delete"
    );
}

#[tokio::test]
async fn an_invalid_object_reaches_no_validating_plugin() {
    let (cluster, calls) = cluster_with_logging_plugins().await;
    assert_eq!(cluster.create(&config_map("A")).await.unwrap_err().code, 422);
    assert_eq!(calls(), BEFORE_VALIDATION);
}

#[tokio::test]
async fn a_change_reinvokes_all_mutating_plugins_once() {
    let (cluster, calls) = cluster_with_logging_plugins().await;
    cluster.create(&config_map_with_label("change", "b")).await.unwrap();
    let calls = calls();
    assert!(calls.starts_with("a.mutate b.mutate a.reinvoke b.reinvoke hook.prepare"), "{calls}");
}

#[tokio::test]
async fn a_rejection_at_any_step_ends_the_write_and_cancels_the_reservations() {
    let (cluster, calls) = cluster_with_logging_plugins().await;
    let steps = format!("{BEFORE_VALIDATION} {BEFORE_COMMIT}");
    for step in steps.split(' ') {
        assert_eq!(
            cluster.create(&config_map_with_label("reject", step)).await.unwrap_err().message,
            step
        );
        let cancelled = match step {
            "b.reserve" => " a.cancel",
            "hook.allocate" => " b.cancel a.cancel",
            _ => "",
        };
        let (before, _) = steps.split_once(step).unwrap();
        assert_eq!(calls(), format!("{before}{step}{cancelled}"));
        assert_eq!(cluster.get(&config_map("a")).await, None);
    }
}

#[tokio::test]
async fn a_failed_commit_cancels_the_reservations() {
    let (cluster, calls) = cluster_with_logging_plugins().await;
    cluster.create(&config_map("a")).await.unwrap();
    calls();
    assert_eq!(cluster.create(&config_map("a")).await.unwrap_err().code, 409);
    assert_eq!(
        calls(),
        format!("{BEFORE_VALIDATION} {BEFORE_COMMIT} hook.cancel b.cancel a.cancel")
    );
}
