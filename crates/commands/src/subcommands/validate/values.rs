//! Visits an object's values with their paths and types, and finds the ones that cannot be decoded.

use api::decode::{Mismatch, Tree, canonical_base64};
use api::quantity::{Quantity, QuantityError};
use api::schema::{Shape, TypeDef};
use api::time::{MicroTime, Timestamp};

/// The same as the decoder's limit on reported unknown fields.
const PROBLEMS_MAX: usize = 100;

/// A callback that gets a value's path, its type if the schema has one, and the value.
type Visitor<'v> = dyn FnMut(&str, Option<&Shape>, &mut Tree) + 'v;

/// Visits all values below an object, each before its children.
pub(super) fn visit(type_def: &TypeDef, object: &mut Tree, visitor: &mut Visitor<'_>) {
    let Tree::Object(fields) = object else { return };
    for (name, value) in fields {
        descend(&mut name.clone(), type_def.field(name).map(|it| &it.shape), value, visitor);
    }
}

fn descend(path: &mut String, shape: Option<&Shape>, tree: &mut Tree, visitor: &mut Visitor<'_>) {
    visitor(path, shape, tree);
    let length = path.len();
    let mut step = |step: &[&str], shape, child| {
        path.extend(step.iter().copied());
        descend(path, shape, child, visitor);
        path.truncate(length);
    };

    match tree {
        Tree::List(items) => {
            let shape = if let Some(Shape::List(list)) = shape { Some(&list.item) } else { None };
            for (index, item) in items.iter_mut().enumerate() {
                step(&["[", &index.to_string(), "]"], shape, item);
            }
        }
        Tree::Object(fields) => {
            for (name, value) in fields {
                match shape {
                    Some(Shape::Map(shape)) => step(&["[", name, "]"], Some(shape), value),
                    Some(Shape::Struct(owner)) => {
                        step(&[".", name], owner.field(name).map(|it| &it.shape), value);
                    }
                    _ => step(&[".", name], None, value),
                }
            }
        }
        _ => {}
    }
}

/// The invalid quantities, times and base64 values, each with its path. The decoder, like
/// kube-apiserver's, reports only the first, and without its field.
pub(super) fn malformed(type_def: &TypeDef, object: &mut Tree) -> Vec<(String, Mismatch)> {
    let mut problems = Vec::new();
    visit(type_def, object, &mut |path, shape, value| {
        if problems.len() < PROBLEMS_MAX
            && let Some(why) = shape.and_then(|shape| mismatch(shape, value))
        {
            problems.push((path.to_owned(), why));
        }
    });
    problems
}

fn mismatch(shape: &Shape, value: &Tree) -> Option<Mismatch> {
    let quantity = |text: &str| text.trim().parse::<Quantity>().err().map(Mismatch::from);
    match (shape, value) {
        (_, Tree::Null) => None,
        (Shape::Quantity, Tree::String(text)) => quantity(text),
        (Shape::Quantity, Tree::Number(number)) => quantity(&number.to_string()),
        (Shape::Quantity, _) => Some(QuantityError::Format.into()),
        (Shape::Bytes, Tree::String(text)) => canonical_base64(text).err().map(Mismatch::Bytes),
        (Shape::Time, Tree::String(text)) => Timestamp::from_object(text).err().map(Mismatch::Time),
        (Shape::MicroTime, Tree::String(text)) => {
            MicroTime::from_object(text).err().map(Mismatch::Time)
        }
        _ => None,
    }
}
