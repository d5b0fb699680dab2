//! Top-level parts that the OpenAPI v2 and v3 documents share.

use features::Release;
use serde_json::{Value, json};

pub(crate) fn info(release: Release) -> Value {
    json!({ "title": "Kubernetes", "version": release.to_string() })
}

/// The name of the only documented security scheme.
pub(crate) const SECURITY_SCHEME: &str = "BearerToken";

/// The security schemes by name: `securitySchemes` in v3, `securityDefinitions` in v2.
pub(crate) fn security_schemes() -> Value {
    json!({
        SECURITY_SCHEME: {
            "description": "A bearer token.",
            "in": "header",
            "name": "authorization",
            "type": "apiKey",
        }
    })
}

/// Builds a JSON object by moving the values. `json!` would copy them, and they can be very large.
pub(crate) fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::Object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}
