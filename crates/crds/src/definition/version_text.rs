//! Reads a CRD's `spec.versions` from JSON text, without parsing the schemas.

use api::json::{Fields as _, Splitter};
use bytes::Bytes;
use serde_json::{Map, Value};

/// An item of `spec.versions`.
pub(super) struct VersionText {
    /// All fields but `schema`.
    pub(super) fields: Value,
    /// The JSON of `schema.openAPIV3Schema`.
    pub(super) schema: Bytes,
}

/// The JSON of a CRD's `spec.versions`.
#[must_use]
pub fn versions_json(crd: &Value) -> Bytes {
    serde_json::to_vec(crd.member("spec").member("versions")).unwrap_or_default().into()
}

/// Splits the list; `None` unless it is a list of objects.
pub(super) fn split(json: &Bytes) -> Option<Vec<VersionText>> {
    let mut versions = Vec::new();
    let read_version = |splitter: &mut Splitter<'_>| {
        let mut fields = Map::new();
        let mut schema = Bytes::from_static(b"null");
        splitter.object(|splitter, name| {
            if name != "schema" || !splitter.rest().starts_with('{') {
                let value = api::json::try_parse(splitter.value()?)?;
                fields.insert(name.into_owned(), value);
                return Ok(());
            }
            splitter.object(|splitter, name| {
                let text = splitter.value()?;
                if name == "openAPIV3Schema" {
                    schema = json.slice_ref(text.as_bytes());
                }
                Ok(())
            })
        })?;
        versions.push(VersionText { fields: fields.into(), schema });
        Ok(())
    };
    Splitter::new(str::from_utf8(json).ok()?).array(read_version).ok()?;
    Some(versions)
}
