//! The definition of a flag, the sections of `--help`, and the flags that are accepted without
//! effect.

use super::persona::Persona;

/// How a flag's value is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `--flag`, `--flag=true`, `--flag=false`
    Bool,
    /// `--flag=text`. If the flag is repeated, the last value counts. The same holds for `Integer`,
    /// `Float`, `Duration` and `Address`.
    Text,
    /// `--flag=12`
    Integer,
    /// `--flag=0.5`
    Float,
    /// `--flag=1m30s`
    Duration,
    /// `--flag=192.0.2.1`
    Address,
    /// `--flag=a,b --flag=c`: repeatable, and split at commas.
    List,
    /// `--flag=a --flag=b`: repeatable, and not split at commas.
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

/// A flag that this server defines in a flag table, with a default and a help text.
pub struct Flag {
    /// The heading under which `--help` lists the flag.
    pub section: &'static str,
    /// The name, without the leading dashes.
    pub name: &'static str,
    /// The type of the flag's value.
    pub kind: Kind,
    /// The default value, as it would be written on the command line. If it is empty, the feature
    /// is off, or the code that reads the flag supplies the value.
    pub default: &'static str,
    /// The description in `--help`.
    pub help: &'static str,
    pub(super) summary: Option<&'static str>,
}

impl Flag {
    /// Lists the flag in `-h`, with a summary that fits on one line.
    pub(super) const fn common(self, summary: &'static str) -> Self {
        Self { summary: Some(summary), ..self }
    }

    /// The different default under envtest, if there is one, for `--help` to show. Also returns
    /// `None` for flags whose help text explains their default: flags with an empty default, and
    /// `--storage-backend`, which is `memory` under envtest only if the etcd stub cannot be used.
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
    Flag { section, name, kind, default, help, summary: None }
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

/// kube-apiserver's flags that are not implemented here: a name and a kind on each line. Most are
/// ignored with a warning, but some fail startup (see `checks::cause`), and
/// `--min-compatibility-version` changes the defaults of feature gates.
const ACCEPTED_FLAGS: &str = include_str!("accepted.txt");

/// The flags that the parser accepts only for compatibility with kube-apiserver.
pub fn accepted() -> impl Iterator<Item = (&'static str, Kind)> {
    let lines = ACCEPTED_FLAGS.lines().filter_map(|line| line.split_once(' '));
    lines.map(|(name, kind)| (name, Kind::named(kind)))
}

/// The default of a flag for a temporary server, such as that of `apiserver run` or a `TestServer`;
/// `None` if it is the usual default.
pub fn temporary_default(name: &str) -> Option<&'static str> {
    match name {
        "data-dir" => Some(""),
        "storage-backend" => Some("memory"),
        "secure-port" => Some("0"),
        "controllers" => Some("*"),
        "log-failures" => Some("true"),
        _ => None,
    }
}
