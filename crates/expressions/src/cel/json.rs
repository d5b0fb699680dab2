//! Conversion of CEL values to JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Number, Value as Json};

use super::functions;
use super::value::Value;

/// The largest integer that every JSON parser represents exactly.
const SAFE_MAX: i64 = (1 << 53) - 1;

impl Value<'_> {
    /// Converts the value to JSON.
    ///
    /// # Errors
    ///
    /// The value has no JSON representation.
    pub(crate) fn to_json(&self) -> Result<Json, String> {
        Ok(match self {
            Self::Null | Self::Optional(None) => Json::Null,
            Self::Bool(flag) => Json::Bool(*flag),
            Self::Int(number) => Json::from(*number),
            Self::Uint(number) => Json::from(*number),
            Self::Double(number) => match Number::from_f64(*number) {
                // kube-apiserver writes whole numbers without a fraction.
                Some(_) if number.fract() == 0.0 && number.abs() <= SAFE_MAX as f64 => {
                    Json::from(*number as i64)
                }
                Some(number) => Json::Number(number),
                None => return Err(format!("{number} is no number of JSON")),
            },
            Self::Text(text) => Json::from(&**text),
            Self::Bytes(bytes) => Json::from(STANDARD.encode(bytes)),
            Self::Timestamp(_) | Self::Duration(_) => {
                let text = functions::text(self);
                Json::from(text.ok_or_else(|| "unreadable time".to_owned())?)
            }
            Self::List(items) => items.iter().map(Self::to_json).collect::<Result<Json, _>>()?,
            Self::JsonList(items, _) | Self::TokenList(items) => Json::Array(items.to_vec()),
            Self::Map(entries) => {
                let mut members = Map::new();
                for (key, value) in entries.iter() {
                    let Self::Text(key) = key else {
                        let name = key.type_name();
                        return Err(format!("bad key type {name}: keys of objects are strings"));
                    };
                    members.insert(key.to_string(), value.to_json()?);
                }
                Json::Object(members)
            }
            Self::JsonMap(members, _) | Self::TokenMap(members, _) | Self::Object(members, _) => {
                Json::Object((*members).clone())
            }
            Self::ObjectLiteral(literal) => {
                let mut members = Map::new();
                for (name, value) in &literal.fields {
                    let value = value.to_json();
                    let value =
                        value.map_err(|why| format!("fail to convert field {name:?}: {why}"))?;
                    members.insert(name.to_string(), value);
                }
                Json::Object(members)
            }
            Self::Optional(Some(value)) => value.to_json()?,
            other => {
                let name = other.type_name();
                return Err(format!(
                    "type conversion error from '{name}' to 'google.protobuf.Value'"
                ));
            }
        })
    }
}
