//! Conflicts of an apply with other managers.
//!
//! Upstream: `NewConflictError`.

use std::collections::BTreeMap;
use std::fmt;

use super::entries::{EntryIdentity, Operation};
use crate::fieldset::{FieldSet, Path};
use api::quote::go_quote as quoted;

/// A field that the apply would change and another manager owns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Conflict {
    pub(super) identity: EntryIdentity,
    pub(super) path: Path,
}

/// The conflicts of an apply, at least one. `Display` gives the response's message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflicts(Vec<Conflict>);

/// One entry of `details.causes`, with the reason `FieldManagerConflict`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cause {
    /// `conflict with "manager"`, followed by the subresource and API version where they apply.
    pub message: String,
    /// The field, such as `.spec.matchingPrecedence`.
    pub field: String,
}

impl Conflicts {
    pub(super) fn new(conflicts: Vec<Conflict>) -> Self {
        Self(conflicts)
    }

    /// The causes, grouped by manager.
    #[must_use]
    pub fn causes(&self) -> Vec<Cause> {
        self.0
            .iter()
            .map(|conflict| Cause {
                message: format!("conflict with {}", ManagerDisplay(&conflict.identity)),
                field: conflict.path.to_string(),
            })
            .collect()
    }

    /// The conflicts on paths not in `fields`; `None` if there are none.
    pub(super) fn outside(&self, fields: &FieldSet) -> Option<Self> {
        let outside: Vec<Conflict> =
            self.0.iter().filter(|conflict| !fields.contains(&conflict.path.0)).cloned().collect();
        (!outside.is_empty()).then_some(Self(outside))
    }
}

impl fmt::Display for Conflicts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let [conflict] = self.0.as_slice() {
            let manager = ManagerDisplay(&conflict.identity);
            let path = &conflict.path;
            return write!(f, "Apply failed with 1 conflict: conflict with {manager}: {path}");
        }

        write!(f, "Apply failed with {} conflicts: ", self.0.len())?;
        let mut by_manager: BTreeMap<&EntryIdentity, Vec<&Path>> = BTreeMap::new();
        for conflict in &self.0 {
            by_manager.entry(&conflict.identity).or_default().push(&conflict.path);
        }

        for (index, (identity, paths)) in by_manager.into_iter().enumerate() {
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}conflicts with {}:", ManagerDisplay(identity))?;
            paths.into_iter().try_for_each(|path| write!(f, "\n- {path}"))?;
        }
        Ok(())
    }
}

impl std::error::Error for Conflicts {}

/// Formats a manager for conflict messages.
struct ManagerDisplay<'i>(&'i EntryIdentity);

impl fmt::Display for ManagerDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EntryIdentity { manager, operation, group_version, subresource } = self.0;
        f.write_str(&quoted(manager))?;
        if !subresource.is_empty() {
            write!(f, " with subresource {}", quoted(subresource))?;
        }
        match operation {
            Operation::Apply => Ok(()),
            Operation::Update => write!(f, " using {group_version}"),
        }
    }
}
