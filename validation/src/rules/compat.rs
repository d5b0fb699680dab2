//! Keeps accepting the types for which an earlier version made a validator.
//!
//! Up to 0.1.10, only the first of two types with one name was checked, and some fields had other
//! names than serde's. A mistake that went unnoticed for those reasons is reported, not refused.

use validation_tags::model::{Definition, Field, Model, Type};
use validation_tags::{CheckError, Rule, Tag};

use super::{CustomRules, UnenforcedTag, check};

/// Checks `model`, and moves each tag that is refused to `unenforced`.
pub(super) fn check_without_refused_tags(
    model: &mut Model<Tag>,
    custom: &CustomRules,
    unenforced: &mut Vec<UnenforcedTag>,
) -> Result<Model<Rule>, CheckError> {
    let mut refused_types = Vec::new();
    let mut checked = loop {
        let error = match check(model, custom) {
            Ok(checked) => break checked,
            Err(error) => error,
        };

        let type_name = model.types[error.type_index].name.clone();
        let (place, tags) = match &error.field {
            None => (type_name, &mut model.types[error.type_index].rules),
            Some(name) => {
                let fields = fields_mut(model, error.type_index);
                let opaque = Type::Opaque(String::new());
                let can_be_faulty =
                    |field: &Field<Tag>| !field.rules.is_empty() || field.value_type != opaque;
                let index = fields.iter().position(|it| it.name == *name && can_be_faulty(it));
                let Some(index) = index else { return Err(error) };
                let field = &mut fields[index];
                if field.rules.is_empty() {
                    // The type itself is refused, such as a list of lists. The engine can walk it.
                    let refused = std::mem::replace(&mut field.value_type, opaque);
                    refused_types.push((error.type_index, index, refused));
                    continue;
                }
                (format!("{type_name}.{name}"), &mut field.rules)
            }
        };

        let refused = match error.tag {
            Some(index) if index < tags.len() => vec![tags.remove(index)],
            _ if tags.is_empty() => return Err(error),
            _ => std::mem::take(tags),
        };
        unenforced.extend(refused.iter().map(|tag| UnenforcedTag::new(&place, tag, &error.text)));
    };

    for (type_index, index, value_type) in refused_types {
        fields_mut(&mut checked, type_index)[index].value_type = value_type;
    }
    Ok(checked)
}

fn fields_mut<R>(model: &mut Model<R>, type_index: usize) -> &mut [Field<R>] {
    match &mut model.types[type_index].definition {
        Definition::Struct(fields) => fields,
        Definition::Alias(_) | Definition::Unknown => &mut [],
    }
}
