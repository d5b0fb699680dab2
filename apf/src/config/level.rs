//! Parses the spec of a PriorityLevelConfiguration into types that rule out inconsistent states.

use api::flowcontrol::v1::{
    LimitedPriorityLevelConfiguration, PriorityLevelConfigurationSpec, QueuingConfiguration,
};

use crate::shuffle_shard::{Dealer, DealerError};

/// The name of the exempt level and of its FlowSchema.
pub const EXEMPT: &str = "exempt";
/// The name of the level and FlowSchema for requests that no other FlowSchema matches.
pub(crate) const CATCH_ALL: &str = "catch-all";

/// The parsed spec of a priority level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LevelSpec {
    /// The level's weight when the server's seats are divided among all levels.
    pub nominal_concurrency_shares: u32,
    /// The percentage of its nominal seats that other levels may borrow.
    pub lendable_percent: u32,
    /// Whether the level is exempt or limited.
    pub kind: LevelKind,
}

/// Whether a priority level is exempt or limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LevelKind {
    /// Every request executes immediately.
    Exempt,
    /// The level has a concurrency limit.
    Limited {
        /// The borrowing cap, as a percentage of the nominal seats; unlimited if unset.
        borrowing_limit_percent: Option<u32>,
        /// How to handle a request when no seat is free.
        response: LimitResponse,
    },
}

/// How a limited priority level handles a request when no seat is free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitResponse {
    /// Reject the request.
    Reject,
    /// Queue the request.
    Queue(Queuing),
}

/// The queuing configuration of a priority level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Queuing {
    /// Selects the queues that each flow may join (shuffle sharding).
    pub dealer: Dealer,
    /// How many requests may wait in a queue while all seats are taken.
    pub queue_length_limit: u32,
}

/// The reason that a PriorityLevelConfiguration is unusable. Such an object is treated as absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BrokenLevel {
    /// `type` disagrees with the `exempt` and `limited` fields. This includes type `Exempt` without
    /// `spec.exempt`, although API validation accepts that.
    #[error("spec.type disagrees with spec.exempt and spec.limited")]
    TypeMismatch,
    /// The level named `exempt` must be exempt, and no other level may be.
    #[error("spec.type must be Exempt if and only if the name is exempt")]
    ExemptName,
    /// `limitResponse.type` disagrees with `limitResponse.queuing`.
    #[error("limitResponse.type disagrees with limitResponse.queuing")]
    ResponseMismatch,
    /// `queues` and `handSize` are invalid for shuffle sharding.
    #[error(transparent)]
    Dealer(#[from] DealerError),
}

impl LevelSpec {
    /// Parses the spec of the object named `name`.
    ///
    /// # Errors
    ///
    /// [`BrokenLevel`] if the spec is inconsistent.
    pub fn read(name: &str, spec: &PriorityLevelConfigurationSpec) -> Result<Self, BrokenLevel> {
        let spec = match (spec.level_type.as_str(), &spec.exempt, &spec.limited) {
            ("Exempt", Some(exempt), None) => Self {
                nominal_concurrency_shares: non_negative_or_zero(exempt.nominal_concurrency_shares),
                lendable_percent: non_negative_or_zero(exempt.lendable_percent),
                kind: LevelKind::Exempt,
            },
            ("Limited", None, Some(limited)) => Self {
                nominal_concurrency_shares: non_negative_or_zero(
                    limited.nominal_concurrency_shares,
                ),
                lendable_percent: non_negative_or_zero(limited.lendable_percent),
                kind: parse_limited(limited)?,
            },
            _ => return Err(BrokenLevel::TypeMismatch),
        };
        if spec.is_exempt() != (name == EXEMPT) {
            return Err(BrokenLevel::ExemptName);
        }
        Ok(spec)
    }

    /// Whether the level is exempt from concurrency limits.
    #[must_use]
    pub fn is_exempt(&self) -> bool {
        self.kind == LevelKind::Exempt
    }

    /// The queuing configuration, if the level has queues.
    #[must_use]
    pub fn queuing(&self) -> Option<Queuing> {
        match self.kind {
            LevelKind::Limited { response: LimitResponse::Queue(queuing), .. } => Some(queuing),
            LevelKind::Limited { response: LimitResponse::Reject, .. } | LevelKind::Exempt => None,
        }
    }
}

fn parse_limited(limited: &LimitedPriorityLevelConfiguration) -> Result<LevelKind, BrokenLevel> {
    let response = &limited.limit_response;
    let response = match (response.response_type.as_str(), &response.queuing) {
        ("Reject", None) => LimitResponse::Reject,
        ("Queue", Some(queuing)) => LimitResponse::Queue(parse_queuing(queuing)?),
        _ => return Err(BrokenLevel::ResponseMismatch),
    };
    let borrowing_limit_percent =
        limited.borrowing_limit_percent.map(|percent| non_negative_or_zero(Some(percent)));
    Ok(LevelKind::Limited { borrowing_limit_percent, response })
}

fn parse_queuing(queuing: &QueuingConfiguration) -> Result<Queuing, DealerError> {
    Ok(Queuing {
        dealer: Dealer::new(queuing.queues, queuing.hand_size)?,
        queue_length_limit: non_negative_or_zero(Some(queuing.queue_length_limit)),
    })
}

/// Converts to `u32`, with 0 for a missing or negative number. Defaulting and validation should
/// already have ruled out both cases.
fn non_negative_or_zero(number: Option<i32>) -> u32 {
    number.and_then(|number| u32::try_from(number).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, spec: &str) -> Result<LevelSpec, BrokenLevel> {
        LevelSpec::read(name, &serde_json::from_str(spec).unwrap())
    }

    #[test]
    fn inconsistent_specs_are_rejected() {
        let reject =
            r#""limited":{"nominalConcurrencyShares":1,"limitResponse":{"type":"Reject"}}"#;
        let limited = format!(r#"{{"type":"Limited",{reject}}}"#);
        assert!(read("a", &limited).is_ok());
        assert_eq!(read("exempt", &limited), Err(BrokenLevel::ExemptName));
        let both = format!(r#"{{"type":"Limited","exempt":{{}},{reject}}}"#);
        assert_eq!(read("a", &both), Err(BrokenLevel::TypeMismatch));
        assert_eq!(read("exempt", r#"{"type":"Exempt"}"#), Err(BrokenLevel::TypeMismatch));
        assert_eq!(read("a", r#"{"type":"Exempt","exempt":{}}"#), Err(BrokenLevel::ExemptName));
        let queue = r#"{"type":"Limited","limited":{"limitResponse":{"type":"Queue"}}}"#;
        assert_eq!(read("a", queue), Err(BrokenLevel::ResponseMismatch));
    }
}
