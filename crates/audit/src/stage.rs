//! Audit levels and stages.

/// How much of a request is logged. Each level includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// The request is not logged.
    None,
    /// The user, verb, resource, times and response status.
    Metadata,
    /// Also the request body.
    Request,
    /// Also the response body.
    RequestResponse,
}

impl Level {
    /// All levels, in ascending order.
    pub const ALL: [Self; 4] = [Self::None, Self::Metadata, Self::Request, Self::RequestResponse];

    /// The level's name in policies and events.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "None",
            Self::Metadata => "Metadata",
            Self::Request => "Request",
            Self::RequestResponse => "RequestResponse",
        }
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|level| level.name() == name)
    }
}

/// The point in a request's handling at which an event is generated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The request is authenticated, but not yet handled.
    RequestReceived,
    /// The response headers of a long-running request, such as a watch, were sent. It is also the
    /// only stage of a request that is rejected before its user is known.
    ResponseStarted,
    /// The response is complete, or the request was interrupted.
    ResponseComplete,
    /// The handler panicked.
    Panic,
}

impl Stage {
    /// All stages, in order.
    pub const ALL: [Self; 4] =
        [Self::RequestReceived, Self::ResponseStarted, Self::ResponseComplete, Self::Panic];

    /// The stage's name in policies and events.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::RequestReceived => "RequestReceived",
            Self::ResponseStarted => "ResponseStarted",
            Self::ResponseComplete => "ResponseComplete",
            Self::Panic => "Panic",
        }
    }

    pub(crate) fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|stage| stage.name() == name)
    }
}

/// A set of stages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Stages(u8);

impl Stages {
    /// Whether the set contains the stage.
    #[must_use]
    pub fn contains(self, stage: Stage) -> bool {
        self.0 & (1 << stage as u8) != 0
    }

    pub(crate) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl FromIterator<Stage> for Stages {
    fn from_iter<I: IntoIterator<Item = Stage>>(stages: I) -> Self {
        Self(stages.into_iter().fold(0, |set, stage| set | (1 << stage as u8)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_contains_only_its_stages() {
        let stages: Stages = [Stage::RequestReceived, Stage::Panic].into_iter().collect();
        assert!(stages.contains(Stage::RequestReceived) && stages.contains(Stage::Panic));
        assert!(!stages.contains(Stage::ResponseStarted));
        assert!(!Stages::default().contains(Stage::RequestReceived));
    }

    #[test]
    fn levels_are_ordered_and_case_sensitive() {
        assert!(Level::ALL.is_sorted());
        assert_eq!(Level::parse("Request"), Some(Level::Request));
        assert_eq!(Level::parse("request"), None);
    }
}
