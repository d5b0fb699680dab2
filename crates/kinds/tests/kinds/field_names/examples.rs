//! Tests the scan itself on small pieces of code.

use std::fs;

use super::sources::{Source, workspace};
use super::{names_in, scan};

fn unknown_in_files(files: &[(&str, &str)]) -> Vec<String> {
    let sources: Vec<_> = files.iter().map(|(path, code)| Source::parse(path, code)).collect();
    names_in(&sources).iter().filter_map(|name| name.report()).collect()
}

fn unknown_in(code: &str) -> Vec<String> {
    unknown_in_files(&[("a.rs", code)])
}

#[test]
fn the_scan_knows_every_accessor() {
    let file =
        syn::parse_file(&fs::read_to_string(workspace().join("crates/api/src/json.rs")).unwrap());
    let fields = file.unwrap().items.into_iter().find_map(|item| match item {
        syn::Item::Trait(item) if item.ident == "Fields" => Some(item),
        _ => None,
    });
    for item in fields.unwrap().items {
        if let syn::TraitItem::Fn(method) = item {
            let name = method.sig.ident.to_string();
            let takes_name = method.sig.inputs.len() > 1;
            let (known, list) = match takes_name {
                true => (scan::ACCESSORS, "ACCESSORS"),
                false => (scan::TRANSPARENT, "TRANSPARENT"),
            };
            assert!(scan::is_among(known, &name), "add `{name}` to {list}");
        }
    }
}

#[test]
fn a_typo_is_found_however_the_name_is_passed() {
    for (body, path) in [
        (r#"pod["spec"]["nodeNmae"].is_null();"#, "spec.nodeNmae"),
        (r#"pod.has("spce");"#, "spce"),
        (r#"pod["metadata"].text("nodeName");"#, "metadata.nodeName"),
        (r#"let spec = &pod["spec"]; spec.flag("hostPid");"#, "spec.hostPid"),
        (r#"for each in pod.items("containers") { each.has("uid"); }"#, "containers.uid"),
        (r#"pod.items("volumes").iter().any(|each| each.has("uid"));"#, "volumes.uid"),
        (r#"for name in ["hostIPC", "hostPid"] { pod.flag(name); }"#, "hostPid"),
        (r#"const NAME: &str = "hostPid"; pod.flag(NAME);"#, "hostPid"),
        (r#"pod.pointer("/spec/containers/0/imgae");"#, "spec.containers.imgae"),
        (r#"json!({ "items": [format!("{}", pod["knid"])] });"#, "knid"),
        (r#"row.retired(&[&["spec", "schedulnig"]]);"#, "spec.schedulnig"),
        (r#"pod["selector"].has("matchLabel");"#, "selector.matchLabel"),
        (r#"pod["spec"].has("example.com/key");"#, "spec.example.com/key"),
        (r#"pod["metadata"]["labels"].has("teir");"#, "metadata.labels.teir"),
        (r#"pod["status"]["phaes"] = "Running".into();"#, "status.phaes"),
        (r#"fields.insert("phaes".to_owned(), value);"#, "phaes"),
        (r#"fields.entry("phaes").or_insert(value);"#, "phaes"),
        (r#"json!({ "kind": f::<A, B>(a, b), "knid": 1 });"#, "knid"),
        (r#"json!({ "status": { "conditions": [{ "image": 1 }] } });"#, "status.conditions.image"),
        (r#"pod["metadata"] = json!({ "phase": "Running" });"#, "metadata.phase"),
        (r#"let new = json!({ "phase": 1 }); pod.set("metadata", new);"#, "metadata.phase"),
        (r#"let new = json!({ "phase": 1 }); json!({ "metadata": new });"#, "metadata.phase"),
    ] {
        assert_eq!(
            unknown_in(&format!("fn f(pod: &Value) {{ {body} }}")),
            [format!("a.rs:1: {path}")]
        );
    }

    let helper = r#"fn f(pod: &Value) { required(&pod["spec"], "contianers") }
        fn required(object: &Value, name: &str) { object.has(name); }"#;
    assert_eq!(unknown_in(helper), ["a.rs:1: spec.contianers"]);
}

#[test]
fn a_helper_is_found_through_imports_and_in_mod_rs() {
    let helper = "fn check(object: &Value, name: &str) { object.has(name); }";
    for call in [
        "use crate::pod; fn f(o: &Value) { pod::check(o, \"spce\") }",
        "use crate::pod::{self as p}; fn f(o: &Value) { p::check(o, \"spce\") }",
        "use super::pod::check as other; fn f(o: &Value) { other(o, \"spce\") }",
    ] {
        let files =
            [("a/src/job.rs", call), ("a/src/pod/mod.rs", helper), ("a/src/node.rs", helper)];
        let unknown = unknown_in_files(&files);
        assert_eq!(unknown, ["a/src/job.rs:1: spce"], "{call}");
    }
}

#[test]
fn map_keys_and_test_code_are_not_reported() {
    let code = r#"fn f(pod: &Value, labels: &Value) {
            pod["metadata"]["labels"].has("example.com/key");
            labels.has("example.com/key");
        }
        #[cfg(test)]
        mod tests { fn g(pod: &Value) { pod.has("spce"); } }"#;
    assert_eq!(unknown_in(code), [""; 0]);
}

#[test]
fn the_names_of_a_format_are_valid_only_in_its_modules() {
    let code = r#"fn f(file: &Value) { file.has("tokenFile"); }"#;
    let files =
        [("crates/delegation/src/kubeconfig.rs", code), ("crates/delegation/src/lib.rs", code)];
    assert_eq!(unknown_in_files(&files), ["crates/delegation/src/lib.rs:1: tokenFile"]);
}

#[test]
fn methods_with_the_same_name_are_not_confused() {
    let set = r#"impl Set {
            fn create(&self, pod: &mut Value, name: Value) { pod["metadata"].set("name", name); }
            fn claim(&self, pass: &Pass) { pass.create(kind, json!({ "spec": {} })); }
        }"#;
    let pass = "impl Pass { fn create(&self, kind: Kind, object: Value) {} }";
    assert_eq!(unknown_in_files(&[("a/src/set.rs", set), ("a/src/pass.rs", pass)]), [""; 0]);
}
