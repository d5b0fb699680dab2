//! Rules: tags whose arguments and payload have been interpreted.

use crate::format::Format;
use crate::read::RuleReader;
use crate::syntax::{Literal, Payload, Tag};
use crate::table::info;

/// A validation rule. The table of tags describes each variant.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants are the tags of the table")]
pub enum Rule {
    Alpha(Box<Self>),
    Beta(Box<Self>),
    CustomUnique,
    CustomValidation,
    DependentForbidden(String),
    DependentRequired(String),
    EachKey(Box<Self>),
    EachVal(Box<Self>),
    Enum,
    EnumExclude,
    Eq(Literal),
    Forbidden,
    Format(Format),
    IfDisabled(String, Box<Self>),
    IfEnabled(String, Box<Self>),
    IfMode {
        modality: String,
        mode: String,
        rule: Box<Self>,
    },
    Immutable,
    IsSubresource(String),
    Item {
        keys: Vec<(String, Literal)>,
        rule: Box<Self>,
    },
    ListMapKey(String),
    ListType(ListKind),
    MaxBytes(usize),
    MaxItems(usize),
    MaxLength(usize),
    MaxProperties(usize),
    Maximum(i128),
    MinItems(usize),
    MinLength(usize),
    MinProperties(usize),
    Minimum(i128),
    ModeDiscriminator {
        modality: String,
    },
    Monotonic,
    Neq(Literal),
    OpaqueType,
    Optional,
    Required,
    Subfield(String, Box<Self>),
    SupportsSubresource(String),
    UnionDiscriminator {
        union: String,
    },
    UnionMember {
        union: String,
        member_name: Option<String>,
    },
    Unique(ListKind),
    Update(Constraint),
    ZeroOrOneOfMember {
        union: String,
    },
    /// A tag with a prefix other than `k8s:`. The engine finds its implementation by name.
    Custom(Tag),
}

/// How the items of a list are identified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ListKind {
    /// Items have no identity: the list is a single value.
    Atomic,
    /// Each item is identified by its whole value.
    Set,
    /// Each item is identified by its `listMapKey` fields.
    Map,
}

/// A change that the `update` tag forbids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Constraint {
    /// Setting an unset value.
    NoSet,
    /// Clearing a value.
    NoUnset,
    /// Changing a value that is set.
    NoModify,
    /// Adding an item.
    NoAddItem,
    /// Removing an item.
    NoRemoveItem,
}

impl Constraint {
    /// The name that the `update` tag uses, such as `NoSet`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::NoSet => "NoSet",
            Self::NoUnset => "NoUnset",
            Self::NoModify => "NoModify",
            Self::NoAddItem => "NoAddItem",
            Self::NoRemoveItem => "NoRemoveItem",
        }
    }
}

/// Why a tag is invalid. The messages follow Kubernetes' `validation-gen` where it has one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// There is no such tag.
    #[error("unknown validation tag; see docs/reference/validation-tags.md")]
    Unknown,
    /// The payload is missing.
    #[error("missing required tag value of type {0}")]
    MissingPayload(&'static str),
    /// The payload is of the wrong kind.
    #[error("tag value has wrong type: got {got}, want {want}")]
    WrongPayload {
        /// The actual kind.
        got: &'static str,
        /// The expected kind.
        want: &'static str,
    },
    /// A named argument that the tag does not take.
    #[error("unrecognized named argument {0:?}")]
    NamedArgument(String),
    /// A positional argument that the tag does not take.
    #[error("unrecognized positional argument {0:?}")]
    PositionalArgument(String),
    /// An argument is missing.
    #[error("missing required argument")]
    MissingArgument,
    /// Any other error, as a message.
    #[error("{0}")]
    Other(String),
}

impl Rule {
    /// Converts a tag to a rule. A payload that is itself a tag is converted by `inner`, which may
    /// also check where it applies.
    ///
    /// # Errors
    ///
    /// `RuleError` if the tag is invalid; an error of `inner` is returned unchanged.
    pub fn read(
        tag: &Tag,
        inner: &mut dyn FnMut(&Tag) -> Result<Self, RuleError>,
    ) -> Result<Self, RuleError> {
        if tag.is_custom() {
            return match &tag.payload {
                Payload::Tag(_) => Err(RuleError::WrongPayload { got: "tag", want: "value" }),
                Payload::None | Payload::Literal(_) => Ok(Self::Custom(tag.clone())),
            };
        }
        let info = info(&tag.name).ok_or(RuleError::Unknown)?;
        RuleReader { tag }.read(info, inner)
    }

    /// The tag's name, which is part of the sort key that decides the order in which rules run.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Alpha(..) => "alpha",
            Self::Beta(..) => "beta",
            Self::CustomUnique => "customUnique",
            Self::CustomValidation => "customValidation",
            Self::DependentForbidden(..) => "dependentForbidden",
            Self::DependentRequired(..) => "dependentRequired",
            Self::EachKey(..) => "eachKey",
            Self::EachVal(..) => "eachVal",
            Self::Enum => "enum",
            Self::EnumExclude => "enumExclude",
            Self::Eq(..) => "eq",
            Self::Forbidden => "forbidden",
            Self::Format(..) => "format",
            Self::IfDisabled(..) => "ifDisabled",
            Self::IfEnabled(..) => "ifEnabled",
            Self::IfMode { .. } => "ifMode",
            Self::Immutable => "immutable",
            Self::IsSubresource(..) => "isSubresource",
            Self::Item { .. } => "item",
            Self::ListMapKey(..) => "listMapKey",
            Self::ListType(..) => "listType",
            Self::MaxBytes(..) => "maxBytes",
            Self::MaxItems(..) => "maxItems",
            Self::MaxLength(..) => "maxLength",
            Self::MaxProperties(..) => "maxProperties",
            Self::Maximum(..) => "maximum",
            Self::MinItems(..) => "minItems",
            Self::MinLength(..) => "minLength",
            Self::MinProperties(..) => "minProperties",
            Self::Minimum(..) => "minimum",
            Self::ModeDiscriminator { .. } => "modeDiscriminator",
            Self::Monotonic => "monotonic",
            Self::Neq(..) => "neq",
            Self::OpaqueType => "opaqueType",
            Self::Optional => "optional",
            Self::Required => "required",
            Self::Subfield(..) => "subfield",
            Self::SupportsSubresource(..) => "supportsSubresource",
            Self::UnionDiscriminator { .. } => "unionDiscriminator",
            Self::UnionMember { .. } => "unionMember",
            Self::Unique(..) => "unique",
            Self::Update(..) => "update",
            Self::ZeroOrOneOfMember { .. } => "zeroOrOneOfMember",
            Self::Custom(tag) => &tag.name,
        }
    }

    /// Whether a failure skips the checks of the same value that do not short-circuit. Inside
    /// `item` or `subfield`, that value is the selected item or subfield.
    #[must_use]
    pub fn short_circuits(&self) -> bool {
        match self {
            Self::Required
            | Self::Optional
            | Self::Forbidden
            | Self::Immutable
            | Self::Update(_)
            | Self::MaxItems(_)
            | Self::MaxProperties(_) => true,
            Self::Alpha(rule)
            | Self::Beta(rule)
            | Self::EachVal(rule)
            | Self::IfEnabled(_, rule)
            | Self::IfDisabled(_, rule)
            | Self::Item { rule, .. }
            | Self::Subfield(_, rule) => rule.short_circuits(),
            _ => false,
        }
    }

    /// The inner rule, if this is a wrapper such as `eachVal` or `beta`.
    #[must_use]
    pub fn inner(&self) -> Option<&Self> {
        match self {
            Self::Alpha(rule)
            | Self::Beta(rule)
            | Self::EachVal(rule)
            | Self::EachKey(rule)
            | Self::IfEnabled(_, rule)
            | Self::IfDisabled(_, rule)
            | Self::IfMode { rule, .. }
            | Self::Item { rule, .. }
            | Self::Subfield(_, rule) => Some(rule),
            _ => None,
        }
    }

    /// The rule without any `alpha`, `beta`, `ifEnabled` or `ifDisabled` wrappers.
    #[must_use]
    pub fn unconditional(&self) -> &Self {
        match self {
            Self::Alpha(rule)
            | Self::Beta(rule)
            | Self::IfEnabled(_, rule)
            | Self::IfDisabled(_, rule) => rule.unconditional(),
            other => other,
        }
    }

    /// The inner rule of an `alpha` or `beta` wrapper; any other rule is returned as it is.
    #[must_use]
    pub fn without_level(&self) -> &Self {
        match self {
            Self::Alpha(rule) | Self::Beta(rule) => rule,
            other => other,
        }
    }
}
