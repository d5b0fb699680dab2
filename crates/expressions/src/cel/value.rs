//! CEL values. Lists, maps and objects of a declared type borrow from the JSON document. Those of
//! type `dyn` are copied.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use api::time::UtcTime;
use jiff::civil::Date;
use serde_json::{Map, Value as Json};

use super::authorization::Question;
use super::bytes;
use super::effort;
use super::eval::EvalError;
use super::functions::Semver;
use super::moment::Moment;
use super::object_literal::ObjectLiteral;
use super::quantity::HeldQuantity;
use super::token::Level;
use super::types::{DynValues, ListType, MapType, ObjectType, Type, escaped, unescaped};
use crate::format::parse_duration;
use crate::pattern::Pattern;

/// A value.
#[derive(Debug, Clone)]
pub enum Value<'v> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// A signed integer.
    Int(i64),
    /// An unsigned integer.
    Uint(u64),
    /// A floating-point number.
    Double(f64),
    /// A string.
    Text(Arc<str>),
    /// Bytes.
    Bytes(Arc<[u8]>),
    /// A duration in nanoseconds.
    Duration(i64),
    /// A timestamp.
    Timestamp(Moment),
    /// A type, by its name.
    Type(&'static str),
    /// A list that was computed.
    List(Arc<Vec<Self>>),
    /// A list in a document.
    JsonList(&'v [Json], &'v ListType),
    /// A map that was computed.
    Map(Arc<Vec<(Self, Self)>>),
    /// A map in a document.
    JsonMap(&'v Map<String, Json>, &'v MapType),
    /// An object in a document.
    Object(&'v Map<String, Json>, &'v ObjectType),
    /// A list in the claims or the user of a token.
    TokenList(&'v [Json]),
    /// The claims or the user of a token, or a map in them.
    TokenMap(&'v Map<String, Json>, Level),
    /// An optional.
    Optional(Option<Arc<Self>>),
    /// A quantity.
    Quantity(Arc<HeldQuantity>),
    /// A semantic version.
    Semver(Arc<Semver>),
    /// A URL.
    Url(Arc<Url>),
    /// An IP address.
    Ip(IpAddr),
    /// A CIDR: address and prefix length.
    Cidr(IpAddr, u8),
    /// A named string format.
    Format(&'static str),
    /// The value of an object literal.
    ObjectLiteral(Arc<ObjectLiteral<'v>>),
    /// The authorizer, or a step of an authorization check.
    Question(Question<'v>),
    /// The `variables` of an admission policy.
    Computed(Arc<Computed<'v>>),
    /// A regex literal, compiled with the expression.
    Pattern(CompiledPattern),
}

/// The evaluated variables of a policy by name, each a value or an error message.
pub(crate) type Computed<'v> = BTreeMap<String, Result<Value<'v>, String>>;

/// A compiled regex.
#[derive(Debug, Clone)]
pub struct CompiledPattern(pub(super) Arc<Pattern>);

/// The parts of a URL.
#[derive(Debug, PartialEq, Eq)]
pub struct Url {
    pub(super) scheme: String,
    pub(super) host: String,
    pub(super) path: String,
    pub(super) query: String,
}

/// The error for JSON that does not match its type. It uses Go's type names, as kube-apiserver
/// does.
fn unexpected(expected: &Type, found: &Json) -> EvalError {
    let expected = match expected {
        Type::Bool => "bool",
        Type::Int => "int",
        Type::Double => "float",
        Type::List(_) => {
            let problem = "invalid data, expected an array for the provided schema with type=array";
            return EvalError::message(problem);
        }
        Type::Map(_) | Type::Object(_) => {
            let problem = "invalid data, expected a map for the provided schema with type=object";
            return EvalError::message(problem);
        }
        _ => "string",
    };

    let found = match found {
        Json::Null => "nil",
        Json::Bool(_) => "bool",
        Json::Number(number) if number.is_f64() => "float64",
        Json::Number(_) => "int64",
        Json::String(_) => "string",
        Json::Array(_) => "[]interface {}",
        Json::Object(_) => "map[string]interface {}",
    };
    EvalError::message(format!("invalid data, expected {expected}, got {found}"))
}

impl<'v> Value<'v> {
    /// Converts JSON to a value of the declared type.
    ///
    /// # Errors
    ///
    /// [`EvalError`] if the JSON does not match the type.
    pub fn of_json(json: &'v Json, value_type: &'v Type) -> Result<Self, EvalError> {
        Ok(match (value_type, json) {
            (_, Json::Null) => Self::Null,
            (Type::Dyn(_, DynValues::IntOrString), json) if !json.is_i64() && !json.is_string() => {
                return Err(EvalError::message(
                    "invalid data, expected XIntOrString value to be either a string or integer",
                ));
            }
            (Type::Dyn(..), json) => return Self::untyped(json),
            (Type::Bool, Json::Bool(flag)) => Self::Bool(*flag),
            (Type::Int, Json::Number(number)) => match number.as_i64() {
                Some(number) => Self::Int(number),
                None => return Err(unexpected(value_type, json)),
            },
            (Type::Double, Json::Number(number)) => Self::Double(number.as_f64().unwrap_or(0.0)),
            (Type::Text(_), Json::String(text)) => Self::text(text),
            (Type::Bytes(_), Json::String(text)) => bytes::decode(text, &bytes::STANDARD)?,
            (Type::Opaque(bytes::IN_URL_ALPHABET), Json::String(text)) => {
                bytes::decode(text, &bytes::URL)?
            }
            (Type::Duration, Json::String(text)) => {
                let unreadable = || {
                    let problem =
                        format!("Invalid duration {text}: unable to parse {text} as duration");
                    EvalError::message(problem)
                };
                let nanos = parse_duration(text).ok_or_else(unreadable)?;
                Self::Duration(nanos)
            }
            (Type::Timestamp, Json::String(text)) => {
                Self::Timestamp(moment(text).ok_or_else(|| {
                    EvalError::message(format!("Invalid date formatted string {text}"))
                })?)
            }
            (Type::List(list), Json::Array(items)) => Self::JsonList(items, list),
            (Type::Map(map), Json::Object(members)) => Self::JsonMap(members, map),
            (Type::Object(object), Json::Object(members)) => Self::Object(members, object),
            (expected, found) => return Err(unexpected(expected, found)),
        })
    }

    pub(super) fn untyped(json: &Json) -> Result<Self, EvalError> {
        Ok(match json {
            Json::Null => Self::Null,
            Json::Bool(flag) => Self::Bool(*flag),
            Json::Number(number) => match number.as_i64() {
                Some(whole) => Self::Int(whole),
                None => Self::Double(number.as_f64().unwrap_or(0.0)),
            },
            Json::String(text) => Self::text(text),
            Json::Array(items) => {
                let items = items.iter().map(Self::untyped).collect::<Result<_, _>>()?;
                Self::List(Arc::new(items))
            }
            Json::Object(members) => {
                let entry =
                    |(name, value): (&String, &Json)| Ok((Self::text(name), Self::untyped(value)?));
                Self::Map(Arc::new(members.iter().map(entry).collect::<Result<_, EvalError>>()?))
            }
        })
    }

    pub(super) fn text(text: &str) -> Self {
        // The error can be ignored: once the step limit is exceeded, the next step fails too.
        let _counted = effort::copy(text.len());
        Self::Text(text.into())
    }

    pub(super) fn list(items: Vec<Self>) -> Self {
        Self::List(Arc::new(items))
    }

    pub(super) fn some(value: Self) -> Self {
        Self::Optional(Some(Arc::new(value)))
    }

    pub(super) const fn none() -> Self {
        Self::Optional(None)
    }

    /// The size of the value, for the runtime cost.
    pub(super) fn size(&self) -> u64 {
        let size = match self {
            Self::Text(text) => text.len(),
            Self::Pattern(pattern) => pattern.0.text.len(),
            Self::Bytes(bytes) => bytes.len(),
            Self::List(items) => items.len(),
            Self::JsonList(items, _) | Self::TokenList(items) => items.len(),
            Self::Map(entries) => entries.len(),
            Self::ObjectLiteral(literal) => literal.fields.len(),
            Self::JsonMap(members, _) | Self::TokenMap(members, _) | Self::Object(members, _) => {
                members.len()
            }
            _ => 1,
        };
        u64::try_from(size).unwrap_or(u64::MAX)
    }

    /// The name of the value's type.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Self::Null => "null_type",
            Self::Bool(_) => "bool",
            Self::Int(_) => "int",
            Self::Uint(_) => "uint",
            Self::Double(_) => "double",
            Self::Text(_) | Self::Pattern(_) => "string",
            Self::Bytes(_) => "bytes",
            Self::Duration(_) => "google.protobuf.Duration",
            Self::Timestamp(_) => "google.protobuf.Timestamp",
            Self::Type(_) => "type",
            Self::List(_) | Self::JsonList(..) | Self::TokenList(_) => "list",
            Self::Map(_) | Self::JsonMap(..) | Self::TokenMap(..) => "map",
            Self::Object(..) | Self::ObjectLiteral(_) | Self::Computed(_) => "object",
            Self::Optional(_) => "optional_type",
            Self::Quantity(_) => super::types::QUANTITY,
            Self::Semver(_) => super::types::SEMVER,
            Self::Url(_) => super::types::URL,
            Self::Ip(_) => super::types::IP,
            Self::Cidr(..) => super::types::CIDR,
            Self::Format(_) => super::types::FORMAT,
            Self::Question(question) => question.type_name(),
        }
    }

    /// The value of a key of a map or of a field of an object; `None` if there is none.
    pub(super) fn entry(&self, key: &Value<'_>) -> Result<Option<Self>, EvalError> {
        match (self, key) {
            (Self::Map(entries), key) => {
                let mut entries = entries.iter();
                Ok(entries.find(|(each, _)| each.equals(key)).map(|(_, value)| value.clone()))
            }
            (Self::JsonMap(members, map), Value::Text(name)) => {
                members.get(&**name).map(|json| Self::of_json(json, &map.value)).transpose()
            }
            (Self::TokenMap(members, _), Value::Text(name)) => {
                members.get(&**name).map(Self::untyped).transpose()
            }
            (Self::JsonMap(..) | Self::TokenMap(..), _) => Ok(None),
            (Self::Object(members, object), Value::Text(name)) => {
                // Through `dyn`, a field is also found by its plain name.
                let by_plain_name = || object.fields.get(&escaped(&unescaped(name)?)?);
                let Some(field) = object.fields.get(&**name).or_else(by_plain_name) else {
                    return Ok(None);
                };
                let json = members.get(&field.json_name).filter(|json| !json.is_null());
                json.map(|json| Self::of_json(json, &field.value_type)).transpose()
            }
            (Self::ObjectLiteral(literal), Value::Text(name)) => Ok(literal.field(name)),
            (Self::Computed(computed), Value::Text(name)) => {
                // kube-apiserver unescapes the name, although variables are declared unescaped.
                let value = unescaped(name).and_then(|name| computed.get(&*name).cloned());
                value.transpose().map_err(EvalError::message)
            }
            (Self::List(_) | Self::JsonList(..) | Self::TokenList(_), _) => {
                Err(EvalError::NoSuchOverload)
            }
            // Other values have no fields. This includes the `null` of a deleted object.
            _ => Ok(None),
        }
    }

    /// The items of a list, or the keys of a map.
    pub(crate) fn elements(&self) -> Result<Vec<Self>, EvalError> {
        effort::copy_shallow(self)?;
        match self {
            Self::List(items) => Ok(items.to_vec()),
            Self::JsonList(items, list) => {
                items.iter().map(|item| Self::of_json(item, &list.item)).collect()
            }
            Self::TokenList(items) => items.iter().map(Self::untyped).collect(),
            Self::Map(entries) => Ok(entries.iter().map(|(key, _)| key.clone()).collect()),
            Self::JsonMap(members, _) | Self::TokenMap(members, _) => {
                Ok(members.keys().map(|name| Self::text(name)).collect())
            }
            _ => Err(EvalError::NoSuchOverload),
        }
    }
}

fn moment(text: &str) -> Option<Moment> {
    if let Some(moment) = Moment::parse(&text.replacen(',', ".", 1)) {
        return Some(moment);
    }
    let date: Date = text.parse().ok()?;
    UtcTime::from_civil(date.at(0, 0, 0, 0), 0).map(Moment::from)
}
