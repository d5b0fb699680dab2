//! Builds a value that violates a tag.

use api::schema::tag::{Literal, Payload, Tag};
use api::schema::{Field, Presence, Shape, TypeDef};
use serde_json::{Value, json};
use validation::field::{Error, ErrorType};

/// A value that violates a tag, and the old value if the tag is violated only by an update.
pub(super) type Violation = (Value, Option<Value>);

/// Builds an `owner` struct whose `field` violates `tag`. Returns `None` for a tag that rejects
/// nothing by itself.
pub(super) fn in_struct(owner: &TypeDef, field: &Field, tag: &Tag) -> Option<Violation> {
    let with_tag = |name| owner.fields.iter().find(|each| has_tag(each, name));
    let mut siblings = json!({});
    for tag in tag.chain() {
        match tag.name.as_str() {
            "listType" if has_tag(field, "customUnique") => return None,
            "enum" if has_tag(field, "opaqueType") => return None,
            "required"
                if matches!(
                    (&field.shape, field.presence),
                    (Shape::Struct(_), Presence::Always)
                ) =>
            {
                return None;
            }
            "unionMember" if with_tag("unionDiscriminator").is_none() => {
                return Some((siblings, None));
            }
            "ifMode" => {
                siblings[&with_tag("modeDiscriminator").unwrap().name] = argument(tag).into();
            }
            "dependentForbidden" => {
                siblings[argument(tag)] = sample(&owner.field(&argument(tag)).unwrap().shape, 1);
            }
            "item" => {
                let tags = field.rules.iter().flat_map(Tag::chain).filter(|it| it.name == "item");
                let items: Value = tags.map(|it| json!({ "type": argument(it) })).collect();
                return Some((json!({ &field.name: items }), None));
            }
            _ => {}
        }
    }

    Some(wrapped(of_value(&field.shape, tag)?, |value| {
        let mut object = siblings.clone();
        if !value.is_null() {
            object[&field.name] = value;
        }
        object
    }))
}

fn of_value(shape: &Shape, tag: &Tag) -> Option<Violation> {
    let payload = match &tag.payload {
        Payload::Tag(inner) => return of_wrapper(shape, tag, inner),
        Payload::Literal(literal) => plain(literal),
        Payload::None => String::new(),
    };

    let above = || payload.parse::<usize>().unwrap() + 1;
    let items = |count| (1..=count).map(|index| sample(item_of(shape), index)).collect::<Value>();
    let new = match (tag.name.as_str(), payload.as_str(), shape) {
        (
            "customUnique" | "listMapKey" | "modeDiscriminator" | "opaqueType" | "optional"
            | "unionDiscriminator",
            ..,
        )
        | ("listType", "atomic", _) => return None,
        ("immutable", ..) | (_, "NoSet", _) => return Some((sample(shape, 1), Some(Value::Null))),
        ("monotonic", ..) | (_, "NoModify", _) => {
            return Some((sample(shape, 1), Some(sample(shape, 2))));
        }
        (_, "NoUnset", _) => return Some((Value::Null, Some(sample(shape, 1)))),
        (_, "NoAddItem", _) => return Some((items(2), Some(items(1)))),
        (_, "NoRemoveItem", _) => return Some((items(1), Some(items(2)))),
        ("required", ..) | ("customValidation", _, Shape::Time) => Value::Null,
        ("customValidation", _, Shape::String(_)) => json!("k8s.io/.."),
        (
            "customValidation" | "forbidden" | "unionMember" | "dependentForbidden"
            | "dependentRequired",
            ..,
        ) => sample(shape, 1),
        ("enum", _, Shape::List(_)) => json!(["%"]),
        ("enum" | "eq" | "format", ..) => json!("%"),
        ("listType" | "unique", ..) => json!([items(1)[0], items(1)[0]]),
        ("maxBytes" | "maxLength", ..) => json!("a".repeat(above())),
        ("maxItems", ..) => items(above()),
        ("maxProperties", ..) => {
            (0..above()).map(|index| (format!("a{index}"), sample(item_of(shape), 1))).collect()
        }
        ("maximum", ..) => json!(above()),
        ("minimum", _, Shape::Quantity) => json!("-1m"),
        ("minimum", ..) => json!(-1),
        ("neq", ..) => payload.parse().unwrap(),
        _ => panic!("say here what violates {tag}"),
    };
    Some((new, None))
}

fn of_wrapper(shape: &Shape, tag: &Tag, inner: &Tag) -> Option<Violation> {
    Some(match (tag.name.as_str(), shape) {
        ("eachKey", _) => wrapped(
            of_value(&Shape::String(&[]), inner)?,
            |key| json!({ key.as_str().unwrap(): sample(item_of(shape), 1) }),
        ),
        ("eachVal", _) => wrapped(of_value(item_of(shape), inner)?, |item| holding(shape, item)),
        ("subfield", Shape::Struct(type_def)) => {
            let field = type_def.field(&argument(tag)).unwrap();
            wrapped(of_value(&field.shape, inner)?, |value| json!({ &field.name: value }))
        }
        _ => of_value(shape, inner)?,
    })
}

/// Whether `error` is the one that `tag` reports for `field`. The error's path must be relative to
/// the struct that has the field.
pub(super) fn is_error_of(error: &Error, field: &Field, tag: &Tag) -> bool {
    let is_of_its_kind = match tag.chain().last().unwrap().name.as_str() {
        "unionMember" => return error.origin == "union",
        name @ ("dependentForbidden" | "dependentRequired") => return error.origin == name,
        "customValidation" => error.origin.is_empty(),
        "enum" | "eq" => error.error_type == ErrorType::NotSupported,
        "forbidden" => error.error_type == ErrorType::Forbidden,
        "listType" | "unique" => error.error_type == ErrorType::Duplicate,
        "required" => error.error_type == ErrorType::Required,
        "zeroOrOneOfMember" => error.origin == "zeroOrOneOf",
        name => error.origin.starts_with(name),
    };
    is_of_its_kind && error.field.split(['.', '[']).next() == Some(&field.name)
}

/// A non-empty value of the given shape. Different `number`s give different values, except for
/// booleans.
fn sample(shape: &Shape, number: usize) -> Value {
    match shape {
        Shape::Bool => json!(true),
        Shape::Int32 | Shape::Int64 => json!(number),
        Shape::Quantity => json!(number.to_string()),
        Shape::List(_) | Shape::Map(_) => holding(shape, sample(item_of(shape), number)),
        Shape::Struct(type_def) => {
            let first = type_def.fields.iter().take(1);
            first.map(|field| (field.name.clone(), sample(&field.shape, number))).collect()
        }
        _ => json!(format!("a{number}")),
    }
}

/// The shape of a list's items or a map's values. Any other shape is returned unchanged.
pub(super) fn item_of(shape: &Shape) -> &Shape {
    match shape {
        Shape::List(list) => &list.item,
        Shape::Map(value) => value,
        other => other,
    }
}

/// Wraps `item` in a list or map if `shape` is one, and otherwise returns it unchanged.
pub(super) fn holding(shape: &Shape, item: Value) -> Value {
    match shape {
        Shape::List(_) => json!([item]),
        Shape::Map(_) => json!({ "a": item }),
        _ => item,
    }
}

pub(super) fn wrapped((new, old): Violation, wrap: impl Fn(Value) -> Value) -> Violation {
    (wrap(new), old.map(&wrap))
}

pub(super) fn has_tag(field: &Field, name: &str) -> bool {
    field.rules.iter().flat_map(Tag::chain).any(|tag| tag.name == name)
}

pub(super) fn argument(tag: &Tag) -> String {
    plain(&tag.arguments[0].value)
}

fn plain(literal: &Literal) -> String {
    literal.to_string().replace('"', "")
}
