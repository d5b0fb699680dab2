use serde_json::json;

use super::*;

/// Builds a server's record. Each step is `TIME ACTION NAME`. `OWNER.NAME` is a pod of a pool.
/// `/NAME` is a namespace, and `PREFIX+NAME` a Job with a `generateName`, both without an owner.
/// The ADDED and MODIFIED events of these three kinds are delayed by `lag`.
fn record(lag: Millis, steps: &str) -> Vec<Fact> {
    let mut facts = Vec::new();
    for step in steps.split(", ") {
        let [at, action, name] = step.split(' ').collect::<Vec<_>>()[..] else { panic!("{step}") };
        let at: Millis = at.parse().unwrap();

        let mut object =
            json!({ "resource": "pools", "namespace": "n", "name": name, "uid": name });
        if let Some((owner, _)) = name.split_once('.') {
            object["resource"] = json!("pods");
            object["owner"] = json!({ "kind": "Pool", "name": owner, "uid": owner });
        }
        if let Some((prefix, _)) = name.split_once('+') {
            object["resource"] = json!("jobs.batch");
            object["generateName"] = json!(prefix);
        }
        if let Some(name) = name.strip_prefix('/') {
            object = json!({ "resource": "namespaces", "name": name, "uid": format!("/{name}") });
        }

        let mut write = json!({ "fact": "write", "at": at, "outcome": action, "object": object });
        if action == "finalized" {
            write["outcome"] = json!("changed");
            write["terminating"] = json!(true);
            write["removedFinalizers"] = json!(["a/b"]);
        }
        facts.push(write);

        if lag > 0 && name.contains(['.', '/', '+']) && ["created", "changed"].contains(&action) {
            let event = if action == "created" { "ADDED" } else { "MODIFIED" };
            facts.push(
                json!({ "fact": "held", "at": at, "until": at + lag, "event": event, "object": object }),
            );
        }
    }

    facts.into_iter().map(|fact| serde_json::from_value(fact).unwrap()).collect()
}

fn found(baseline: &str, lagging: &str) -> String {
    let suspects = suspects(&[record(0, baseline)], &[record(300, lagging)]);
    Vec::from_iter(suspects.iter().map(|it| format!("{} | {}", it.claim, it.example))).join("\n")
}

#[test]
fn more_children_at_once_are_suspect_also_under_other_names_and_after_a_cleanup() {
    let baseline = "0 created a.1, 1 created big.1, 2 created big.2, 3 created big.3";
    let expected = |owner| {
        format!(
            "Pool creates more pods with lag: 2, not 1 | \
             n/{owner}: created {owner}.y while the creation of 1 of its pods was held"
        )
    };
    assert_eq!(found(baseline, "0 created a.x, 9 created a.y, 400 deleted a.y"), expected("a"));
    let renamed = "0 created b.x, 9 created b.y, 10 created c.1, 11 created c.2, 12 created c.3";
    assert_eq!(found(baseline, renamed), expected("b"));
}

#[test]
fn bursts_replacements_updates_and_extra_owners_are_not_suspect() {
    let baseline = "0 created a.1, 1 created a.2, 2 created b.1";
    for lagging in [
        "0 created a.x, 1 created a.y",
        "0 created a.1, 1 created a.2, 9 changed a.1, 10 changed a.2",
        "0 created a.1, 1 created a.2, 2 deleted a.1, 3 created a.3",
        "0 created b.1, 301 created b.2",
        "0 created c.1, 1 created c.2, 2 created d.1, 3 created d.2, 4 created e.1",
        "0 created a.1, 1 created b.1, 2 created new.1, 3 created new.2, 4 created new.3",
    ] {
        assert_eq!(found(baseline, lagging), "", "{lagging}");
    }
}

#[test]
fn the_same_children_are_not_suspect_if_the_oldest_is_deleted_later() {
    let baseline = "0 created a.1, 1 created a.2, 2 deleted a.1, 3 created a.3";
    assert_eq!(found(baseline, "0 created a.1, 1 created a.2, 3 created a.3, 301 deleted a.1"), "");
}

#[test]
fn a_finalizer_is_suspect_only_if_it_waits_for_its_children_without_lag() {
    let waits = "0 created a.1, 5 deleted a.1, 9 finalized a";
    let leaves = "0 created b.1, 9 finalized b";
    let expected = "the finalizer a/b of pools leaves pods behind with lag | \
        n/b: removed while the creation of its child b.1 was held";
    assert_eq!(found(waits, leaves), expected);
    assert_eq!(found(leaves, leaves), "");
    assert_eq!(found(waits, waits), "");
    assert_eq!(found(waits, "0 created b.1, 300 finalized b"), "");
    assert_eq!(found("0 created b.1, 5 deleted b", leaves), expected, "it still waits");
    assert_eq!(found("0 created b.1", leaves), "", "the run has not come so far");
}

#[test]
fn a_finalizer_may_keep_some_children_in_both_runs() {
    let keeps = "0 created a.1, 1 deleted a.1, 2 finalized a, 3 created b.1, 4 deleted b.1, \
        5 finalized b, 6 created kept.1, 7 finalized kept";
    assert_eq!(found(keeps, keeps), "");
    assert_eq!(found(keeps, &keeps.replace("kept", "renamed")), "");
    let expected = "the finalizer a/b of pools leaves pods behind with lag | \
        n/c: removed while the creation of its child c.1 was held";
    assert_eq!(found(keeps, &format!("{keeps}, 8 created c.1, 9 finalized c")), expected);
}

#[test]
fn a_child_that_can_have_no_owner_reference_is_known_by_its_name() {
    for (child, is_child) in [("db", true), ("db-x-y", true), ("n-db", true), ("dbs", false)] {
        let baseline =
            format!("0 created db, 1 created /{child}, 2 deleted /{child}, 3 finalized db");
        let lagging = format!("0 created db, 1 created /{child}, 3 finalized db");
        let expected = format!(
            "the finalizer a/b of pools leaves namespaces behind with lag | \
             n/db: removed while the creation of its child {child} was held"
        );
        assert_eq!(found(&baseline, &lagging), if is_child { &expected } else { "" });
        assert_eq!(found(&lagging, &lagging), "");
        let older = format!("0 created /{child}, 1 created db, 3 finalized db");
        assert_eq!(found(&baseline, &older), "");
    }
}

#[test]
fn objects_without_an_owner_are_grouped_by_their_generate_name() {
    let expected = |prefix| {
        format!(
            "a client creates more jobs.batch with lag: 2, not 1 | \
             generateName n/{prefix}: created {prefix}+y while the creation of 1 such jobs.batch was held"
        )
    };
    assert_eq!(found("0 created a+1", "0 created a+x, 9 created a+y"), expected("a"));
    assert_eq!(found("0 created a+1", "0 created b+x, 9 created b+y"), expected("b"));
    assert_eq!(found("0 created a+1", "0 created a+x, 9 created b+y"), "");
    assert_eq!(found("0 created a+1", "0 created a+x, 400 created a+y"), "");
}

#[test]
fn as_many_generated_names_as_without_lag_are_not_suspect_if_they_overlap_longer() {
    let baseline = "0 created a+1, 1 deleted a+1, 2 created a+2";
    assert_eq!(found(baseline, "0 created a+x, 2 created a+y, 301 deleted a+x"), "");
}
