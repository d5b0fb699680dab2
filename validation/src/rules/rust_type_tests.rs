//! Tests of tags on ordinary Rust: serde's attributes, and what else only the derive sees.

use api::Schema;
use api::flowcontrol::v1::{FlowSchemaSpec, PolicyRulesWithSubjects};
use api::schema::Described;
use serde::Serialize;
use serde_json::{json, to_value};

use super::derived_tests::error_messages;
use super::*;

fn validator<T: Described>() -> Validator {
    Validator::new(T::type_def().unwrap(), CustomRules::default()).unwrap()
}

fn refusal<T: Described>() -> TagError {
    Validator::new(T::type_def().unwrap(), CustomRules::default()).unwrap_err()
}

fn errors<T: Described + Serialize>(new: &T) -> Vec<String> {
    error_messages(&validator::<T>(), &to_value(new).unwrap(), None)
}

/// The place and the outermost name of each tag for which the type is refused.
fn unenforceable<T: Described>() -> Vec<String> {
    let error = refusal::<T>();
    let TagError::Unenforceable(tags) = &error else { panic!("{error}") };
    let tags = tags.iter();
    tags.map(|it| format!("{} {}", it.place.trim_start_matches("v1alpha1."), it.tag.name)).collect()
}

/// Declares structs that derive `Serialize` and `Schema`.
macro_rules! types {
    ($($(#[$($attribute:tt)*])* struct $name:ident $fields:tt)*) => {$(
        #[derive(Clone, Default, Serialize, Schema)]
        #[k8s(package = "example.v1alpha1")]
        $(#[$($attribute)*])*
        pub(crate) struct $name $fields
    )*};
}

types! {
    struct Limit {
        #[k8s(validate(required, maximum = 5))]
        n: i32,
    }
}

const TOO_HIGH: &str = "Invalid value: 9: must be less than or equal to 5";

#[test]
fn a_flattened_struct_is_validated_at_the_path_of_its_parent() {
    types! {
        struct Middle { #[serde(flatten)] n: Option<Limit> }
        struct Outer { #[serde(flatten)] middle: Middle }
        struct T { outer: Outer }
    }
    let with = |n| T { outer: Outer { middle: Middle { n } } };
    assert_eq!(errors(&with(None)), [""; 0]);
    assert_eq!(errors(&with(Some(Limit { n: 0 }))), ["outer.n: Required value"]);
    assert_eq!(errors(&with(Some(Limit { n: 9 }))), [format!("outer.n: {TOO_HIGH}")]);

    let paths: Vec<_> = describe(T::type_def().unwrap()).into_iter().map(|it| it.path).collect();
    assert_eq!(paths, ["outer.n"; 2]);
}

#[test]
fn flattened_fields_are_decoded_where_serde_writes_them() {
    types! {
        struct T {
            #[serde(flatten)] limit: Limit,
            #[serde(flatten)] others: BTreeMap<String, String>,
        }
    }
    let sent = api::decode::parse_json(br#"{"n": 9, "other": "a"}"#).unwrap();
    let decoded = api::decode::decode(T::type_def().unwrap(), sent).unwrap();
    assert_eq!(decoded.problems, [""; 0]);
    assert_eq!(decoded.value, json!({"n": 9, "other": "a"}));
    assert_eq!(error_messages(&validator::<T>(), &decoded.value, None), [format!("n: {TOO_HIGH}")]);
}

#[test]
fn a_flattened_struct_has_its_own_unions_and_functions() {
    types! {
        #[k8s(validate(customValidation))]
        struct Inner {
            #[k8s(validate(optional, unionMember))] a: String,
            #[k8s(validate(optional, unionMember))] b: String,
        }
        struct T {
            #[serde(flatten)] inner: Inner,
            #[k8s(validate(optional, unionMember))] c: String,
        }
    }
    let show: CustomRule =
        |path, new, _| [Error::forbidden(path, new.to_string())].into_iter().collect();
    let custom = CustomRules::default().with("Inner", show);
    let validator = Validator::new(T::type_def().unwrap(), custom).unwrap();
    assert_eq!(
        error_messages(&validator, &json!({"a": "x", "c": "x"}), None),
        [r#"<nil>: Forbidden: {"a":"x","b":""}"#]
    );
}

#[test]
fn tags_can_name_the_fields_of_a_flattened_struct() {
    types! {
        struct Item { #[serde(flatten)] limit: Limit, other: bool }
        struct T {
            #[k8s(validate(optional, listType = map, listMapKey = n))] items: Vec<Item>,
            #[k8s(validate(optional, subfield("n") = minimum = 2))] one: Option<Item>,
        }
    }
    let item = |n, other| Item { limit: Limit { n }, other };
    assert_eq!(
        errors(&T { items: vec![item(1, true), item(1, false)], one: Some(item(1, true)) }),
        [
            r#"items[1]: Duplicate value: {"n":1,"other":false}"#,
            "one.n: Invalid value: 1: must be greater than or equal to 2",
        ]
    );
    let unset = T { items: Vec::new(), one: Some(item(0, true)) };
    assert_eq!(errors(&unset), ["one.n: Required value"]);
}

#[test]
#[expect(non_snake_case, reason = "serde accepts such names")]
fn fields_have_serdes_names() {
    types! {
        #[serde(rename_all = "camelCase")]
        struct T { _size: i32, r#type: i32, max_2_ways: i32, a__b_: i32, URL: i32 }
    }
    let written = to_value(T::default()).unwrap();
    let names = T::type_def().unwrap().fields.iter().map(|field| &field.name);
    assert_eq!(Vec::from_iter(names), Vec::from_iter(written.as_object().unwrap().keys()));
}

#[test]
fn a_mistake_in_the_second_type_of_a_name_is_refused() {
    types! {
        #[k8s(name = "Limit")]
        struct Second { #[k8s(validate(optional, test::unknown))] n: i32 }
        struct T { first: Limit, second: Second }
    }
    let error = refusal::<T>().to_string();
    assert!(error.contains("\"test:unknown\": there is no code for it"), "{error}");
}

#[test]
fn options_and_defaults_decide_what_is_set() {
    types! {
        struct T {
            #[k8s(nullable, validate(optional, minimum = 1))] count: Option<i32>,
            #[k8s(default = 0.0, validate(optional))] share: f64,
        }
        struct Volume { #[k8s(validate(required))] size: api::schema::Quantity }
    }
    assert_eq!(errors(&T::default()), [""; 0]);
    assert_eq!(errors(&Volume::default()), ["size: Required value"]);
    assert_eq!(
        errors(&T { count: Some(0), share: 0.0 }),
        ["count: Invalid value: 0: must be greater than or equal to 1"]
    );
}

#[test]
fn a_flattened_option_requires_neither_absent_fields_nor_defaults() {
    types! {
        struct Tuning { #[k8s(default = 5, validate(optional))] retries: i32 }
        struct Middle { #[serde(flatten)] limit: Limit, #[serde(flatten)] tuning: Tuning }
        struct T { #[serde(flatten)] middle: Option<Middle>, limit: String }
    }
    assert_eq!(errors(&T::default()), [""; 0]);
    assert_eq!(error_messages(&validator::<T>(), &json!({"n": 1}), None), [""; 0]);
}

#[test]
fn none_in_a_list_is_a_nil_pointer_and_not_a_zero() {
    types! {
        struct T {
            #[k8s(validate(optional, eachVal = maximum = 5))] numbers: Vec<Option<i32>>,
            #[k8s(validate(optional, listType = map, listMapKey = n))] limits: Vec<Option<Limit>>,
        }
    }
    let limits = vec![Some(Limit { n: 1 }), None];
    assert_eq!(
        errors(&T { numbers: vec![None], limits }),
        ["numbers[0]: Required value", "limits[1]: Required value"]
    );
    assert_eq!(
        errors(&T { numbers: vec![Some(9)], limits: vec![Some(Limit { n: 9 })] }),
        [format!("numbers[0]: {TOO_HIGH}"), format!("limits[0].n: {TOO_HIGH}")]
    );
}

fn as_text<S: serde::Serializer>(value: &impl Serialize, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(&to_value(value).unwrap())
}

#[test]
#[expect(dead_code, reason = "serde skips some fields")]
fn tags_that_serde_can_hide_are_refused() {
    types! {
        #[allow(deprecated, reason = "the fields are hidden on purpose")]
        #[serde(transparent)]
        struct Name { #[k8s(validate(optional, maxLength = 3))] value: String }

        #[allow(deprecated, reason = "the fields are hidden on purpose")]
        struct T {
            #[serde(skip)] #[k8s(validate(required))] skipped: String,
            #[serde(serialize_with = "as_text")] converted: Limit,
            #[serde(skip)] #[k8s(validate(optional, opaqueType))] opaque: Option<Limit>,
            #[k8s(validate(optional, subfield("value") = minLength = 1))] name: Option<Name>,
            #[k8s(validate(optional, dependentRequired("skipped")))] dependent: String,
            #[serde(flatten)] #[k8s(validate(optional, maxProperties = 1))]
            others: BTreeMap<String, String>,
            #[serde(default, alias = "other", skip_serializing_if = "String::is_empty")]
            #[k8s(validate(optional, maxLength = 3))]
            visible: String,
        }
    }
    assert_eq!(
        unenforceable::<T>(),
        [
            "T.skipped required",
            "Limit.n required",
            "Limit.n maximum",
            "T.name subfield",
            "Name.value maxLength",
            "T.dependent dependentRequired",
            "T.others maxProperties",
        ]
    );
    assert_eq!(
        refusal::<T>().to_string().lines().nth(2).unwrap(),
        "v1alpha1.Limit.n: cannot enforce +k8s:maximum=5: #[serde(serialize_with)] can hide \
         v1alpha1.T.converted"
    );
}

#[test]
fn a_struct_that_serde_writes_in_its_own_way_is_compared_as_json() {
    types! {
        #[serde(transparent)]
        struct Name { value: String }
        struct Count { #[serde(serialize_with = "as_text")] n: i32 }
        struct T {
            #[k8s(validate(optional, listType = set))] names: Vec<Name>,
            #[k8s(validate(optional, immutable))] count: Option<Count>,
        }
    }
    let new = json!({"names": ["a", "b", "a"], "count": {"n": "2"}});
    assert_eq!(
        error_messages(&validator::<T>(), &new, Some(&json!({"count": {"n": "1"}}))),
        ["names[2]: Duplicate value: \"a\"", "count: Invalid value: null: field is immutable"]
    );
}

#[test]
fn a_flattened_struct_that_cannot_be_told_from_its_parent_is_refused() {
    types! {
        struct Count { #[serde(serialize_with = "as_text")] n: i32 }
        struct Middle { #[serde(flatten)] count: Count }
        struct Plain { m: i32 }
        struct T {
            #[serde(flatten)] #[k8s(validate(optional, immutable))] middle: Option<Middle>,
            #[serde(flatten)] #[k8s(validate(optional, immutable))] plain: Option<Plain>,
        }
    }
    assert_eq!(unenforceable::<T>(), ["T.middle immutable"]);
}

#[test]
fn tags_that_openapi_hides_are_refused() {
    types! {
        struct Outer { limits: Vec<Limit> }
        struct T {
            #[k8s(openapi = "example.Any")] outer: Option<Outer>,
            #[k8s(openapi = "example.Any", validate(required))] text: String,
        }
    }
    assert_eq!(unenforceable::<T>(), ["Limit.n required", "Limit.n maximum", "T.text required"]);
    assert!(refusal::<T>().to_string().contains("#[k8s(openapi)] can hide v1alpha1.T.outer"));
}

#[test]
fn tags_that_openapi_does_not_hide_are_enforced() {
    types! {
        struct Untagged { n: i32 }
        struct T {
            #[k8s(openapi = "example.Any", validate(required))] json: api::schema::Json,
            #[k8s(openapi = "example.Any", validate(required))] untagged: Option<Untagged>,
            #[k8s(openapi = "example.Any", validate(optional, opaqueType))] limit: Option<Limit>,
        }
    }
    assert_eq!(errors(&T::default()), ["json: Required value", "untagged: Required value"]);
}

#[test]
fn a_nullable_option_can_be_a_mode_discriminator() {
    types! {
        struct T {
            #[k8s(nullable, value_type(maxLength = 1), validate(optional, modeDiscriminator))]
            mode: Option<String>,
            #[k8s(validate(optional, ifMode("A") = required))]
            n: Option<i32>,
        }
    }
    assert_eq!(errors(&T { mode: None, n: None }), [""; 0]);
    assert_eq!(errors(&T { mode: Some("A".to_owned()), n: Some(1) }), [""; 0]);
    assert_eq!(errors(&T { mode: Some("A".to_owned()), n: None }), ["n: Required value"]);
}

#[test]
fn tags_that_the_table_has_no_place_for_are_refused() {
    types! {
        #[allow(deprecated, reason = "the fields are hidden on purpose")]
        struct T {
            #[k8s(value_type(enum, constants("A") = enumExclude), validate(optional))] a: String,
            #[k8s(value_type(constants("A")), validate(optional))] b: String,
            #[k8s(value_type(maxLength = 1), value_type(minLength = 1), validate(optional))]
            c: String,
            #[k8s(value_type(enum, constants("A")), validate(optional))]
            e: BTreeMap<String, String>,
            #[k8s(values("A"), validate(required))] f: Vec<String>,
            #[k8s(value_type(enum, constants("A", enumExclude: "B")), validate(optional))]
            g: String,
        }
    }
    assert_eq!(
        unenforceable::<T>(),
        [
            "T.a constants",
            "T.b constants",
            "T.c maxLength",
            "T.g constants",
            "e enum",
            "T.f required"
        ]
    );
}

#[test]
fn tags_that_cannot_mean_what_they_say_are_refused() {
    types! {
        #[k8s(validate(immutable, ifEnabled("Gate") = supportsSubresource = "/status"))]
        struct T {
            #[k8s(validate(required, unionDiscriminator))] kind: String,
            #[k8s(validate(optional, unionMember))] tcp_socket: String,
            #[k8s(validate(optional, unionMember(memberName: "HttpGet")))] http_get: String,
            #[k8s(validate(optional, unionMember))] exec: String,
            #[k8s(validate(required, unionDiscriminator(union: "misspelt")))] other: String,
            #[k8s(validate(optional, item(n: 1) = maxLength = 1))] text: String,
            #[k8s(validate(optional, ifEnabled("Gate") = item(n: "a") = immutable))]
            items: Vec<Limit>,
        }
    }
    assert_eq!(
        unenforceable::<T>(),
        [
            "T immutable",
            "T ifEnabled",
            "T.tcp_socket unionMember",
            "T.other unionDiscriminator",
            "T.text item",
            "T.items ifEnabled",
        ]
    );
}

#[test]
fn object_metadata_and_recursion_are_accepted() {
    types! {
        struct T { metadata: api::meta::ObjectMeta, limit: Limit, children: BTreeMap<String, T> }
    }
    let child = T { limit: Limit { n: 9 }, ..T::default() };
    let root = T { limit: Limit { n: 1 }, children: [("a".into(), child)].into(), ..T::default() };
    assert_eq!(errors(&root), [format!("children[a].limit.n: {TOO_HIGH}")]);
}

#[test]
fn harmless_tags_are_accepted() {
    types! {
        struct Item { metadata: api::meta::ObjectMeta }
        struct T {
            #[k8s(validate(required))] limit: Limit,
            items_without_keys: Vec<Item>,
            #[k8s(validate(optional, eachVal = opaqueType))] rules: Vec<PolicyRulesWithSubjects>,
            #[k8s(validate(opaqueType, optional))] spec: Option<FlowSchemaSpec>,
        }
    }
    let object = T { limit: Limit { n: 9 }, ..T::default() };
    assert_eq!(errors(&object), [format!("limit.n: {TOO_HIGH}")]);
}

#[test]
fn a_type_is_not_taken_for_metadata_because_of_its_name() {
    types! {
        struct ObjectMeta { #[k8s(validate(optional, immutable))] uid: String }
        struct T { items: Vec<ObjectMeta> }
    }
    assert_eq!(unenforceable::<T>(), ["ObjectMeta.uid immutable"]);
}

#[test]
fn a_type_is_not_taken_for_metadata_because_of_its_package() {
    #[derive(Serialize, Schema)]
    #[k8s(package = "io.k8s.apimachinery.pkg.apis.meta.v1")]
    struct ObjectMeta {
        #[k8s(validate(optional, immutable))]
        uid: String,
    }
    #[derive(Serialize, Schema)]
    #[k8s(package = "example.v1alpha1")]
    struct T {
        items: Vec<ObjectMeta>,
    }
    assert_eq!(unenforceable::<T>(), ["v1.ObjectMeta.uid immutable"]);
}

#[test]
fn the_apf_tags_of_a_flow_control_type_are_refused_wherever_it_is() {
    types! {
        struct Plain { spec: FlowSchemaSpec }
        struct Flattened { #[serde(flatten)] spec: Option<FlowSchemaSpec> }
        struct Nested { specs: BTreeMap<String, Vec<FlowSchemaSpec>> }
    }
    for refused in [
        unenforceable::<FlowSchemaSpec>(),
        unenforceable::<Plain>(),
        unenforceable::<Flattened>(),
        unenforceable::<Nested>(),
    ] {
        for tag in ["v1.FlowSchemaSpec.matchingPrecedence apf:atMost", "v1.Subject.kind apf:oneOf"]
        {
            assert!(refused.iter().any(|it| it == tag), "{tag} is not in {refused:?}");
        }
    }
}

#[test]
fn apf_tags_are_refused_in_a_package_that_is_named_like_the_built_in_one() {
    #[derive(Serialize, Schema)]
    #[k8s(package = "io.k8s.api.flowcontrol.v1alpha1", validate(apf::order("n")))]
    struct T {
        #[k8s(validate(apf::atMost(5)))]
        n: i32,
    }
    assert_eq!(unenforceable::<T>(), ["T apf:order", "T.n apf:atMost"]);
}

#[test]
fn an_unknown_option_of_optional_hides_no_other_tag() {
    types! {
        struct T {
            #[k8s(validate(ifEnabled("Unknown") = optional, maximum = 5))] n: i32,
            #[k8s(validate(ifDisabled("Unknown") = optional))] limit: Option<Limit>,
        }
    }
    assert_eq!(errors(&T { n: 1, limit: None }), [""; 0]);
    assert_eq!(
        errors(&T { n: 9, limit: Some(Limit { n: 9 }) }),
        [format!("n: {TOO_HIGH}"), format!("limit.n: {TOO_HIGH}")]
    );
}
