//! Disabling a default admission plugin or a built-in controller must fail the conformance check
//! that `switched-off.txt` lists for it.

use std::collections::BTreeSet;

use regex::Regex;

use crate::{VERSIONS, assert_fails, assert_passes, server_with};

/// Returns the capture groups 1 to 3 of each match of `pattern` in a file of the repository.
fn find(file: &str, pattern: &str) -> Vec<[String; 3]> {
    let text = std::fs::read_to_string(e2e::binary::home().join("..").join(file)).unwrap();
    let pattern = Regex::new(pattern).unwrap();
    let groups = |found: regex::Captures<'_>| {
        [1, 2, 3].map(|group| found.get(group).map_or("", |it| it.as_str()).to_owned())
    };
    pattern.captures_iter(&text).map(groups).collect()
}

/// Reads `switched-off.txt`. A row has a plugin or controller, its check, and the first Kubernetes
/// version to which the check applies. The last two are empty if there is no check.
fn table() -> Vec<[String; 3]> {
    find(
        "e2e/data/conformance/switched-off.txt",
        r"(?m)^([\w-]+) +(?:(\w+/[\w-]+) (1\.\d+)|unchecked)$",
    )
}

#[test]
fn the_table_names_every_default_plugin_and_built_in_controller() {
    let plugins = find("crates/admission/src/enabled.rs", r#"\("(\w+)", true\),"#);
    let help =
        find("docs/reference/flags.md", r"to exclude one\. The names are ([^.]+) and ([^.]+)\.");

    let controllers = help[0][..2].iter().flat_map(|names| names.split(", "));
    let all: BTreeSet<_> =
        plugins.iter().map(|[name, ..]| name.as_str()).chain(controllers).collect();
    assert_eq!(table().iter().map(|[name, ..]| name.as_str()).collect::<BTreeSet<_>>(), all);
}

#[test]
#[ignore = "starts more than a hundred servers"]
fn disabling_a_plugin_or_controller_fails_its_check() {
    let folder = tempfile::tempdir().unwrap();
    for version in VERSIONS {
        assert_passes(&["--area=admission,controllers", "--kubernetes-version", version]);

        for [name, check, since] in table() {
            let flag = match check.split_once('/') {
                Some(_) if version < since.as_str() => continue,
                Some(("admission", _)) => format!("--disable-admission-plugins={name}"),
                Some(_) => format!("--controllers=*,-{name}"),
                None => continue,
            };
            assert_fails(&server_with(folder.path(), &flag), version, &check, &flag);
        }
    }
}
