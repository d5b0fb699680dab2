//! The simulated pod states, such as `ready` or `exit 1`, that users choose by annotation or by
//! rule.

use std::fmt;
use std::str::FromStr;

use crate::Millis;

pub(crate) const ANNOTATION: &str = "simulation.apiserver.test/state";
/// The annotation whose value is a pod's log.
pub const LOG_ANNOTATION: &str = "simulation.apiserver.test/log";

/// The simulated state of a pod's containers, which all behave alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    Ready,
    Unready,
    ImageError,
    Exit(u8),
}

/// A pod's simulated behaviour over time, parsed from
/// `STATE [for DURATION then STATE] [stops in DURATION]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PodOutcome {
    pub(crate) first: State,
    pub(crate) then: Option<(Millis, State)>,
    /// How long running containers take to stop once their pod is deleted.
    pub(crate) stops_in: Millis,
}

/// Why a state or a rule is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum StateError {
    #[error("\"{0:.100}\" is not one of ready, unready, image-error and exit N")]
    Unknown(String),
    #[error("the exit code \"{0:.100}\" is not a number from 0 to 255")]
    ExitCode(String),
    #[error("the label selector is invalid: {0:.500}")]
    Selector(String),
    #[error("\"for {0:.100}\" is not like \"for 5s then ready\"")]
    Timed(String),
    #[error("\"stops in {0:.100}\" is not like \"stops in 5s\"")]
    Stop(String),
    #[error("\"{0:.100}\" is not image~GLOB or command~GLOB")]
    Condition(String),
    #[error("\"{0:.100}\" has more # than its globs")]
    Numbers(String),
    #[error("there may be at most {0} {1}")]
    Limit(usize, &'static str),
}

impl FromStr for State {
    type Err = StateError;

    fn from_str(text: &str) -> Result<Self, StateError> {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["ready"] => Ok(Self::Ready),
            ["unready"] => Ok(Self::Unready),
            ["image-error"] => Ok(Self::ImageError),
            ["exit", code] => {
                code.parse().map(Self::Exit).map_err(|_| StateError::ExitCode(code.to_owned()))
            }
            _ => Err(StateError::Unknown(text.trim().to_owned())),
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready => out.write_str("ready"),
            Self::Unready => out.write_str("unready"),
            Self::ImageError => out.write_str("image-error"),
            Self::Exit(code) => write!(out, "exit {code}"),
        }
    }
}

impl From<State> for PodOutcome {
    fn from(first: State) -> Self {
        Self { first, then: None, stops_in: 0 }
    }
}

impl FromStr for PodOutcome {
    type Err = StateError;

    fn from_str(text: &str) -> Result<Self, StateError> {
        let text = collapse_whitespace(text);
        let (text, stop) = text.split_once(" stops in ").unwrap_or((&text, "0s"));
        let stops_in = millis(stop).ok_or_else(|| StateError::Stop(stop.to_owned()))?;
        let Some((first, rest)) = text.split_once(" for ") else {
            return Ok(Self { first: text.parse()?, then: None, stops_in });
        };
        let invalid = || StateError::Timed(rest.to_owned());
        let (duration, next) = rest.split_once(" then ").ok_or_else(invalid)?;
        let lasts = millis(duration).ok_or_else(invalid)?;
        Ok(Self { first: first.parse()?, then: Some((lasts, next.parse()?)), stops_in })
    }
}

fn millis(duration: &str) -> Option<Millis> {
    let nanos = api::time::parse_go_duration(duration).ok().filter(|nanos| *nanos >= 0)?;
    Some(nanos / 1_000_000)
}

impl PodOutcome {
    /// Encodes the outcome as the suffix of a container ID. Rules are read only when a pod starts,
    /// so the status must keep their result across a restart of the server.
    pub(crate) fn container_id_suffix(self) -> String {
        let Self { first, then, stops_in } = self;
        let then = then.map(|(lasts, next)| format!(" for {lasts}ms then {next}"));
        let stop = (stops_in > 0).then(|| format!(" stops in {stops_in}ms"));
        match (first, String::from_iter(then.into_iter().chain(stop))) {
            (_, times) if !times.is_empty() => format!("-state-{first}{times}").replace(' ', "_"),
            (State::Exit(code), _) => format!("-exit-{code}"),
            _ => String::new(),
        }
    }

    pub(crate) fn of_container_id(id: &str) -> Option<Self> {
        match id.split_once("-state-") {
            Some((_, timed)) => timed.replace('_', " ").parse().ok(),
            None => Some(State::Exit(id.split_once("-exit-")?.1.parse().ok()?).into()),
        }
    }
}

pub(crate) fn collapse_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
