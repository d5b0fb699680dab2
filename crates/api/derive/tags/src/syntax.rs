//! The syntax of a tag: a name, arguments and a payload, not yet interpreted.

use std::fmt;

/// Separates a tag's prefix from its name, as in `example:even`.
pub(crate) const PREFIX_END: char = ':';

/// A tag such as `+k8s:beta(since: "1.37")=+k8s:maxLength=3`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tag {
    /// The name without `k8s:`, such as `maxLength`. A custom tag keeps its prefix: `example:even`.
    pub name: String,
    /// The arguments in parentheses.
    pub arguments: Vec<Argument>,
    /// The payload after the equals sign.
    pub payload: Payload,
}

/// An argument of a tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Argument {
    /// The name; `None` for a positional argument.
    pub name: Option<String>,
    /// The value.
    pub value: Literal,
}

/// A value inside a tag.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Literal {
    /// A quoted string or a bare word.
    Text(String),
    /// An integer, as written.
    Int(String),
    /// `true` or `false`.
    Bool(bool),
}

/// The part of a tag after the equals sign.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Payload {
    /// No payload.
    None,
    /// A value.
    Literal(Literal),
    /// An inner tag, which the outer tag applies to nested values or under a condition.
    Tag(Box<Tag>),
}

/// A syntax error in a tag.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The tag starts with neither `+k8s:` nor a custom prefix.
    #[error("a validation tag starts with \"+k8s:\"")]
    Prefix,
    /// There is no name.
    #[error("a tag needs a name")]
    Name,
    /// A closing quotation mark or parenthesis is missing.
    #[error("{0:?} is not closed")]
    NotClosed(char),
    /// Unexpected characters follow the tag, or stand where a value is expected.
    #[error("unexpected text {0:?}")]
    Trailing(String),
}

impl Tag {
    /// Whether this is a custom tag: one whose prefix is not `k8s:`, and which is not in `TAGS`.
    #[must_use]
    pub fn is_custom(&self) -> bool {
        self.name.contains(PREFIX_END)
    }

    /// Whether this is one of the `apf:` tags of the flow control types. The validation engine for
    /// `k8s:` tags does not run them.
    #[must_use]
    pub fn is_apf(&self) -> bool {
        self.name.starts_with("apf:")
    }

    /// The name with its prefix, such as `k8s:maxLength` or `example:even`.
    #[must_use]
    pub fn full_name(&self) -> String {
        if self.is_custom() { self.name.clone() } else { format!("k8s:{}", self.name) }
    }

    /// This tag and the tags nested in its payload, outermost first.
    pub fn chain(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |tag| match &tag.payload {
            Payload::Tag(inner) => Some(inner),
            Payload::None | Payload::Literal(_) => None,
        })
    }
}

impl fmt::Display for Literal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => write!(f, "{text:?}"),
            Self::Int(digits) => f.write_str(digits),
            Self::Bool(value) => write!(f, "{value}"),
        }
    }
}

impl fmt::Display for Argument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name}: {}", self.value),
            None => write!(f, "{}", self.value),
        }
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{}", self.full_name())?;

        if let [first, rest @ ..] = &self.arguments[..] {
            write!(f, "({first}")?;
            rest.iter().try_for_each(|argument| write!(f, ", {argument}"))?;
            f.write_str(")")?;
        }

        match &self.payload {
            Payload::None => Ok(()),
            Payload::Literal(literal) => write!(f, "={literal}"),
            Payload::Tag(tag) => write!(f, "={tag}"),
        }
    }
}
