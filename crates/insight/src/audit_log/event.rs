//! An audit event as kube-apiserver writes it.

#![expect(clippy::disallowed_types, reason = "a status code is no user's object")]

use serde::Deserialize;
use serde_json::value::RawValue;

use super::bounds::List;
use super::{Record, RecordError, Sink, Text, time};
use audit::Stage;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an audit event")]
pub(super) struct Event<'a> {
    #[serde(borrow, default, rename = "auditID")]
    audit_id: Text<'a>,
    stage: Text<'a>,
    #[serde(rename = "requestURI")]
    request_uri: Text<'a>,
    verb: Text<'a>,
    user: User<'a>,
    impersonated_user: Option<User<'a>>,
    #[serde(rename = "sourceIPs")]
    source_ips: Option<List<Text<'a>>>,
    user_agent: Option<Text<'a>>,
    response_status: Option<Status<'a>>,
    request_received_timestamp: Text<'a>,
    stage_timestamp: Text<'a>,
    annotations: Option<Annotations<'a>>,
    /// The name of the server that wrote the event. A log shipper may add it to the event itself.
    #[serde(alias = "hostname", alias = "logStream", alias = "logStreamName", alias = "pod")]
    host: Option<Text<'a>>,
}

#[derive(Deserialize)]
struct User<'a> {
    #[serde(borrow, default)]
    username: Text<'a>,
    groups: Option<List<Text<'a>>>,
}

#[derive(Deserialize, Default)]
struct Status<'a> {
    /// Kept raw, because exports also write the code as `200.0` or `"200"`.
    #[serde(borrow)]
    code: Option<&'a RawValue>,
    reason: Option<Text<'a>>,
    message: Option<Text<'a>>,
}

/// The annotations that are read. The aliases exist because Elasticsearch's log shippers replace
/// the dots in keys with underscores.
#[derive(Deserialize, Default)]
struct Annotations<'a> {
    #[serde(rename = "authorization.k8s.io/decision", alias = "authorization_k8s_io/decision")]
    #[serde(borrow)]
    decision: Option<Text<'a>>,
    #[serde(rename = "apiserver.latency.k8s.io/apf-queue-wait")]
    #[serde(alias = "apiserver_latency_k8s_io/apf-queue-wait")]
    queue_wait: Option<Text<'a>>,
    #[serde(rename = "rehearsal.apiserver.test/fault")]
    fault: Option<Text<'a>>,
}

/// Whether the message of a 429 names a cause, such as a disruption budget. A 429 from flow control
/// names none.
pub(super) fn names_a_cause(message: &str) -> bool {
    !message.is_empty() && !message.to_ascii_lowercase().starts_with("too many requests")
}

impl Event<'_> {
    pub(super) fn send(self, server: Option<&str>, sink: &mut dyn Sink) -> Result<(), RecordError> {
        let impersonated = self.impersonated_user.filter(|user| !user.username.0.is_empty());
        let user = impersonated.unwrap_or(self.user);
        let status = self.response_status.unwrap_or_default();
        let Annotations { decision, queue_wait, fault } = self.annotations.unwrap_or_default();
        let code = status.code.map_or("0", |code| code.get().trim_matches('"'));
        let wait = queue_wait.and_then(|wait| api::time::parse_go_duration(&wait.0).ok());

        let record = Record {
            server: self.host.as_ref().map(|host| &*host.0).or(server),
            id: &self.audit_id.0,
            stage: (Stage::ALL.into_iter().find(|known| known.name() == self.stage.0))
                .ok_or_else(|| RecordError::Invalid("stage", self.stage.0.to_string()))?,
            verb: &self.verb.0,
            agent: self.user_agent.as_ref().map_or("", |agent| &agent.0),
            uri: &self.request_uri.0,
            user: &user.username.0,
            groups: Some(user.groups.as_ref().map_or(&[], |groups| &groups.0)),
            source: self
                .source_ips
                .as_ref()
                .and_then(|all| all.0.first())
                .map_or("", |source| &source.0),
            code: code.parse::<f64>().map_err(|_| RecordError::Invalid("code", code.into()))?
                as u16,
            has_reason: status.reason.is_some_and(|reason| !reason.0.is_empty())
                || status.message.is_some_and(|message| names_a_cause(&message.0))
                || fault.is_some(),
            reached_authorization: decision.is_some(),
            queue_wait: wait.and_then(|nanos| u64::try_from(nanos / 1000).ok()),
            received: time::micros(&self.request_received_timestamp.0, "requestReceivedTimestamp")?,
            stage_time: Some(time::micros(&self.stage_timestamp.0, "stageTimestamp")?),
        };
        sink.record(&record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_429_of_flow_control_names_no_cause() {
        assert!(!names_a_cause(""));
        assert!(!names_a_cause("Too many requests, please try again later."));
        assert!(names_a_cause("Cannot evict pod as it would violate the pod's disruption budget."));
    }
}
