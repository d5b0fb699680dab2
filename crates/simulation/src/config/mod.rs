//! The Secrets and ConfigMaps that pods need, together called *config*.
//!
//! A pod waits for config that is missing, unless a program that is only simulated might have
//! supplied it. `Suppliers` knows what those programs may write.

pub(crate) mod awaited;
pub(crate) mod missing;
mod needs;
mod suppliers;

use std::fmt::Debug;

pub(crate) use self::suppliers::Suppliers;
pub use self::suppliers::WriteRights;
use crate::Id;

/// A kind of config.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigKind {
    /// A Secret.
    Secret,
    /// A ConfigMap.
    ConfigMap,
}

impl ConfigKind {
    /// Both kinds.
    pub const ALL: [Self; 2] = [Self::Secret, Self::ConfigMap];

    /// The name in an object's field `kind`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Secret => "Secret",
            Self::ConfigMap => "ConfigMap",
        }
    }

    /// The plural name used in URLs and roles.
    #[must_use]
    pub fn plural(self) -> &'static str {
        match self {
            Self::Secret => "secrets",
            Self::ConfigMap => "configmaps",
        }
    }
}

/// Identifies a Secret or a ConfigMap.
#[derive(Debug, Clone, Copy)]
pub struct ConfigId<'a> {
    /// The object's kind.
    pub kind: ConfigKind,
    /// The object's namespace.
    pub namespace: &'a str,
    /// The object's name.
    pub name: &'a str,
}

/// The field that holds a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyField {
    /// `data`
    Data,
    /// A ConfigMap's `binaryData`, which can be mounted, but cannot become a variable.
    BinaryData,
}

/// Answers questions about config on demand. The cluster holds no copy of these objects, because
/// they can be large, as Helm's releases are.
pub trait ConfigStore: Debug + Send + Sync {
    /// Whether the object exists.
    fn contains(&self, id: ConfigId<'_>) -> bool;

    /// Where an object has a key, if it has it.
    fn field_of_key(&self, id: ConfigId<'_>, key: &str) -> Option<KeyField>;

    /// What a ServiceAccount may write in a namespace now, or in all namespaces if `namespace` is
    /// empty. `None` if that is unknown, as under an authorization webhook.
    fn rights(&self, account: &Id, namespace: &str) -> Option<WriteRights>;
}
