//! The ServiceAccount plugin, which sets a pod's service account and mounts its token.

use api::json::Fields;
use serde_json::{Value, json};

use super::Refusal;
use crate::common::annotations::MIRROR;

/// The service account of pods that specify none.
pub const DEFAULT_ACCOUNT: &str = "default";
/// The name prefix of the token volume.
const VOLUME_PREFIX: &str = "kube-api-access-";
/// If the pod already has a token volume whose name is longer than this, no mounts are added, so
/// that the name is not copied into the containers. Validation rejects such a volume anyway.
const COPIED_NAME_BYTES_MAX: usize = 256;
/// The path at which in-cluster clients read their token.
const MOUNT_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The token's lifetime. The kubelet renews it before it expires.
const TOKEN_SECONDS: i64 = 3607;
/// `0644` in octal.
const FILE_MODE: i64 = 420;

/// The name of a pod's service account; `None` for a mirror pod.
#[must_use]
pub fn account_name(pod: &Value) -> Option<&str> {
    if pod.member("metadata").member("annotations").has(MIRROR) {
        return None;
    }
    match pod.member("spec").text("serviceAccountName") {
        "" => Some(DEFAULT_ACCOUNT),
        name => Some(name),
    }
}

/// Checks a mirror pod.
///
/// # Errors
///
/// The pod references a service account or a Secret, or projects a service account token.
pub fn mirror_refusal(pod: &Value) -> Result<(), Refusal> {
    let spec = pod.member("spec");
    let mut projections =
        spec.items("volumes").iter().flat_map(|volume| volume.member("projected").items("sources"));
    let what = if !spec.is_blank("serviceAccountName") {
        "reference service accounts"
    } else if super::secrets::references_any_secret(spec) {
        "reference secrets"
    } else if projections.any(|source| source.has("serviceAccountToken")) {
        "use ServiceAccountToken volume projections"
    } else {
        return Ok(());
    };
    Err(Refusal(format!("a mirror pod may not {what}")))
}

/// The rejection of a pod whose service account does not exist.
#[must_use]
pub fn no_such_account(namespace: &str, name: &str) -> Refusal {
    Refusal(format!(
        "error looking up service account {namespace}/{name}: serviceaccount \"{name}\" not found"
    ))
}

/// Applies a service account to a new pod. An added token volume is named
/// `kube-api-access-<suffix>`.
pub fn set_account(pod: &mut Value, account: &Value, suffix: &str) {
    let Some(spec) = pod.present_mut("spec") else { return };
    let name = account.member("metadata").text("name");
    spec.set("serviceAccountName", name);
    spec.set("serviceAccount", name);
    if mounts_token(spec, account) {
        mount_token(spec, suffix);
    }
    if spec.is_blank("imagePullSecrets") && !account.is_blank("imagePullSecrets") {
        spec.set("imagePullSecrets", account.member("imagePullSecrets").clone());
    }
}

/// Whether to mount the token. The pod's setting overrides the service account's.
fn mounts_token(spec: &Value, account: &Value) -> bool {
    let automount = |object: &Value| object.member("automountServiceAccountToken").as_bool();
    automount(spec).or_else(|| automount(account)).unwrap_or(true)
}

fn mount_token(spec: &mut Value, suffix: &str) {
    let volumes = spec.items("volumes").iter().map(|volume| volume.text("name"));
    let existing =
        volumes.into_iter().find(|name| name.starts_with(VOLUME_PREFIX)).map(str::to_owned);
    let has_volume = existing.is_some();
    let name = existing.unwrap_or_else(|| format!("{VOLUME_PREFIX}{suffix}"));
    if name.len() > COPIED_NAME_BYTES_MAX {
        return;
    }

    let mut mounted = false;
    for list in ["initContainers", "containers"] {
        for container in spec.items_mut(list) {
            let own = |mount: &Value| mount.text("mountPath") == MOUNT_PATH;
            if !container.items("volumeMounts").iter().any(own) {
                let mount = json!({"name": name, "readOnly": true, "mountPath": MOUNT_PATH});
                container.push_item("volumeMounts", mount);
                mounted = true;
            }
        }
    }

    if mounted && !has_volume {
        spec.push_item("volumes", json!({"name": name, "projected": token_volume()}));
    }
}

fn token_volume() -> Value {
    json!({
        "sources": [
            {"serviceAccountToken": {"expirationSeconds": TOKEN_SECONDS, "path": "token"}},
            {"configMap": {
                "name": "kube-root-ca.crt",
                "items": [{"key": "ca.crt", "path": "ca.crt"}],
            }},
            {"downwardAPI": {"items": [{
                "path": "namespace",
                "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"},
            }]}},
        ],
        "defaultMode": FILE_MODE,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account() -> Value {
        json!({"metadata": {"name": "default"}, "imagePullSecrets": [{"name": "s"}]})
    }

    #[test]
    fn every_container_mounts_the_token_once() {
        let mut pod = json!({"spec": {"containers": [{"name": "c"}, {"name": "d", "volumeMounts":
            [{"name": "own", "mountPath": MOUNT_PATH}]}], "initContainers": [{"name": "i"}]}});
        set_account(&mut pod, &account(), "abcde");
        let spec = &pod["spec"];
        assert_eq!(spec["serviceAccountName"], "default");
        assert_eq!(spec["containers"][0]["volumeMounts"][0]["name"], "kube-api-access-abcde");
        assert_eq!(spec["initContainers"][0]["volumeMounts"].as_array().unwrap().len(), 1);
        assert_eq!(spec["containers"][1]["volumeMounts"].as_array().unwrap().len(), 1);
        assert_eq!(spec["volumes"].as_array().unwrap().len(), 1);
        assert_eq!(spec["imagePullSecrets"], json!([{"name": "s"}]));
        set_account(&mut pod, &account(), "fghij");
        assert_eq!(pod["spec"]["volumes"].as_array().unwrap().len(), 1);
    }

    #[test]
    fn the_pods_automount_setting_overrides_the_accounts() {
        for (pod_wants, account_wants, mounted) in [
            (Value::Null, Value::Null, true),
            (Value::Null, json!(false), false),
            (json!(true), json!(false), true),
            (json!(false), Value::Null, false),
        ] {
            let mut pod = json!({"spec": {"automountServiceAccountToken": pod_wants,
                "containers": [{}]}});
            let mut account = account();
            account["automountServiceAccountToken"] = account_wants;
            set_account(&mut pod, &account, "abcde");
            assert_eq!(pod["spec"].has("volumes"), mounted, "{pod}");
        }
    }

    #[test]
    fn mirror_pods_have_no_service_account() {
        let mut pod = json!({"metadata": {"annotations": {MIRROR: "x"}}, "spec": {}});
        assert_eq!(account_name(&pod), None);
        assert!(mirror_refusal(&pod).is_ok());
        pod["spec"]["serviceAccountName"] = "a".into();
        assert!(mirror_refusal(&pod).is_err());
        assert_eq!(account_name(&json!({"spec": {}})), Some("default"));
    }
}
