//! The differences between Kubernetes releases, and their feature gates.
//!
//! The module `table` holds the facts. [`Features`] is built once from the flags and handed down.
//! A [`Release`] has no order outside this crate, so other code asks for a [`Gate`] or a [`Change`]
//! by name.

mod field;
mod flag;
mod gate;
#[doc(hidden)]
pub mod internal;
mod release;
mod resource;
mod table;
#[cfg(test)]
mod tests;

pub use field::FieldHistory;
pub use flag::FlagError;
pub use release::{PerRelease, Release};
pub use resource::{Availability, ResourceHistory};
pub use table::changes::Change;
pub use table::gates::Gate;

use gate::{GateSet, Support};

/// A release, and the feature gates that are on. The default is that of [`Release::default`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Features {
    release: Release,
    enabled: GateSet,
    /// The gates that `--feature-gates` names.
    named: GateSet,
}

impl Default for Features {
    fn default() -> Self {
        const { Self::of(Release::DEFAULT) }
    }
}

impl Features {
    /// A release with its default gates.
    #[must_use]
    pub const fn of(release: Release) -> Self {
        let mut enabled = GateSet::EMPTY;
        let mut index = 0;
        while index < Gate::ALL.len() {
            enabled.set(Gate::ALL[index], Gate::ALL[index].default_in(release));
            index += 1;
        }
        Self { release, enabled, named: GateSet::EMPTY }
    }

    /// The release.
    #[must_use]
    pub fn release(&self) -> Release {
        self.release
    }

    /// Whether a gate is on. One that a later release adds is off; a removed one keeps its last default.
    #[must_use]
    pub fn on(&self, gate: Gate) -> bool {
        self.enabled.contains(gate)
    }

    /// Whether the release has a change.
    #[must_use]
    pub fn has(&self, change: Change) -> bool {
        self.release.has(change)
    }

    /// Whether the gate or change that a data file names applies; `None` for an unknown name.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<bool> {
        let gate = Gate::named(name).map(|gate| self.on(gate));
        gate.or_else(|| Change::named(name).map(|change| self.has(change)))
    }

    /// Switches a gate, even if it is locked.
    #[must_use]
    pub fn with(mut self, gate: Gate, on: bool) -> Self {
        self.enabled.set(gate, on);
        self
    }

    /// The same gates in another release.
    #[must_use]
    pub fn in_release(self, release: Release) -> Self {
        Self { release, ..self }
    }

    /// Whether the gate of some field differs from its default, so that stored objects may lack defaults.
    #[must_use]
    pub fn changes_fields(&self) -> bool {
        let mut gates = FieldHistory::all().iter().flat_map(FieldHistory::gates);
        gates.any(|gate| self.on(*gate) != gate.default_in(self.release))
    }

    /// Whether validation tags in beta are enforced, instead of the handwritten rules.
    #[must_use]
    pub fn enforces_beta_tags(&self) -> bool {
        self.on(Gate::DeclarativeValidationBeta) && self.has(Change::BetaValidationTags)
    }

    /// The release's gates as metrics report them: name, stage (empty for GA) and value.
    pub fn gates(&self) -> impl Iterator<Item = (&'static str, &'static str, bool)> + '_ {
        Gate::ALL.iter().filter_map(|gate| {
            Some((gate.name(), gate.spec_in(self.release)?.stage.label(), self.on(*gate)))
        })
    }

    /// The gates that the flags set and that have no effect here, unlike in kube-apiserver.
    ///
    /// # Errors
    ///
    /// If one of them is named with a value that would restrict access or change what is stored.
    pub fn without_effect(&self) -> Result<Vec<Gate>, FlagError> {
        let mut found = Vec::new();
        for &gate in Gate::ALL {
            let Some(spec) = gate.spec_in(self.release).filter(|spec| !spec.locked) else {
                continue;
            };
            let is_named = self.named.contains(gate);
            let value = self.on(gate);
            match gate.support() {
                Support::Restricts(restricting) if is_named && value == restricting => {
                    return Err(FlagError::WouldRestrict(gate, value));
                }
                Support::Missing | Support::Restricts(_) if is_named || value != spec.default => {
                    found.push(gate);
                }
                _ => {}
            }
        }
        Ok(found)
    }
}
