//! The kinds that the fuzz targets use: all stored built-in kinds.

use std::sync::{Arc, LazyLock};

use api::decode::{decode_value, parse_json};
use api::schema::TypeDef;
use api::time::Timestamp;
use features::Release;
use openapi::recorded;
use serde_json::Value;

/// A built-in kind whose objects are stored.
#[derive(Debug)]
pub struct Kind {
    /// The API group; empty for the core group.
    pub group: String,
    /// The API version, such as `v1`.
    pub version: String,
    /// The kind's name, such as `Pod`.
    pub name: String,
    /// The resource's plural name, such as `pods`.
    pub plural: String,
    /// The type of the kind's objects.
    pub type_def: Arc<TypeDef>,
}

static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| {
    let versions = recorded::group_versions().iter();
    let kinds = versions.flat_map(|version| {
        let stored =
            version.resources(Release::default()).into_iter().filter(|kind| kind.storage.is_some());
        stored.map(move |kind| (version.group_version(), kind))
    });
    kinds
        .map(|(key, described)| Kind {
            group: key.group.clone(),
            version: key.version.clone(),
            name: described.kind,
            plural: described.plural,
            type_def: described.type_def,
        })
        .collect()
});

/// Returns the kind that a selector byte of the fuzz input chooses.
#[must_use]
pub fn chosen(choice: u8) -> &'static Kind {
    &KINDS[usize::from(choice) % KINDS.len()]
}

/// Returns the selector byte for a kind. This is the inverse of `chosen`.
#[must_use]
pub fn choice_of(group: &str, version: &str, plural: &str) -> Option<u8> {
    let is_wanted = |kind: &Kind| {
        (kind.group.as_str(), kind.version.as_str(), kind.plural.as_str())
            == (group, version, plural)
    };
    KINDS.iter().position(is_wanted).and_then(|place| u8::try_from(place).ok())
}

/// A fixed timestamp.
#[must_use]
pub fn now() -> Timestamp {
    Timestamp::from_unix_seconds(1_800_000_000).expect("a moment of this century")
}

impl Kind {
    /// Group and version as in `apiVersion`.
    #[must_use]
    pub fn api_version(&self) -> String {
        let Self { group, version, .. } = self;
        if group.is_empty() { version.clone() } else { format!("{group}/{version}") }
    }

    /// Parses, decodes and defaults an object of this kind; `None` if that fails.
    #[must_use]
    pub fn object(&self, text: &str) -> Option<Value> {
        let document = parse_json(text.as_bytes()).ok()?.into_value();
        self.stored(document)
    }

    /// Decodes and defaults a document by its schema alone, without kind-specific code.
    #[must_use]
    pub fn stored(&self, document: Value) -> Option<Value> {
        let mut object = decode_value(&self.type_def, document).ok()?;
        object["apiVersion"] = self.api_version().into();
        object["kind"] = self.name.as_str().into();
        self.type_def.apply_defaults(&mut object);
        decode_value(&self.type_def, object).ok()
    }
}
