//! The row type of the table of fields (`table::fields`), and lookups in that table.

use crate::table::fields::{ENUM_VALUES, FIELDS};
use crate::{Features, Gate, Release};

/// The prefixes of OpenAPI type names that the table omits.
const PACKAGES: [&str; 2] = ["io.k8s.api.", "io.k8s.apiextensions-apiserver.pkg.apis."];

/// A field that not every release has, or that is behind a gate.
#[derive(Debug, Clone, Copy)]
pub struct FieldHistory {
    pub(crate) name: &'static str,
    since: u8,
    until: u8,
    pub(crate) gates: &'static [Gate],
    dropped_since: u8,
    dropped_until: u8,
    dropped_in: Option<&'static str>,
}

pub(crate) const fn field(name: &'static str) -> FieldHistory {
    FieldHistory {
        name,
        since: 0,
        until: u8::MAX,
        gates: &[],
        dropped_since: 0,
        dropped_until: u8::MAX,
        dropped_in: None,
    }
}

fn key(openapi_name: &str, field: &str) -> String {
    let short = PACKAGES.iter().find_map(|package| openapi_name.strip_prefix(package));
    [short.unwrap_or(openapi_name), ".", field].concat()
}

impl FieldHistory {
    pub(crate) const fn since(self, since: u8) -> Self {
        Self { since, ..self }
    }

    /// Sets the last minor version that has the field.
    pub(crate) const fn until(self, until: u8) -> Self {
        Self { until, ..self }
    }

    /// Sets the feature gates that the field needs. All of them must be on.
    pub(crate) const fn gated(self, gates: &'static [Gate]) -> Self {
        Self { gates, ..self }
    }

    /// Sets the first minor version that drops the field when its gate is off. Earlier ones keep
    /// it.
    pub(crate) const fn dropped_since(self, dropped_since: u8) -> Self {
        Self { dropped_since, ..self }
    }

    /// Sets the last minor version that drops the field when its gate is off. Later ones keep it.
    pub(crate) const fn dropped_until(self, dropped_until: u8) -> Self {
        Self { dropped_until, ..self }
    }

    /// Sets the only kind that drops the field when its gate is off. Other kinds that embed the
    /// type keep it.
    pub(crate) const fn dropped_in(self, kind: &'static str) -> Self {
        Self { dropped_in: Some(kind), ..self }
    }

    /// All rows of the table of fields, sorted by name.
    #[must_use]
    pub fn all() -> &'static [Self] {
        FIELDS
    }

    /// The row of a type's field; `None` if every release has it without a gate.
    #[must_use]
    pub fn of(openapi_name: &str, field: &str) -> Option<&'static Self> {
        let key = key(openapi_name, field);
        FIELDS.binary_search_by_key(&&*key, |row| row.name).ok().map(|index| &FIELDS[index])
    }

    /// The type and the field, such as `core.v1.PodSpec.hostnameOverride`.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Whether a release has the field.
    #[must_use]
    pub fn is_in(&self, release: Release) -> bool {
        (self.since..=self.until).contains(&release.0)
    }

    /// The gates that the field needs.
    #[must_use]
    pub fn gates(&self) -> &'static [Gate] {
        self.gates
    }

    /// The disabled gate that causes the field to be dropped from objects of `kind`, if any.
    #[must_use]
    pub fn dropped_by(&self, features: &Features, kind: &str) -> Option<Gate> {
        let drops = (self.dropped_since..=self.dropped_until).contains(&features.release.0)
            && self.dropped_in.is_none_or(|only| only == kind);
        self.gates.iter().copied().find(|gate| drops && !features.on(*gate))
    }
}

impl Release {
    /// Whether a type has a field in this release.
    #[must_use]
    pub fn has_field(self, openapi_name: &str, field: &str) -> bool {
        FieldHistory::of(openapi_name, field).is_none_or(|row| row.is_in(self))
    }

    /// Whether a field's enum has a value in this release.
    #[must_use]
    pub fn has_enum_value(self, openapi_name: &str, field: &str, value: &str) -> bool {
        let mut later = ENUM_VALUES.iter().filter(|(_, _, change)| !self.has(*change));
        !later.any(|(name, added, _)| *added == value && *name == key(openapi_name, field))
    }
}
