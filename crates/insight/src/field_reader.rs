//! Reads the fields of a file that the user wrote, such as a workload, and names the wrong one.

use std::fmt::Display;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Request;

/// The error for an invalid field in a workload or in a list of expectations.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{problem}", if field.is_empty() { String::new() } else { format!("{field}: ") })]
pub struct FieldError {
    /// The path of the invalid field, such as `clients[0].rate`.
    pub field: String,
    pub(crate) problem: String,
}

/// A YAML or JSON object, with its path for error messages.
pub(crate) struct FieldReader<'v> {
    path: String,
    value: &'v Value,
}

impl<'v> FieldReader<'v> {
    pub(crate) fn new(path: String, value: &'v Value, known: &[&str]) -> Result<Self, FieldError> {
        let fields = Self { path, value };
        let known_list = known.join(", ");
        let Some(object) = value.as_object() else {
            return Err(
                fields.error("", &format!("must be a mapping with the fields {known_list}"))
            );
        };
        match object.keys().find(|name| !known.contains(&name.as_str())) {
            Some(name) => {
                Err(fields.error(name, &format!("unknown field; there are {known_list}")))
            }
            None => Ok(fields),
        }
    }

    pub(crate) fn error(&self, name: &str, problem: &dyn Display) -> FieldError {
        let field = format!("{}.{name}", self.path).trim_matches('.').to_owned();
        FieldError { field, problem: problem.to_string() }
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.value.get(name).is_some()
    }

    pub(crate) fn optional<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<Option<T>, FieldError> {
        serde::Deserialize::deserialize(&self.value[name]).map_err(|why| self.error(name, &why))
    }

    pub(crate) fn required<T: DeserializeOwned>(&self, name: &str) -> Result<T, FieldError> {
        self.optional(name)?.ok_or_else(|| self.error(name, &"is required"))
    }

    /// Reads `as`, `groups` and `request`, which must be subject to flow control.
    pub(crate) fn request(&self) -> Result<Request, FieldError> {
        let user: String = self.required("as")?;
        let text: String = self.required("request")?;
        let groups: Vec<String> = self.optional("groups")?.unwrap_or_default();

        let (method, uri) = match text.split_whitespace().collect::<Vec<_>>()[..] {
            [uri] => ("GET", uri),
            [method, uri] => (method, uri),
            _ => {
                return Err(self.error("request", &"must be a method and a path: GET /api/v1/pods"));
            }
        };
        let request =
            Request::new(&user, &groups, method, uri).map_err(|why| self.error("request", &why))?;
        if !request.info.is_subject_to_flow_control() {
            return Err(self.error("request", &"is long-running, and bypasses flow control"));
        }
        Ok(request)
    }
}
