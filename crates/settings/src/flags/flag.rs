//! A row of the flag tables, the sections of `--help`, and the flags without effect.

use super::persona::Persona;

/// How a flag's value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `--flag`, `--flag=true`, `--flag=false`
    Bool,
    /// `--flag=text`; the last one counts, as for the next four.
    Text,
    /// `--flag=12`
    Integer,
    /// `--flag=0.5`
    Float,
    /// `--flag=1m30s`
    Duration,
    /// `--flag=192.0.2.1`
    Address,
    /// `--flag=a,b --flag=c`
    List,
    /// `--flag=a --flag=b,which-is-one`
    Array,
}

impl Kind {
    /// Parses a kind's name in `accepted.txt`.
    fn named(name: &str) -> Self {
        match name {
            "bool" => Self::Bool,
            "int" => Self::Integer,
            "float" => Self::Float,
            "duration" => Self::Duration,
            "ip" => Self::Address,
            "list" => Self::List,
            "array" => Self::Array,
            _ => Self::Text,
        }
    }

    /// The placeholder for a value in `--help`.
    pub fn value_name(self) -> &'static str {
        match self {
            Self::Bool => "bool",
            Self::Text => "string",
            Self::Integer => "int",
            Self::Float => "float",
            Self::Duration => "duration",
            Self::Address => "ip",
            Self::List => "strings",
            Self::Array => "string…",
        }
    }
}

/// A flag that has an effect.
pub struct Flag {
    /// Its heading in `--help`.
    pub section: &'static str,
    /// Without the dashes.
    pub name: &'static str,
    /// The type of its value.
    pub kind: Kind,
    /// As it would be typed.
    pub default: &'static str,
    /// Its text in `--help`.
    pub help: &'static str,
    pub(super) summary: Option<&'static str>,
    pub(super) restricts: bool,
}

impl Flag {
    /// Lists the flag in `-h`, with a text that fits its line.
    pub(super) const fn common(self, summary: &'static str) -> Self {
        Self { summary: Some(summary), ..self }
    }

    /// Marks a flag that `Config` cannot hold, and that restricts or records. A server that is
    /// started from a `Config` then fails instead of ignoring it.
    pub(super) const fn restricting(self) -> Self {
        Self { restricts: true, ..self }
    }

    /// What replaces the row's default under envtest. Where the row has none, its help explains.
    /// So does that of `--storage-backend`, which is `memory` only if the etcd stub cannot be used.
    pub fn envtest_default(&self) -> Option<&'static str> {
        let is_explained = self.default.is_empty() || self.name == "storage-backend";
        Persona::KubeApiserver.default(self.name).filter(|_| !is_explained)
    }
}

pub(super) const fn flag(
    section: &'static str,
    name: &'static str,
    kind: Kind,
    default: &'static str,
    help: &'static str,
) -> Flag {
    Flag { section, name, kind, default, help, summary: None, restricts: false }
}

pub(super) const GENERIC: &str = "Generic";
pub(super) const SERVING: &str = "Secure serving";
pub(super) const AUTHENTICATION: &str = "Authentication";
pub(super) const AUTHORIZATION: &str = "Authorization";
pub(super) const AUDIT: &str = "Audit";
pub(super) const ADMISSION: &str = "Admission";
pub(super) const CONTROLLERS: &str = "Controllers";
pub(super) const STORAGE: &str = "Storage";
/// The section that also has `--help` and `--version`.
pub const OUTPUT: &str = "Logs and output";
pub(super) const ACCEPTED: &str = "Accepted for compatibility, without effect";

/// kube-apiserver's flags that have no effect here: a name and a kind on each line.
const ACCEPTED_FLAGS: &str = include_str!("accepted.txt");

/// The flags that are accepted without effect.
pub fn accepted() -> impl Iterator<Item = (&'static str, Kind)> {
    let lines = ACCEPTED_FLAGS.lines().filter_map(|line| line.split_once(' '));
    lines.map(|(name, kind)| (name, Kind::named(kind)))
}

/// The defaults that differ for a temporary server: that of `apiserver run` or a `TestServer`.
pub fn temporary_default(name: &str) -> Option<&'static str> {
    match name {
        "data-dir" => Some(""),
        "storage-backend" => Some("memory"),
        "secure-port" => Some("0"),
        "controllers" => Some("*"),
        _ => None,
    }
}
