//! Says in plain English what a validation tag asks of a field.

use api::schema::tag::{Literal, Payload, Tag};
use api::schema::{Field, Shape, TypeDef};
use validation::flowcontrol::ApfTag;

/// The field that has a tag. Explaining some tags needs the field's enum values or its siblings.
#[derive(Clone, Copy)]
pub(super) struct TaggedField<'a> {
    /// `None` for a tag of the whole object.
    field: Option<&'a Field>,
    /// All fields of the struct that `field` belongs to.
    siblings: &'a [Field],
}

impl<'a> TaggedField<'a> {
    /// Follows a path such as `spec.containers[*].name` from the top of an object.
    pub(super) fn at(top: &'a TypeDef, path: &str) -> Self {
        let mut tagged = Self { field: None, siblings: &[] };
        let mut fields = &top.fields[..];
        for step in path.split('.') {
            let name = step.trim_end_matches("[*]");
            let field = fields.iter().find(|field| field.name == name);
            tagged = Self { field, siblings: fields };
            fields = field.map(|field| fields_of(&field.shape)).unwrap_or_default();
        }
        tagged
    }

    /// The siblings that have the tag `name` for the same union or modality as `tag`.
    fn siblings_with(self, name: &str, tag: &Tag) -> String {
        let group = |tag: &Tag| argument(tag, "union").or_else(|| argument(tag, "modality"));
        let belongs = |other: &Tag| other.name == name && group(other) == group(tag);
        let is_tagged = |field: &&Field| field.rules.iter().flat_map(Tag::chain).any(belongs);
        comma_separated(self.siblings.iter().filter(is_tagged).map(|field| field.name.clone()))
    }

    fn constants(self) -> String {
        let value_type = self.field.and_then(|field| field.value_type.as_ref());
        let constants = value_type.into_iter().flat_map(|value_type| &value_type.constants);
        comma_separated(constants.map(|constant| format!("{constant:?}")))
    }
}

fn fields_of(shape: &Shape) -> &[Field] {
    match shape {
        Shape::Struct(type_def) => &type_def.fields,
        Shape::List(list) => fields_of(&list.item),
        Shape::Map(value) => fields_of(value),
        _ => &[],
    }
}

/// The rule of `tag` with its values, the conditions under which it applies, and its stage.
pub(super) fn sentence(tag: &Tag, tagged: TaggedField<'_>) -> String {
    if let Some(apf_tag) = ApfTag::parse(tag) {
        return apf_tag.meaning();
    }

    let mut parts = Vec::new();
    let mut stage = "";
    for tag in tag.chain() {
        match tag.name.as_str() {
            "alpha" => stage = " (alpha: handwritten code enforces this)",
            "beta" => stage = " (beta: the tag enforces this)",
            _ => parts.push(condition(tag, tagged).unwrap_or_else(|| requirement(tag, tagged))),
        }
    }
    format!("{}{stage}", parts.join(", "))
}

/// For a tag that wraps another: when or where the inner tag applies.
fn condition(tag: &Tag, tagged: TaggedField<'_>) -> Option<String> {
    let first = tag.arguments.first().map(|first| plain(&first.value)).unwrap_or_default();
    Some(match tag.name.as_str() {
        "eachKey" => "for each key".to_owned(),
        "eachVal" => "for each item".to_owned(),
        "ifDisabled" => format!("if the feature {first} is off"),
        "ifEnabled" => format!("if the feature {first} is on"),
        "ifMode" => {
            let mode = argument(tag, "mode").unwrap_or(first);
            format!("if {} is {mode:?}", tagged.siblings_with("modeDiscriminator", tag))
        }
        "item" => {
            let keys = comma_separated(tag.arguments.iter().map(ToString::to_string));
            format!("for the item with {keys}")
        }
        "subfield" => format!("for its field {first}"),
        _ => return None,
    })
}

fn requirement(tag: &Tag, tagged: TaggedField<'_>) -> String {
    let first = tag.arguments.first().map(|first| plain(&first.value)).unwrap_or_default();
    let value = match &tag.payload {
        Payload::Literal(literal) => plain(literal),
        Payload::None | Payload::Tag(_) => String::new(),
    };
    let count = |noun: &str| match value.as_str() {
        "1" => format!("1 {noun}"),
        _ => format!("{value} {noun}s"),
    };
    let members = |name| tagged.siblings_with(name, tag);

    match tag.name.as_str() {
        "dependentForbidden" => format!("if it is set, {first} must not be set"),
        "dependentRequired" => format!("if it is set, {first} must be set too"),
        "enum" => format!("must be one of {}", tagged.constants()),
        "eq" => format!("must be {value}"),
        "format" => match api::schema::tag::Format::named(&value) {
            Some(format) => format!("must be {}", format.meaning()),
            None => format!("must have the format {value}"),
        },
        "listMapKey" => format!("items are identified by their field {value}"),
        "listType" | "unique" => uniqueness(&value).to_owned(),
        "maxBytes" => format!("must have at most {}", count("byte")),
        "maxItems" => format!("must have at most {}", count("item")),
        "maxLength" => format!("must have at most {}", count("character")),
        "maxProperties" => format!("must have at most {}", count("key")),
        "maximum" => format!("must be at most {value}"),
        "minItems" => format!("must have at least {}", count("item")),
        "minLength" => format!("must have at least {}", count("character")),
        "minProperties" => format!("must have at least {}", count("key")),
        "minimum" => format!("must be at least {value}"),
        "modeDiscriminator" => {
            format!("decides which of these fields may be set: {}", members("ifMode"))
        }
        "neq" => format!("must not be {value}"),
        "optional" => "may be left out".to_owned(),
        "own:atLeast" => format!("must be at least {first}"),
        "own:oneOf" => {
            let values = comma_separated(tag.arguments.iter().map(ToString::to_string));
            format!("must be one of {values}")
        }
        "supportsSubresource" => format!("can also be written through the subresource {value}"),
        "unionDiscriminator" => {
            format!("decides which of these fields must be set: {}", members("unionMember"))
        }
        "unionMember" => match members("unionDiscriminator").as_str() {
            "" => format!("exactly one of these fields must be set: {}", members("unionMember")),
            discriminator => format!("must be set if {discriminator} names it, and only then"),
        },
        "update" => update_constraint(&value).to_owned(),
        "zeroOrOneOfMember" if tagged.field.is_some_and(has_item_tags) => {
            "at most one of the items with this tag may be present".to_owned()
        }
        "zeroOrOneOfMember" => {
            format!("at most one of these fields may be set: {}", members("zeroOrOneOfMember"))
        }
        name => general_meaning(name),
    }
}

fn has_item_tags(field: &Field) -> bool {
    field.rules.iter().flat_map(Tag::chain).any(|tag| tag.name == "item")
}

fn uniqueness(list_type: &str) -> &'static str {
    match list_type {
        "set" => "must not contain the same item twice",
        "map" => "must not contain two items with the same key",
        _ => "is treated as one value, and may repeat an item",
    }
}

fn update_constraint(name: &str) -> &'static str {
    match name {
        "NoSet" => "an update must not set it if it was not set",
        "NoUnset" => "an update must not clear it",
        "NoModify" => "an update must not change it from one value to another",
        "NoAddItem" => "an update must not add an item",
        "NoRemoveItem" => "an update must not remove an item",
        _ => "updates are restricted",
    }
}

/// The description in the table of tags, for a tag that has no value to fill in.
fn general_meaning(name: &str) -> String {
    let built_in = api::schema::tag::info(name).map(|info| info.meaning);
    let meaning = built_in.or_else(|| kinds::rules::meaning_of_own_tag(name)).unwrap_or(name);
    let mut letters = meaning.trim_end_matches('.').chars();
    letters.next().map(|first| first.to_ascii_lowercase()).into_iter().chain(letters).collect()
}

fn argument(tag: &Tag, name: &str) -> Option<String> {
    let found = tag.arguments.iter().find(|argument| argument.name.as_deref() == Some(name));
    found.map(|argument| plain(&argument.value))
}

/// A value without the quotation marks that it has in a tag.
fn plain(literal: &Literal) -> String {
    match literal {
        Literal::Text(text) => text.clone(),
        Literal::Int(_) | Literal::Bool(_) => literal.to_string(),
    }
}

fn comma_separated(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
