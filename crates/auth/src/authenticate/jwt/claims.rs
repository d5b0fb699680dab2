//! Typed access to the claims of a JWT.

use std::cell::OnceCell;

use api::decode::kind_of;
use expressions::authentication::Seen;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Number, Value};

#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub(super) struct Claims {
    #[serde(deserialize_with = "object")]
    members: Map<String, Value>,
    /// The claims as a CEL value, built on first use.
    #[serde(skip)]
    cel_value: OnceCell<Seen>,
}

fn object<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Map<String, Value>, D::Error> {
    match api::json::deserialize(deserializer)? {
        Value::Object(members) => Ok(members),
        _ => Err(D::Error::custom("expected an object")),
    }
}

impl Claims {
    /// The claims as a CEL value.
    pub(super) fn cel_value(&self) -> &Seen {
        self.cel_value.get_or_init(|| Seen::claims(Value::Object(self.members.clone())))
    }

    pub(super) fn get(&self, claim: &str) -> Option<&Value> {
        self.members.get(claim)
    }

    /// Adds a distributed claim. Call it before any expression is evaluated, because the CEL value
    /// of the claims is built only once.
    pub(super) fn insert(&mut self, claim: String, value: Value) {
        self.members.insert(claim, value);
    }

    pub(super) fn has(&self, claim: &str) -> bool {
        self.members.contains_key(claim)
    }

    /// A string claim. As in kube-apiserver, `null` reads as the empty string.
    pub(super) fn text(&self, claim: &str) -> Result<&str, String> {
        match self.members.get(claim) {
            None => Err("claim not present".to_owned()),
            Some(Value::String(text)) => Ok(text),
            Some(Value::Null) => Ok(""),
            Some(other) => Err(mismatch(other, "string")),
        }
    }

    pub(super) fn boolean(&self, claim: &str) -> Result<bool, String> {
        match self.members.get(claim) {
            None => Err("claim not present".to_owned()),
            Some(Value::Bool(value)) => Ok(*value),
            Some(Value::Null) => Ok(false),
            Some(other) => Err(mismatch(other, "bool")),
        }
    }

    /// A claim that is a string or a list of strings.
    pub(super) fn texts(&self, claim: &str) -> Result<Vec<&str>, String> {
        match self.members.get(claim) {
            Some(Value::Null) => Ok(Vec::new()),
            Some(Value::Array(items)) => items
                .iter()
                .map(|item| item.as_str().ok_or_else(|| mismatch(&self.members[claim], "string")))
                .collect(),
            _ => self.text(claim).map(|text| vec![text]),
        }
    }

    /// A claim in Unix seconds, as a number or a quoted number. Fractions are truncated.
    pub(super) fn seconds(&self, claim: &str) -> Result<Option<i64>, String> {
        let number = match self.members.get(claim) {
            None | Some(Value::Null) => return Ok(None),
            Some(Value::Number(number)) => Some(number.clone()),
            Some(other) => other.as_str().and_then(|text| text.parse::<Number>().ok()),
        };
        let number = number.ok_or_else(|| {
            let why = mismatch(&self.members[claim], "json.Number");
            format!("oidc: failed to unmarshal claims: {why}")
        })?;
        #[expect(clippy::cast_possible_truncation, reason = "saturates, which is what is wanted")]
        let cut = |number: f64| number as i64;
        Ok(number.as_i64().or_else(|| number.as_f64().map(cut)))
    }
}

fn mismatch(found: &Value, expected: &str) -> String {
    let found = kind_of(found);
    format!("json: cannot unmarshal {found} into Go value of type {expected}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_object_with_a_key_that_serde_json_reserves_stays_an_object() {
        let groups = json!({"$serde_json::private::RawValue": r#"["admins"]"#});
        let claims: Claims = serde_json::from_str(&json!({"groups": groups}).to_string()).unwrap();
        assert_eq!(claims.get("groups"), Some(&groups));
        assert!(serde_json::from_str::<Claims>("[]").is_err());
    }
}
