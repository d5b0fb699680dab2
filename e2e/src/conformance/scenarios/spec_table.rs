//! Checks `upstream/scenarios.md`, which maps Kubernetes' conformance specs to our scenarios.

use std::collections::BTreeSet;

use super::GROUPS;
use crate::binary::home;
use crate::upstream::Claims;

/// How many specs of the table may be missing from `claimed.txt`.
const NOT_CLAIMED: usize = 9;

fn read(path: &str) -> String {
    std::fs::read_to_string(home().join(path)).unwrap()
}

/// The names of the scenarios in Rust and of the tests in Go.
fn existing() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for group in &GROUPS {
        names.extend(group.check_names().unwrap());
    }
    for file in std::fs::read_dir(home().join("clients/specs")).unwrap() {
        let source = std::fs::read_to_string(file.unwrap().path()).unwrap_or_default();
        let functions = source.lines().filter_map(|line| line.strip_prefix("func "));
        names.extend(functions.filter_map(|rest| Some(rest.split_once("(t ")?.0.to_owned())));
    }
    names
}

#[test]
fn every_spec_of_the_table_has_scenarios_that_exist() {
    let existing = existing();
    let page = read("upstream/scenarios.md");
    let mut specs = BTreeSet::new();
    let mut partial = 0;
    for row in page.lines().filter(|line| line.starts_with("| sig-")) {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let ["", _, spec, scenarios, missing, ""] = cells[..] else { panic!("{row}") };
        assert!(specs.insert(spec), "{spec} is listed twice");
        partial += usize::from(!missing.is_empty());
        for scenario in scenarios.split(", ") {
            assert!(existing.contains(scenario.trim_matches('`')), "{spec}: no {scenario}");
        }
    }
    assert!(page.contains(&format!("these {} specs", specs.len())), "there are {}", specs.len());
    assert!(page.contains(&format!("that {partial} are checked only in part")), "{partial} are");

    // `claimed.txt` has its own copy of the names, so a typo in the table shows as unclaimed.
    let claims = Claims::parse(&read("upstream/claimed.txt"));
    let unclaimed: Vec<_> = specs.iter().filter(|spec| !claims.contains(spec)).collect();
    assert!(unclaimed.len() <= NOT_CLAIMED, "{unclaimed:#?}");
}
