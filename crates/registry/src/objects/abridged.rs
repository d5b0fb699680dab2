//! Parses a CRD without the list `spec.versions`, which is nearly all of its size and does not
//! matter to its status.

use bytes::Bytes;
use serde_json::Value;

use super::Object;
use crate::resources::Resource;
use crate::work;

/// In a stored CRD, the field after the `versions` is the `conversion`, which has a default.
const LIST_END: &[u8] = br#"],"conversion":{"#;

/// An object in which one list of the `spec` may be left as text.
#[derive(Debug)]
pub struct Abridged {
    /// The object. The list is `null` here, unless `list` is `None`.
    pub value: Value,
    /// The JSON of the list; `None` if the whole object was parsed.
    pub list: Option<Bytes>,
}

impl Abridged {
    /// Like [`Object::value`], but skips the field of the `spec` that is named `list`.
    #[must_use]
    pub fn of(object: &Object, resource: &Resource, list: &str) -> Self {
        let json = Bytes::from(object.full_json(resource));
        Self::split(&json, list)
            .unwrap_or_else(|| Self { value: object.value(resource), list: None })
    }

    /// Finds the list from both ends of the text, because even skipping over it would be most of
    /// the work of a status update. A match inside a schema leaves the rest unbalanced, and a match
    /// inside the metadata leaves it without the `null`, so both give `None`.
    fn split(json: &Bytes, list: &str) -> Option<Self> {
        let name = format!(r#""{list}":["#);
        let before = json.windows(name.len()).position(|text| text == name.as_bytes())?;
        let start = before + name.len() - "[".len();
        let length = json[start..].windows(LIST_END.len()).rposition(|text| text == LIST_END)?;
        let end = start + length + "]".len();

        let rest = [&json[..start], b"null", &json[end..]].concat();
        let value = work::parse_stored(rest.len(), || api::json::parse(&rest))?;
        let is_cut_out = value["spec"].get(list).is_some_and(Value::is_null);
        is_cut_out.then(|| Self { value, list: Some(json.slice(start..end)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_cut_out_whole_or_not_at_all() {
        const LIST: &str = r#"[{"default":{"größe":[],"conversion":{"versions":[]}}}]"#;
        const DECOY: &str = r#"{"message":"\"versions\":[],\"conversion\":{"}"#;
        for (metadata, spec, is_cut_out) in [
            (DECOY, format!(r#"{{"versions":{LIST},"conversion":{{}}}}"#), true),
            (DECOY, format!(r#"{{"versions":{LIST}}}"#), false),
            (DECOY, format!(r#"{{"conversion":{{}},"versions":{LIST}}}"#), false),
            (r#"{"versions":[]}"#, format!(r#"{{"versions":{LIST},"conversion":{{}}}}"#), false),
        ] {
            let json = format!(r#"{{"metadata":{metadata},"spec":{spec},"status":{DECOY}}}"#);
            let list = Abridged::split(&json.into(), "versions").and_then(|it| it.list);
            assert_eq!(list, is_cut_out.then(|| LIST.into()), "{metadata} {spec}");
        }
    }
}
