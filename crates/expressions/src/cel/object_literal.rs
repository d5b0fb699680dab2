//! Object literals in mutations: `Object{spec: Object.spec{replicas: 3}}` and
//! `JSONPatch{op: "remove", path: "/spec"}`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::cel::common::ast::{EntryExpr, StructExpr, StructFieldExpr};

use super::check::Checker;
use super::cost::{self, UNKNOWN};
use super::dialect::Dialect;
use super::eval::EvalError;
use super::expr::{Checked, Expr};
use super::types::Type;
use super::value::Value;

/// The type name of the top-level object. Nested types append their path: `Object.spec`.
pub(crate) const OBJECT: &str = "Object";
/// The type of one operation of a JSON patch.
pub(crate) const JSON_PATCH: &str = "JSONPatch";

/// The value of an object literal.
#[derive(Debug)]
pub struct ObjectLiteral<'v> {
    pub(super) type_name: Arc<str>,
    pub(super) fields: BTreeMap<Arc<str>, Value<'v>>,
}

impl<'v> ObjectLiteral<'v> {
    pub(super) fn equals(&self, other: &ObjectLiteral<'_>) -> bool {
        self.type_name == other.type_name
            && self.fields.len() == other.fields.len()
            && self.fields.iter().all(|(name, value)| {
                other.fields.get(name).is_some_and(|other| value.equals(other))
            })
    }

    /// A field, if it is set.
    pub(crate) fn field(&self, name: &str) -> Option<Value<'v>> {
        self.fields.get(name).cloned()
    }

    /// The default of an unset field: the string fields of a `JSONPatch` are empty.
    pub(super) fn default_of(&self, name: &str) -> Option<Value<'v>> {
        let is_text = matches!(field_type(&self.type_name, name), Some(Type::Text(_)));
        is_text.then(|| Value::text(""))
    }
}

/// The type of a field; `None` if there is none of that name.
pub(super) fn field_type(type_name: &str, field: &str) -> Option<Type> {
    match (type_name, field) {
        (JSON_PATCH, "op" | "path" | "from") => Some(Type::Text(UNKNOWN)),
        (JSON_PATCH, "value") => Some(Type::anything()),
        (JSON_PATCH, _) => None,
        _ => Some(Type::anything()),
    }
}

impl Checker<'_> {
    pub(super) fn check_object_literal(
        &mut self,
        id: u64,
        literal: &StructExpr,
    ) -> Option<Checked> {
        // A leading dot marks a fully qualified name.
        let name = literal.type_name.strip_prefix('.').unwrap_or(&literal.type_name);
        if self.dialect != Dialect::Mutations || !is_literal_type(name) {
            return self.undeclared(id, &literal.type_name);
        }

        let mut fields = Vec::new();
        let mut cost = cost::OBJECT;
        let mut failed = false;
        for entry in &literal.entries {
            let EntryExpr::StructField(field) = &entry.expr else {
                return self.fail(entry.id, "unsupported expression");
            };
            match self.check_literal_field(entry.id, name, field) {
                Some(value) => {
                    cost = cost.saturating_add(value.cost);
                    fields.push((field.field.as_str().into(), value.expr, field.optional));
                }
                None => failed = true,
            }
        }

        let type_name: Arc<str> = name.into();
        let expr = Expr::ObjectLiteral(Arc::clone(&type_name), fields);
        (!failed).then_some(Checked { expr, ty: Type::ObjectLiteral(type_name), cost })
    }

    fn check_literal_field(
        &mut self,
        id: u64,
        type_name: &str,
        field: &StructFieldExpr,
    ) -> Option<Checked> {
        let value = self.check(&field.value)?;
        let given = match field.optional {
            true => self.unwrapped(field.value.id, value.ty.clone()),
            false => value.ty.clone(),
        };
        let wanted = field_type(type_name, &field.field);
        if wanted.as_ref().is_some_and(|wanted| wanted.accepts(&given, &mut [])) {
            return Some(value);
        }
        let wanted = wanted.map_or(String::new(), |wanted| wanted.to_string());
        let problem = format!(
            "expected type of field '{}' is '{wanted}' but provided type is '{given}'",
            field.field
        );
        self.fail(id, problem)
    }
}

fn is_literal_type(name: &str) -> bool {
    let of_object = name.strip_prefix(OBJECT);
    name == JSON_PATCH || of_object.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Builds an object. Optional fields without a value are left unset.
pub(super) fn build<'v>(
    type_name: &Arc<str>,
    fields: Vec<(Arc<str>, Value<'v>, bool)>,
) -> Result<Value<'v>, EvalError> {
    let mut present = BTreeMap::new();
    for (name, value, is_optional) in fields {
        match (value, is_optional) {
            (value, false) => {
                present.insert(name, value);
            }
            (Value::Optional(None), true) => {}
            (Value::Optional(Some(value)), true) => {
                present.insert(name, (*value).clone());
            }
            (_, true) => return Err(EvalError::NoSuchOverload),
        }
    }
    Ok(Value::ObjectLiteral(Arc::new(ObjectLiteral {
        type_name: Arc::clone(type_name),
        fields: present,
    })))
}

/// An error for each nested object whose type name does not match its field path.
pub(crate) fn misplaced_type_names(value: &Value<'_>) -> Vec<String> {
    let mut problems = Vec::new();
    if let Value::ObjectLiteral(literal) = value {
        collect_misplaced_type_names(value, &literal.type_name, &mut problems);
    }
    problems
}

fn collect_misplaced_type_names(value: &Value<'_>, path: &str, problems: &mut Vec<String>) {
    match value {
        Value::ObjectLiteral(literal) => {
            if &*literal.type_name != path {
                problems.push(format!(
                    "unexpected type name {:?}, expected {path:?}, which matches field name path \
                     from root Object type",
                    literal.type_name
                ));
            }
            for (name, value) in &literal.fields {
                collect_misplaced_type_names(value, &format!("{path}.{name}"), problems);
            }
        }
        Value::List(items) => {
            for item in items.iter() {
                collect_misplaced_type_names(item, path, problems);
            }
        }
        Value::Map(entries) => {
            for (_, value) in entries.iter() {
                collect_misplaced_type_names(value, path, problems);
            }
        }
        _ => {}
    }
}
