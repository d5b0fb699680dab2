//! Adds the fields of other structs to a `TypeDef`, for `#[serde(flatten)]`.

use super::{Declaration, Field, Presence, Serialization, Shape, TypeDef};

impl TypeDef {
    /// Puts the fields of each flattened struct where serde writes them.
    ///
    /// The flattened field itself stays, without a name, because validation treats its struct as a
    /// unit: it has its own unions and functions, and may be absent as a whole.
    #[must_use]
    pub fn with_flattened_fields(mut self) -> Self {
        for mut field in std::mem::take(&mut self.fields) {
            let declaration = field.declaration.get_or_insert_default();
            let is_flattened = matches!(declaration.serialization, Serialization::Flattened(_));
            match &field.shape {
                _ if !is_flattened => {}
                Shape::Struct(inner) => {
                    let is_optional = field.presence == Presence::Optional;
                    let named = inner.fields.iter().filter(|field| !field.name.is_empty());
                    self.fields.extend(named.map(|field| promoted(field, is_optional)));
                    self.open |= inner.open;

                    declaration.is_pointer |= is_optional;
                    field.name.clear();
                    field.presence = Presence::Optional;
                    field.required = false;
                }
                _ => {
                    declaration.serialization = Serialization::Converted("#[serde(flatten)]");
                    self.open = true;
                }
            }
            self.fields.push(field);
        }
        self
    }
}

fn promoted(field: &Field, is_optional: bool) -> Field {
    let declaration = Declaration { serialization: Serialization::Promoted, ..Default::default() };
    let field = field.clone().with_rules(Vec::new(), None).with_declaration(declaration);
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
