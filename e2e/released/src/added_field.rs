//! How FlowSchema or ObjectMeta can gain a field without a break.
//!
//! Programs build these structs with literals, so the structs can never gain a field. But the server
//! stores JSON and works from the type's table, and `#[k8s(added_fields = …)]` extends only that table.
//! These tests add an invented field `weight` to a copy of `FlowSchemaSpec`.
//!
//! `docs/development/where-to-add.md` has the steps. This copy is a program's own type, so its rule
//! is a `k8s:` tag. The server's FlowSchema needs an `apf::` tag instead.
//!
//! The released struct ignores the field, so:
//!
//! - Code that needs the value deserializes the second struct from the same JSON. Flow control
//!   reads its objects in `crates/controllers/src/flow_control/configuration.rs`.
//! - Code that updates an object must edit its JSON instead of writing the struct back.
//! - `producer.rs` in that folder does not restore a suggested object if only this field was edited.
//!
//! If a feature gate must drop the field, implement `Strategy::drop_disabled` in
//! `crates/registry/src/resources/flowcontrol.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::Schema;
use api::decode::{self, Decoded};
use api::flowcontrol::v1::{
    self, FlowDistinguisherMethod, FlowSchema, PolicyRulesWithSubjects,
    PriorityLevelConfigurationReference,
};
use api::meta::GroupVersionKind;
use api::schema::{Described as _, TypeDef};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use validation::rules::{CustomRules, Request, Validator};

/// The released struct. The only change that it needs is `added_fields`.
#[derive(Serialize, Schema)]
#[serde(rename_all = "camelCase")]
#[k8s(package = "io.k8s.api.flowcontrol.v1", added_fields = LaterSpecFields)]
struct FlowSchemaSpec {
    #[k8s(number = 1, required)]
    priority_level_configuration: PriorityLevelConfigurationReference,
    #[k8s(number = 2, default = 1000)]
    matching_precedence: i32,
    #[k8s(number = 3)]
    distinguisher_method: Option<FlowDistinguisherMethod>,
    #[k8s(number = 4, list_type = "atomic")]
    rules: Vec<PolicyRulesWithSubjects>,
}

/// The new fields. This struct is never released, so it can grow again.
#[derive(Deserialize, Schema)]
#[serde(rename_all = "camelCase")]
#[k8s(package = "io.k8s.api.flowcontrol.v1")]
struct LaterSpecFields {
    /// An invented field.
    #[k8s(number = 5, default = 7, validate(optional, minimum = 1))]
    weight: i32,
}

/// The table of FlowSchema, with the extended spec.
fn extended() -> Arc<TypeDef> {
    let mut table = TypeDef::clone(FlowSchema::type_def().unwrap());
    let spec = table.fields.iter_mut().find(|field| field.name == "spec").unwrap();
    spec.shape = FlowSchemaSpec::shape();
    Arc::new(table)
}

fn flow_schema(weight: Option<i32>) -> Value {
    let mut object = json!({
        "metadata": { "name": "shop" },
        "spec": { "priorityLevelConfiguration": { "name": "exempt" }, "matchingPrecedence": 500 },
    });
    if let Some(weight) = weight {
        object["spec"]["weight"] = weight.into();
    }
    object
}

fn decoded(table: &TypeDef, object: &Value) -> Decoded {
    decode::decode(table, decode::parse_json(object.to_string().as_bytes()).unwrap()).unwrap()
}

#[test]
fn an_added_field_is_decoded_and_defaulted() {
    let sent = flow_schema(Some(3));
    let before = decoded(FlowSchema::type_def().unwrap(), &sent);
    assert_eq!(before.problems, [r#"unknown field "spec.weight""#]);

    let after = decoded(&extended(), &sent);
    assert_eq!(after.problems, [""; 0]);
    assert_eq!(after.value["spec"]["weight"], 3);

    let mut without = decoded(&extended(), &flow_schema(None)).value;
    extended().apply_defaults(&mut without);
    assert_eq!(without["spec"]["weight"], 7);
}

#[test]
fn an_added_field_is_validated() {
    let validator = Validator::new(&extended(), CustomRules::default()).unwrap();
    let options = BTreeMap::new();
    let errors_of = |weight| -> Vec<String> {
        let object = &flow_schema(Some(weight));
        let request = Request { object, old: None, subresource: "", options: &options };
        validator.validate(request).iter().map(ToString::to_string).collect()
    };
    assert_eq!(errors_of(1), [""; 0]);
    assert_eq!(
        errors_of(-1),
        ["spec.weight: Invalid value: -1: must be greater than or equal to 1"]
    );
}

#[test]
fn an_added_field_travels_in_protobuf() {
    let kind = GroupVersionKind::new("flowcontrol.apiserver.k8s.io", "v1", "FlowSchema");
    let bytes = codec::protobuf::encode(&extended(), &kind, &flow_schema(Some(3)));
    let (_, object) = codec::protobuf::decode(&bytes, None, &|_| Some(extended())).unwrap();
    assert_eq!(object["spec"]["weight"], 3);
}

#[test]
fn the_released_struct_still_reads_the_object_and_new_code_reads_the_field() {
    let stored = flow_schema(Some(3));
    let released = v1::FlowSchemaSpec {
        priority_level_configuration: PriorityLevelConfigurationReference { name: "exempt".into() },
        matching_precedence: 500,
        distinguisher_method: None,
        rules: Vec::new(),
    };
    assert_eq!(FlowSchema::deserialize(&stored).unwrap().spec, released);
    assert_eq!(LaterSpecFields::deserialize(&stored["spec"]).unwrap().weight, 3);
}
