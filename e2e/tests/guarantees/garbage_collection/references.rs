//! Which owner references make their dependent garbage once the owner is deleted.

use e2e::server::Server;
use eventually::wait_for;
use serde_json::{Value, json};

use super::model::Kind;
use super::wait_for_collector;
use crate::support::{
    CONFIG_MAPS, CRDS, NAMESPACES, ROLES, Requests as _, Running, crd_in, crd_version, named,
    reference,
};

pub(super) const UNSERVED_VERSION: &str = "v1alpha1";

/// Creates a CRD that serves `v1` and `v2`, and has [`UNSERVED_VERSION`] too.
pub(super) fn define(server: &Server, kind: &Kind) {
    let mut versions =
        ["v1", "v2", UNSERVED_VERSION].map(|it| crd_version(it, &json!({"type": "object"})));
    versions[2]["served"] = json!(false);
    let scope = if kind.is_namespaced { "Namespaced" } else { "Cluster" };
    server.create(CRDS, crd_in(&kind.group, scope, kind.plural, kind.name, &versions));
    server.wait_for_status(&kind.collection(""), 200);
}

/// The dependent's name and collection, the `apiVersion` and `kind` in its reference to a
/// namespaced owner, and whether it is collected.
const ROWS: [(&str, &str, &str, &str, bool); 9] = [
    ("exact", CONFIG_MAPS, "example.com/v1", "Tenant", true),
    ("other-version", CONFIG_MAPS, "example.com/v2", "Tenant", true),
    ("lower-case", CONFIG_MAPS, "example.com/v1", "tenant", true),
    ("unserved-version", CONFIG_MAPS, "example.com/v1alpha1", "Tenant", false),
    ("other-group", CONFIG_MAPS, "example.org/v1", "Tenant", false),
    ("other-kind", CONFIG_MAPS, "example.com/v1", "Tenants", false),
    ("namespace", NAMESPACES, "example.com/v1", "Tenant", false),
    ("role", ROLES, "example.com/v1", "Tenant", false),
    ("role-with-unserved-version", ROLES, "example.com/v1alpha1", "Tenant", false),
];

#[test]
fn a_deleted_owner_takes_only_the_dependents_whose_reference_could_find_it() {
    for deletes_crd in [false, true] {
        let server = Running::with(&["--controllers=*"]);
        let kind = Kind {
            group: "example.com".into(),
            name: "Tenant",
            plural: "tenants",
            is_namespaced: true,
        };
        define(&server, &kind);
        let tenants = kind.collection("default");
        let owner =
            json!({"apiVersion": "example.com/v1", "kind": "Tenant", "metadata": {"name": "a"}});
        let owner = server.create(&tenants, owner);

        let references = |api_version: &str, kind: &str, blocks: bool| {
            let mut reference = reference(&owner);
            reference["apiVersion"] = json!(api_version);
            reference["kind"] = json!(kind);
            reference["blockOwnerDeletion"] = json!(blocks);
            json!([reference])
        };
        for (name, path, api_version, kind, _) in ROWS {
            let metadata =
                json!({"name": name, "ownerReferences": references(api_version, kind, true)});
            server.create(path, json!({"metadata": metadata}));
        }
        wait_for_collector(&server);

        let deleted = if deletes_crd {
            format!("{CRDS}/tenants.example.com")
        } else {
            format!("{tenants}/a")
        };
        assert_eq!(server.delete(&deleted).0, 200);
        server.wait_for_status(&deleted, 404);
        server.wait_for_status(&tenants, if deletes_crd { 404 } else { 200 });
        // A changed reference has the dependent checked again, now that the CRD may be gone.
        for (name, path, api_version, kind, is_collected) in ROWS {
            let metadata = json!({"ownerReferences": references(api_version, kind, false)});
            server.patch(&format!("{path}/{name}"), json!({"metadata": metadata}));
            if is_collected {
                server.wait_for_status(&format!("{path}/{name}"), 404);
            }
        }
        wait_for_collector(&server);

        let is_deleted = |path: &str, name: &str| {
            let (status, object) = server.get(&format!("{path}/{name}"));
            status != 200 || object["metadata"]["deletionTimestamp"] != Value::Null
        };
        let lost = ROWS
            .iter()
            .filter(|(name, path, .., is_collected)| !is_collected && is_deleted(path, name));
        assert_eq!(Vec::from_iter(lost.map(|row| row.0)), [""; 0], "deletes_crd: {deletes_crd}");
    }
}

/// The results are those of kube-controller-manager 1.34.3.
#[test]
fn an_owner_that_never_existed_is_missed_in_lower_case_but_not_with_an_empty_group() {
    let server = Running::with(&["--controllers=*"]);
    for (name, api_version, kind) in [("kept", "/v1", "ConfigMap"), ("garbage", "v1", "configmap")]
    {
        let owner = json!({"apiVersion": api_version, "kind": kind, "name": "none", "uid": name});
        server.create(CONFIG_MAPS, json!({"metadata": {"name": name, "ownerReferences": [owner]}}));
    }
    server.wait_for_status(&format!("{CONFIG_MAPS}/garbage"), 404);
    wait_for_collector(&server);
    assert_eq!(server.get(&format!("{CONFIG_MAPS}/kept")).0, 200);
}

/// The result is that of kube-controller-manager 1.34.3.
#[test]
fn a_foreground_deletion_takes_a_dependent_that_names_its_owner_with_an_empty_group() {
    let server = Running::with(&["--controllers=*"]);
    let owner = server.create(CONFIG_MAPS, json!({"metadata": {"name": "owner"}}));
    let owner = json!({
        "apiVersion": "/v1", "kind": "ConfigMap", "name": "owner", "uid": owner["metadata"]["uid"],
        "blockOwnerDeletion": true,
    });
    let dependent = json!({"metadata": {"name": "dependent", "ownerReferences": [owner]}});
    server.create(CONFIG_MAPS, dependent);
    server.delete(&format!("{CONFIG_MAPS}/owner?propagationPolicy=Foreground"));
    for name in ["dependent", "owner"] {
        server.wait_for_status(&format!("{CONFIG_MAPS}/{name}"), 404);
    }
}

#[test]
fn the_log_says_once_why_a_foreground_deletion_waits_for_an_owner_that_cannot_be_looked_up() {
    const WARNING: &str = "a foreground deletion waits for a dependent";
    let server = Running::with(&["--controllers=*"]);
    for (name, api_version) in [("a", "example.com/v1"), ("b", "/v1")] {
        let owner = reference(&server.create(CONFIG_MAPS, named(name)));
        let other = json!({"apiVersion": api_version, "kind": "Secret", "name": "x", "uid": "x"});
        let dependents = [format!("{name}-1"), format!("{name}-2")];
        for dependent in &dependents {
            let metadata = json!({"name": dependent, "ownerReferences": [owner, other]});
            server.create(CONFIG_MAPS, json!({"metadata": metadata}));
        }

        server.delete(&format!("{CONFIG_MAPS}/{name}?propagationPolicy=Foreground"));
        let facts = [WARNING, &format!("configmaps/default/{name}-"), api_version];
        let is_warning = |line: &&str| facts.iter().all(|fact| line.contains(fact));
        let warnings = || server.log_tail().lines().filter(is_warning).count();
        wait_for("the warning").until(warnings, |count| *count > 0);
        wait_for_collector(&server);
        assert_eq!(warnings(), 1);

        for dependent in &dependents {
            server.delete(&format!("{CONFIG_MAPS}/{dependent}"));
        }
        server.wait_for_status(&format!("{CONFIG_MAPS}/{name}"), 404);
    }
}
