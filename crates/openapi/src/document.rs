//! What the documents of both versions of OpenAPI begin with.

use serde_json::{Value, json};

/// What the document is about.
pub(crate) fn info() -> Value {
    json!({ "title": "Kubernetes", "version": "1.37" })
}

/// The name of the one way to authenticate that is documented.
pub(crate) const SECURITY_SCHEME: &str = "BearerToken";

/// How clients authenticate.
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

/// An object of these fields. `json!` would copy them, and they can be very large.
pub(crate) fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::Object(fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}
