//! An owned field path.

use std::fmt;

/// Nested field names and map keys in a path are truncated to this length. Real Kubernetes names
/// are shorter.
const NAME_BYTES_MAX: usize = 1024;

/// Truncates a client-supplied field name or map key to 1024 bytes. This bounds memory use, because
/// the path of every nested field repeats the name.
#[must_use]
pub fn clipped(name: &str) -> &str {
    &name[..name.floor_char_boundary(NAME_BYTES_MAX)]
}

/// A field path such as `spec.rules[0].subjects`, as `field.Path` in Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Path(String);

impl Path {
    /// The path of a top-level field.
    #[must_use]
    pub fn new(field: &str) -> Self {
        Self(field.to_owned())
    }

    /// The empty path, which prints as `<nil>`.
    #[must_use]
    pub fn nil() -> Self {
        Self::default()
    }

    /// The path of a child field.
    #[must_use]
    pub fn child(&self, field: &str) -> Self {
        if self.0.is_empty() { Self::new(field) } else { self.with_suffix(&[".", clipped(field)]) }
    }

    /// The path of a list item.
    #[must_use]
    pub fn index(&self, index: usize) -> Self {
        self.key(&index.to_string())
    }

    /// The path of a map value.
    #[must_use]
    pub fn key(&self, key: &str) -> Self {
        self.with_suffix(&["[", clipped(key), "]"])
    }

    /// Appends `parts` with a single allocation, because a path is built for every validated field.
    fn with_suffix(&self, parts: &[&str]) -> Self {
        let bytes = parts.iter().map(|part| part.len()).sum::<usize>();
        let mut path = String::with_capacity(self.0.len() + bytes);
        path.push_str(&self.0);
        path.extend(parts.iter().copied());
        Self(path)
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "<nil>" } else { &self.0 })
    }
}
