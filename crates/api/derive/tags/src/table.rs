//! The table that defines every `k8s:` validation tag.

use std::fmt;

/// The stability level of a tag. A tag must be at least as stable as the API version that uses it,
/// unless a wrapper such as `alpha` or `beta` lowers the required level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stability {
    /// May change or be removed.
    Alpha,
    /// Will not be removed, but details may change.
    Beta,
    /// Will not change.
    Stable,
}

impl fmt::Display for Stability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alpha => "Alpha",
            Self::Beta => "Beta",
            Self::Stable => "Stable",
        })
    }
}

/// Where a tag applies, either directly or through a wrapper tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// A field of a struct.
    Field,
    /// A named type.
    Type,
    /// The items of a list.
    ListValue,
    /// The keys of a map.
    MapKey,
    /// The values of a map.
    MapValue,
    /// One value of an enumeration.
    Constant,
}

impl Scope {
    /// The scope's name in error messages, such as `struct fields`.
    #[must_use]
    pub fn plural(self) -> &'static str {
        match self {
            Self::Field => "struct fields",
            Self::Type => "type definitions",
            Self::ListValue => "list values",
            Self::MapKey => "map keys",
            Self::MapValue => "map values",
            Self::Constant => "constant values",
        }
    }
}

/// The kind of payload after a tag's equals sign.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PayloadKind {
    /// No payload.
    None,
    /// An integer.
    Int,
    /// A quoted string or a bare word.
    Text,
    /// A number, a string or a boolean.
    Any,
    /// Another tag.
    Tag,
}

impl PayloadKind {
    /// The kind's name in error messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Int => "int",
            Self::Text => "string",
            Self::Any => "value",
            Self::Tag => "tag",
        }
    }
}

/// Which arguments a tag takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arguments {
    /// No arguments.
    None,
    /// One required positional argument.
    One,
    /// These named arguments, each optional.
    Named(&'static [&'static str]),
    /// One positional argument, or these named ones.
    OneOrNamed(&'static [&'static str]),
    /// Named arguments that give the values of a list item's key fields.
    Keys,
}

/// The definition of a tag, which is one row of `TAGS`.
#[derive(Debug, Clone, Copy)]
pub struct TagInfo {
    /// The name without `k8s:`.
    pub name: &'static str,
    /// The stability level.
    pub stability: Stability,
    /// The scopes in which the tag is allowed.
    pub scopes: &'static [Scope],
    /// The arguments that the tag takes.
    pub arguments: Arguments,
    /// The kind of payload that the tag takes.
    pub payload: PayloadKind,
    /// The type, detail and origin of the tag's field error, for the documentation. Empty if the
    /// tag produces no error itself.
    pub error: &'static str,
    /// Whether a failure skips the checks of the same value that do not short-circuit.
    pub short_circuits: bool,
    /// A description of the tag, for the documentation.
    pub meaning: &'static str,
}

/// Looks up a tag by its name without `k8s:`.
#[must_use]
pub fn info(name: &str) -> Option<&'static TagInfo> {
    TAGS.iter().find(|info| info.name == name)
}

use Arguments::{Keys, Named, One, OneOrNamed};
use Scope::{Constant, Field, ListValue, MapKey, MapValue, Type};
use Stability::{Alpha, Beta, Stable};

pub(crate) const ANYWHERE: &[Scope] = &[Field, Type, ListValue, MapKey, MapValue];

/// A row with default settings, which the builder methods override.
const fn tag(name: &'static str, scopes: &'static [Scope], meaning: &'static str) -> TagInfo {
    TagInfo {
        name,
        stability: Stable,
        scopes,
        arguments: Arguments::None,
        payload: PayloadKind::None,
        error: "",
        short_circuits: false,
        meaning,
    }
}

impl TagInfo {
    const fn with_stability(self, stability: Stability) -> Self {
        Self { stability, ..self }
    }

    const fn takes(self, payload: PayloadKind) -> Self {
        Self { payload, ..self }
    }

    const fn arguments(self, arguments: Arguments) -> Self {
        Self { arguments, ..self }
    }

    const fn error(self, error: &'static str) -> Self {
        Self { error, ..self }
    }

    const fn stops(self) -> Self {
        Self { short_circuits: true, ..self }
    }
}

/// Every `k8s:` tag, sorted by name.
pub static TAGS: &[TagInfo] = &[
    tag("alpha", ANYWHERE, "The inner tag is only compared with the handwritten rule, and never enforced.")
        .with_stability(Beta)
        .arguments(Named(&["since"]))
        .takes(PayloadKind::Tag),
    tag("beta", ANYWHERE, "The inner tag is enforced if the feature gate `DeclarativeValidationBeta` is on.")
        .with_stability(Beta)
        .arguments(Named(&["since"]))
        .takes(PayloadKind::Tag),
    tag("customUnique", ANYWHERE, "Uniqueness of list items is checked by handwritten code."),
    tag("customValidation", &[Field, Type], "Is checked by a handwritten function."),
    tag("dependentForbidden", &[Field], "If this field is set, the named one must not be.")
        .with_stability(Alpha)
        .arguments(One)
        .error("Forbidden, `may not be set when T is set`, dependentForbidden"),
    tag("dependentRequired", &[Field], "If this field is set, the named one must be too.")
        .with_stability(Alpha)
        .arguments(One)
        .error("Required, `must be set when T is set`, dependentRequired"),
    tag("eachKey", ANYWHERE, "Applies the inner tag to every key of a map.").takes(PayloadKind::Tag),
    tag("eachVal", ANYWHERE, "Applies the inner tag to every item of a list or value of a map.")
        .takes(PayloadKind::Tag),
    tag("enum", &[Type], "Must be one of the type's constants.")
        .error("NotSupported, `supported values: …`"),
    tag("enumExclude", &[Constant], "Excludes a constant from the enum.").with_stability(Alpha),
    tag("eq", ANYWHERE, "Must equal V.")
        .with_stability(Alpha)
        .takes(PayloadKind::Any)
        .error("NotSupported, `supported values: V`"),
    tag("forbidden", &[Field], "Must not be set.").with_stability(Beta).error("Forbidden").stops(),
    tag("format", ANYWHERE, "Must have the named format.")
        .takes(PayloadKind::Text)
        .error("Invalid, the format's message, format=F"),
    tag(
        "ifDisabled",
        &[Field, Type, ListValue, MapKey, MapValue, Constant],
        "Applies the inner tag if the option is off.",
    )
    .arguments(One)
    .takes(PayloadKind::Tag)
    .error("Internal, `undefined validation option \"X\"`, if the option is unknown"),
    tag(
        "ifEnabled",
        &[Field, Type, ListValue, MapKey, MapValue, Constant],
        "Applies the inner tag if the option is on.",
    )
    .arguments(One)
    .takes(PayloadKind::Tag)
    .error("Internal, `undefined validation option \"X\"`, if the option is unknown"),
    tag(
        "ifMode",
        &[Field],
        "Applies the inner tag if the discriminator has that value. For a value that no `ifMode` names, the field must not be set.",
    )
    .arguments(OneOrNamed(&["modality", "mode"]))
    .takes(PayloadKind::Tag)
    .error("Forbidden, in every mode that has no `ifMode` of the field"),
    tag("immutable", &[Field, Type, ListValue, MapValue], "Must not change.")
        .error("Invalid, `field is immutable`, immutable")
        .stops(),
    tag("isSubresource", &[Type], "The type is a subresource's, not a resource's.")
        .takes(PayloadKind::Text),
    tag("item", ANYWHERE, "Applies the inner tag to the list item with those keys.")
        .arguments(Keys)
        .takes(PayloadKind::Tag),
    tag("listMapKey", ANYWHERE, "A key field that identifies list items.").takes(PayloadKind::Text),
    tag("listType", ANYWHERE, "How list items are identified: `atomic`, `set` or `map`.")
        .takes(PayloadKind::Text)
        .error("Duplicate, for `set` and `map`"),
    tag("maxBytes", ANYWHERE, "Must have at most N bytes.")
        .takes(PayloadKind::Int)
        .error("TooLong, `may not be more than N bytes`, maxBytes"),
    tag("maxItems", &[Field, Type, ListValue, MapValue], "Must have at most N items.")
        .takes(PayloadKind::Int)
        .error("TooMany, `must have at most N items`, maxItems")
        .stops(),
    tag("maxLength", ANYWHERE, "Must have at most N characters.")
        .takes(PayloadKind::Int)
        .error("TooLong, `may not be more than N characters`, maxLength"),
    tag("maxProperties", &[Field, Type], "Must have at most N entries.")
        .takes(PayloadKind::Int)
        .error("TooMany, `must have at most N items`, maxProperties")
        .stops(),
    tag("maximum", ANYWHERE, "Must be at most N.")
        .takes(PayloadKind::Int)
        .error("Invalid, `must be less than or equal to N`, maximum"),
    tag("minItems", &[Field, Type, ListValue, MapValue], "Must have at least N items.")
        .takes(PayloadKind::Int)
        .error("TooFew, `must have at least N items`, minItems"),
    tag("minLength", ANYWHERE, "Must have at least N characters.")
        .takes(PayloadKind::Int)
        .error("TooShort, `must be at least N characters`, minLength"),
    tag("minProperties", &[Field, Type], "Must have at least N entries.")
        .takes(PayloadKind::Int)
        .error("TooFew, `must have at least N items`, minProperties"),
    tag("minimum", ANYWHERE, "Must be at least N.")
        .takes(PayloadKind::Int)
        .error("Invalid, `must be greater than or equal to N`, minimum"),
    tag("modeDiscriminator", &[Field], "The field whose value is the mode of `ifMode`.")
        .arguments(Named(&["modality"])),
    tag("monotonic", &[Field, Type], "Must not decrease.")
        .with_stability(Alpha)
        .error("Invalid, `may not be decreased from N`, monotonic"),
    tag("neq", ANYWHERE, "Must not equal V.")
        .with_stability(Alpha)
        .takes(PayloadKind::Any)
        .error("Invalid, `must not be equal to V`, neq"),
    tag("opaqueType", ANYWHERE, "The rules of the field's type are not applied."),
    tag("optional", &[Field], "May be left out. If it is, no other tag of the field is checked.").stops(),
    tag("required", &[Field], "Must be set.").error("Required").stops(),
    tag("subfield", ANYWHERE, "Applies the inner tag to a field of the struct.")
        .arguments(One)
        .takes(PayloadKind::Tag),
    tag("supportsSubresource", &[Type], "The type is also written through that subresource.")
        .takes(PayloadKind::Text),
    tag("unionDiscriminator", &[Field, ListValue], "The field that names the union's member.")
        .with_stability(Beta)
        .arguments(Named(&["union"])),
    tag("unionMember", &[Field, ListValue], "Exactly one of these must be set. A discriminator selects it by `memberName`, or else by its capitalized JSON name.")
        .arguments(Named(&["union", "memberName"]))
        .error("Invalid, ``must specify exactly one of: `a`, `b` `` and the like, union"),
    tag("unique", ANYWHERE, "Items of an atomic list must be unique, as in a `set` or `map`.")
        .takes(PayloadKind::Text)
        .error("Duplicate"),
    tag(
        "update",
        &[Field, ListValue, MapValue],
        "Restricts updates: `NoSet`, `NoUnset`, `NoModify`, `NoAddItem`, `NoRemoveItem`.",
    )
    .takes(PayloadKind::Text)
    .error("Invalid or Forbidden, `field cannot be set once created` and the like, update")
    .stops(),
    tag("zeroOrOneOfMember", &[Field, ListValue], "At most one of these may be set.")
        .arguments(Named(&["union", "memberName"]))
        .error("Invalid, ``must specify at most one of: `a`, `b` ``, zeroOrOneOf"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_by_name() {
        assert!(TAGS.is_sorted_by(|a, b| a.name < b.name));
    }

    #[test]
    fn a_row_is_found_by_name() {
        assert_eq!(info("maxItems").unwrap().payload, PayloadKind::Int);
        assert!(info("maxitems").is_none());
    }
}
