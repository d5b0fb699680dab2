//! Every field name that the code reads or writes by a string literal must be in the type tables.
//!
//! Objects are JSON values, so a misspelt name reads as an absent field and its rule is skipped
//! without an error. This test checks whole paths: for `spec.nodeName`, some type must have a field
//! `spec` whose type has a field `nodeName`. It scans the non-test code of every crate of the
//! workspace except `e2e`. The fields of documents that have no type table, such as a kubeconfig,
//! are listed in `exceptions.rs`.
//!
//! Names with a dot, slash or dash (`app.kubernetes.io/name`), except those that start with `x-`,
//! are taken for map keys. Names that start with a capital letter are taken for constants, such as
//! enum values. Neither is reported unless it is looked up in a value that is known not to be a
//! map.

mod examples;
mod exceptions;
mod scan;
mod sources;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use exceptions::{FORMATS, Format, NOT_SCANNED};
use sources::{Source, crate_of, module_of, workspace};
use tables::Tables;

/// The minimum number of deliberate typos that must be caught in each crate with many field names.
/// The numbers leave a margin of about a third, so a scan fails only if it misses much of a crate.
const MINIMUM_CAUGHT: &[(&str, usize)] = &[
    ("apiserver", 400),
    ("crates/admission", 150),
    ("crates/audit", 14),
    ("crates/auth", 170),
    ("crates/clusters", 170),
    ("crates/codec", 8),
    ("crates/commands", 25),
    ("crates/controllers", 230),
    ("crates/crds", 300),
    ("crates/delegation", 100),
    ("crates/expressions", 20),
    ("crates/https", 5),
    ("crates/insight", 45),
    ("crates/kinds", 2700),
    ("crates/openapi", 140),
    ("crates/patch", 25),
    ("crates/registry", 290),
    ("crates/rehearsal", 18),
    ("crates/simulation", 660),
];

static TABLES: LazyLock<Tables> = LazyLock::new(Tables::load);

/// The field names used in the scanned crates. The scan is slow, so the tests share its result.
static NAMES: LazyLock<Vec<FieldName>> =
    LazyLock::new(|| names_in(&sources::product_code(&NOT_SCANNED)));

/// A string literal that is used as a field name.
#[derive(Clone)]
struct FieldName {
    text: String,
    file: PathBuf,
    line: usize,
    /// The field paths of the values that the name is looked up in. An empty path stands for a
    /// value of unknown origin.
    parents: BTreeSet<Vec<String>>,
}

impl FieldName {
    fn is_allowed_by(&self, format: &Format) -> bool {
        format.allows(&module_of(&self.file), &self.text)
    }

    /// Returns `file:line: path` if the name is neither in a type table nor in the exceptions for
    /// its module.
    fn report(&self) -> Option<String> {
        let path = TABLES.missing(&self.parents, &self.text)?;
        if FORMATS.iter().any(|format| self.is_allowed_by(format)) {
            return None;
        }
        Some(format!("{}:{}: {path}", self.file.display(), self.line))
    }

    fn misspelt(&self) -> Self {
        Self { text: format!("{}q", self.text), ..self.clone() }
    }
}

fn names_in(sources: &[Source]) -> Vec<FieldName> {
    let mut names = Vec::new();
    for (((source, position), text), parents) in scan::reads(sources) {
        names.push(FieldName {
            text,
            file: sources[source].path.clone(),
            line: position.line,
            parents,
        });
    }
    names
}

#[test]
#[ignore = "slow: analyses the source of every crate"]
fn every_field_name_is_in_the_type_tables() {
    let unknown: Vec<_> = NAMES.iter().filter_map(FieldName::report).collect();
    assert!(
        unknown.is_empty(),
        "no type has these fields; fix them, or see field_names/exceptions.rs:\n{}",
        unknown.join("\n")
    );
}

/// A scan that finds no names would pass the test above. So this test misspells every name, and
/// counts how many typos are reported.
#[test]
#[ignore = "slow: analyses the source of every crate"]
fn typos_are_caught_in_every_crate() {
    let mut by_crate = BTreeMap::<PathBuf, Vec<&FieldName>>::new();
    for name in NAMES.iter() {
        by_crate.entry(crate_of(&name.file)).or_default().push(name);
    }
    for (directory, _) in MINIMUM_CAUGHT {
        assert!(by_crate.contains_key(Path::new(directory)), "no names were found in {directory}");
    }

    let mut lost = Vec::new();
    for (directory, names) in by_crate {
        let (caught, missed): (Vec<&FieldName>, _) =
            names.iter().partition(|name| name.misspelt().report().is_some());
        let directory = directory.to_str().unwrap();
        println!("{directory}: {} names, a typo is caught in {}", names.len(), caught.len());

        for FieldName { text, file, line, .. } in missed {
            let looks_like_a_field =
                text.starts_with(char::is_lowercase) && text.chars().all(char::is_alphanumeric);
            assert!(!looks_like_a_field, "{}:{line}: a typo in {text} is missed", file.display());
        }
        let minimum = MINIMUM_CAUGHT.iter().find(|(each, _)| *each == directory);
        if minimum.is_some_and(|(_, minimum)| caught.len() < *minimum) {
            lost.push(format!("{directory} ({})", caught.len()));
        }
    }
    assert!(lost.is_empty(), "the scan has lost track of the fields in {lost:?}");

    let has_known_parent = |name: &&FieldName| name.parents.iter().any(|path| !path.is_empty());
    let nested = NAMES.iter().filter(has_known_parent).count();
    println!("{} names, {nested} with a known parent", NAMES.len());
    assert!(nested > NAMES.len() / 2, "the scan has lost track of the paths to fields");
}

#[test]
#[ignore = "slow: analyses the source of every crate"]
fn every_exception_is_needed() {
    let without_table: Vec<_> =
        NAMES.iter().filter(|name| TABLES.missing(&name.parents, &name.text).is_some()).collect();

    let mut stale = Vec::new();
    for format in FORMATS {
        let allowed: Vec<_> =
            without_table.iter().filter(|name| name.is_allowed_by(format)).collect();
        for text in format.names.split(' ') {
            if !allowed.iter().any(|name| name.text == text) {
                stale.push(format!("{}: the name {text}", format.title));
            }
        }
        for module in format.modules {
            if !allowed.iter().any(|name| module_of(&name.file).starts_with(module)) {
                stale.push(format!("{}: the module {module}", format.title));
            }
        }
    }

    for path in NOT_SCANNED.map(|each| workspace().join(each)) {
        if !path.exists() && !path.with_extension("rs").exists() {
            stale.push(format!("NOT_SCANNED: {}", path.display()));
        }
    }

    assert!(stale.is_empty(), "remove these from field_names/exceptions.rs:\n{}", stale.join("\n"));
}
