//! Encodes an OpenAPI v3 document in protobuf, with the field numbers of the protobuf package
//! `openapi.v3`. `e2e/clients/specs` decodes the JSON and protobuf forms with that package, and
//! compares them.

use serde_json::Value;

use crate::message::Message;

const METHODS: [&str; 7] = ["get", "put", "post", "delete", "options", "head", "patch"];

/// Encodes the result of [`document`](super::document()) in protobuf, without the `k8s` envelope.
#[must_use]
pub fn encode(document: &Value) -> Vec<u8> {
    let mut message = Message::default();
    message.string(1, document.get("openapi"));
    message.message(2, document.get("info"), |info, value| {
        info.string(1, value.get("title"));
        info.string(6, value.get("version"));
    });
    message.message(4, document.get("paths"), map_of(path_item));
    message.message(5, document.get("components"), |components, value| {
        components.message(1, value.get("schemas"), map_of(or_reference(schema)));
        components.message(7, value.get("securitySchemes"), map_of(or_reference(security_scheme)));
    });
    message.0
}

/// Returns a writer for a message that holds only repeated name-value pairs, in field 1.
fn map_of(write: impl Fn(&mut Message, &Value)) -> impl Fn(&mut Message, &Value) {
    move |message, value| message.named(1, value, &write)
}

/// Returns a writer for a `oneof` message that holds a value (field 1) or a `$ref` (field 2).
fn or_reference(write: fn(&mut Message, &Value)) -> impl Fn(&mut Message, &Value) {
    move |message, value| match value.get("$ref") {
        None => message.message(1, Some(value), write),
        target => message.message(2, target, |reference, target| reference.string(1, Some(target))),
    }
}

fn security_scheme(message: &mut Message, value: &Value) {
    for (number, key) in (1..).zip(["type", "description", "name", "in"]) {
        message.string(number, value.get(key));
    }
}

fn path_item(message: &mut Message, value: &Value) {
    for (number, method) in (4..).zip(METHODS) {
        message.message(number, value.get(method), operation);
    }
    message.messages(13, value.get("parameters"), or_reference(parameter));
}

fn operation(message: &mut Message, value: &Value) {
    message.strings(1, value.get("tags"));
    message.string(3, value.get("description"));
    message.string(5, value.get("operationId"));
    message.messages(6, value.get("parameters"), or_reference(parameter));
    message.message(7, value.get("requestBody"), or_reference(request_body));
    message.message(8, value.get("responses"), |responses, value| {
        responses.named(2, value, or_reference(response));
    });
    message.extensions(13, value);
}

fn parameter(message: &mut Message, value: &Value) {
    message.string(1, value.get("name"));
    message.string(2, value.get("in"));
    message.string(3, value.get("description"));
    message.flag(4, value.get("required"));
    message.message(10, value.get("schema"), or_reference(schema));
}

fn request_body(message: &mut Message, value: &Value) {
    message.message(2, value.get("content"), map_of(media_type));
    message.flag(3, value.get("required"));
}

fn response(message: &mut Message, value: &Value) {
    message.string(1, value.get("description"));
    message.message(3, value.get("content"), map_of(media_type));
}

fn media_type(message: &mut Message, value: &Value) {
    message.message(1, value.get("schema"), or_reference(schema));
}

fn schema(message: &mut Message, value: &Value) {
    message.flag(1, value.get("nullable"));
    message.message(6, value.get("externalDocs"), |docs, value| {
        docs.string(1, value.get("description"));
        docs.string(2, value.get("url"));
    });
    if let Some(example) = value.get("example") {
        message.any(7, example);
    }
    message.string(9, value.get("title"));
    bounds(message, value);

    message.string(25, value.get("type"));
    for (number, key) in (26..).zip(["allOf", "oneOf", "anyOf"]) {
        message.messages(number, value.get(key), or_reference(schema));
    }
    message.message(29, value.get("not"), schema);
    message.message(30, value.get("items"), |items, value| {
        items.message(1, Some(value), or_reference(schema));
    });

    message.message(31, value.get("properties"), map_of(or_reference(schema)));
    message.message(32, value.get("additionalProperties"), |either, value| match value {
        Value::Bool(_) => either.boolean(2, Some(value)),
        _ => either.message(1, Some(value), or_reference(schema)),
    });

    // The protobuf message can hold only scalar defaults; lists and objects are dropped.
    message.message(33, value.get("default"), |either, value| {
        either.double(1, Some(value));
        either.boolean(2, Some(value));
        either.string(3, Some(value));
    });
    message.string(34, value.get("description"));
    message.string(35, value.get("format"));
    message.extensions(36, value);
}

/// Writes a schema's value constraints, from `multipleOf` to `enum`.
fn bounds(message: &mut Message, value: &Value) {
    message.double(10, value.get("multipleOf"));
    message.double(11, value.get("maximum"));
    message.flag(12, value.get("exclusiveMaximum"));
    message.double(13, value.get("minimum"));
    message.flag(14, value.get("exclusiveMinimum"));
    message.integer(15, value.get("maxLength"));
    message.integer(16, value.get("minLength"));
    message.string(17, value.get("pattern"));
    message.integer(18, value.get("maxItems"));
    message.integer(19, value.get("minItems"));
    message.flag(20, value.get("uniqueItems"));
    message.integer(21, value.get("maxProperties"));
    message.integer(22, value.get("minProperties"));
    message.strings(23, value.get("required"));
    for allowed in value.get("enum").and_then(Value::as_array).into_iter().flatten() {
        message.any(24, allowed);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_and_a_default_of_false_have_their_wire_forms() {
        let mut message = Message::default();
        schema(&mut message, &json!({ "maximum": 2, "maxLength": 300, "default": false }));
        let maximum = [0x59, 0, 0, 0, 0, 0, 0, 0, 0x40];
        let rest = [0x78, 0xac, 0x02, 0x8a, 0x02, 2, 0x10, 0];
        assert_eq!(message.0, [&maximum[..], &rest].concat());
    }
}
