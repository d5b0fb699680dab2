//! Adds the fields of other structs to a `TypeDef`, for `#[serde(flatten)]` and `added_fields`.

use std::sync::Arc;

use validation_tags::internal::Note;

use super::{Field, Presence, Shape, TypeDef};

impl TypeDef {
    /// Appends the fields of `other`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_added_fields(mut self, other: Option<&Arc<Self>>) -> Self {
        let Some(other) = other else { return self };
        self.fields.extend(other.fields.iter().cloned());
        for tag in &other.rules {
            let reason = format!("`added_fields` takes only the fields of {}", other.name);
            self.rules.push(Note::Ignored(reason, tag.clone()).into_tag());
        }
        self
    }

    /// Puts the fields of each flattened struct where serde writes them.
    ///
    /// The flattened field itself stays, without a name, because validation treats its struct as a
    /// unit: it has its own unions and functions, and may be absent as a whole.
    #[doc(hidden)]
    #[must_use]
    pub fn with_flattened_fields(mut self) -> Self {
        for mut field in std::mem::take(&mut self.fields) {
            let mut notes = field.rules.iter().filter_map(Note::of);
            let is_flattened = notes.any(|note| matches!(note, Note::Flattened(_)));
            match &field.shape {
                _ if !is_flattened => {}
                Shape::Struct(inner) => {
                    let is_optional = field.presence == Presence::Optional;
                    let named = inner.fields.iter().filter(|field| !field.name.is_empty());
                    self.fields.extend(named.map(|field| promoted(field, is_optional)));
                    self.open |= inner.open;

                    field.rules.extend(is_optional.then(|| Note::Pointer.into_tag()));
                    field.name.clear();
                    field.presence = Presence::Optional;
                    field.required = false;
                }
                _ => {
                    field.rules.push(Note::Converted("#[serde(flatten)]".to_owned()).into_tag());
                    self.open = true;
                }
            }
            self.fields.push(field);
        }
        self
    }
}

fn promoted(field: &Field, is_optional: bool) -> Field {
    let field = field.clone().with_rules(vec![Note::Promoted.into_tag()], None);
    if !is_optional {
        return field;
    }
    // A zero value or a default would make an absent struct present.
    Field {
        presence: Presence::Optional,
        required: false,
        default: None,
        openapi_default: None,
        ..field
    }
}
