//! Helpers for unit tests.

use api::time::Timestamp;
use features::{Features, Release};
use openapi::recorded;
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::{Context, Gates};
use validation::lifecycle::Silent;

use crate::BuiltInKind;
use crate::common::Errors;
use crate::kind::Table;

/// The current time in Table tests.
pub(crate) const NOW: &str = "2026-11-30T12:00:00Z";

/// The preferred version of a kind, in the recorded release or else the latest. An unknown kind gets
/// the type of a ConfigMap.
pub(crate) fn built_in(group: &str, kind: &str) -> BuiltInKind {
    for release in [Release::RECORDED, Release::LATEST] {
        let versions = recorded::group_versions().iter();
        let versions = versions.filter(|version| version.group_version().group == group);
        let mut resources = versions.flat_map(|version| version.resources(release));
        if let Some(resource) = resources.find(|resource| resource.kind == kind) {
            return BuiltInKind::new(group, resource.type_def, Features::of(release));
        }
    }
    BuiltInKind::new(group, built_in("", "ConfigMap").type_def, Features::of(Release::RECORDED))
}

/// Prepares a new object, and adjusts it as a read from storage does.
pub(crate) fn prepare_and_read(group: &str, kind: &str, object: &mut Value) {
    let kind = built_in(group, kind);
    kind.prepare_create(object);
    kind.read_stored(object);
}

/// Validates a write with the default gates.
pub(crate) fn validate(
    kind: &BuiltInKind,
    subresource: &str,
    object: &Value,
    old: Option<&Value>,
) -> ErrorList {
    kind.validate(subresource, object, old, Context { gates: Gates::default(), observer: &Silent })
}

/// The cells of an object. Asserts that there is one for each column.
pub(crate) fn cells(table: &Table, object: &Value) -> Value {
    let now: Timestamp = NOW.parse().unwrap();
    let cells = (table.cells)(object, now);
    assert_eq!(cells.len(), table.columns.len(), "{object}: {cells:?}");
    Value::Array(cells)
}

/// The cells of an object in the named columns.
pub(crate) fn some_cells(table: &Table, object: &Value, columns: &[&str]) -> Value {
    let all = cells(table, object);
    let index = |name: &&str| {
        table.columns.iter().position(|column| column.name == *name).unwrap_or_else(|| {
            panic!("no column {name}");
        })
    };
    columns.iter().map(|name| all[index(name)].clone()).collect()
}

/// The messages of the errors that `check` adds.
pub(crate) fn messages(check: impl FnOnce(&mut Errors)) -> Vec<String> {
    let mut errors = Errors::new(Features::of(Release::RECORDED));
    check(&mut errors);
    errors.iter().map(ToString::to_string).collect()
}

/// The messages of the errors that `rules` find in a new object.
pub(crate) fn messages_of(rules: fn(&mut Errors, &Value), object: &Value) -> Vec<String> {
    messages(|errors| rules(errors, object))
}
