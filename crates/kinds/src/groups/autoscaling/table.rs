//! Table columns of API group `autoscaling`.

use api::time::Timestamp;
use serde_json::Value;

use crate::common::cells::{NONE, age_of, with_more};
use crate::common::fields::{list, name, number, present, scalar, string};
use crate::kind::{Column, Table};

/// The number of metrics that the Targets cell shows.
const SHOWN: usize = 2;

pub(super) static HORIZONTAL_POD_AUTOSCALER: Table = Table::new(
    &[
        Column::NAME,
        Column::text("Reference", "The kind and the name of the object that is scaled."),
        Column::text("Targets", "The first metrics: the value measured, and the value aimed at."),
        Column::text("MinPods", "The number of pods below which the autoscaler does not go."),
        Column::text("MaxPods", "The number of pods above which the autoscaler does not go."),
        Column::text("Replicas", "How many pods there were when the autoscaler last looked."),
        Column::AGE,
    ],
    autoscaler,
);

fn autoscaler(object: &Value, now: Timestamp) -> Vec<Value> {
    let target = "/spec/scaleTargetRef";
    let reference =
        [string(object, &format!("{target}/kind")), string(object, &format!("{target}/name"))];
    let min_pods = present(object, "/spec/minReplicas").map_or("<unset>".to_owned(), scalar);
    vec![
        name(object),
        reference.join("/").into(),
        metrics(object).into(),
        min_pods.into(),
        number(object, "/spec/maxReplicas"),
        number(object, "/status/currentReplicas"),
        age_of(object, now),
    ]
}

/// The Targets cell: `current/target` for the first metrics, then a count of the rest.
fn metrics(autoscaler: &Value) -> String {
    let targets = list(autoscaler, "/spec/metrics");
    if targets.is_empty() {
        return NONE.to_owned();
    }
    let current = list(autoscaler, "/status/currentMetrics");
    let metrics = targets.iter().enumerate().take(SHOWN);
    let shown: Vec<_> = metrics.map(|(index, target)| metric(target, current.get(index))).collect();
    with_more(&shown.join(", "), targets.len().saturating_sub(SHOWN))
}

fn metric(target: &Value, current: Option<&Value>) -> String {
    let (source, kind) = match string(target, "/type") {
        "Resource" => ("/resource", MetricFormat::Resource),
        "ContainerResource" => ("/containerResource", MetricFormat::Resource),
        "Pods" => ("/pods", MetricFormat::Pods),
        "Object" => ("/object", MetricFormat::Value),
        "External" => ("/external", MetricFormat::Value),
        _ => return "<unknown type>".to_owned(),
    };
    let target = target.pointer(source).unwrap_or(&Value::Null);
    kind.text(target, current.and_then(|current| present(current, source)))
}

/// Metric source types, grouped by how they are printed.
#[derive(Clone, Copy)]
enum MetricFormat {
    /// `Resource` and `ContainerResource`: an average value or a utilization percentage.
    Resource,
    /// An average value per pod.
    Pods,
    /// `Object` and `External`: a total value or an average per pod.
    Value,
}

/// Printed for a metric that has no current value.
const UNKNOWN: &str = "<unknown>";

impl MetricFormat {
    /// Formats `current/target`. `current` is `None` until the status reports the metric.
    fn text(self, target: &Value, current: Option<&Value>) -> String {
        let per_pod = present(target, "/target/averageValue");
        match (self, per_pod) {
            (Self::Resource, Some(average)) => {
                let name = string(target, "/name");
                format!("{name}: {}/{}", measured(current, "averageValue"), scalar(average))
            }
            (Self::Resource, None) => {
                let name = string(target, "/name");
                let current = current.and_then(|current| percentage(current, "current"));
                let target = percentage(target, "target");
                format!(
                    "{name}: {}/{}",
                    current.as_deref().unwrap_or(UNKNOWN),
                    target.as_deref().unwrap_or("<auto>")
                )
            }
            (Self::Pods, _) => {
                let average = quantity(target, "/target/averageValue");
                format!("{}/{average}", measured(current, "averageValue"))
            }
            (Self::Value, Some(average)) => {
                let current = current
                    .and_then(|current| present(current, "/current/averageValue"))
                    .map_or_else(|| UNKNOWN.to_owned(), scalar);
                format!("{current}/{} (avg)", scalar(average))
            }
            (Self::Value, None) => {
                format!("{}/{}", measured(current, "value"), quantity(target, "/target/value"))
            }
        }
    }
}

fn measured(current: Option<&Value>, field: &str) -> String {
    current.map_or_else(
        || UNKNOWN.to_owned(),
        |current| quantity(current, &format!("/current/{field}")),
    )
}

/// Formats a quantity. A missing one prints as `<nil>`, like a nil pointer in Go.
fn quantity(metric: &Value, pointer: &str) -> String {
    present(metric, pointer).map_or_else(|| "<nil>".to_owned(), scalar)
}

fn percentage(metric: &Value, field: &str) -> Option<String> {
    let utilization = present(metric, &format!("/{field}/averageUtilization"))?;
    Some(format!("{utilization}%"))
}

#[cfg(test)]
mod tests;
