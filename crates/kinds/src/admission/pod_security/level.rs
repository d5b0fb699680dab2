//! Pod Security levels and versions.

use std::fmt;
use std::str::FromStr;

/// A Pod Security level. Stricter levels compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Level {
    /// No restrictions.
    #[default]
    Privileged,
    /// Forbids known privilege escalations.
    Baseline,
    /// Also requires pod hardening practices.
    Restricted,
}

/// The error for a string that is not a level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be one of privileged, baseline, restricted")]
pub struct NoLevel;

impl FromStr for Level {
    type Err = NoLevel;

    fn from_str(text: &str) -> Result<Self, NoLevel> {
        match text {
            "privileged" => Ok(Self::Privileged),
            "baseline" => Ok(Self::Baseline),
            "restricted" => Ok(Self::Restricted),
            _ => Err(NoLevel),
        }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Privileged => "privileged",
            Self::Baseline => "baseline",
            Self::Restricted => "restricted",
        })
    }
}

/// The Kubernetes version whose checks apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Version {
    /// `v1.<minor>`.
    Minor(u64),
    /// The newest checks of the server's Kubernetes release.
    #[default]
    Latest,
}

/// The error for a string that is not a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must be \"latest\" or \"v1.x\"")]
pub struct NoVersion;

impl FromStr for Version {
    type Err = NoVersion;

    fn from_str(text: &str) -> Result<Self, NoVersion> {
        if text == "latest" {
            return Ok(Self::Latest);
        }
        let minor = text.strip_prefix("v1.").ok_or(NoVersion)?;
        let is_plain = minor.bytes().all(|byte| byte.is_ascii_digit());
        if !is_plain || (minor.len() > 1 && minor.starts_with('0')) {
            return Err(NoVersion);
        }
        // kube-apiserver parses the minor version as a signed integer.
        let number: i64 = minor.parse().map_err(|_| NoVersion)?;
        u64::try_from(number).map(Self::Minor).map_err(|_| NoVersion)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Minor(minor) => write!(f, "v1.{minor}"),
            Self::Latest => f.write_str("latest"),
        }
    }
}

/// A level at a version, such as `restricted:v1.25`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Standard {
    /// The level.
    pub level: Level,
    /// The version of the level's checks.
    pub version: Version,
}

impl Standard {
    /// Whether both standards are equal, or both are `privileged`, whose version does not matter.
    #[must_use]
    pub(crate) fn is_equivalent(self, other: Self) -> bool {
        self == other || (self.level == Level::Privileged && other.level == Level::Privileged)
    }
}

impl fmt::Display for Standard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.level, self.version)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_round_trip_and_malformed_ones_are_rejected() {
        for text in ["latest", "v1.0", "v1.9", "v1.37", "v1.400"] {
            assert_eq!(text.parse::<Version>().unwrap().to_string(), text);
        }
        let huge = "v1.99999999999999999999";
        for text in ["", "v1", "v1.", "1.2", "v2.1", "v1.01", "v1.-1", "v1.+1", "v1.1.0", huge] {
            assert_eq!(text.parse::<Version>(), Err(NoVersion), "{text}");
        }
    }

    #[test]
    fn the_newest_version_is_after_all_others() {
        assert!(Version::Latest > Version::Minor(400) && Version::Minor(10) > Version::Minor(9));
    }

    #[test]
    fn levels_are_ordered_by_how_strict_they_are() {
        let levels = ["privileged", "baseline", "restricted"].map(|text| text.parse().unwrap());
        assert!(levels.is_sorted_by(|a: &Level, b| a < b));
        assert_eq!("Baseline".parse::<Level>(), Err(NoLevel));
    }
}
