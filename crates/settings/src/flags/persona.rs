//! Selects the program's behaviour from the name of its executable.

use std::ffi::OsStr;
use std::path::Path;

/// The role of the program, selected by the name of its executable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Persona {
    /// The ordinary `apiserver`.
    #[default]
    Own,
    /// A stand-in for kube-apiserver, for tests that expect no controllers.
    KubeApiserver,
    /// A stand-in for etcd that does not serve the etcd API.
    Etcd,
}

impl Persona {
    /// The executable names that select a stand-in.
    pub const NAMES: [(&'static str, Self); 2] =
        [("kube-apiserver", Self::KubeApiserver), ("etcd", Self::Etcd)];

    /// The persona for a program name or path.
    #[must_use]
    pub fn of(program: &OsStr) -> Self {
        let name = Path::new(program).file_stem().unwrap_or_default();
        let found = Self::NAMES.into_iter().find(|(known, _)| *known == name);
        found.map_or(Self::Own, |(_, persona)| persona)
    }

    /// The default of a flag for this persona; `None` if it is the usual default.
    #[must_use]
    pub fn default(self, flag: &str) -> Option<&'static str> {
        match (self, flag) {
            (Self::KubeApiserver, "storage-backend") => Some("memory"),
            (Self::KubeApiserver, "log-failures") => Some("true"),
            (Self::KubeApiserver, "pod-deletion-pause") => Some("10ms"),
            (Self::KubeApiserver, "write-response-pause") => Some("300us"),
            // kube-apiserver runs no controllers, so tests do the controllers' work themselves. A
            // list that only excludes a controller enables none.
            (Self::KubeApiserver, "controllers") => Some("-namespace-controller"),
            _ => None,
        }
    }

    /// Whether the program exits when its parent process does. This does not apply in cluster mode.
    #[must_use]
    pub fn ends_with_parent(self) -> bool {
        self != Self::Own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_name_selects_the_persona_in_any_directory() {
        for (name, expected) in [
            ("apiserver", Persona::Own),
            ("/assets/kube-apiserver", Persona::KubeApiserver),
            ("etcd", Persona::Etcd),
            ("/etcd/apiserver", Persona::Own),
            ("", Persona::Own),
        ] {
            assert_eq!(Persona::of(OsStr::new(name)), expected, "{name}");
        }
    }
}
