//! Shows that no tag is silent: below every wrapper and in every shape of type, a tag gives the
//! right verdicts, or is refused.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::schema::{Field, List, ListType, Presence, Serialization, Shape, TypeRef};
use serde_json::json;
use validation_tags::{Scope, TAGS};

use super::derived_tests::{field, struct_type};
use super::*;

const STRING: Shape = Shape::String(&[]);

/// A struct with tags on its field `v`, and objects of that struct.
#[derive(Clone)]
struct Case {
    /// The tags under test, which wrappers go around.
    tags: Vec<String>,
    /// The field `v` without the tags under test, and then its siblings.
    fields: Vec<Field>,
    valid: Value,
    invalid: Option<Value>,
    old: Option<Value>,
}

impl Case {
    fn new(tags: &str, shape: Shape, valid: Value, invalid: Value) -> Self {
        Self {
            tags: tags.split(" +").map(|tag| tag.trim_start_matches('+').to_owned()).collect(),
            fields: vec![field("v", shape, Presence::OmitZero, &[])],
            valid: object("v", valid),
            invalid: Some(object("v", invalid)),
            old: None,
        }
    }

    fn after(self, old: Value) -> Self {
        Self { old: Some(object("v", old)), ..self }
    }

    /// For a tag that only turns a check off.
    fn never_invalid(self) -> Self {
        Self { invalid: None, ..self }
    }

    /// Adds tags to `v` that are not wrapped.
    fn beside(mut self, tags: &[&str]) -> Self {
        self.fields[0].rules.extend(tags.iter().map(|tag| tag.parse().unwrap()));
        self
    }

    fn sibling(mut self, name: &'static str, tags: &[&str], value: &str) -> Self {
        self.fields.push(field(name, STRING, Presence::OmitZero, tags));
        self.map_objects(|mut object| {
            object[name] = value.into();
            object
        })
    }

    fn map_objects(self, change: impl Fn(Value) -> Value) -> Self {
        Self {
            valid: change(self.valid),
            invalid: self.invalid.map(&change),
            old: self.old.map(&change),
            ..self
        }
    }

    fn wrap(mut self, wrapper: &str) -> Self {
        self.tags = self.tags.iter().map(|tag| format!("k8s:{wrapper}=+{tag}")).collect();
        self
    }

    fn if_mode(self) -> Self {
        let name = ["m0", "m1", "m2", "m3", "m4"][self.fields.len()];
        self.sibling(name, &[&format!("+k8s:modeDiscriminator(modality: {name:?})")], "A")
            .wrap(&format!("ifMode(modality: {name:?}, mode: \"A\")"))
    }

    /// Replaces `v` by a collection of such values.
    fn collect(mut self, shape: fn(Shape) -> Shape, value: fn(Value) -> Value) -> Self {
        self.fields[0] = field("v", shape(self.fields[0].shape.clone()), Presence::OmitZero, &[]);
        self.map_objects(|object| {
            let mut object = object;
            object["v"] = value(object["v"].take());
            object
        })
    }

    /// Makes the struct the field `v` of another. Every struct has the name `T`.
    fn nest(mut self) -> Self {
        let inner = struct_shape(std::mem::take(&mut self.fields));
        self.fields = vec![field("v", inner, Presence::Always, &[])];
        self.map_objects(|inner| object("v", inner))
    }

    fn nest_in_keyed_list(self) -> Self {
        let list = self.sibling("key", &[], "k").nest().collect(list_of, in_list);
        list.beside(&["+k8s:listType=map", "+k8s:listMapKey=key"])
    }

    fn with_presence(mut self, presence: Presence) -> Self {
        self.fields[0].presence = presence;
        self
    }

    fn flatten(self, presence: Presence) -> Self {
        let mut case = self.nest().with_presence(presence).map_objects(|it| it["v"].clone());
        let declaration = case.fields[0].declaration.get_or_insert_default();
        declaration.serialization = Serialization::Flattened("v");
        case.fields = struct_type("T", case.fields, &[]).with_flattened_fields().fields;
        case
    }

    /// Puts the tags under test on `v`.
    fn attach_tags(mut self) -> Self {
        let tags = self.tags.drain(..).map(|tag| format!("+{tag}").parse().unwrap());
        self.fields[0].rules.extend(tags);
        self
    }

    /// Returns whether the tags are enforced, or a wrong verdict of which nobody is told.
    fn judge(self) -> Result<bool, String> {
        let custom = CustomRules::default().with("T_V", reject_x);
        let Ok(validator) = Validator::new(&struct_type("T", self.fields, &[]), custom) else {
            return Ok(false);
        };

        let options = &BTreeMap::from([("On".to_owned(), true), ("Off".to_owned(), false)]);
        let old = self.old.as_ref();
        let errors = |object| validator.validate(Request { object, old, subresource: "", options });
        if let Some(errors) = errors(&self.valid).aggregate() {
            return Err(format!("rejects {}: {errors}", self.valid));
        }
        match &self.invalid {
            Some(invalid) if errors(invalid).is_empty() => Err(format!("accepts {invalid}")),
            _ => Ok(true),
        }
    }
}

fn reject_x(path: &PathRef<'_>, new: &Value, _: Option<&Value>) -> ErrorList {
    (new == "x").then(|| Error::forbidden(path, "")).into_iter().collect()
}

fn object(name: &str, value: Value) -> Value {
    Value::Object([(name.to_owned(), value)].into_iter().collect())
}

fn in_list(value: Value) -> Value {
    Value::Array(vec![value])
}

fn in_map(value: Value) -> Value {
    object("k", value)
}

fn list_of(item: Shape) -> Shape {
    Shape::List(Box::new(List { item, list_type: ListType::Unset, patch_merge: None }))
}

fn map_of(value: Shape) -> Shape {
    Shape::Map(Box::new(value))
}

fn struct_shape(fields: Vec<Field>) -> Shape {
    Shape::Struct(TypeRef::Owned(Arc::new(struct_type("T", fields, &[]))))
}

/// Each row has tags, a valid value and an invalid one.
fn tags() -> Vec<Case> {
    let text =
        |tags, valid: &str, invalid: &str| Case::new(tags, STRING, json!(valid), json!(invalid));
    let int = |tags, valid: i32, invalid: i32| {
        Case::new(tags, Shape::Int32, json!(valid), json!(invalid))
    };
    let float = |tags, valid: f64, invalid: f64| {
        Case::new(tags, Shape::Double, json!(valid), json!(invalid))
    };
    let list = |tags, valid, invalid| Case::new(tags, list_of(STRING), valid, invalid);
    let map = |tags, valid, invalid| Case::new(tags, map_of(STRING), valid, invalid);
    let named = |tags| struct_shape(vec![field("n", STRING, Presence::Always, tags)]);
    let items = |tags, valid, invalid| Case::new(tags, list_of(named(&[])), valid, invalid);
    let keyed = ["+k8s:listType=map", "+k8s:listMapKey=n"];
    let set = ["+k8s:listType=set"];
    let [a, b] = [json!({"n": "a"}), json!({"n": "b"})];

    vec![
        text("+k8s:required", "a", ""),
        text("+k8s:forbidden", "", "a"),
        text("+k8s:minLength=2 +k8s:optional", "", "a"),
        text("+k8s:minLength=2", "ab", "a"),
        text("+k8s:maxLength=1", "ä", "ab"),
        text("+k8s:maxBytes=1", "a", "ä"),
        text("+k8s:format=k8s-short-name", "a", "A"),
        text("+k8s:neq=a", "b", "a"),
        text("+k8s:eq=a", "a", "b"),
        text("+k8s:customValidation", "a", "x"),
        int("+k8s:minimum=2", 2, 1),
        int("+k8s:maximum=2", 2, 3),
        float("+k8s:neq=0", 0.5, 0.0),
        float("+k8s:neq=1", 1.5, 1.0),
        float("+k8s:eq=1", 1.0, 1.5),
        list("+k8s:minItems=2", json!(["a", "b"]), json!(["a"])),
        list("+k8s:maxItems=1", json!(["a"]), json!(["a", "b"])),
        map("+k8s:minProperties=1", json!({"a": ""}), json!({})),
        map("+k8s:maxProperties=1", json!({"a": ""}), json!({"a": "", "b": ""})),
        map("+k8s:eachKey=+k8s:maxLength=1", json!({"a": ""}), json!({"ab": ""})),
        // Updates.
        text("+k8s:immutable", "a", "b").after(json!("a")),
        int("+k8s:monotonic", 3, 1).after(json!(2)),
        text("+k8s:update=NoSet", "", "a").after(json!("")),
        text("+k8s:update=NoUnset", "b", "").after(json!("a")),
        text("+k8s:update=NoModify", "", "b").after(json!("a")),
        list("+k8s:update=NoAddItem", json!([]), json!(["b"])).after(json!(["a"])).beside(&set),
        list("+k8s:update=NoRemoveItem", json!(["a", "b"]), json!(["b"]))
            .after(json!(["a"]))
            .beside(&set),
        map("+k8s:update=NoAddItem", json!({}), json!({"b": ""})).after(json!({"a": ""})),
        // The identity of items.
        list("+k8s:listType=set", json!(["a", "b"]), json!(["a", "a"])),
        Case::new("+k8s:listType=set", list_of(Shape::Double), json!([1, 1.5]), json!([1, 1.0])),
        list("+k8s:unique=set", json!(["a"]), json!(["a", "a"])).beside(&["+k8s:listType=atomic"]),
        items("+k8s:listType=map +k8s:listMapKey=n", json!([a, b]), json!([a, a])),
        list("+k8s:customUnique", json!(["a", "a"]), Value::Null).never_invalid().beside(&set),
        Case::new("+k8s:opaqueType", named(&["+k8s:required"]), json!({}), Value::Null)
            .never_invalid(),
        // Several fields or items.
        text("+k8s:dependentRequired(w)", "", "a").sibling("w", &[], ""),
        text("+k8s:dependentForbidden(w)", "", "a").sibling("w", &[], "a"),
        text("+k8s:unionMember", "", "a").sibling("w", &["+k8s:unionMember"], "a"),
        text("+k8s:unionDiscriminator", "W", "X").sibling("w", &["+k8s:unionMember"], "a"),
        text("+k8s:zeroOrOneOfMember(memberName: V)", "", "a").sibling(
            "w",
            &["+k8s:zeroOrOneOfMember"],
            "a",
        ),
        text("+k8s:modeDiscriminator", "A", "B").sibling(
            "w",
            &["+k8s:ifMode(A)=+k8s:optional"],
            "a",
        ),
        items(
            "+k8s:item(n: a)=+k8s:unionMember +k8s:item(n: b)=+k8s:unionMember",
            json!([a]),
            json!([a, b]),
        )
        .beside(&keyed),
    ]
}

type Step = (&'static str, fn(Case) -> Case);

const WRAPPERS: &[Step] = &[
    ("no wrapper", |case| case),
    ("alpha", |case| case.wrap("alpha")),
    ("beta", |case| case.wrap("beta")),
    ("ifEnabled", |case| case.wrap("ifEnabled(On)")),
    ("ifDisabled", |case| case.wrap("ifDisabled(Off)")),
    ("ifMode", Case::if_mode),
    ("subfield", |case| case.nest().wrap("subfield(v)")),
    ("eachVal of a list", |case| case.collect(list_of, in_list).wrap("eachVal")),
    ("eachVal of a map", |case| case.collect(map_of, in_map).wrap("eachVal")),
    ("eachVal with keys", |case| case.nest_in_keyed_list().wrap("subfield(v)").wrap("eachVal")),
    ("item", |case| case.nest_in_keyed_list().wrap("subfield(v)").wrap("item(key: k)")),
];

/// Where the struct with the tags is, seen from the root.
const SHAPES: &[Step] = &[
    ("the root", |case| case),
    ("a field", Case::nest),
    ("an Option", |case| case.nest().with_presence(Presence::Optional)),
    ("a map", |case| case.nest().collect(map_of, in_map)),
    ("a list with keys", Case::nest_in_keyed_list),
    ("a flattened struct", |case| case.flatten(Presence::Always)),
    ("a flattened Option", |case| case.flatten(Presence::Optional)),
    ("a list", |case| case.nest().collect(list_of, in_list)),
    ("a map of lists", |case| case.nest().collect(list_of, in_list).collect(map_of, in_map)),
];

#[test]
fn no_combination_of_a_tag_with_wrappers_and_a_shape_is_silent() {
    let mut combinations = Vec::new();
    for inner in WRAPPERS {
        combinations.extend(SHAPES.iter().map(|shape| [inner, &WRAPPERS[0], shape]));
        combinations.extend(WRAPPERS[1..].iter().map(|outer| [inner, outer, &SHAPES[0]]));
    }

    let mut silent = Vec::new();
    for case in tags() {
        for [inner, outer, shape] in &combinations {
            let wrapped = outer.1(inner.1(case.clone()));
            let tags = wrapped.tags.join(" +");
            if let Err(verdict) = shape.1(wrapped.attach_tags()).judge() {
                silent
                    .push(format!("+{tags} ({}, {}) in {}: {verdict}", inner.0, outer.0, shape.0));
            }
        }
    }
    assert!(silent.is_empty(), "{} are silent:\n{}", silent.len(), silent.join("\n"));
}

#[test]
fn a_tag_without_a_wrapper_is_enforced_in_every_shape() {
    for case in tags() {
        for (name, shape) in SHAPES {
            // As in Kubernetes, an update cannot tell the items of a list without keys apart.
            let is_enforced = case.old.is_none() || !["a list", "a map of lists"].contains(name);
            let verdict = shape(case.clone().attach_tags()).judge();
            assert_eq!(verdict, Ok(is_enforced), "{:?} in {name}", case.tags);
        }
    }
}

#[test]
fn a_tag_on_a_single_value_is_enforced_below_any_two_wrappers() {
    let case = Case::new("+k8s:maximum=2", Shape::Int32, json!(2), json!(3));
    let mut told = Vec::new();
    for (inner_name, inner) in WRAPPERS {
        for (outer_name, outer) in WRAPPERS {
            if outer(inner(case.clone())).attach_tags().judge() != Ok(true) {
                told.push((*inner_name, *outer_name));
            }
        }
    }
    // `ifMode` must be outermost and on a field that can be unset. A collection of collections can
    // have no tag.
    told.retain(|pair| pair.0 != "ifMode" && *pair != ("subfield", "ifMode"));
    let is_collection = |name: &str| name.starts_with("eachVal") || name == "item";
    told.retain(|(inner, outer)| !(is_collection(inner) && outer.starts_with("eachVal of")));
    assert_eq!(told, []);
}

#[test]
fn the_table_has_every_tag_that_a_field_can_have() {
    let wrapped = WRAPPERS.iter().map(|(_, wrapper)| wrapper(tags().remove(0)));
    let mut names = BTreeSet::new();
    for case in tags().into_iter().chain(wrapped) {
        let case = case.attach_tags();
        names.extend(case.fields[0].rules.iter().flat_map(Tag::chain).map(|it| it.name.clone()));
    }
    for tag in TAGS.iter().filter(|tag| tag.scopes.contains(&Scope::Field)) {
        assert!(names.contains(tag.name), "add a row for {} to `tags`", tag.name);
    }
}
