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
