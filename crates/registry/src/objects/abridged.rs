//! Parses an object without a large list of its `spec`. The `versions` of a CRD, for example, are
//! nearly all of its size, and do not matter to its status.

use api::json::Members;
use bytes::Bytes;
use serde_json::Value;

use super::Object;
use crate::resources::Resource;
use crate::work;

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
        work::parse_stored(json.len(), || Self::split(&json, list))
            .unwrap_or_else(|| Self { value: object.value(resource), list: None })
    }

    fn split(json: &Bytes, list: &str) -> Option<Self> {
        let (_, spec) = Members::parse_with_inner(str::from_utf8(json).ok()?, "spec")?;
        let list = json.slice_ref(spec.get(list)?.as_bytes());
        let start = list.as_ptr().addr() - json.as_ptr().addr();
        let rest = [&json[..start], b"null", &json[start + list.len()..]].concat();
        Some(Self { value: api::json::parse(&rest)?, list: Some(list) })
    }
}
