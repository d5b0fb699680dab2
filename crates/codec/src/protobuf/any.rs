//! Free-form values: JSON embedded in a message, and CRD unions such as `JSONSchemaPropsOrBool`.

use api::decode::Tree;
use api::schema::Shape;
use serde_json::Value;

use super::envelope::Envelope;
use super::layout::RAW_EXTENSION;
use super::read::Reader;
use super::wire::{BYTES, Cursor, VARINT, put_bytes, put_integer, put_message};
use super::write::message;
use super::{DecodeError, PREFIX, scalar};
use crate::json;

const SCHEMA: &str = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps";

/// The message layout of a free-form value. The variants list their field numbers and names.
#[derive(Clone, Copy)]
enum ValueLayout {
    /// `{1 raw}`
    Raw,
    /// `{1 allows, 2 schema}`
    SchemaOrBool,
    /// `{1 schema, 2 schemas}`
    SchemaOrSchemas,
    /// `{1 schema, 2 names}`
    SchemaOrNames,
}

impl ValueLayout {
    fn of(openapi_name: &str) -> Self {
        match openapi_name.strip_prefix(SCHEMA) {
            Some("OrBool") => Self::SchemaOrBool,
            Some("OrArray") => Self::SchemaOrSchemas,
            Some("OrStringArray") => Self::SchemaOrNames,
            _ => Self::Raw,
        }
    }

    fn schema_number(self) -> u32 {
        match self {
            Self::SchemaOrBool => 2,
            Self::Raw | Self::SchemaOrSchemas | Self::SchemaOrNames => 1,
        }
    }
}

/// Writes the fields of the message that holds a free-form value.
pub(super) fn put(out: &mut Vec<u8>, openapi_name: &str, value: &Value) {
    let form = ValueLayout::of(openapi_name);
    match (form, value) {
        (ValueLayout::Raw, Value::Null) => {}
        // A RawExtension gets the same HTML escapes as a JSON response.
        (ValueLayout::Raw, value) if openapi_name == RAW_EXTENSION => {
            put_bytes(out, 1, &json::to_vec(value));
        }
        (ValueLayout::Raw, value) => put_bytes(out, 1, value.to_string().as_bytes()),
        (ValueLayout::SchemaOrBool, value) => {
            put_integer(out, 1, i64::from(value.as_bool().unwrap_or(value.is_object())));
            put_schema(out, 2, value);
        }
        (_, Value::Array(items)) => {
            for item in items {
                match item {
                    Value::String(text) => put_bytes(out, 2, text.as_bytes()),
                    schema => put_schema(out, 2, schema),
                }
            }
        }
        (form, value) => put_schema(out, form.schema_number(), value),
    }
}

fn put_schema(out: &mut Vec<u8>, number: u32, value: &Value) {
    if let (Value::Object(_), Some(type_def)) =
        (value, openapi::recorded::type_of_any_release(SCHEMA))
    {
        put_message(out, number, |out| message(out, type_def, value));
    }
}

/// Decodes the message that holds a free-form value.
pub(super) fn read(
    reader: &mut Reader<'_>,
    openapi_name: &str,
    bytes: &[u8],
) -> Result<Tree, DecodeError> {
    match ValueLayout::of(openapi_name) {
        ValueLayout::Raw => read_raw(reader, openapi_name, bytes),
        form => read_schema_union(reader, form, bytes),
    }
}

/// Decodes the `raw` field, which holds either JSON or a protobuf object in its own envelope.
fn read_raw(
    reader: &mut Reader<'_>,
    openapi_name: &str,
    bytes: &[u8],
) -> Result<Tree, DecodeError> {
    let name = openapi_name.rsplit('.').next().unwrap_or_default();
    match scalar::last_bytes(bytes, name, "Raw")? {
        None | Some([]) => Ok(Tree::Null),
        Some(object) if object.starts_with(&PREFIX) => {
            Ok(reader.object(&Envelope::open(object)?, None)?.1)
        }
        Some(json) => {
            serde_json::from_slice(json).map_err(|error| DecodeError::Json(error.to_string()))
        }
    }
}

fn read_schema_union(
    reader: &mut Reader<'_>,
    form: ValueLayout,
    bytes: &[u8],
) -> Result<Tree, DecodeError> {
    let mut allows = false;
    let mut schema = None::<Vec<u8>>;
    let mut items = Vec::new();
    let mut cursor = Cursor::new(bytes);
    while let Some(tag) = cursor.tag("JSONSchemaProps")? {
        match (form, tag.number) {
            (ValueLayout::SchemaOrBool, 1) => {
                tag.expect(VARINT, "Allows")?;
                allows = cursor.varint()? != 0;
            }
            (form, number) if number == form.schema_number() => {
                tag.expect(BYTES, "Schema")?;
                schema.get_or_insert_default().extend_from_slice(cursor.bytes()?);
            }
            (ValueLayout::SchemaOrSchemas, 2) => {
                tag.expect(BYTES, "JSONSchemas")?;
                items.push(read_schema(reader, cursor.bytes()?)?);
            }
            (ValueLayout::SchemaOrNames, 2) => {
                tag.expect(BYTES, "Property")?;
                items.push(reader.length_delimited_value(&Shape::String(&[]), cursor.bytes()?)?);
            }
            _ => cursor.skip(tag)?,
        }
    }

    match (form, schema) {
        (ValueLayout::SchemaOrSchemas | ValueLayout::SchemaOrNames, _) if !items.is_empty() => {
            Ok(Tree::List(items))
        }
        (_, Some(schema)) => read_schema(reader, &schema),
        (ValueLayout::SchemaOrBool, None) => Ok(Tree::Bool(allows)),
        (_, None) => Ok(Tree::Null),
    }
}

fn read_schema(reader: &mut Reader<'_>, bytes: &[u8]) -> Result<Tree, DecodeError> {
    match openapi::recorded::type_of_any_release(SCHEMA) {
        Some(type_def) => reader.message(type_def, bytes),
        None => Ok(Tree::Null),
    }
}
