//! What a token says.

use std::cell::OnceCell;

use api::decode::kind_of;
use expressions::authentication::Seen;
use serde::Deserialize;
use serde_json::{Map, Number, Value};

/// The claims of a token.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub(super) struct Claims {
    members: Map<String, Value>,
    /// Made when the first expression looks.
    #[serde(skip)]
    seen: OnceCell<Seen>,
}

impl Claims {
    /// All of them, as expressions see them.
    pub(super) fn seen(&self) -> &Seen {
        self.seen.get_or_init(|| Seen::claims(Value::Object(self.members.clone())))
    }

    pub(super) fn get(&self, claim: &str) -> Option<&Value> {
        self.members.get(claim)
    }

    /// Adds a distributed claim, before any expression has looked.
    pub(super) fn insert(&mut self, claim: String, value: Value) {
        self.members.insert(claim, value);
    }

    pub(super) fn has(&self, claim: &str) -> bool {
        self.members.contains_key(claim)
    }

    /// A claim's text. `null` is an empty one, as where kube-apiserver reads it.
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

    /// A claim with a text or a list of texts.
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

    /// Seconds since 1970, as a number or a number in quotes; fractions are cut off.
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
