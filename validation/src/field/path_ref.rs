//! A borrowed field path, for validation that visits many fields and rarely reports an error.

use std::fmt;

/// A field path such as `spec.rules[0].subjects` that borrows its parent. It allocates nothing and
/// is formatted only when an error is reported. [`Path`](super::Path) is the owned equivalent.
#[derive(Debug, Clone, Copy)]
pub struct PathRef<'a> {
    parent: Option<&'a Self>,
    step: PathStep<'a>,
}

#[derive(Debug, Clone, Copy)]
enum PathStep<'a> {
    /// The root of the object being validated.
    Root,
    Field(&'a str),
    Index(usize),
    Key(&'a str),
}

impl<'a> PathRef<'a> {
    /// The path of a top-level field.
    #[must_use]
    pub const fn new(field: &'a str) -> Self {
        Self { parent: None, step: PathStep::Field(field) }
    }

    /// The path of the object itself, which prints as `<nil>`.
    #[must_use]
    pub const fn nil() -> Self {
        Self { parent: None, step: PathStep::Root }
    }

    /// The path of a child field.
    #[must_use]
    pub const fn child(&'a self, field: &'a str) -> Self {
        Self { parent: Some(self), step: PathStep::Field(field) }
    }

    /// The path of a list item.
    #[must_use]
    pub const fn index(&'a self, index: usize) -> Self {
        Self { parent: Some(self), step: PathStep::Index(index) }
    }

    /// The path of a map value.
    #[must_use]
    pub const fn key(&'a self, key: &'a str) -> Self {
        Self { parent: Some(self), step: PathStep::Key(key) }
    }

    fn is_nil(&self) -> bool {
        matches!(self.step, PathStep::Root)
    }

    fn write_to(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(parent) = self.parent {
            parent.write_to(f)?;
        }
        match self.step {
            PathStep::Root => Ok(()),
            PathStep::Field(name) => {
                let dot = if self.parent.is_none_or(PathRef::is_nil) { "" } else { "." };
                f.write_str(dot)?;
                f.write_str(name)
            }
            PathStep::Index(index) => write!(f, "[{index}]"),
            PathStep::Key(key) => write!(f, "[{key}]"),
        }
    }
}

impl fmt::Display for PathRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_nil() { f.write_str("<nil>") } else { self.write_to(f) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_prints_with_dots_and_brackets() {
        let spec = PathRef::new("spec");
        let rules = spec.child("rules");
        let rule = rules.index(2);
        let labels = rule.child("labels");
        assert_eq!(labels.key("a.b/c").to_string(), "spec.rules[2].labels[a.b/c]");
    }

    #[test]
    fn only_the_root_path_prints_as_nil() {
        let root = PathRef::nil();
        assert_eq!(root.to_string(), "<nil>");
        assert_eq!(root.child("spec").to_string(), "spec");
        assert_eq!(root.index(0).to_string(), "[0]");
    }
}
