//! The columns of the table of gates, and look-ups in it.

use std::fmt;

use crate::table::gates::ROWS;
use crate::{Gate, Release};

/// What setting a gate does here.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Support {
    /// It changes this server's behaviour.
    Acts,
    /// It changes kube-apiserver's behaviour only.
    Missing,
    /// Like `Missing`, and with this value it restricts access or changes what is stored.
    Restricts(bool),
    /// It is another component's, changes nothing that clients see, or is locked in every release.
    Other,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Alpha,
    Beta,
    Ga,
    Deprecated,
}

impl Stage {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Alpha => "ALPHA",
            Self::Beta => "BETA",
            Self::Ga => "",
            Self::Deprecated => "DEPRECATED",
        }
    }
}

/// A gate in one release.
#[derive(Clone, Copy)]
pub(crate) struct Spec {
    pub(crate) stage: Stage,
    pub(crate) default: bool,
    pub(crate) locked: bool,
}

pub(crate) struct Row {
    pub(crate) name: &'static str,
    pub(crate) support: Support,
    /// The gate from each minor version on; `None` once it is removed.
    pub(crate) history: &'static [(u8, Option<Spec>)],
}

impl Gate {
    /// Looks up a gate of any release.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.binary_search_by_key(&name, |gate| gate.name()).ok().map(|index| Self::ALL[index])
    }

    /// The name in `--feature-gates`.
    #[must_use]
    pub fn name(self) -> &'static str {
        ROWS[self as usize].name
    }

    /// Whether the gate changes this server's behaviour.
    #[must_use]
    pub fn acts(self) -> bool {
        self.support() == Support::Acts
    }

    pub(crate) fn support(self) -> Support {
        ROWS[self as usize].support
    }

    /// `None` if the release does not know the gate.
    pub(crate) fn spec_in(self, release: Release) -> Option<Spec> {
        ROWS[self as usize].history.iter().rfind(|(since, _)| *since <= release.0)?.1
    }

    pub(crate) const fn default_in(self, release: Release) -> bool {
        let mut history = ROWS[self as usize].history;
        let mut default = false;
        while let [(since, Some(spec)), later @ ..] = history
            && *since <= release.0
        {
            (history, default) = (later, spec.default);
        }
        default
    }
}

/// Sorts at compile time, where the standard library can neither sort nor compare strings.
pub(crate) const fn by_name<const N: usize>(mut gates: [Gate; N]) -> [Gate; N] {
    let mut next = 1;
    while next < N {
        let gate = gates[next];
        let mut place = next;
        while place > 0
            && precedes(
                ROWS[gate as usize].name.as_bytes(),
                ROWS[gates[place - 1] as usize].name.as_bytes(),
            )
        {
            gates[place] = gates[place - 1];
            place -= 1;
        }
        gates[place] = gate;
        next += 1;
    }
    gates
}

const fn precedes(left: &[u8], right: &[u8]) -> bool {
    match (left, right) {
        ([a, left @ ..], [b, right @ ..]) if *a == *b => precedes(left, right),
        ([a, ..], [b, ..]) => *a < *b,
        _ => !right.is_empty(),
    }
}

impl fmt::Display for Gate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

const WORDS: usize = Gate::ALL.len().div_ceil(64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GateSet([u64; WORDS]);

impl GateSet {
    pub(crate) const EMPTY: Self = Self([0; WORDS]);

    pub(crate) fn contains(&self, gate: Gate) -> bool {
        self.0[gate as usize / 64] & (1 << (gate as usize % 64)) != 0
    }

    pub(crate) const fn set(&mut self, gate: Gate, on: bool) {
        let word = &mut self.0[gate as usize / 64];
        let bit = 1 << (gate as usize % 64);
        *word = if on { *word | bit } else { *word & !bit };
    }
}
