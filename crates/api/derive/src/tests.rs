//! Tests that invalid tags are compile errors, and that each error points at its cause.

use std::fs;
use std::path::Path;

/// The errors of the derive on a file's struct, as rustc prints them.
fn diagnostics(name: &str, source: &str) -> String {
    let mut items = syn::parse_file(source).unwrap().items.into_iter();
    let input = items.find_map(|item| match item {
        syn::Item::Struct(item) => Some(item.into()),
        _ => None,
    });
    let print = |error: syn::Error| {
        let start = error.span().start();
        let end = error.span().end();
        let line = start.line;
        let column = start.column + 1;
        let text = source.lines().nth(line - 1).unwrap();
        let marks = " ".repeat(start.column) + &"^".repeat(end.column - start.column);
        format!("error: {error}\n --> {name}:{line}:{column}\n  |\n{line} | {text}\n  | {marks}\n")
    };
    crate::expand(&input.unwrap()).unwrap_err().into_iter().map(print).collect()
}

#[test]
fn wrong_tags_are_compile_errors() {
    let home = Path::new(env!("CARGO_MANIFEST_DIR"));
    let files = fs::read_dir(home.join("tests/compile_fail")).unwrap();
    let mut cases: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    cases.retain(|path| path.extension().is_some_and(|extension| extension == "rs"));
    assert!(!cases.is_empty());
    for case in cases {
        let name = case.strip_prefix(home).unwrap().to_str().unwrap();
        let expected = fs::read_to_string(case.with_extension("stderr")).unwrap();
        assert_eq!(diagnostics(name, &fs::read_to_string(&case).unwrap()), expected);
    }
}

#[test]
fn a_serde_attribute_that_hides_a_tagged_field_is_a_warning() {
    let tagged = "#[k8s(validate(optional, maxLength = 3))] f: String";
    for (on_struct, on_field, field, warns) in [
        ("", "skip", tagged, true),
        ("", "skip_serializing", tagged, true),
        ("", "with = \"m\"", tagged, true),
        ("", "serialize_with = \"f\"", tagged, true),
        ("transparent", "", tagged, true),
        ("into = \"U\"", "", tagged, true),
        ("", "flatten", "#[k8s(validate(required))] f: BTreeMap<String, String>", true),
        ("", "flatten", "#[k8s(validate(required))] f: Option<U>", false),
        ("from = \"U\"", "deserialize_with = \"f\", skip_serializing_if = \"f\"", tagged, false),
        ("", "skip", "f: String", false),
    ] {
        let source = format!(
            "#[k8s(package = \"x.v1\")] #[serde({on_struct})] \
             struct T {{ #[serde({on_field})] {field} }}"
        );
        let code = crate::expand(&syn::parse_str(&source).unwrap()).unwrap().to_string();
        assert_eq!(code.contains("can hide `f` from its validation tags"), warns, "{source}");
    }
}
