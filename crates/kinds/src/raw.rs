//! Members of built-in kinds that hold raw JSON: text that kube-apiserver keeps as it was sent, so
//! that what differs in nothing but spaces, the order of keys or the spelling of a number is
//! something else to it.

use crate::registry;

/// Where raw JSON stands in the objects of a kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RawMember {
    /// The names that lead there; [`EACH`] stands for each item of a list.
    pub path: &'static [&'static str],
    /// The member of the object that must not change, if the raw JSON belongs to one.
    pub immutable: Option<&'static str>,
}

/// Stands for each item of a list.
pub const EACH: &str = "*";

impl RawMember {
    pub(crate) const fn at(path: &'static [&'static str]) -> Self {
        Self { path, immutable: None }
    }

    /// It belongs to a member that must not change.
    pub(crate) const fn kept_with(mut self, member: &'static str) -> Self {
        self.immutable = Some(member);
        self
    }
}

/// The raw JSON of a kind; none in almost all.
#[must_use]
pub fn members(group: &str, kind: &str) -> &'static [RawMember] {
    registry::find(group, kind).map_or(&[], |kind| kind.raw)
}
