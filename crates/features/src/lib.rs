//! The differences between Kubernetes releases, and their feature gates.
//!
//! The module `table` holds the data. [`Features`] is built once from the flags and passed to the
//! code that needs it. A [`Release`] cannot be compared with `<` or `>`, so other code usually asks
//! for a named [`Gate`] or [`Change`]. A table outside this crate names its versions with
//! [`Release::v1`], and a version that comes from data goes to [`Release::includes`].

mod field;
mod flag;
mod gate;
mod release;
mod resource;
mod table;
#[cfg(test)]
mod tests;

pub use field::FieldHistory;
pub use flag::FlagError;
pub use release::{PerRelease, Release};
pub use resource::{Availability, ResourceHistory, ResourceName};
pub use table::changes::Change;
pub use table::gates::Gate;

use gate::{GateSet, GateSupport};
use table::dependencies::{CHECKED_SINCE, NEEDED_BY};

/// A Kubernetes release, and the feature gates that are on. The default is [`Release::default`]
/// with its default gates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Features {
    release: Release,
    enabled: GateSet,
    /// The gates that `--feature-gates` sets explicitly.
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

    /// Whether a gate is on. A gate that a later release adds is off, and a removed gate keeps its
    /// last default.
    #[must_use]
    pub fn on(&self, gate: Gate) -> bool {
        self.enabled.contains(gate)
    }

    /// Whether the release includes a change.
    #[must_use]
    pub fn has(&self, change: Change) -> bool {
        self.release.has(change)
    }

    /// Whether the gate called `name` is on, or the release includes the change called `name`.
    /// `None` for an unknown name. Data files refer to gates and changes by name.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<bool> {
        let gate = Gate::named(name).map(|gate| self.on(gate));
        gate.or_else(|| Change::named(name).map(|change| self.has(change)))
    }

    /// Turns a gate on or off, even if it is locked.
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

    /// Whether any gate that guards a field differs from its default. Stored objects may then have
    /// been written with a different set of fields and defaults.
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

    /// The unmet dependencies that make kube-apiserver refuse to start. Each pair is an enabled
    /// gate and a disabled gate that it needs.
    pub fn unmet_dependencies(self) -> impl Iterator<Item = (Gate, Gate)> {
        let pairs =
            NEEDED_BY.iter().flat_map(|(needed, gates)| gates.iter().map(|gate| (*gate, *needed)));
        pairs.filter(move |(gate, needed)| {
            self.release.0 >= CHECKED_SINCE && self.on(*gate) && !self.on(*needed)
        })
    }

    /// The gates that the flags set, and whose value has an effect in kube-apiserver that it lacks
    /// here, wholly or in part.
    ///
    /// # Errors
    ///
    /// If `--feature-gates` sets such a gate to a value that would restrict access or change what
    /// is stored.
    pub fn without_effect(&self) -> Result<Vec<Gate>, FlagError> {
        let mut found = Vec::new();
        for &gate in Gate::ALL {
            let Some(spec) = gate.spec_in(self.release).filter(|spec| !spec.locked) else {
                continue;
            };
            let is_named = self.named.contains(gate);
            let value = self.on(gate);
            let is_set = is_named || value != spec.default;
            match gate.support() {
                GateSupport::Restricts(restricting) if is_named && value == restricting => {
                    return Err(FlagError::WouldRestrict(gate, value));
                }
                GateSupport::Missing | GateSupport::Restricts(_) if is_set => found.push(gate),
                GateSupport::AlwaysOn if is_set && !value => found.push(gate),
                _ => {}
            }
        }
        Ok(found)
    }
}
