//! Typed views of JSON values with Go's semantics: an absent field has its zero value.

use api::json::Fields as _;
use api::quantity::Quantity;
use serde_json::{Map, Value};
use validation_tags::model::{Kind, Model, Type};
use validation_tags::{Literal, Rule};

use super::layout::JsonLayout;
use crate::field::Shown;

/// A JSON value that corresponds to a non-nil value in Go. The inner `Option` is `None` if the
/// field is absent or `null`. The accessors then return Go's zero value, such as `0` or `""`.
#[derive(Debug, Clone, Copy)]
pub(super) struct NonNil<'a>(Option<&'a Value>);

/// A value, or `None` where Go would have a nil pointer.
pub(super) type MaybeNil<'a> = Option<NonNil<'a>>;

impl<'a> NonNil<'a> {
    /// The zero value of any type.
    pub(super) const ZERO: Self = Self(None);

    pub(super) fn new(value: &'a Value) -> Self {
        Self(Some(value).filter(|value| !value.is_null()))
    }

    pub(super) fn text(self) -> &'a str {
        self.0.and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn as_bool(self) -> bool {
        self.0.and_then(Value::as_bool).unwrap_or_default()
    }

    pub(super) fn int(self) -> i128 {
        let number = self.0.and_then(Value::as_number);
        number.and_then(serde_json::Number::as_i128).unwrap_or_default()
    }

    fn quantity(self) -> Quantity {
        Quantity::of(self.0.unwrap_or(&Value::Null))
    }

    fn float(self) -> f64 {
        self.0.and_then(Value::as_f64).unwrap_or_default()
    }

    pub(super) fn items(self) -> &'a [Value] {
        self.0.and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    pub(super) fn entries(self) -> impl Iterator<Item = (&'a String, &'a Value)> {
        self.0.and_then(Value::as_object).into_iter().flatten()
    }

    pub(super) fn entry(self, key: &str) -> Option<&'a Value> {
        self.0.and_then(|value| value.get(key))
    }

    pub(super) fn len(self) -> usize {
        match self.0 {
            Some(Value::Array(items)) => items.len(),
            Some(Value::Object(entries)) => entries.len(),
            _ => 0,
        }
    }
}

/// Reads and compares JSON values as Go would, using the type definitions in a `Model`.
#[derive(Clone, Copy)]
pub(super) struct TypedValues<'a> {
    pub(super) model: &'a Model<Rule>,
    pub(super) layout: &'a JsonLayout,
}

impl<'a> TypedValues<'a> {
    /// Interprets a JSON field, list item or map value as a Go value of `element_type`. An absent
    /// value becomes nil (`None`) for a pointer type, and the zero value for any other type.
    pub(super) fn element<'v>(self, element_type: &Type, value: Option<&'v Value>) -> MaybeNil<'v> {
        let non_nil = NonNil(value.filter(|value| !value.is_null()));
        match (self.model.kind(element_type), non_nil.0) {
            (Kind::Pointer(_), None) => None,
            _ => Some(non_nil),
        }
    }

    /// The field `name` of `parent`; nil if `parent` is nil.
    pub(super) fn field<'v>(
        self,
        field_type: &Type,
        parent: MaybeNil<'v>,
        name: &str,
    ) -> MaybeNil<'v> {
        if self.layout.is_embedded(field_type) {
            return self.embedded(field_type, parent?);
        }
        self.element(field_type, parent?.0.map(|object| object.member(name)))
    }

    /// A flattened struct, which is read from the object of its parent. An optional one is nil if
    /// that object has none of its fields.
    fn embedded<'v>(self, field_type: &Type, parent: NonNil<'v>) -> MaybeNil<'v> {
        let fields = self.model.fields(field_type).unwrap_or_default();
        // The Rust name of a struct that is flattened in turn is not a key of the object.
        let mut named = fields.iter().filter(|field| !self.layout.is_embedded(&field.value_type));
        let is_present = !matches!(field_type, Type::Pointer(_))
            || named.any(|field| parent.entry(&field.name).is_some());
        is_present.then_some(parent)
    }

    /// Whether a value is set: a non-nil pointer, a struct, or any other non-zero value.
    pub(super) fn is_set(self, value_type: &Type, slot: MaybeNil<'_>) -> bool {
        let Some(non_nil) = slot else { return false };
        match self.model.kind(value_type) {
            Kind::Pointer(_) | Kind::Struct(_) => true,
            Kind::List(_) | Kind::Map(..) => non_nil.len() > 0,
            Kind::String => !non_nil.text().is_empty(),
            Kind::Bool => non_nil.as_bool(),
            Kind::Int(_) => non_nil.int() != 0,
            Kind::Float => non_nil.float() != 0.0,
            // A default `Quantity` is written as an empty string.
            Kind::Opaque if is_quantity(value_type) => non_nil.0.is_some_and(|value| value != ""),
            Kind::Opaque | Kind::Unknown => non_nil.0.is_some(),
        }
    }

    /// Whether two values are deeply equal, treating absent fields as zero values.
    pub(super) fn equal(self, value_type: &Type, a: MaybeNil<'_>, b: MaybeNil<'_>) -> bool {
        let (a, b) = match (a, b) {
            (None, None) => return true,
            (Some(a), Some(b)) => (a, b),
            _ => return false,
        };

        match self.model.kind(value_type) {
            Kind::Pointer(target) => self.equal(target, Some(a), Some(b)),
            Kind::String => a.text() == b.text(),
            Kind::Bool => a.as_bool() == b.as_bool(),
            Kind::Int(_) => a.int() == b.int(),
            Kind::Float => a.float() == b.float(),
            Kind::Opaque if is_quantity(value_type) => {
                a.0 == b.0 || a.quantity().equals(b.quantity())
            }
            Kind::Opaque | Kind::Unknown => a.0 == b.0,
            Kind::Struct(_) if self.layout.is_converted(value_type) => a.0 == b.0,
            Kind::Struct(_) if a.0.zip(b.0).is_some_and(|(a, b)| api::json::is_copy(a, b)) => true,
            Kind::Struct(fields) => fields.iter().all(|field| {
                let of = |parent| self.field(&field.value_type, Some(parent), &field.name);
                self.equal(&field.value_type, of(a), of(b))
            }),
            Kind::List(item) => {
                let same = |(a, b)| {
                    let of = |value| self.element(item, Some(value));
                    self.equal(item, of(a), of(b))
                };
                a.len() == b.len() && a.items().iter().zip(b.items()).all(same)
            }
            Kind::Map(_, value) => {
                let same = |(key, entry): (&String, &Value)| {
                    b.entry(key).is_some_and(|other| {
                        let of = |entry| self.element(value, Some(entry));
                        self.equal(value, of(entry), of(other))
                    })
                };
                a.len() == b.len() && a.entries().all(same)
            }
        }
    }

    /// Returns the value as Go would serialize it. Unset fields appear with their zero value,
    /// unless they are `omitempty`.
    pub(super) fn json(self, value_type: &Type, slot: MaybeNil<'_>) -> Value {
        let Some(non_nil) = slot else { return Value::Null };
        match self.model.kind(value_type) {
            Kind::Pointer(target) => self.json(target, slot),
            Kind::String => non_nil.text().into(),
            Kind::Bool => non_nil.as_bool().into(),
            Kind::Int(_) => non_nil.0.cloned().unwrap_or_else(|| 0.into()),
            Kind::Float => float_json(non_nil.float()),
            Kind::Opaque | Kind::Unknown => non_nil.0.cloned().unwrap_or_default(),
            Kind::Struct(_) if self.layout.is_converted(value_type) && non_nil.0.is_some() => {
                non_nil.0.cloned().unwrap_or_default()
            }
            Kind::Struct(fields) => {
                let mut object = Map::new();
                for field in fields {
                    let slot = self.field(&field.value_type, slot, &field.name);
                    let unset = field.omitted_when_unset && !self.is_set(&field.value_type, slot);
                    if unset {
                        continue;
                    }
                    match self.json(&field.value_type, slot) {
                        Value::Object(inner) if self.layout.is_embedded(&field.value_type) => {
                            object.extend(inner);
                        }
                        value => drop(object.insert(field.name.clone(), value)),
                    }
                }
                Value::Object(object)
            }
            Kind::List(_) if non_nil.0.is_none() => Value::Null,
            Kind::List(item) => {
                let json = |value| self.json(item, self.element(item, Some(value)));
                non_nil.items().iter().map(json).collect()
            }
            Kind::Map(..) if non_nil.0.is_none() => Value::Null,
            Kind::Map(_, value) => {
                let json = |(key, entry): (&String, &Value)| {
                    (key.clone(), self.json(value, self.element(value, Some(entry))))
                };
                Value::Object(non_nil.entries().map(json).collect())
            }
        }
    }

    /// Formats a rejected value for an error message. A Go `string` is quoted as by `%q`.
    /// Everything else is printed as JSON, including string-based types such as
    /// `type Protocol string`.
    pub(super) fn format_for_error(self, value_type: &Type, slot: MaybeNil<'_>) -> Shown {
        let target = match value_type {
            Type::Pointer(target) => target,
            other => other,
        };
        match (target, slot) {
            (Type::String, Some(non_nil)) => Shown::from(non_nil.text()),
            _ => Shown::json(&self.json(target, slot)),
        }
    }

    /// Returns whether a value equals a literal from a validation tag, such as the `1` in `neq=1`.
    pub(super) fn equals_literal(
        self,
        value_type: &Type,
        slot: MaybeNil<'_>,
        literal: &Literal,
    ) -> bool {
        let Some(non_nil) = slot else { return false };
        match literal {
            Literal::Text(text) => non_nil.text() == text,
            Literal::Bool(flag) => non_nil.as_bool() == *flag,
            Literal::Int(digits) => match self.model.target_kind(value_type) {
                Kind::Int(_) => digits.parse() == Ok(non_nil.int()),
                Kind::Float => digits.parse() == Ok(non_nil.float()),
                _ => false,
            },
        }
    }

    /// Whether an integer or a quantity is less than `bound`.
    pub(super) fn is_below(self, value_type: &'a Type, value: NonNil<'_>, bound: i128) -> bool {
        if is_quantity(self.dereferenced_type(value_type)) {
            return bound.to_string().parse().is_ok_and(|bound: Quantity| value.quantity() < bound);
        }
        value.int() < bound
    }

    /// Dereferences a pointer type, and returns any other type unchanged.
    pub(super) fn dereferenced_type(self, value_type: &'a Type) -> &'a Type {
        match self.model.kind(value_type) {
            Kind::Pointer(target) => target,
            _ => value_type,
        }
    }
}

/// Go writes a whole float without a fraction, so `1` and `1.0` are one value.
fn float_json(number: f64) -> Value {
    let whole = number as i64;
    if whole as f64 == number && whole < i64::MAX { whole.into() } else { number.into() }
}

fn is_quantity(value_type: &Type) -> bool {
    matches!(value_type, Type::Opaque(name) if name == "Quantity")
}
