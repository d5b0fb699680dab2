//! Checks that every field with a `FieldHistory` exists in a type, and is dropped when its feature
//! gate is off.

use std::collections::BTreeSet;

use api::schema::{Shape, TypeDef};
use features::{Features, FieldHistory, Gate, Release};
use kinds::BuiltInKind;
use openapi::recorded;
use serde_json::{Value, json};

/// For each field with a `FieldHistory` at any depth in a type, returns that history and an object
/// that sets only that field.
fn examples(type_def: &TypeDef) -> Vec<(&'static FieldHistory, Value)> {
    let mut found = Vec::new();
    let recursive: &[&str] = match &*type_def.name {
        "CompositePodGroupTemplate" => &["compositePodGroupTemplates"],
        _ => &["openAPIV3Schema", "union"],
    };
    for field in type_def.fields.iter().filter(|field| !recursive.contains(&&*field.name)) {
        let row = FieldHistory::of(&type_def.openapi_name, &field.name);
        let values = row.map(|row| (row, json!("marker"))).into_iter().chain(below(&field.shape));
        found.extend(values.map(|(row, value)| (row, json!({ &field.name: value }))));
    }
    found
}

fn below(shape: &Shape) -> Vec<(&'static FieldHistory, Value)> {
    let wrapped = |inner, wrap: fn(Value) -> Value| {
        below(inner).into_iter().map(|(row, value)| (row, wrap(value))).collect()
    };
    match shape {
        Shape::Struct(type_def) => examples(type_def),
        Shape::List(list) => wrapped(&list.item, |item| json!([item])),
        Shape::Map(value) => wrapped(value, |value| json!({ "key": value })),
        _ => Vec::new(),
    }
}

#[test]
fn a_gated_field_is_dropped_unless_its_gate_is_on_or_the_old_object_has_it() {
    let mut untested: BTreeSet<_> = FieldHistory::all().iter().map(FieldHistory::name).collect();
    for release in Release::all() {
        let all_on =
            Gate::ALL.iter().fold(Features::of(release), |all, gate| all.with(*gate, true));
        for version in recorded::group_versions() {
            let types = version.resources(release).into_iter().flat_map(|resource| {
                let of_subresources =
                    resource.subresources.into_iter().filter_map(|each| match each.serves {
                        openapi::resource::Serves::Object(type_def) => Some(type_def),
                        _ => None,
                    });
                of_subresources.chain([resource.type_def])
            });

            for type_def in types {
                for (row, object) in examples(&type_def) {
                    let off = |gate: &Gate| all_on.with(*gate, false);
                    let applies = row
                        .gates()
                        .iter()
                        .all(|gate| row.dropped_by(&off(gate), &type_def.name).is_some());
                    if !applies || !untested.remove(row.name()) {
                        continue;
                    }

                    let keeps = |features, old: &Value| {
                        let mut object = object.clone();
                        BuiltInKind::new(
                            &version.group_version().group,
                            type_def.clone(),
                            features,
                        )
                        .drop_disabled(&mut object, old);
                        object.to_string().contains("marker")
                    };
                    for off in row.gates().iter().map(off) {
                        let kept = [
                            keeps(all_on, &Value::Null),
                            keeps(off, &Value::Null),
                            keeps(off, &object),
                        ];
                        assert_eq!(kept, [true, false, true], "{}", row.name());
                    }
                }
            }
        }
    }

    assert_eq!(Vec::from_iter(untested), [""; 0]);
}
