//! The default roles and bindings as JSON text, so that the first start need not parse them all.

use std::borrow::Cow;

use api::json::{Order, push_value};
use features::Features;
use serde_json::Value;

use super::{BootstrapError, POLICY, complete_object, error_at_line, fields, parse};

/// One default role or binding.
#[derive(Debug)]
pub struct PolicyLine {
    index: usize,
    text: Cow<'static, str>,
}

/// The default roles and bindings that exist with these features.
pub fn policy_lines(
    features: Features,
) -> impl Iterator<Item = Result<PolicyLine, BootstrapError>> {
    POLICY.lines().enumerate().filter_map(move |(index, line)| {
        if !line.contains(r#""when":"#) {
            return Some(Ok(PolicyLine { index, text: line.into() }));
        }
        let fields = fields(line, &features)
            .map_err(|error| error_at_line(index, error.into()))
            .transpose()?;
        Some(fields.map(|fields| {
            let mut text = String::new();
            push_value(&mut text, &Value::Object(fields), Order::Kept);
            PolicyLine { index, text: text.into() }
        }))
    })
}

impl PolicyLine {
    /// Parses the line into the same object that [`super::objects`] returns.
    ///
    /// # Errors
    ///
    /// [`BootstrapError`] if the data is broken.
    pub fn object(&self) -> Result<Value, BootstrapError> {
        parse(&self.text)
            .map(complete_object)
            .map_err(|error| error_at_line(self.index, error.into()))
    }

    /// A key that is equal for objects that differ only in their names and in their rules or
    /// subjects and `roleRef`. Such objects can be created as copies of one another. An object with
    /// neither rules nor subjects has a key of its own.
    #[must_use]
    pub fn form(&self) -> [&str; 2] {
        let [before, _, after, content] = self.parts();
        let is_plain =
            content.starts_with(r#""rules":[{"#) || content.starts_with(r#""subjects":[{"#);
        if is_plain { [before, after] } else { [&self.text, ""] }
    }

    /// The object's name.
    #[must_use]
    pub fn name(&self) -> &str {
        self.parts()[1]
    }

    /// The JSON of the fields that follow the metadata, without braces.
    #[must_use]
    pub fn content(&self) -> &str {
        self.parts()[3]
    }

    /// Splits the JSON into the text before the name, the name, the rest of the metadata, and the
    /// fields after the metadata.
    fn parts(&self) -> [&str; 4] {
        let text = self.text.strip_suffix('}').unwrap_or_default();
        let (before, rest) = text.split_once(r#""name":""#).unwrap_or_default();
        let (name, rest) = rest.split_once('"').unwrap_or_default();
        let (after, content) = rest.split_once("},").unwrap_or_default();
        [before, name, after, content]
    }
}
