//! Defaults of a `PodSpec`, in pods and in templates.

use api::json::Fields;
use serde_json::{Value, json};

use super::image::pull_policy;
use super::volume;
use crate::common::amounts;

pub(crate) fn fill_template(template: &mut Value) {
    if let Some(spec) = template.present_mut("spec") {
        fill(spec);
    }
}

/// Upstream: `SetDefaults_PodSpec`.
pub(crate) fn fill(spec: &mut Value) {
    sync_service_account(spec);
    amounts::round(spec, &["overhead"]);
    amounts::round_resources(spec);
    spec.set_default("restartPolicy", "Always");
    spec.set_default("terminationGracePeriodSeconds", 30);
    spec.set_default("dnsPolicy", "ClusterFirst");
    spec.set_default("securityContext", json!({}));
    spec.set_default("schedulerName", "default-scheduler");
    spec.items_mut("volumes").for_each(volume::fill);
    for list in ["initContainers", "containers", "ephemeralContainers"] {
        spec.items_mut(list).for_each(fill_container);
    }
}

/// Keeps the deprecated `serviceAccount` equal to `serviceAccountName`, which wins if both are set.
fn sync_service_account(spec: &mut Value) {
    let old = spec.text("serviceAccount").to_owned();
    if !old.is_empty() {
        spec.set_default("serviceAccountName", old);
    }
    match spec.text("serviceAccountName").to_owned() {
        name if name.is_empty() => {}
        name => spec.set("serviceAccount", name),
    }
}

fn fill_container(container: &mut Value) {
    let policy = pull_policy(container.text("image"));
    amounts::round_resources(container);
    for port in container.items_mut("ports") {
        port.set_default("protocol", "TCP");
    }

    for variable in container.items_mut("env") {
        let Some(source) = variable.present_mut("valueFrom") else { continue };
        fill_field_ref(source);
        if let Some(file_key) = source.present_mut("fileKeyRef") {
            file_key.set_default("optional", false);
        }
    }

    for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if let Some(probe) = container.present_mut(probe) {
            fill_probe(probe);
        }
    }
    if let Some(lifecycle) = container.present_mut("lifecycle") {
        for hook in ["postStart", "preStop"] {
            if let Some(hook) = lifecycle.present_mut(hook) {
                fill_http_get(hook);
            }
        }
    }

    container.set_default("terminationMessagePath", "/dev/termination-log");
    container.set_default("terminationMessagePolicy", "File");
    container.set_default("imagePullPolicy", policy);
}

fn fill_probe(probe: &mut Value) {
    fill_http_get(probe);
    if let Some(grpc) = probe.present_mut("grpc") {
        grpc.set_default("service", "");
    }
    let defaults = [
        ("timeoutSeconds", 1),
        ("periodSeconds", 10),
        ("successThreshold", 1),
        ("failureThreshold", 3),
    ];
    for (field, default) in defaults {
        if probe.int(field).unwrap_or(0) == 0 {
            probe.set(field, default);
        }
    }
}

fn fill_http_get(handler: &mut Value) {
    if let Some(get) = handler.present_mut("httpGet") {
        get.set_default("path", "/");
        get.set_default("scheme", "HTTP");
    }
}

/// Upstream: `SetDefaults_ObjectFieldSelector`.
pub(super) fn fill_field_ref(source: &mut Value) {
    if let Some(field) = source.present_mut("fieldRef") {
        field.set_default("apiVersion", "v1");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_names_of_the_service_account_are_written() {
        for given in ["serviceAccount", "serviceAccountName"] {
            let mut spec = json!({given: "sa"});
            fill(&mut spec);
            assert_eq!(
                (spec.text("serviceAccount"), spec.text("serviceAccountName")),
                ("sa", "sa")
            );
        }
    }

    #[test]
    fn probes_and_hooks_are_defaulted() {
        let mut spec = json!({"containers": [{"name": "c", "image": "i:1",
            "readinessProbe": {"grpc": {"port": 1}, "periodSeconds": 3},
            "lifecycle": {"preStop": {"httpGet": {"port": 80}}}}]});
        fill(&mut spec);
        let container = &spec["containers"][0];
        let probe = json!({"grpc": {"port": 1, "service": ""}, "periodSeconds": 3,
            "timeoutSeconds": 1, "successThreshold": 1, "failureThreshold": 3});
        assert_eq!(container["readinessProbe"], probe);
        let hook = json!({"httpGet": {"port": 80, "path": "/", "scheme": "HTTP"}});
        assert_eq!(container["lifecycle"]["preStop"], hook);
    }
}
