//! Tests that a tag which cannot work is an error or a warning that points at its cause.

use std::fs;
use std::path::{Path, PathBuf};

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

/// Collects the structs below `path` that have validation tags in their attributes.
fn find_tagged_structs(path: &Path, found: &mut Vec<(PathBuf, String)>) {
    if path.is_dir() && !path.ends_with("tests") {
        for entry in fs::read_dir(path).unwrap() {
            find_tagged_structs(&entry.unwrap().path(), found);
        }
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return;
    }
    let source = fs::read_to_string(path).unwrap();
    if !source.contains("#[k8s(") {
        return;
    }

    let has_tags = |attribute: &syn::Attribute| {
        let Ok(list) = attribute.meta.require_list() else { return false };
        let mut words = list.tokens.clone().into_iter().map(|token| token.to_string());
        list.path.is_ident("k8s") && words.any(|word| word == "validate" || word == "value_type")
    };
    for item in syn::parse_file(&source).unwrap().items {
        if let syn::Item::Struct(item) = item
            && item.fields.iter().flat_map(|field| &field.attrs).chain(&item.attrs).any(has_tags)
        {
            found.push((path.to_owned(), item.ident.to_string()));
        }
    }
}

#[test]
fn only_the_types_that_the_server_validates_have_tags() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).unwrap();
    let mut found = Vec::new();
    for folder in ["crates", "apiserver/src"] {
        find_tagged_structs(&root.join(folder), &mut found);
    }
    assert!(found.iter().any(|(_, name)| name == "ObjectMeta"));

    // A Fault runs its attributes. A test of `openapi` compares the others with the recorded tags.
    let validated = [
        "api/src/flowcontrol/v1.rs",
        "api/src/meta/list.rs",
        "api/src/meta/mod.rs",
        "api/src/meta/options.rs",
        "rehearsal/src/fault.rs",
    ];
    found.retain(|(path, _)| !validated.iter().any(|file| path.ends_with(file)));
    assert!(
        found.is_empty(),
        "The server runs no validation tags on {found:?}. Check the value in the code that reads \
         it. See docs/development/adding-a-validation-rule.md."
    );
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
