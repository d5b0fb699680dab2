//! Encodes the OpenAPI v2 document in protobuf, the only form that client-go requests. Field
//! numbers are those of the protobuf package `openapi.v2`.

use serde_json::Value;

use crate::message::Message;

/// Encodes the result of [`document`](super::document()) in protobuf, without the `k8s` envelope.
#[must_use]
pub fn encode(document: &Value) -> Vec<u8> {
    let mut message = Message::default();
    message.string(1, document.get("swagger"));
    message.message(2, document.get("info"), |info, value| {
        info.string(1, value.get("title"));
        info.string(2, value.get("version"));
    });
    message.message(8, document.get("paths"), |paths, value| {
        paths.named(2, value, path_item);
    });
    message.message(9, document.get("definitions"), |definitions, value| {
        definitions.named(1, value, schema);
    });
    message.message(10, document.get("parameters"), |parameters, value| {
        parameters.named(1, value, parameter);
    });
    message.messages(12, document.get("security"), |requirement, value| {
        requirement.named(1, value, |scopes, value| scopes.strings(1, Some(value)));
    });
    message.message(13, document.get("securityDefinitions"), |definitions, value| {
        definitions.named(1, value, |item, value| item.message(2, Some(value), api_key));
    });
    message.0
}

fn api_key(message: &mut Message, value: &Value) {
    message.string(1, value.get("type"));
    message.string(2, value.get("name"));
    message.string(3, value.get("in"));
    message.string(4, value.get("description"));
}

fn path_item(message: &mut Message, value: &Value) {
    let methods = [
        (2, "get"),
        (3, "put"),
        (4, "post"),
        (5, "delete"),
        (6, "options"),
        (7, "head"),
        (8, "patch"),
    ];
    for (number, method) in methods {
        message.message(number, value.get(method), operation);
    }
    message.messages(9, value.get("parameters"), parameter_item);
}

fn operation(message: &mut Message, value: &Value) {
    message.strings(1, value.get("tags"));
    message.string(3, value.get("description"));
    message.string(5, value.get("operationId"));
    message.strings(6, value.get("produces"));
    message.strings(7, value.get("consumes"));
    message.messages(8, value.get("parameters"), parameter_item);
    message.message(9, value.get("responses"), |responses, value| {
        responses.named(1, value, |response_value, value| {
            response_value.message(1, Some(value), response);
        });
    });
    message.strings(10, value.get("schemes"));
    message.extensions(13, value);
}

fn response(message: &mut Message, value: &Value) {
    message.string(1, value.get("description"));
    message.message(2, value.get("schema"), |item, value| item.message(1, Some(value), schema));
}

/// Writes a parameter, or a reference to one.
fn parameter_item(message: &mut Message, value: &Value) {
    if value.get("$ref").is_some() {
        message.message(2, Some(value), |reference, value| reference.string(1, value.get("$ref")));
    } else {
        message.message(1, Some(value), parameter);
    }
}

fn parameter(message: &mut Message, value: &Value) {
    match value.get("in").and_then(Value::as_str) {
        Some("body") => message.message(1, Some(value), body_parameter),
        Some("path") => message.message(2, Some(value), |other, value| {
            other.message(4, Some(value), |path, value| value_parameter(path, value, 5, 19));
        }),
        _ => message.message(2, Some(value), |other, value| {
            other.message(3, Some(value), |query, value| value_parameter(query, value, 6, 20));
        }),
    }
}

fn body_parameter(message: &mut Message, value: &Value) {
    message.string(2, value.get("name"));
    message.string(3, value.get("in"));
    message.flag(4, value.get("required"));
    message.message(5, value.get("schema"), schema);
}

/// Writes a path or query parameter. The two differ in the field numbers of `type` and
/// `uniqueItems`.
fn value_parameter(message: &mut Message, value: &Value, type_number: u32, unique_number: u32) {
    message.flag(1, value.get("required"));
    message.string(2, value.get("in"));
    message.string(3, value.get("description"));
    message.string(4, value.get("name"));
    message.string(type_number, value.get("type"));
    message.flag(unique_number, value.get("uniqueItems"));
}

fn schema(message: &mut Message, value: &Value) {
    message.string(1, value.get("$ref"));
    message.string(2, value.get("format"));
    message.string(4, value.get("description"));
    message.strings(19, value.get("required"));
    for allowed in value.get("enum").and_then(Value::as_array).into_iter().flatten() {
        message.any(20, allowed);
    }
    message.message(21, value.get("additionalProperties"), |item, value| {
        item.message(1, Some(value), schema);
    });
    message.message(22, value.get("type"), |item, value| item.string(1, Some(value)));
    message.message(23, value.get("items"), |item, value| item.message(1, Some(value), schema));
    message.message(25, value.get("properties"), |properties, value| {
        properties.named(1, value, schema);
    });
    message.extensions(31, value);
}

#[cfg(test)]
mod tests;
