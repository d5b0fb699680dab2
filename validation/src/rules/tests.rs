//! Tests the validation tags against recorded inputs and expected errors.

use std::sync::LazyLock;

use api::json::Fields as _;
use proptest::prelude::*;
use serde_json::Value;
use validation_tags::model::{Constant, Default, Definition, Field, NamedType};

use super::*;
use crate::field::Level;

const TYPES: &str = include_str!("../../tests/data/tags-types.json");
const CASES: &str = include_str!("../../tests/data/tags-cases.json");

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// Parses the `+k8s:` validation tags of a type, field or constant in the test data. Tags that are
/// meant for other code generators are skipped.
fn tags(recorded: &Value) -> Vec<Tag> {
    let texts = recorded["tags"].as_array().into_iter().flatten().map(|tag| tag.as_str().unwrap());
    texts.filter(|text| text.starts_with("+k8s:")).map(|text| text.parse().unwrap()).collect()
}

fn default_of(field: &Value) -> Option<Default> {
    let mut texts = field["tags"].as_array().unwrap().iter().map(|tag| tag.as_str().unwrap());
    texts.find_map(|text| text.strip_prefix("+default=")).map(|value| match value {
        "\"\"" | "0" | "false" | "null" => Default::Zero,
        _ => Default::Other,
    })
}

fn recorded_model() -> (Model<Tag>, Vec<String>) {
    let document = parse_json(TYPES);
    let recorded = document["types"].as_array().unwrap();
    let names: Vec<String> =
        recorded.iter().map(|named| named["name"].as_str().unwrap().to_owned()).collect();

    let find = |name: &str| names.iter().position(|known| known == name).map(TypeId);
    let notation = |value: &Value| Type::from_notation(value.as_str().unwrap(), &find).unwrap();

    let types = recorded.iter().map(|named| NamedType {
        name: named["name"].as_str().unwrap().to_owned(),
        rules: tags(named),
        definition: match named["kind"].as_str().unwrap() {
            "struct" => Definition::Struct(
                named["fields"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|field| Field {
                        name: field["json"].as_str().unwrap().to_owned(),
                        value_type: notation(&field["type"]),
                        rules: tags(field),
                        default: default_of(field),
                        omitted_when_unset: false,
                    })
                    .collect(),
            ),
            _ => Definition::Alias(notation(&named["underlying"])),
        },
        constants: named["constants"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|constant| Constant {
                value: constant["value"].as_str().unwrap().to_owned(),
                rules: tags(constant),
            })
            .collect(),
    });

    (Model { types: types.collect() }, names)
}

fn must_be_even(path: &PathRef<'_>, new: &Value, _old: Option<&Value>) -> ErrorList {
    let number = new.as_i64().unwrap_or_default();
    let odd = number % 2 != 0;
    let mut errors = ErrorList::default();
    if odd {
        errors.push(Error::invalid(path, number, "must be even").with_origin("custom"));
    }
    errors
}

fn lo_must_not_exceed_hi(path: &PathRef<'_>, new: &Value, _old: Option<&Value>) -> ErrorList {
    let number = |name: &str| new[name].as_i64().unwrap_or_default();
    let path = path.child("lo");
    let mut errors = ErrorList::default();
    if number("lo") > number("hi") {
        errors
            .push(Error::invalid(&path, number("lo"), "must not exceed hi").with_origin("custom"));
    }
    errors
}

fn custom_rules() -> CustomRules {
    CustomRules::default().with("Custom_Even", must_be_even).with("Custom", lo_must_not_exceed_hi)
}

/// The parts of an error that are compared with the recording: reason, field, message, origin,
/// stability level and short-circuit flag.
type ErrorSummary = (String, String, String, String, String, bool);

fn summarize_error(error: &Error) -> ErrorSummary {
    let level = match error.level {
        Level::Standard => "",
        Level::Alpha => "alpha",
        Level::Beta => "beta",
    };
    (
        error.error_type.reason().to_owned(),
        error.field.clone(),
        error.body(),
        error.origin.to_owned(),
        level.to_owned(),
        error.short_circuit,
    )
}

fn summarize_recorded_error(error: &Value) -> ErrorSummary {
    (
        error.text("reason").to_owned(),
        error.text("field").to_owned(),
        error.text("message").to_owned(),
        error.text("origin").to_owned(),
        error.text("level").to_owned(),
        error["shortCircuit"] == true,
    )
}

fn validator(model: &Model<Tag>, root: TypeId) -> Validator {
    let checked = check(model, &custom_rules()).unwrap();
    Validator::of_checked(checked, JsonLayout::default(), root, custom_rules())
}

/// A validator for each type in the test data, keyed by type name.
static VALIDATORS: LazyLock<BTreeMap<String, Validator>> = LazyLock::new(|| {
    let (model, names) = recorded_model();
    let of = |(root, name)| (name, validator(&model, TypeId(root)));
    names.into_iter().enumerate().map(of).collect()
});

#[test]
fn an_update_that_changes_nothing_is_never_rejected() {
    for case in parse_json(CASES)["cases"].as_array().unwrap() {
        let name = case["type"].as_str().unwrap();
        // A `customValidation` function on the root type runs even if nothing changed.
        if name == "Custom" {
            continue;
        }
        let request = Request {
            object: &case["value"],
            old: Some(&case["value"]),
            subresource: "",
            options: &BTreeMap::new(),
        };
        assert_eq!(VALIDATORS[name].validate(request).aggregate(), None, "{}", case["id"]);
    }
}

/// Generates arbitrary JSON whose object keys are field names from the test data.
fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f32>().prop_map(Value::from),
        "[a-zA-Z/.-]{0,5}".prop_map(Value::from),
    ];
    let name = prop::sample::select(vec![
        "a", "b", "i", "l", "m", "s", "st", "name", "conds", "type", "next", "kids", "lm", "pl",
        "mode", "fieldA", "trigger", "need", "kind", "m1", "u", "d", "o", "even", "lo", "hi",
    ]);
    leaf.prop_recursive(4, 32, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map(name.clone(), inner, 0..6).prop_map(|fields| {
                fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
            }),
        ]
    })
}

proptest! {
    #[test]
    fn the_engine_never_panics_on_arbitrary_json(object in any_json(), old in any_json()) {
        let options = BTreeMap::new();
        for validator in VALIDATORS.values() {
            let request =
                Request { object: &object, old: None, subresource: "", options: &options };
            drop(validator.validate(request));
            drop(validator.validate(Request { old: Some(&old), ..request }));
        }
    }
}

#[test]
fn the_errors_of_every_tag_match_upstream() {
    let document = parse_json(CASES);
    let cases = document["cases"].as_array().unwrap();
    assert_eq!(cases.len(), 294);

    for case in cases {
        let validator = &VALIDATORS[case["type"].as_str().unwrap()];
        let options: BTreeMap<String, bool> = case["options"]
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, value)| (name.clone(), value.as_bool().unwrap()))
            .collect();

        let request = Request {
            object: &case["value"],
            old: (case["operation"] == "update").then_some(&case["oldValue"]),
            subresource: "",
            options: &options,
        };

        let found: Vec<ErrorSummary> =
            validator.validate(request).iter().map(summarize_error).collect();
        let expected: Vec<ErrorSummary> =
            case["expected"].as_array().unwrap().iter().map(summarize_recorded_error).collect();
        assert_eq!(found, expected, "{} {}: {}", case["id"], case["type"], case["description"]);
    }
}

#[test]
fn null_items_are_rejected_only_if_a_tag_checks_the_list() {
    let errors = |tag: &str| {
        let definition = Definition::Struct(vec![Field {
            name: "list".to_owned(),
            value_type: Type::from_notation("[]*string", &|_| None).unwrap(),
            rules: vec![tag.parse().unwrap()],
            default: None,
            omitted_when_unset: false,
        }]);
        let root =
            NamedType { name: "Root".to_owned(), rules: vec![], definition, constants: vec![] };
        let validator = validator(&Model { types: vec![root] }, TypeId(0));
        let object = &serde_json::json!({"list": [null]});
        let request = Request { object, old: None, subresource: "", options: &BTreeMap::new() };
        validator.validate(request).aggregate()
    };
    assert_eq!(errors("+k8s:listType=atomic"), None);
    assert_eq!(errors("+k8s:minItems=1").unwrap(), "list[0]: Required value");
}
