//! Matches objects against a field selector.

use std::borrow::Cow;

use super::Term;

/// A parsed `fieldSelector` parameter.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FieldSelector {
    terms: Vec<Term>,
}

impl FieldSelector {
    /// Parses a selector such as `metadata.name=a,metadata.namespace!=b`.
    ///
    /// # Errors
    ///
    /// kube-apiserver's message for an invalid selector.
    pub fn parse(selector: &str) -> Result<Self, String> {
        let mut terms = super::parse(selector)?;
        // A term with neither a field nor a value, such as `=`, matches every object.
        terms.retain(|term| !(term.field.is_empty() && term.value.is_empty()));
        Ok(Self { terms })
    }

    /// Whether every object matches.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.terms.is_empty()
    }

    /// The fields that the selector names.
    pub fn fields(&self) -> impl Iterator<Item = &str> {
        self.terms.iter().map(|term| term.field.as_str())
    }

    /// Whether an object matches. `value_of` looks up its fields; a missing one counts as empty.
    pub fn matches<'a>(&self, value_of: impl Fn(&str) -> Option<Cow<'a, str>>) -> bool {
        self.terms
            .iter()
            .all(|term| (value_of(&term.field).unwrap_or_default() == term.value) == term.equal)
    }

    /// The value that the selector requires `field` to equal, if any.
    #[must_use]
    pub fn required(&self, field: &str) -> Option<&str> {
        self.requirements().find(|(name, _)| *name == field).map(|(_, value)| value)
    }

    /// The field and value of each `=` or `==` term.
    pub fn requirements(&self) -> impl Iterator<Item = (&str, &str)> {
        self.terms.iter().filter(|term| term.equal).map(|term| (&*term.field, &*term.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_three_operators_are_understood() {
        let selector = FieldSelector::parse("a=1,b==2,c!=3").unwrap();
        let fields = |field: &str| match field {
            "a" => Some(Cow::Borrowed("1")),
            "b" => Some(Cow::Borrowed("2")),
            _ => None,
        };
        assert!(selector.matches(fields));
        assert_eq!(selector.required("b"), Some("2"));
        assert_eq!(selector.required("c"), None);
    }

    #[test]
    fn a_backslash_escapes_commas_and_equals_signs() {
        let selector = FieldSelector::parse(r"a=x\,y\=z").unwrap();
        assert_eq!(selector.required("a"), Some("x,y=z"));
    }

    #[test]
    fn a_term_without_operator_is_not_understood() {
        assert_eq!(
            FieldSelector::parse("bad").unwrap_err(),
            "invalid selector: 'bad'; can't understand 'bad'"
        );
    }
}
