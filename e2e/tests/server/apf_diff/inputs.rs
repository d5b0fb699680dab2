//! The `apf` commands judge what the cluster will get.

use super::{diff, level, schema, shell};

#[test]
fn a_kustomization_or_chart_with_flow_control_objects_must_be_rendered() {
    let manifest = schema("a", "alice", "workload-low");
    let flux = "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\n";
    let files = [
        ("k/base/kustomization.yaml", "resources: [a.yaml]"),
        ("k/base/a.yaml", &manifest),
        ("patch/Kustomization", "patches: [{target: {kind: FlowSchema}}]"),
        ("upper/kustomization.yaml", "resources: [a.YAML]"),
        ("upper/a.YAML", &manifest),
        ("chart/Chart.yaml", "name: a"),
        ("chart/templates/_a.tpl", &manifest),
        ("plain/a.yaml", &manifest),
        ("plain/kustomization.yaml", flux),
        ("plain/app/kustomization.yaml", "resources: []"),
        ("plain/app/README.md", "No FlowSchema is here."),
        ("dump/kustomization.yaml", "resources: [a.yaml]"),
        ("dump/a.yaml", &(manifest.clone() + &level("workload-low", ""))),
    ];
    for (arguments, expected, message) in [
        ("lint k/base", 2, "rendered first: kubectl kustomize k/base >"),
        ("lint -R k", 2, "kubectl kustomize k/base >"),
        ("lint plain patch", 2, "kubectl kustomize patch >"),
        ("lint plain upper", 2, "kubectl kustomize upper >"),
        ("explain -f chart --as a /api", 2, "-n NAMESPACE chart >"),
        ("diff -R k plain", 2, "kubectl kustomize k/base >"),
        ("diff plain chart", 2, "-n NAMESPACE chart >"),
        ("lint -R plain", 0, "0 errors"),
        ("lint -R plain", 0, "Warning: plain/app/kustomization.yaml: read as plain files"),
        ("lint k/base/*.yaml", 2, "kubectl kustomize k/base >"),
        ("lint plain/a.yaml plain/app/*.yaml", 0, "kustomization.yaml: read as plain files"),
        ("lint k/base/a.yaml", 0, "0 errors"),
        ("lint --base dump", 0, "0 errors"),
    ] {
        let (code, text) = shell(&files, &format!("apiserver apf {arguments}"));
        assert!(code == expected && text.contains(message), "{arguments}: {code}\n{text}");
    }
}

#[test]
fn a_gate_refuses_every_kustomization_and_chart() {
    let manifest = schema("a", "alice", "workload-low");
    for (marker, content) in [
        ("kustomization.yaml", "resources: [../../shared]"),
        ("Chart.yaml", "{name: shop, dependencies: [{name: operator}]}"),
        ("Chart.yaml", "version: @VERSION@"),
        ("Chart.yaml", "{apiVersion: v2, kind: Chart, name: shop}"),
    ] {
        let marker = format!("mixed/größe/{marker}");
        let files = [("plain/a.yaml", &*manifest), ("mixed/a.yaml", &manifest), (&marker, content)];
        for (arguments, expected, message) in [
            ("check -R plain mixed", 2, "or name a narrower folder"),
            ("check -R plain plain -f mixed", 2, "must be rendered first"),
            (&format!("check plain {marker}"), 2, "must be rendered first"),
            ("check -R mixed plain", 0, &format!("Warning: {marker}: read as plain files")),
            ("check plain mixed/a.yaml", 0, "0 moves"),
            ("diff -R plain mixed --fail-on exempt", 2, "or name a narrower folder"),
            ("diff -R mixed plain --fail-on exempt", 2, "must be rendered first"),
            ("diff -R plain mixed", 0, &format!("Warning: {marker}: read as plain files")),
        ] {
            let (code, text) = shell(&files, &format!("apiserver apf {arguments}"));
            assert!(code == expected && text.contains(message), "{arguments}: {code}\n{text}");
        }
    }
}

#[test]
fn a_file_that_is_renamed_to_an_extension_that_kubectl_skips_is_removed() {
    let kept = schema("a", "alice", "workload-low");
    let exempt = schema("b", "bob", "exempt");
    let files = [
        ("old/a.yaml", &*kept),
        ("old/b.yaml", &exempt),
        ("new/a.yaml", &kept),
        ("new/b.YAML", &exempt),
    ];
    let (code, text) = shell(&files, "apiserver apf diff old new --fail-on exempt");
    assert_eq!(code, 1, "{text}");
}

#[test]
fn hidden_files_count_and_a_visible_one_must_have_a_supported_encoding() {
    let kept = schema("a", "alice", "workload-low");
    let exempt = schema("b", "bob", "exempt");
    let utf_16: String = exempt.chars().flat_map(|it| [it, '\0']).collect();
    for (name, text, expected) in [
        ("new/.b.yaml", &*exempt, 1),
        ("new/.yaml", &exempt, 1),
        ("new/.yml", &exempt, 1),
        ("new/.YAML", &exempt, 0),
        ("new/yaml", &exempt, 0),
        ("new/.team/b.yaml", &exempt, 1),
        ("new/.git/b.yaml", &exempt, 0),
        ("new/b.YAML", &exempt, 0),
        ("new/._a.yaml", "\0\u{5}\u{16}\u{7}\0\u{2}", 0),
        ("new/b.yaml", &utf_16, 2),
        ("new/.team/b.yaml", &utf_16, 0),
        ("old/b.yaml", &utf_16, 0),
    ] {
        let files = [("old/a.yaml", &*kept), ("new/a.yaml", &kept), (name, text)];
        // The link is an editor's lock.
        let script = "ln -s nowhere new/.#a.yaml; apiserver apf diff -R old new --fail-on exempt";
        let (code, text) = shell(&files, script);
        assert_eq!(code, expected, "{name}: {text}");
    }
}

#[test]
fn a_saved_dump_may_not_keep_what_a_protected_change_removes() {
    let kept = level("own", "nominalConcurrencyShares: 30") + &schema("kept", "bob", "own");
    let with_own = kept.clone() + &schema("a", "alice", "own");
    let with_default = kept.clone() + &level("system", "nominalConcurrencyShares: 30");
    let files = [("kept", &*kept), ("own", &with_own), ("default", &with_default)];
    for (arguments, expected, message) in [
        ("own kept --base own --fail-on exempt", 2, "own:21: the change removes FlowSchema \"a\""),
        (
            "own kept --base own --fail-on exempt",
            2,
            "here too, or give a fresh dump with --context",
        ),
        ("own kept --base own", 0, "1 move"),
        ("own kept --base kept --fail-on own", 1, "leave the protected level"),
        ("own kept --base - --fail-on own <own", 1, "leave the protected level"),
        ("own kept --base <(cat own) --fail-on own", 1, "leave the protected level"),
        ("own own --base own --fail-on own", 0, "0 moves"),
        ("default kept --base default --fail-on exempt", 0, "0 moves"),
    ] {
        let (code, text) = diff(&files, arguments);
        assert!(code == expected && text.contains(message), "{arguments}: {code}\n{text}");
    }
}

#[test]
fn an_invalid_old_side_can_be_repaired_and_still_owns_its_names() {
    let valid = schema("a", "alice", "own");
    let invalid = valid.replace("distinguisherMethod", "distinguisher");
    let dump = valid.clone() + &level("own", "nominalConcurrencyShares: 30");
    let other = schema("b", "bob", "catch-all");
    for (old, new, expected, message) in [
        (&*invalid, &*valid, 0, "Warning: skipped in OLD: old/a.yaml:7"),
        ("kind: FlowSchema\nspec: [", &valid, 0, "Warning: skipped in OLD: old/a.yaml:2"),
        (&invalid, &other, 1, "requests leave the protected level own"),
        (&invalid, "", 1, "requests leave the protected level own"),
        (&invalid, &invalid, 2, "Error: new/a.yaml:7"),
    ] {
        let files = [("old/a.yaml", old), ("new/a.yaml", new), ("dump", &dump)];
        let (code, text) = diff(&files, "old new --fail-on own --base - <dump");
        assert!(code == expected && text.contains(message), "{old}\n{new}\n{code}: {text}");
    }
}
