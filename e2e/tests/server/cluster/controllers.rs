//! Built-in controllers, such as the garbage collector, and the `--controllers` flag.

use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    CONFIG_MAPS, CRDS, NAMESPACES, Requests as _, Running, crd_in, crd_version, json_call, named,
    reference,
};

#[test]
fn each_namespace_gets_a_service_account_and_the_root_ca_and_both_are_restored() {
    let server = Running::new();
    server.create(NAMESPACES, named("n"));
    let account = format!("{NAMESPACES}/n/serviceaccounts/default");
    let certificate = format!("{NAMESPACES}/n/configmaps/kube-root-ca.crt");
    server.wait_until_found(&account);
    let created = server.wait_until_found(&certificate);
    let text = created["data"]["ca.crt"].as_str().unwrap();
    assert!(text.starts_with("-----BEGIN CERTIFICATE-----"), "{text}");

    for path in [&account, &certificate] {
        let before = server.find(path).unwrap()["metadata"]["uid"].clone();
        server.delete_with(path, "Background");
        server.wait_for_object(path, |object| object["metadata"]["uid"] != before);
    }
    let wrong = json!({ "metadata": { "name": "kube-root-ca.crt" }, "data": { "ca.crt": "x" } });
    let (status, _) = server.send("PUT", &certificate, wrong);
    assert_eq!(status, 200);
    server.wait_for_object(&certificate, |object| object["data"] == created["data"]);
}

#[test]
fn a_default_object_that_a_quota_refused_is_created_when_there_is_room() {
    let server = Running::new();
    let quotas = format!("{NAMESPACES}/default/resourcequotas");
    for (plural, name) in [("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt")] {
        let collection = format!("{NAMESPACES}/default/{plural}");
        let path = format!("{collection}/{name}");
        server.wait_until_found(&path);
        server.create(&collection, named("own"));
        let spec = json!({ "hard": { format!("count/{plural}"): "1" } });
        server.create(&quotas, json!({ "metadata": { "name": plural }, "spec": spec }));
        let is_counted = |quota: &Value| quota["status"]["used"].is_object();
        server.wait_for_object(&format!("{quotas}/{plural}"), is_counted);

        server.delete_with(&path, "Background");
        wait_for("the refusal in the log")
            .until(|| server.log_tail(), |log| log.contains(&format!("exceeded quota: {plural}")));
        assert_eq!(server.find(&path), None);
        server.delete_with(&format!("{collection}/own"), "Background");
        server.wait_until_found(&path);
    }
}

#[test]
fn a_quota_keeps_every_digit_of_a_huge_limit() {
    let server = Running::new();
    let quotas = format!("{NAMESPACES}/default/resourcequotas");
    let hard = json!({ "requests.storage": format!("1{}1", "0".repeat(41)) });
    server.create(&quotas, json!({ "metadata": { "name": "a" }, "spec": { "hard": hard } }));
    server.wait_for_object(&format!("{quotas}/a"), |quota| quota["status"]["hard"] == hard);
}

#[test]
fn a_quota_has_no_usage_for_a_resource_until_that_is_served() {
    let server = Running::new();
    let quotas = format!("{NAMESPACES}/default/resourcequotas");
    let hard = json!({ "pods": "1", "count/widgets.example.com": "1" });
    server.create(&quotas, json!({ "metadata": { "name": "a" }, "spec": { "hard": hard } }));
    let quota = server.wait_for_object(&format!("{quotas}/a"), |it| it["status"]["hard"] == hard);
    assert_eq!(quota["status"]["used"], json!({ "pods": "0" }));

    // The first object does not wait for a recount, and is charged.
    let version = crd_version("v1", &json!({ "type": "object" }));
    server.create(CRDS, crd_in("example.com", "Namespaced", "widgets", "Widget", &[version]));
    let widgets = "/apis/example.com/v1/namespaces/default/widgets";
    server.wait_until_found(widgets);
    let codes = ["a", "b"].map(|name| {
        let widget =
            json!({ "apiVersion": "example.com/v1", "kind": "Widget", "metadata": { "name": name } });
        server.send("POST", widgets, widget).0
    });
    assert_eq!(codes, [201, 403]);
}

#[test]
fn a_claim_and_a_volume_get_their_protection_back() {
    let server = Running::new();
    let modes = ["ReadWriteOnce"];
    let size = json!({ "storage": "1Gi" });
    let claim = json!({ "accessModes": modes, "resources": { "requests": size } });
    let volume = json!({ "accessModes": modes, "capacity": size, "hostPath": { "path": "/a" } });
    for (collection, spec, finalizer) in [
        (
            "/api/v1/namespaces/default/persistentvolumeclaims",
            claim,
            "kubernetes.io/pvc-protection",
        ),
        ("/api/v1/persistentvolumes", volume, "kubernetes.io/pv-protection"),
    ] {
        let path = format!("{collection}/a");
        let mut object =
            server.create(collection, json!({ "metadata": { "name": "a" }, "spec": spec }));
        object["metadata"] = json!({ "name": "a", "finalizers": ["example.com/own"] });
        assert_eq!(server.send("PUT", &path, object).0, 200);
        let expected = json!(["example.com/own", finalizer]);
        server.wait_for_object(&path, |object| object["metadata"]["finalizers"] == expected);
    }
}

#[test]
fn a_foreground_deletion_reaches_dependents_that_do_not_block_it() {
    let server = Running::with(&["--controllers=garbage-collector"]);
    let create = |name: &str, owner: Option<(&Value, bool)>, is_held: bool| {
        let references = owner.map(|(owner, blocks)| {
            let metadata = &owner["metadata"];
            json!([{ "apiVersion": "v1", "kind": "ConfigMap", "name": metadata["name"],
                "uid": metadata["uid"], "blockOwnerDeletion": blocks }])
        });
        let finalizers = is_held.then_some(["example.com/hold"]);
        let metadata =
            json!({ "name": name, "ownerReferences": references, "finalizers": finalizers });
        server.create(CONFIG_MAPS, json!({ "metadata": metadata }))
    };

    for round in 0..10 {
        let [top, middle, bottom] = ["top", "middle", "bottom"].map(|it| format!("{it}{round}"));
        let owner = create(&top, None, round % 2 == 0);
        let dependent = create(&middle, Some((&owner, false)), false);
        create(&bottom, Some((&dependent, true)), true);

        server.delete_with(&format!("{CONFIG_MAPS}/{top}"), "Foreground");
        let is_terminating = |it: &Value| it["metadata"]["deletionTimestamp"].is_string();
        server.wait_for_object(&format!("{CONFIG_MAPS}/{bottom}"), is_terminating);
        let waiting = server.find(&format!("{CONFIG_MAPS}/{middle}")).unwrap();
        assert_eq!(waiting["metadata"]["finalizers"], json!(["foregroundDeletion"]));
    }
}

/// If the quota's usage were unknown, the aggregated server would deny every create.
#[test]
fn the_usage_of_an_aggregated_resource_is_zero_with_a_warning() {
    let server = Running::new();
    let spec = json!({ "group": "a.example.com", "version": "v1", "versionPriority": 1,
        "groupPriorityMinimum": 1, "service": { "namespace": "default", "name": "absent" } });
    let api_service = json!({ "metadata": { "name": "v1.a.example.com" }, "spec": spec });
    server.create("/apis/apiregistration.k8s.io/v1/apiservices", api_service);
    let quotas = format!("{NAMESPACES}/default/resourcequotas");
    let limit = "count/as.a.example.com";
    let spec = json!({ "hard": { limit: "5" } });
    server.create(&quotas, json!({ "metadata": { "name": "a" }, "spec": spec }));
    server.wait_for_object(&format!("{quotas}/a"), |quota| quota["status"]["used"][limit] == "0");
    let log = server.log_tail();
    assert!(log.contains(&format!("{limit} is not enforced")), "{log}");
}

#[test]
fn the_controllers_wait_while_kube_controller_manager_holds_its_lease() {
    const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
    let server = Running::with(&["-v=1"]);
    // The server's own time, with the microseconds that a Lease requires.
    let marker = server.create(CONFIG_MAPS, named("now"));
    let now = marker["metadata"]["creationTimestamp"].as_str().unwrap().replace('Z', ".000000Z");
    let spec = json!({ "holderIdentity": "a", "leaseDurationSeconds": 3600, "renewTime": now });
    server
        .create(LEASES, json!({ "metadata": { "name": "kube-controller-manager" }, "spec": spec }));
    wait_for("the controllers to stop")
        .until(|| server.log_tail(), |log| log.contains("the built-in controllers stop"));
    let orphaning = format!("{CONFIG_MAPS}/now?propagationPolicy=Orphan");
    assert_eq!(server.warning_of_delete(&orphaning), None);

    // If a controller still ran, it would create the first namespaces' ServiceAccounts while the
    // later namespaces are created.
    let accounts = Vec::from_iter((0..20).map(|number| {
        server.create(NAMESPACES, json!({ "metadata": { "name": format!("n{number}") } }));
        format!("{NAMESPACES}/n{number}/serviceaccounts/default")
    }));
    for account in &accounts {
        assert_eq!(server.find(account), None);
    }

    server.delete_with(&format!("{LEASES}/kube-controller-manager"), "Background");
    for account in &accounts {
        server.wait_until_found(account);
    }
}

#[test]
fn a_bare_control_plane_creates_no_service_accounts_and_collects_no_garbage() {
    let server = Running::with(&["--disable-admission-plugins=ServiceAccount"]);
    let owner = server.create(CONFIG_MAPS, named("owner"));
    server.dependent("child", &[&owner]);
    server.delete_with(&format!("{CONFIG_MAPS}/owner"), "Background");
    // The namespace controller still runs. By the time it has deleted a namespace, the
    // ServiceAccount controller and the garbage collector would have had time to act.
    server.create(NAMESPACES, named("n"));
    assert!(server.find(&format!("{NAMESPACES}/n/serviceaccounts/default")).is_none());
    server.delete_with(&format!("{NAMESPACES}/n"), "Background");
    server.wait_until_not_found(&format!("{NAMESPACES}/n"));
    assert!(server.find(&format!("{CONFIG_MAPS}/child")).is_some());
}

#[test]
fn a_deletion_that_needs_the_disabled_garbage_collector_gets_a_warning() {
    let server = Running::new();
    server.create(CONFIG_MAPS, named("a"));
    for (request, warns) in [
        ("/a?propagationPolicy=Foreground&dryRun=All", false),
        ("/a?propagationPolicy=Foreground", true),
        ("/a?propagationPolicy=Orphan", true),
        ("/a?orphanDependents=true", true),
        ("?propagationPolicy=Foreground", true),
        ("/a?propagationPolicy=Background", false),
    ] {
        let warning = server.warning_of_delete(&format!("{CONFIG_MAPS}{request}"));
        assert_eq!(warning.is_some_and(|it| it.contains("--controllers='*'")), warns, "{request}");
    }
    assert_eq!(server.find(&format!("{CONFIG_MAPS}/a")), None);
}

#[test]
fn with_all_controllers_or_none_the_response_to_a_foreground_deletion_has_no_warning() {
    for (flag, is_logged) in [("--controllers=*", false), ("--controllers=-namespace", true)] {
        let server = Running::with(&[flag]);
        server.create(CONFIG_MAPS, named("a"));
        let path = format!("{CONFIG_MAPS}/a?propagationPolicy=Foreground");
        assert_eq!(server.warning_of_delete(&path), None, "{flag}");
        assert_eq!(
            server.log_tail().contains("waits for a garbage collector"),
            is_logged,
            "{flag}"
        );
    }
}

#[test]
fn background_deletion_cascades_and_foreground_deletion_waits_for_dependents() {
    let server = Running::with(&["--controllers=garbage-collector"]);
    let owner = server.create(CONFIG_MAPS, named("owner"));
    let child = server.dependent("child", &[&owner]);
    server.dependent("grandchild", &[&child]);
    server.delete_with(&format!("{CONFIG_MAPS}/owner"), "Background");
    server.wait_until_gone("grandchild");

    let owner = server.create(CONFIG_MAPS, named("owner"));
    let mut held = json!({ "metadata": { "name": "held", "finalizers": ["example.com/held"] } });
    held["metadata"]["ownerReferences"] = json!([reference(&owner)]);
    server.create(CONFIG_MAPS, held);
    server.delete_with(&format!("{CONFIG_MAPS}/owner"), "Foreground");
    let path = format!("{CONFIG_MAPS}/held");
    server.wait_for_object(&path, |held| held["metadata"]["deletionTimestamp"].is_string());
    let waiting = server.find(&format!("{CONFIG_MAPS}/owner")).unwrap();
    assert_eq!(waiting["metadata"]["finalizers"], json!(["foregroundDeletion"]));
    let released = server.patch(&path, json!({ "metadata": { "finalizers": null } }));
    assert_eq!(released.0, 200);
    server.wait_until_gone("owner");
}

#[test]
fn orphans_and_dependents_with_another_owner_only_lose_the_reference() {
    let server = Running::with(&["--controllers=*"]);
    let [first, second] = ["first", "second"]
        .map(|name| server.create(CONFIG_MAPS, json!({ "metadata": { "name": name } })));
    server.dependent("child", &[&first, &second]);
    server.delete_with(&format!("{CONFIG_MAPS}/first"), "Foreground");
    let references = |count: usize| {
        server.wait_for_object(&format!("{CONFIG_MAPS}/child"), |child| {
            child["metadata"]["ownerReferences"].as_array().map_or(0, Vec::len) == count
        });
    };
    references(1);
    server.wait_until_gone("first");
    server.delete_with(&format!("{CONFIG_MAPS}/second"), "Orphan");
    references(0);
    server.wait_until_gone("second");
}

#[test]
fn a_cycle_of_owner_references_is_deleted() {
    let server = Running::with(&["--controllers=garbage-collector"]);
    let first = server.create(CONFIG_MAPS, named("first"));
    let second = server.dependent("second", &[&first]);
    let third = server.dependent("third", &[&second]);
    let close = json!({ "metadata": { "ownerReferences": [reference(&third)] } });
    assert_eq!(server.patch(&format!("{CONFIG_MAPS}/first"), close).0, 200);
    server.delete_with(&format!("{CONFIG_MAPS}/first"), "Foreground");
    for name in ["first", "second", "third"] {
        server.wait_until_gone(name);
    }
}

#[test]
fn a_cross_namespace_owner_counts_as_absent_and_causes_an_event() {
    let server = Running::with(&["--controllers=garbage-collector"]);
    server.create(NAMESPACES, named("n"));
    let owner = server.create("/api/v1/namespaces/n/configmaps", named("owner"));
    server.dependent("child", &[&owner]);
    server.wait_until_gone("child");
    let find = |events: &Value| {
        events["items"]
            .as_array()?
            .iter()
            .find(|it| it["reason"] == "OwnerRefInvalidNamespace")
            .cloned()
    };
    let events =
        server.wait_for_object("/api/v1/namespaces/default/events", |it| find(it).is_some());
    let event = find(&events).unwrap();
    assert_eq!(event["involvedObject"]["name"], "child");
}

#[test]
fn a_terminating_namespace_reports_remaining_finalizers_until_it_is_empty() {
    let server = Running::new();

    let claims = format!("{NAMESPACES}/n/persistentvolumeclaims");
    server.create(NAMESPACES, named("n"));
    let claim = |name: &str, finalizers: &[&str]| {
        json!({
            "metadata": { "name": name, "finalizers": finalizers },
            "spec": {
                "accessModes": ["ReadWriteOnce"],
                "resources": { "requests": { "storage": "1Gi" } },
            },
        })
    };
    server.create(&claims, claim("unused", &[]));
    server.create(&claims, claim("held", &["example.com/held"]));

    server.delete_with(&format!("{NAMESPACES}/n"), "Background");
    server.wait_for_object(&format!("{NAMESPACES}/n"), |namespace| {
        let mut conditions = namespace["status"]["conditions"].as_array().into_iter().flatten();
        let remaining = conditions.find(|each| each["type"] == "NamespaceFinalizersRemaining");
        let message = remaining.and_then(|it| it["message"].as_str()).unwrap_or_default();
        message.ends_with("remaining: example.com/held in 1 resource instances")
    });

    let released =
        server.patch(&format!("{claims}/held"), json!({ "metadata": { "finalizers": null } }));
    assert_eq!(released.0, 200, "{}", released.1);
    server.wait_until_not_found(&format!("{NAMESPACES}/n"));
}

#[test]
fn custom_resources_are_collected_as_soon_as_they_are_served() {
    let server = Running::with(&["--controllers=garbage-collector"]);
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let version = crd_version("v1", &schema);
    let crd = crd_in("example.com", "Namespaced", "widgets", "Widget", &[version]);
    server.create(CRDS, crd);
    let widgets = "/apis/example.com/v1/namespaces/default/widgets";

    server.wait_until_found(widgets);
    let widget = |name: &str, owners: Value| {
        json!({ "apiVersion": "example.com/v1", "kind": "Widget",
            "metadata": { "name": name, "ownerReferences": owners } })
    };
    let owner = server.create(widgets, widget("owner", json!([])));
    let mut reference = reference(&owner);
    reference["apiVersion"] = json!("example.com/v1");
    reference["kind"] = json!("Widget");
    server.create(widgets, widget("child", json!([reference])));
    let metadata = json!({ "name": "typed", "ownerReferences": [reference] });
    server.create(CONFIG_MAPS, json!({ "metadata": metadata }));

    server.delete_with(&format!("{widgets}/owner"), "Background");
    server.wait_until_gone("typed");
    server.wait_until_not_found(&format!("{widgets}/child"));
}

#[test]
fn an_unavailable_api_service_reports_the_reason_and_returns_503() {
    let server = Running::new();
    let path = "/apis/apiregistration.k8s.io/v1/apiservices";
    let spec = json!({ "group": "a.example.com", "version": "v1", "groupPriorityMinimum": 100,
        "versionPriority": 10, "insecureSkipTLSVerify": true,
        "service": { "name": "s", "namespace": "default" } });
    server.create(path, json!({ "metadata": { "name": "v1.a.example.com" }, "spec": spec }));

    let wait_for_reason = |reason: &str| {
        server.wait_for_object(&format!("{path}/v1.a.example.com"), |object| {
            object["status"]["conditions"][0]["reason"] == reason
        });
    };
    wait_for_reason("ServiceNotFound");
    let (status, _) = server.get("/apis/a.example.com/v1/foos");
    assert_eq!(status, 503);

    let group = server.find("/apis/a.example.com").unwrap();
    assert_eq!(group["preferredVersion"]["version"], "v1");
    let service = json!({ "metadata": { "name": "s" }, "spec": { "ports": [{ "port": 80 }] } });
    server.create("/api/v1/namespaces/default/services", service);
    wait_for_reason("ServicePortError");
}

#[test]
fn an_empty_namespace_waits_for_foreign_finalizers() {
    let server = Running::new();
    let spec = json!({ "finalizers": ["example.com/x"] });
    server.create(NAMESPACES, json!({ "metadata": { "name": "n" }, "spec": spec }));
    let path = format!("{NAMESPACES}/n");
    server.delete_with(&path, "Background");
    server.wait_for_object(&path, |left| left["spec"] == spec);
}

#[test]
fn quota_usage_is_counted_under_continuous_writes() {
    let server = Running::with(&["--controllers=*"]);
    let quotas = format!("{NAMESPACES}/kube-public/resourcequotas");
    server.create(
        &quotas,
        json!({ "metadata": { "name": "q" }, "spec": { "hard": { "pods": "1" } } }),
    );
    let write_and_read = || {
        server.create(CONFIG_MAPS, json!({ "metadata": { "generateName": "noise-" } }));
        server.find(&format!("{quotas}/q")).unwrap()
    };
    wait_for("the quota's usage")
        .within(super::support::PROMPTLY)
        .until(write_and_read, |quota| quota["status"]["used"]["pods"] == "0");
}

#[test]
fn a_quota_is_refunded_for_an_object_that_is_deleted_just_after_its_crd_was_created() {
    let server = Running::new();
    let quotas = format!("{NAMESPACES}/default/resourcequotas");
    for number in 0..3 {
        let plural = format!("things{number}");
        let kind = format!("Thing{number}");
        let name = format!("{plural}.example.com");
        let quota = format!("{quotas}/{plural}");
        let count = format!("count/{name}");
        let spec = json!({ "hard": { &count: "1" } });
        server.create(&quotas, json!({ "metadata": { "name": plural }, "spec": spec }));
        server.wait_for_object(&quota, |quota| quota["status"]["hard"] == spec["hard"]);

        let schema = json!({ "type": "object" });
        let spec = json!({
            "group": "example.com", "scope": "Namespaced", "names": { "plural": plural, "kind": kind },
            "versions": [crd_version("v1", &schema)],
        });
        let crd = json!({ "metadata": { "name": name }, "spec": spec });
        server.create(CRDS, crd);

        let things = format!("/apis/example.com/v1/namespaces/default/{plural}");
        let thing =
            json!({ "apiVersion": "example.com/v1", "kind": kind, "metadata": { "name": "a" } });
        let create = json_call("POST", &things, thing);
        server.repeat(&create, |status, _| status == 201);
        // The new quota and the new CRD trigger recounts. Wait for those recounts, so that only the
        // deletion can trigger the next one.
        std::thread::sleep(std::time::Duration::from_millis(200));
        server.delete_with(&format!("{things}/a"), "Background");
        server.wait_for_object(&quota, |quota| quota["status"]["used"][&count] == "0");
    }
}
