//! `apiserver apf check`

use serde_json::Value;

use super::{level, schema, shell};

/// Runs `check` on two sides. `dump` is a cluster with the levels `vendor` and `workload-low`.
fn check(old: &str, new: &str, flags: &str) -> (i32, String) {
    let used_level = |name| schema(name, name, name) + &level(name, "");
    let dump = ["vendor", "workload-low"].map(used_level).concat();
    let expectation = "- {as: alice, request: GET /api/v1/pods, level: workload-low}";
    let files =
        [("old/a.yaml", old), ("new/a.yaml", new), ("dump", &dump), ("expect", expectation)];
    shell(&files, &format!("apiserver apf check old new {flags}"))
}

#[track_caller]
fn assert_outcome((code, text): (i32, String), expected: i32, message: &str) {
    assert!(code == expected && text.contains(message), "{code}, and not {message:?} in\n{text}");
}

fn with_scope_gap(name: &str, user: &str) -> String {
    schema(name, user, "workload-low").replace("clusterScope: true", "clusterScope: false")
}

fn account(metadata: &str) -> String {
    format!("---\n{{apiVersion: v1, kind: ServiceAccount, metadata: {{{metadata}}}}}\n")
}

/// A manifest that sets only these fields in `spec.limited` of a default level.
fn edit(name: &str, fields: &str) -> String {
    level(name, fields).replace("limitResponse: {type: Queue, queuing: {}}, ", "")
}

#[test]
fn only_a_finding_that_is_new_for_its_rule_and_object_fails() {
    let clean = &schema("a", "alice", "workload-low");
    let gap = &with_scope_gap("a", "alice");
    let two_gaps = &(with_scope_gap("b", "björn") + gap);
    let other_rule = &gap.replacen(r#"verbs: ["*"]"#, "verbs: [list]", 1);

    assert_outcome(check(gap, gap, ""), 0, "Old findings: 1 (scope-gap)");
    assert_outcome(check(gap, clean, ""), 0, "0 errors, 0 warnings");
    assert_outcome(check(clean, gap, ""), 1, "new/a.yaml:11 warning scope-gap: schema a");
    assert_outcome(check(clean, gap, "--allow scope-gap"), 0, "0 errors, 0 warnings");
    assert_outcome(check(gap, two_gaps, ""), 1, "scope-gap: schema b");
    assert_outcome(check(gap, other_rule, ""), 1, "warning list-without-watch");
}

#[test]
fn an_old_note_does_not_excuse_an_error_of_the_same_rule() {
    let first = schema("a", "alice", "workload-low");
    let redundant = first.clone() + &schema("b", "alice", "workload-low");
    let shadowed = first + &schema("b", "alice", "global-default");
    assert_outcome(check(&redundant, &redundant, ""), 0, "Old findings: 1 (shadowed)");
    assert_outcome(check(&redundant, &shadowed, "--allow tie"), 1, "error shadowed");
}

#[test]
fn old_findings_get_no_annotation_and_fail_no_test() {
    let old = &with_scope_gap("a", "alice");
    let new = &(old.clone() + &with_scope_gap("b", "bob"));

    let (_, text) = check(old, old, "-o github");
    assert!(!text.contains("::") && text.contains("Old findings: 1"), "{text}");
    let (_, text) = check(old, new, "-o github");
    assert_eq!(text.matches("::error").count(), 1, "{text}");
    assert!(text.contains("::error file=new/a.yaml,line=23,title=scope-gap"), "{text}");

    assert_outcome(check(old, old, "-o junit"), 0, r#"check" tests="2" failures="0""#);
    assert_outcome(check(old, new, "-o junit"), 1, r#"check" tests="2" failures="1""#);

    let report: Value = serde_json::from_str(&check(old, new, "-o json").1).unwrap();
    assert_eq!(report["oldFindings"][0]["name"], "a");
    assert_eq!(report["lint"]["findings"][0]["name"], "b");
    assert_eq!(report["diff"]["moves"][0]["to"]["schema"], "b");
}

#[test]
fn the_vital_levels_and_those_of_the_old_side_are_protected() {
    let to = |level: &str| schema("a", "alice", level);
    let low = &to("workload-low");
    for vital in ["exempt", "leader-election", "node-high", "system", "workload-high"] {
        let message = format!("requests leave the protected level {vital}");
        assert_outcome(check(&to(vital), low, ""), 1, &message);
    }
    assert_outcome(check(low, &to("catch-all"), ""), 0, "1 move");
    assert_outcome(check(low, &to("catch-all"), "--fail-on catch-all"), 1, "level catch-all");
    assert_outcome(check(low, low, "--fail-on typo"), 2, "no priority level \"typo\"");

    let own = &level("own", "nominalConcurrencyShares: 5");
    let in_own = &(to("own") + own);
    assert_outcome(check(low, in_own, ""), 0, "workload-low -> own");
    assert_outcome(check(&(low.clone() + own), in_own, ""), 1, "enter the protected level own");
    assert_outcome(check(&to("vendor"), low, "--base dump"), 1, "leave the protected level vendor");
    assert_outcome(check(low, &to("vendor"), "--base dump"), 0, "workload-low -> vendor");
}

#[test]
fn an_edit_may_not_take_a_tenth_of_a_default_levels_seats() {
    let old = &schema("a", "alice", "workload-low");
    let with = |name, fields| old.clone() + &edit(name, fields);
    let more = &with("global-default", "nominalConcurrencyShares: 40");
    let fewer = &with("global-default", "nominalConcurrencyShares: 10");
    let loss = "the edited level global-default loses over a tenth of its nominal seats";

    assert_outcome(check(old, more, ""), 0, "global-default");
    assert_outcome(check(old, fewer, ""), 1, loss);
    assert_outcome(check(more, old, ""), 1, loss);
    assert_outcome(check(fewer, fewer, ""), 0, "0 changed levels");
    assert_outcome(check(old, &with("workload-low", "lendablePercent: 95"), ""), 1, "least seats");

    let shorter = "limitResponse: {queuing: {queueLengthLimit: 10}}";
    assert_outcome(check(old, &with("workload-low", shorter), ""), 0, "queue length 50 -> 10");
}

#[test]
fn a_flow_schema_for_all_reads_or_all_writes_may_not_move_everyone_to_a_much_smaller_level() {
    let old = &schema("a", "alice", "workload-low");
    let for_group = |group: &str, level: &str| {
        schema("b", &format!("'{group}'"), level).replace("User, user:", "Group, group:")
    };
    let small = level("small", "nominalConcurrencyShares: 1");
    let adding = |schema: &str| check(old, &format!("{old}{small}{schema}"), "--allow tie");
    let late =
        |group| for_group(group, "small").replace("spec:\n", "spec:\n  matchingPrecedence: 8000\n");

    let accounts = &late("system:serviceaccounts");
    let loss = "error: group system:serviceaccounts moves from level workload-low to level small, \
                which has under half the nominal seats (245 -> 3)";
    let with_verbs = |verbs| accounts.replacen(r#"verbs: ["*"]"#, &format!("verbs: [{verbs}]"), 1);
    for harmful in [
        accounts.clone(),
        late("*"),
        with_verbs("get, list, watch"),
        with_verbs("create, update, patch, delete"),
    ] {
        assert_outcome(adding(&harmful), 1, loss);
    }
    assert_outcome(adding(&late("system:authenticated")), 1, "group system:authenticated moves");

    for harmless in [
        late("system:serviceaccounts:shop"),
        with_verbs("list, watch"),
        with_verbs("list, watch, delete, deletecollection"),
        accounts.replace(r#"resources: ["*"]"#, "resources: [events]"),
        accounts.replace(r#"namespaces: ["*"]"#, "namespaces: [shop]"),
        late("system:authenticated").replace("{name: small}", "{name: workload-low}"),
    ] {
        assert_outcome(adding(&harmless), 0, "Requests that move");
    }
}

#[test]
fn a_repeated_label_or_annotation_is_only_a_warning() {
    let plain = &schema("a", "alice", "workload-low");
    let with = |metadata: &str| plain.replace(" {name: a}", &format!("\n  name: a\n  {metadata}"));

    for (metadata, warning) in [
        (
            "labels:\n    a.io/name: x\n    a.io/name: y\n    a.io/name: z",
            r#"new:8: key "a.io/name""#,
        ),
        ("annotations: {note: grüße, note: ade}", r#"new:6: key "note""#),
    ] {
        let files = [("old", &**plain), ("new", &with(metadata))];
        let outcome = shell(&files, "apiserver apf check old new 2>&1 >/dev/null");
        assert_outcome(outcome, 0, &format!("Warning: {warning}"));
    }

    let json = r#"{"apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema",
        "metadata": {"name": "a", "labels": {"b": "not valid", "b": "valid"}},
        "spec": {"priorityLevelConfiguration": {"name": "workload-low"}}}"#;
    assert_outcome(
        check(json, json, ""),
        0,
        "Warning: new/a.yaml:2: metadata.labels[b] is repeated",
    );

    for other in ["name: b\n  labels: {name: x}", "labels: {a: x}\n  labels: {a: y}"] {
        assert_outcome(check(plain, &with(other), ""), 2, "already set in map");
    }
}

#[test]
fn dilution_counts_from_the_old_side() {
    let with = |shares: u32| level("own", &format!("nominalConcurrencyShares: {shares}"));
    assert_outcome(check(&with(20), &with(40), ""), 0, "0 errors, 0 warnings");

    let (code, text) = check(&with(20), &with(90), "");
    assert!(code == 1 && text.contains("the protected level system loses"), "{text}");
    assert!(!text.contains("edited level") && !text.contains("dilution"), "{text}");
}

#[test]
fn a_flow_schema_may_not_keep_the_name_of_a_removed_service_account() {
    let as_user = &schema("a", "'system:serviceaccount:shop:till'", "workload-low");
    let as_account = &schema("a", "till", "workload-low")
        .replace("User, user: {", "ServiceAccount, serviceAccount: {namespace: shop, ");

    let till = "namespace: shop, name: till";
    for (old, new, expected) in [
        (till, till, 0),
        (till, "namespace: shop, name: desk", 1),
        (till, "namespace: store, name: till", 1),
        ("name: till", "name: desk", 1),
        ("name: till", till, 0),
        (till, "name: till", 0),
        ("namespace: store, name: till", "namespace: store, name: desk", 0),
    ] {
        for flow in [as_user, as_account] {
            let [old, new] = [old, new].map(account);
            let files = [("o/a.yaml", &**flow), ("o/b.yaml", &old), ("n", &(new + flow))];
            let message = if expected == 0 { "0 errors" } else { "ServiceAccount shop/till" };
            assert_outcome(shell(&files, "apiserver apf check o - <n"), expected, message);
        }
    }

    let old = &(account(till) + as_account);
    let renamed = &old.replace("till", "desk");
    assert_outcome(check(old, renamed, ""), 0, "0 errors");
    assert_outcome(check(old, as_account, ""), 1, "error removed-account");
    assert_outcome(check(old, as_account, "--allow removed-account"), 0, "0 errors");

    // A side that has only accounts still has them.
    let files =
        [("old", &**old), ("new", &account(till)), ("shared", &as_user.replace(": a}", ": b}"))];
    assert_outcome(shell(&files, "apiserver apf check old new -f shared"), 0, "0 errors");
}

#[test]
fn a_flow_schema_may_not_keep_a_namespace_that_all_service_accounts_leave() {
    let group = |name| schema("a", name, "workload-low").replace("User, user:", "Group, group:");
    let by_group = &group("'system:serviceaccounts:shop'");
    let by_wildcard = &schema("a", "'*'", "workload-low")
        .replace("User, user: {", "ServiceAccount, serviceAccount: {namespace: shop, ");
    let of_all = &group("'system:serviceaccounts'");

    let (till, moved) = ("namespace: shop, name: till", "namespace: store, name: till");
    for (flow, new, expected) in [
        (by_group, moved, 1),
        (by_wildcard, moved, 1),
        (by_wildcard, "namespace: shop, name: desk", 0),
        (by_wildcard, "name: till", 0),
        (of_all, moved, 0),
    ] {
        let message = if expected == 0 { "0 errors" } else { "ServiceAccount shop/till" };
        let outcome = check(&(account(till) + flow), &(account(new) + flow), "");
        assert_outcome(outcome, expected, message);
    }
}

#[test]
fn the_exit_code_is_2_for_what_no_reviewer_can_accept() {
    let valid = &schema("a", "alice", "workload-low");
    let invalid = &schema("a", "alice", "Not_A_Name");
    assert_outcome(check(invalid, invalid, ""), 2, "Error: new/a.yaml:6");
    assert_outcome(check(invalid, valid, ""), 0, "skipped in OLD");
    assert_outcome(check(valid, &(valid.clone() + &edit("own", "")), ""), 2, "limitResponse");
    let other_kind = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: Not_A_Name}}";
    assert_outcome(check(valid, &(valid.clone() + other_kind), ""), 0, "0 moves");

    let beta = &valid.replace("/v1\n", "/v1beta3\n");
    assert_outcome(check(beta, beta, ""), 2, "error removed-version");
    assert_outcome(check(beta, beta, "--allow removed-version"), 0, "0 moves");

    let elsewhere = &schema("a", "alice", "catch-all");
    assert_outcome(check(elsewhere, valid, "--expect expect"), 0, "1 of 1 expectation met");
    assert_outcome(check(elsewhere, elsewhere, "--expect expect"), 2, "error unmet-expectation");
}

#[test]
fn an_undefined_level_needs_a_base() {
    let to = |level: &str| schema("a", "alice", level);
    let [low, vendor, missing] = &["workload-low", "vendor", "missing"].map(to);
    assert_outcome(check(vendor, vendor, ""), 2, "-f FILE, or a dump of the cluster with --base");
    assert_outcome(check(vendor, vendor, "-f dump"), 0, "0 moves");
    assert_outcome(check(vendor, vendor, "-o github"), 2, "::error file=new/a.yaml,line=6,");
    assert_outcome(check(vendor, low, ""), 0, "1 move");
    assert_outcome(check(vendor, vendor, "--base dump"), 0, "0 moves");
    assert_outcome(check(missing, missing, "--base dump"), 0, "Old findings: 1 (dangling)");
    assert_outcome(check(low, missing, "--base dump"), 1, "error dangling");
}

#[test]
fn one_side_may_be_empty_or_missing() {
    let manifest = schema("a", "alice", "workload-low");
    let files = [("full/a.yaml", &*manifest), ("empty/README.md", "")];
    for (sides, expected, message) in [
        ("missing full", 0, "Warning: missing does not exist"),
        ("full missing", 0, "workload-low -> global-default"),
        ("empty full", 0, "global-default -> workload-low"),
        ("full - </dev/null", 0, "workload-low -> global-default"),
        ("empty missing", 2, "Error: missing: No such file"),
        ("missing empty", 2, "OLD has no flow control object either"),
        ("full full/a.yaml/x", 2, "Not a directory"),
    ] {
        assert_outcome(shell(&files, &format!("apiserver apf check {sides}")), expected, message);
    }
}
