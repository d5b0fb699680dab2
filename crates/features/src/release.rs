//! [`Release`]: a minor version of Kubernetes.

use std::fmt;
use std::sync::OnceLock;

use crate::Change;
use crate::table::RELEASES;

/// A minor version of Kubernetes that can be served. It is displayed as `1.34`.
///
/// Releases cannot be compared with `<` or `>`. That encourages making each difference between them
/// a row in a table:
///
/// ```compile_fail,E0369
/// let _ = features::Release::LATEST > features::Release::LATEST;
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release(pub(crate) u8);

impl Default for Release {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Release {
    pub(crate) const OLDEST: Self = Self(RELEASES[0].0);
    pub(crate) const DEFAULT: Self = Self(crate::default_minor!());
    /// The release that `types.jsonl` and most responses were recorded from. A test that expects
    /// such a response names it, so that the default can change.
    pub const RECORDED: Self = Self(37);
    /// The newest release, which need not be [`Self::default`].
    pub const LATEST: Self = Self(RELEASES[RELEASES.len() - 1].0);

    /// Kubernetes 1.`minor`, for a row of a table.
    ///
    /// # Panics
    ///
    /// If that version is not served. In a constant, that is a compile error.
    #[must_use]
    pub const fn v1(minor: u8) -> Self {
        assert!(Self::OLDEST.0 <= minor && minor <= Self::LATEST.0, "this version is not served");
        Self(minor)
    }

    /// All releases, oldest first.
    pub fn all() -> impl DoubleEndedIterator<Item = Self> {
        RELEASES.iter().map(|(minor, _)| Self(*minor))
    }

    /// The releases after this one.
    pub fn later(self) -> impl Iterator<Item = Self> {
        Self::all().skip(self.index() + 1)
    }

    /// Whether this release includes a change.
    #[must_use]
    pub fn has(self, change: Change) -> bool {
        self.0 >= change.since()
    }

    /// Whether this release is `first` or newer. It is meant for the rows of a table. A single
    /// difference gets a name, and [`Self::has`].
    #[must_use]
    pub fn is_at_least(self, first: Self) -> bool {
        self.0 >= first.0
    }

    /// Whether this release is `version` or newer. It is meant for versions that come from data,
    /// such as the `1.36` in a validation tag. Code uses [`Self::has`], which the compiler checks.
    #[must_use]
    pub fn includes(self, version: &str) -> bool {
        version
            .strip_prefix("1.")
            .and_then(|minor| minor.parse().ok())
            .is_some_and(|minor: u8| minor <= self.0)
    }

    /// Caps a minor version, such as that of a Pod Security Standard, at this release's minor
    /// version.
    #[must_use]
    pub fn cap(self, minor: u64) -> u64 {
        minor.min(self.0.into())
    }

    /// `minor` and `minCompatibilityMinor` of `/version`.
    #[must_use]
    pub fn minor_labels(self) -> [String; 2] {
        [self.0, self.0 - 1].map(|minor| minor.to_string())
    }

    /// The patch release that is modelled, such as `v1.34.3`.
    #[must_use]
    pub fn git_version(self) -> String {
        format!("v{self}.{}", RELEASES[self.index()].1)
    }

    fn index(self) -> usize {
        usize::from(self.0 - Self::OLDEST.0)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

/// A value for each release, built on first use.
#[derive(Debug)]
pub struct PerRelease<T> {
    values: [OnceLock<T>; RELEASES.len()],
    build: fn(Release) -> T,
}

impl<T> PerRelease<T> {
    /// Creates an empty cache. `build` makes the value for a release on first use.
    #[must_use]
    pub const fn new(build: fn(Release) -> T) -> Self {
        Self { values: [const { OnceLock::new() }; RELEASES.len()], build }
    }

    /// The value for a release.
    pub fn get(&self, release: Release) -> &T {
        self.values[release.index()].get_or_init(|| (self.build)(release))
    }
}
