//! Pods that wait for a Secret or a ConfigMap. The expected statuses and events are those of
//! kubelet 1.34.

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use api::json::Fields;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::ClusterModel;
use crate::config::{ConfigId, ConfigKind, ConfigStore, KeyField, WriteRights};
use crate::reconcile::conditions;
use crate::{Id, Resource};

const REFUSED: &str = "CreateContainerConfigError";

/// Objects of both kinds by name. Each has the keys `text` and `binary`. Only the account `writer`
/// has rights, and those of `unknown` cannot be listed.
#[derive(Debug)]
struct Store(Mutex<BTreeSet<&'static str>>);

impl ConfigStore for Store {
    fn contains(&self, id: ConfigId<'_>) -> bool {
        self.0.lock().contains(id.name)
    }

    fn field_of_key(&self, _: ConfigId<'_>, key: &str) -> Option<KeyField> {
        match key {
            "text" => Some(KeyField::Data),
            "binary" => Some(KeyField::BinaryData),
            _ => None,
        }
    }

    fn rights(&self, account: &Id, _: &str) -> Option<WriteRights> {
        match &*account.name {
            "writer" => {
                let mut rights = WriteRights::default();
                rights.add(ConfigKind::Secret, &["absent"]);
                Some(rights)
            }
            "unknown" => None,
            _ => Some(WriteRights::default()),
        }
    }
}

/// A cluster with one pod, and with config named `present`.
struct Scene {
    model: ClusterModel,
    store: Arc<Store>,
    pod: Id,
}

impl Scene {
    fn new(rules: &str, spec: &Value) -> Self {
        let store = Arc::new(Store(Mutex::new(["present"].into())));
        let mut model = ClusterModel::new(1);
        model.journal = Some(Vec::new());
        model.cluster.rules = rules.parse().unwrap();
        model.cluster.config = AssertUnwindSafe(Some(Arc::<Store>::clone(&store)));
        let pod = model.add(Resource::Pod, "a", spec);
        model.wait(4000);
        Self { model, store, pod }
    }

    fn summary(&self) -> String {
        self.model.assert_statuses_are_valid(&self.pod);
        self.model.pod_summary(&self.pod)
    }

    fn status(&self) -> &Value {
        self.model.status(&self.pod)
    }

    fn create_absent(&mut self) {
        self.store.0.lock().insert("absent");
        self.model.enqueue(self.model.cluster.pods_awaiting("n", "absent"));
        self.model.wait(4000);
    }

    fn events(&self, reason: &str) -> String {
        self.model.event_messages(reason).join("\n").replace("kubelet: ", "")
    }
}

fn mounting(mut volume: Value) -> Value {
    volume.set("name", "v");
    let mounts = json!([{ "name": "v", "mountPath": "/v" }]);
    let container = json!({ "name": "main", "image": "app:1", "volumeMounts": mounts });
    json!({ "containers": [container], "volumes": [volume] })
}

fn mounting_absent() -> Value {
    mounting(json!({ "secret": { "secretName": "absent" } }))
}

fn plain(name: &str) -> Value {
    json!({ "name": name, "image": "app:1" })
}

fn reading_absent(name: &str) -> Value {
    json!({ "name": name, "image": "app:1", "envFrom": [{ "secretRef": { "name": "absent" } }] })
}

#[test]
fn a_volume_waits_for_its_required_objects_and_keys() {
    const NO_SECRET: &str = r#"secret "absent" not found"#;
    const NO_SECRET_KEY: &str = "references non-existent secret key: typo";
    let items = |key| json!([{ "key": "text", "path": "a" }, { "key": key, "path": "b" }]);
    let absent = json!({ "name": "absent" });
    let projected = |sources| json!({ "projected": { "sources": sources } });
    for (volume, cause) in [
        (json!({ "secret": { "secretName": "absent" } }), NO_SECRET),
        (json!({ "configMap": absent }), r#"configmap "absent" not found"#),
        (json!({ "secret": { "secretName": "present", "items": items("typo") } }), NO_SECRET_KEY),
        (
            json!({ "configMap": { "name": "present", "items": items("typo") } }),
            "configmap references non-existent config key: typo",
        ),
        (projected(json!([{ "secret": absent }, { "secret": absent }])), NO_SECRET),
        (
            projected(json!([{ "secret": absent }, { "configMap": absent }])),
            r#"[secret "absent" not found, configmap "absent" not found]"#,
        ),
        (
            projected(json!([{ "secret": { "name": "present", "items": items("typo") } }])),
            NO_SECRET_KEY,
        ),
        (json!({ "configMap": { "name": "present", "items": items("binary") } }), ""),
        (
            json!({ "configMap": { "name": "present", "items": items("typo"), "optional": true } }),
            "",
        ),
        (json!({ "secret": { "secretName": "absent", "optional": true } }), ""),
        (projected(json!([{ "configMap": { "name": "kube-root-ca.crt" } }])), ""),
    ] {
        let scene = Scene::new("", &mounting(volume.clone()));
        let (summary, event) = match cause {
            "" => ("Running: ready", String::new()),
            _ => (
                "Pending: ContainerCreating",
                format!("MountVolume.SetUp failed for volume \"v\" : {cause}"),
            ),
        };
        assert_eq!((&*scene.summary(), scene.events("FailedMount")), (summary, event), "{volume}");
    }

    let mut unmounted = mounting_absent();
    unmounted["containers"] = json!([plain("main")]);
    assert_eq!(Scene::new("", &unmounted).summary(), "Running: ready");
}

#[test]
fn a_variable_waits_for_its_required_object_and_key() {
    for (field, name, key, is_optional, error) in [
        ("secretKeyRef", "absent", "text", false, r#"secret "absent" not found"#),
        ("configMapKeyRef", "absent", "text", false, r#"configmap "absent" not found"#),
        ("secretKeyRef", "present", "typo", false, "couldn't find key typo in Secret n/present"),
        (
            "configMapKeyRef",
            "present",
            "binary",
            false,
            "couldn't find key binary in ConfigMap n/present",
        ),
        ("secretKeyRef", "present", "text", false, ""),
        ("secretKeyRef", "present", "typo", true, ""),
        ("configMapKeyRef", "absent", "text", true, ""),
    ] {
        let mut container = plain("main");
        let source = json!({ field: { "name": name, "key": key, "optional": is_optional } });
        container["env"] =
            json!([{ "name": "A", "value": "a" }, { "name": "B", "valueFrom": source }]);
        let scene = Scene::new("", &json!({ "containers": [container] }));
        if error.is_empty() {
            assert_eq!(scene.summary(), "Running: ready", "{source}");
            continue;
        }

        let status = &scene.status()["containerStatuses"][0];
        assert_eq!(status["state"], json!({ "waiting": { "reason": REFUSED, "message": error } }));
        assert!(!status.has("containerID") && scene.status().has("podIP"));
        assert_eq!(scene.events("Failed"), format!("Error: {error}"));
    }
}

#[test]
fn a_pod_without_its_volumes_has_no_sandbox_and_can_be_deleted() {
    const WAITS: &str = "PodInitializing PodInitializing";
    let mut with_init = mounting_absent();
    with_init["initContainers"] = json!([plain("first"), plain("second")]);
    let mut on_host = mounting_absent();
    on_host["hostNetwork"] = true.into();
    for (spec, waiting, deleted) in [
        (mounting_absent(), "ContainerCreating", "ContainerStatusUnknown"),
        (on_host, "ContainerCreating", "ContainerStatusUnknown"),
        (
            with_init,
            &format!("PodInitializing {WAITS}"),
            &format!("ContainerStatusUnknown {WAITS}"),
        ),
    ] {
        let check = |scene: &Scene, summary: String| {
            let status = scene.status();
            assert_eq!(scene.summary(), summary);
            assert!(status.has("startTime") && status.has("hostIP"));
            assert_eq!(status.has("podIP"), spec.has("hostNetwork"));
            assert_eq!(conditions::find(status, "PodReadyToStartContainers")["status"], "False");
            assert_eq!(conditions::is_true(status, "Initialized"), !spec.has("initContainers"));
        };
        let mut scene = Scene::new("", &spec);
        scene.model.settle(&|_| ());
        check(&scene, format!("Pending: {waiting}"));
        scene.model.delete_but_keep(&scene.pod);
        check(&scene, format!("Failed: {deleted}"));

        let mut scene = Scene::new("", &spec);
        scene.create_absent();
        assert_eq!(scene.model.ready_pods(), 1);
        assert!(scene.status().has("podIP"));
        assert_eq!(scene.model.cluster.pods_awaiting_any("").count(), 0);
    }
}

#[test]
fn a_variable_holds_up_only_its_container_and_those_that_start_after_it() {
    let mut sidecar = reading_absent("proxy");
    sidecar["restartPolicy"] = "Always".into();
    let mut as_root = reading_absent("main");
    as_root["securityContext"] = json!({ "runAsNonRoot": true, "runAsUser": 0 });
    let two = json!([reading_absent("main"), plain("helper")]);
    let one = json!([plain("main")]);
    for (policy, init, containers, before, after) in [
        ("Always", json!([]), &two, "X ready", "Running: ready ready"),
        ("Never", json!([]), &two, "X Completed", "Succeeded: Completed Completed"),
        (
            "Always",
            json!([plain("i")]),
            &two,
            "Completed X ready",
            "Running: Completed ready ready",
        ),
        (
            "Always",
            json!([reading_absent("i")]),
            &one,
            "X PodInitializing",
            "Running: Completed ready",
        ),
        ("Never", json!([sidecar]), &one, "X PodInitializing", "Succeeded: Completed Completed"),
        ("Always", json!([]), &json!([as_root]), "X", "Pending: X"),
    ] {
        let spec =
            json!({ "restartPolicy": policy, "initContainers": init, "containers": containers });
        let mut scene = Scene::new("", &spec);
        scene.model.settle(&|_| ());
        assert_eq!(scene.summary(), format!("Pending: {before}").replace('X', REFUSED), "{spec}");
        assert_eq!(scene.events("Failed"), r#"Error: secret "absent" not found"#);
        scene.create_absent();
        assert_eq!(scene.summary(), after.replace('X', REFUSED), "{spec}");
        assert_eq!(scene.model.cluster.pods_awaiting_any("n").count(), 0);
    }
}

#[test]
fn a_state_takes_effect_only_after_the_wait() {
    let reading = json!({ "containers": [reading_absent("main")] });
    for (spec, reason) in [(mounting_absent(), "ContainerCreating"), (reading.clone(), REFUSED)] {
        for (state, after) in [
            ("ready", "ready"),
            ("unready", "unready"),
            ("exit 3", "CrashLoopBackOff"),
            ("unready for 1s then ready", "ready"),
        ] {
            let mut annotated = Scene::new("", &spec);
            annotated.model.steer(&annotated.pod, state);
            for mut scene in [Scene::new(state, &spec), annotated] {
                assert_eq!(scene.summary(), format!("Pending: {reason}"), "{state}");
                scene.create_absent();
                assert_eq!(scene.summary(), format!("Running: {after}"), "{state}");
            }
        }
    }

    // The pull comes after the volumes, but before the variables.
    let rule = "image-error if image~app:1";
    assert_eq!(Scene::new(rule, &mounting_absent()).summary(), "Pending: ContainerCreating");
    let mut scene = Scene::new(rule, &reading);
    assert_eq!(scene.summary(), "Pending: ImagePullBackOff");
    scene.model.set_container_image(&scene.pod, "main", "app:2");
    assert_eq!(scene.summary(), format!("Pending: {REFUSED}"));
    scene.create_absent();
    assert_eq!(scene.summary(), "Running: ready");
}

#[test]
fn a_started_pod_outlives_its_config_and_keeps_a_status_written_by_hand() {
    let mut spec = mounting_absent();
    spec["containers"][0]["envFrom"] = reading_absent("main")["envFrom"].take();
    let mut scene = Scene::new("", &spec);
    scene.create_absent();
    for reason in ["ContainerCreating", REFUSED] {
        let waiting = json!({ "reason": reason, "message": r#"secret "absent" not found"# });
        scene.model.edit(&scene.pod, |pod| {
            pod["status"]["phase"] = "Pending".into();
            pod["status"]["containerStatuses"][0]["state"] = json!({ "waiting": waiting });
        });
        scene.model.wait(4000);
        assert_eq!(scene.summary(), format!("Pending: {reason}"));
    }

    let mut scene = Scene::new("", &spec);
    scene.create_absent();
    scene.store.0.lock().clear();
    scene.model.steer(&scene.pod, "ready");
    assert_eq!(scene.summary(), "Running: ready");
}

#[test]
fn an_ephemeral_container_waits_for_its_variables() {
    let spec =
        json!({ "containers": [plain("main")], "ephemeralContainers": [reading_absent("x")] });
    let state = |scene: &Scene| scene.status()["ephemeralContainerStatuses"][0]["state"].clone();
    let mut scene = Scene::new("", &spec);
    assert_eq!(scene.summary(), "Running: ready");
    assert_eq!(state(&scene)["waiting"]["reason"], REFUSED);
    scene.create_absent();
    assert!(state(&scene).has("running"));
}

#[test]
fn its_own_account_may_supply_only_a_variable_of_a_pod_with_an_init_container() {
    let reading = json!({ "containers": [reading_absent("main")] });
    for (spec, account, has_init, starts) in [
        (&reading, "writer", true, true),
        (&reading, "writer", false, false),
        (&reading, "default", true, false),
        (&mounting_absent(), "writer", true, false),
        (&mounting_absent(), "unknown", false, true),
    ] {
        let mut spec = spec.clone();
        spec["serviceAccountName"] = account.into();
        if has_init {
            spec["initContainers"] = json!([plain("init")]);
        }
        assert_eq!(Scene::new("", &spec).model.ready_pods(), i64::from(starts), "{spec}");
    }
}

#[test]
fn a_supplier_counts_only_for_its_namespace_kind_and_names() {
    for (namespace, kind, names, starts) in [
        ("n", ConfigKind::Secret, &[][..], true),
        ("", ConfigKind::Secret, &["other", "absent"], true),
        ("n", ConfigKind::Secret, &["other"], false),
        ("n", ConfigKind::ConfigMap, &[], false),
        ("other", ConfigKind::Secret, &[], false),
    ] {
        let mut model = Scene::new("", &mounting_absent()).model;
        let mut rights = WriteRights::default();
        rights.add(kind, names);
        assert!(model.cluster.add_write_rights(namespace, rights.clone()));
        assert!(!model.cluster.add_write_rights(namespace, rights));
        model.enqueue(model.cluster.pods_awaiting_any(namespace).collect());
        model.wait(1000);
        assert_eq!(model.ready_pods(), i64::from(starts), "{namespace} {kind:?} {names:?}");
    }
}
