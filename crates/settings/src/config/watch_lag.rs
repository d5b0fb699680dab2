//! [`Lags`]: the value of `--watch-lag`.

use std::fmt;
use std::time::Duration;

/// The items of `--watch-lag`, in the order given.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lags(pub Vec<Lag>);

/// One item of `--watch-lag`, such as `pods=1s`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lag {
    /// The resources whose watch events are delayed.
    pub resources: Lagging,
    /// How long the events are delayed.
    pub delay: Duration,
}

/// The resources that an item of `--watch-lag` applies to. Faults are always exempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lagging {
    /// Every resource.
    All,
    /// Every resource except custom resources.
    BuiltIn,
    /// Every resource that has had an object with a controller owner reference.
    Owned,
    /// One resource, by a lower-case name in any form that kubectl accepts: `deploy`,
    /// `deployments.apps` or `deployment.v1.apps`.
    Named(String),
}

/// Why an item of `--watch-lag` is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LagError {
    #[error("{0}; write DURATION or RESOURCE=DURATION, such as 300ms, owned=300ms or pods=1s")]
    Duration(String),
    #[error("the duration must be between 0 and {:?}", Lag::MAX)]
    Range,
    #[error("the resource must be owned, builtin, or a name such as pods or widgets.example.com")]
    Name,
}

const BUILT_IN: &str = "builtin";
const OWNED: &str = "owned";

impl Lag {
    /// The longest delay.
    pub const MAX: Duration = Duration::from_secs(10);

    /// Reads one item of the flag.
    pub fn parse(item: &str) -> Result<Self, LagError> {
        let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || ".-".contains(letter);
        let (resources, duration) = match item.split_once('=') {
            None => (Lagging::All, item),
            Some((name, duration)) if name.eq_ignore_ascii_case(BUILT_IN) => {
                (Lagging::BuiltIn, duration)
            }
            Some((name, duration)) if name.eq_ignore_ascii_case(OWNED) => {
                (Lagging::Owned, duration)
            }
            Some((name, duration)) if !name.is_empty() && name.chars().all(is_in_name) => {
                (Lagging::Named(name.to_ascii_lowercase()), duration)
            }
            Some(_) => return Err(LagError::Name),
        };

        let nanos = api::time::parse_go_duration(duration)
            .map_err(|error| LagError::Duration(error.to_string()))?;
        let delay = u64::try_from(nanos).ok().map(Duration::from_nanos);
        let delay = delay.filter(|delay| *delay <= Self::MAX).ok_or(LagError::Range)?;
        Ok(Self { resources, delay })
    }
}

impl fmt::Display for Lags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let items = self.0.iter().map(|Lag { resources, delay }| match resources {
            Lagging::All => format!("{delay:?}"),
            Lagging::BuiltIn => format!("{BUILT_IN}={delay:?}"),
            Lagging::Owned => format!("{}={delay:?}", OWNED),
            Lagging::Named(name) => format!("{name}={delay:?}"),
        });
        f.write_str(&items.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_read_and_printed() {
        let items = ["0.2s", "Builtin=10s", "Pod=1500ms", "widgets.example.com=0"];
        let lags = Lags(items.iter().map(|item| Lag::parse(item).unwrap()).collect());
        assert_eq!(lags.0[1].resources, Lagging::BuiltIn);
        assert_eq!(lags.to_string(), "200ms,builtin=10s,pod=1.5s,widgets.example.com=0ns");
    }

    #[test]
    fn a_bad_item_is_refused_with_its_cause() {
        let duration = |text: &str| LagError::Duration(text.to_owned());
        for (item, expected) in [
            ("300", duration("time: missing unit in duration \"300\"")),
            ("pods", duration("time: invalid duration \"pods\"")),
            ("pods=", duration("time: invalid duration \"\"")),
            ("pods=-1s", LagError::Range),
            ("10001ms", LagError::Range),
            ("=1s", LagError::Name),
            ("*=1s", LagError::Name),
            ("apps/deployments=1s", LagError::Name),
            ("pöds=1s", LagError::Name),
        ] {
            assert_eq!(Lag::parse(item), Err(expected), "{item}");
        }
    }
}
