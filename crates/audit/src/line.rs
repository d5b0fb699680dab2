//! Formats events as log lines.

use std::borrow::Cow;

use api::json::compact;
use api::quote::go_quote;
use auth::User;
use bytes::Bytes;
use serde::Serialize;
use serde_json::Value;

use crate::event::{Event, ObjectRef};
use crate::managed_fields::without_managed_fields;
use crate::stage::Level;

const TRUNCATED: &str = "audit.k8s.io/truncated";

/// The fields of an event's JSON form that precede its bodies, in kube-apiserver's order.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventHead<'e> {
    kind: &'static str,
    api_version: &'static str,
    level: &'static str,
    #[serde(rename = "auditID")]
    audit_id: &'e str,
    stage: &'static str,
    #[serde(rename = "requestURI")]
    request_uri: &'e str,
    verb: &'e str,
    user: WireUser<'e>,
    #[serde(skip_serializing_if = "Option::is_none")]
    impersonated_user: Option<WireUser<'e>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    authentication_metadata: Option<Value>,
    #[serde(rename = "sourceIPs", skip_serializing_if = "<[_]>::is_empty")]
    source_ips: &'e [std::net::IpAddr],
    #[serde(skip_serializing_if = "str::is_empty")]
    user_agent: &'e str,
    #[serde(skip_serializing_if = "Option::is_none")]
    object_ref: Option<&'e ObjectRef>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response_status: Option<&'e Value>,
}

/// The fields that follow the bodies.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventTail<'e> {
    request_received_timestamp: String,
    stage_timestamp: String,
    #[serde(skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    annotations: &'e std::collections::BTreeMap<String, String>,
}

#[derive(Serialize)]
struct WireUser<'e> {
    #[serde(skip_serializing_if = "str::is_empty")]
    username: &'e str,
    #[serde(skip_serializing_if = "str::is_empty")]
    uid: &'e str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    groups: &'e [String],
    #[serde(skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    extra: Cow<'e, std::collections::BTreeMap<String, Vec<String>>>,
}

impl<'e> WireUser<'e> {
    fn of(user: &'e User) -> Self {
        let User { name, uid, groups, extra } = user;
        Self { username: name, uid, groups, extra: Cow::Borrowed(extra) }
    }

    fn unauthenticated() -> Self {
        Self { username: "", uid: "", groups: &[], extra: Cow::default() }
    }
}

/// An event as JSON, with a newline at the end.
#[must_use]
pub fn json(event: &Event) -> String {
    let facts = &event.facts;
    let head = EventHead {
        kind: "Event",
        api_version: "audit.k8s.io/v1",
        level: event.level.name(),
        audit_id: &facts.audit_id,
        stage: event.stage.name(),
        request_uri: &facts.request_uri,
        verb: &facts.verb,
        user: facts.user.as_deref().map_or_else(WireUser::unauthenticated, WireUser::of),
        impersonated_user: event.impersonated.as_deref().map(WireUser::of),
        authentication_metadata: event
            .impersonation_constraint
            .map(|verb| serde_json::json!({ "impersonationConstraint": verb })),
        source_ips: &facts.source_ips,
        user_agent: &facts.user_agent,
        object_ref: event.object_ref.as_ref(),
        response_status: event.outcome.as_ref().map(|outcome| &outcome.status),
    };
    let tail = EventTail {
        request_received_timestamp: facts.received.to_string(),
        stage_timestamp: event.at.to_string(),
        annotations: &event.annotations,
    };

    // Serialization cannot fail: all map keys are strings.
    let mut text = serde_json::to_string(&head).unwrap_or_default();
    let tail = serde_json::to_string(&tail).unwrap_or_default();

    // The bodies are JSON already, and take the place of the braces between head and tail.
    text.pop();
    let bodies =
        [("requestObject", &event.request_object), ("responseObject", &event.response_object)];
    for (name, body) in bodies {
        if let Some(body) = body.as_ref().and_then(|it| embedded(it, event.omits_managed_fields)) {
            text.extend([",\"", name, "\":", &body]);
        }
    }
    text.extend([",", tail.trim_start_matches('{')]);

    let mut line = compact(&text);
    line.push('\n');
    line
}

/// Joins lines from [`json`] into an `EventList`, removing `kind` and `apiVersion` from each item.
#[must_use]
pub fn list<'a>(lines: impl IntoIterator<Item = &'a str>) -> String {
    const HEAD: &str = r#"{"kind":"Event","apiVersion":"audit.k8s.io/v1","#;
    let item = |line: &str| format!("{{{}", line.trim_start_matches(HEAD).trim_end());
    let items = Vec::from_iter(lines.into_iter().map(item)).join(",");
    format!(
        r#"{{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{{}},"items":[{items}]}}"#
    )
}

/// A body as embedded in an event; `None` if it is not JSON.
fn embedded(object: &Bytes, omits_managed_fields: bool) -> Option<Cow<'_, str>> {
    let text = std::str::from_utf8(object).ok()?;
    let without = if omits_managed_fields { without_managed_fields(text) } else { None };
    without.map(Cow::Owned).or_else(|| api::json::is_valid(text).then_some(text.into()))
}

/// An event in the `legacy` text format, with a newline at the end.
#[must_use]
pub fn legacy(event: &Event) -> String {
    let facts = &event.facts;
    let user = facts.user.as_deref().filter(|user| !user.name.is_empty());
    let name = user.map_or("<none>", |user| &user.name);
    let groups = user.filter(|user| !user.groups.is_empty()).map(quoted_groups);

    let (acting, acting_groups) = match event.impersonated.as_deref() {
        None => ("<self>", None),
        Some(user) => (user.name.as_str(), (!user.groups.is_empty()).then(|| quoted_groups(user))),
    };

    let namespace = event.object_ref.as_ref().map(|object| object.namespace.as_str());
    let namespace = namespace.filter(|namespace| !namespace.is_empty()).unwrap_or("<none>");
    let code = event.outcome.as_ref().map(|outcome| outcome.code.to_string());
    let source = facts.source_ips.first().map_or("<unknown>".to_owned(), ToString::to_string);

    format!(
        "{} AUDIT: id={} stage={} ip={} method={} user={} groups={} as={} asgroups={} \
         user-agent={} namespace={} uri={} response=\"{}\"\n",
        trim_fraction_zeros(&facts.received.to_string()),
        go_quote(&facts.audit_id),
        go_quote(event.stage.name()),
        go_quote(&source),
        go_quote(&facts.verb),
        go_quote(name),
        go_quote(groups.as_deref().unwrap_or("<none>")),
        go_quote(acting),
        go_quote(acting_groups.as_deref().unwrap_or("<lookup>")),
        go_quote(&facts.user_agent),
        go_quote(namespace),
        go_quote(&facts.request_uri),
        code.as_deref().unwrap_or("<deferred>"),
    )
}

fn quoted_groups(user: &User) -> String {
    let quoted: Vec<String> = user.groups.iter().map(|group| go_quote(group)).collect();
    quoted.join(",")
}

/// Trims the trailing zeros of a timestamp's fraction, like Go's `RFC3339Nano`.
fn trim_fraction_zeros(time: &str) -> String {
    let digits = time.trim_end_matches('Z').trim_end_matches('0').trim_end_matches('.');
    format!("{digits}Z")
}

/// The error for an event that is too large even without its request and response bodies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooLarge;

/// Drops an event's request and response bodies if its JSON exceeds `bytes_max`.
///
/// # Errors
///
/// [`TooLarge`] if it still exceeds the limit.
pub fn truncated(event: &Event, bytes_max: usize) -> Result<Cow<'_, Event>, TooLarge> {
    if json(event).len() <= bytes_max {
        return Ok(Cow::Borrowed(event));
    }
    if event.level < Level::Request {
        return Err(TooLarge);
    }
    let mut event = Event { request_object: None, response_object: None, ..event.clone() };
    event.annotations.insert(TRUNCATED.to_owned(), "true".to_owned());
    if json(&event).len() <= bytes_max { Ok(Cow::Owned(event)) } else { Err(TooLarge) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::event::{Facts, Outcome};
    use crate::stage::Stage;

    fn event() -> Event {
        let user = User::new("alice").with_groups(["dev", "qa"]);
        let facts = Facts {
            audit_id: "id-1".to_owned(),
            request_uri: "/api/v1/namespaces/a/configmaps?x=<1>".to_owned(),
            verb: "create".to_owned(),
            user: Some(Arc::new(user)),
            source_ips: vec!["127.0.0.1".parse().unwrap()],
            user_agent: "curl/8".to_owned(),
            received: "2026-11-30T05:27:51.5Z".parse().unwrap(),
        };

        Event {
            level: Level::RequestResponse,
            stage: Stage::ResponseComplete,
            facts: Arc::new(facts),
            impersonated: None,
            impersonation_constraint: None,
            object_ref: Some(ObjectRef {
                resource: "configmaps".to_owned(),
                namespace: "a".to_owned(),
                api_version: "v1".to_owned(),
                ..ObjectRef::default()
            }),
            outcome: Some(Outcome::of_code(201)),
            request_object: Some(Bytes::from_static(b"{\"a\": \"<b>\"}")),
            response_object: None,
            omits_managed_fields: false,
            at: "2026-11-30T05:27:51.500001Z".parse().unwrap(),
            annotations: BTreeMap::from([("k".to_owned(), "v".to_owned())]),
        }
    }

    #[test]
    fn the_size_of_an_event_includes_the_name_from_the_request_body() {
        let mut long = event();
        long.object_ref.as_mut().unwrap().name = "n".repeat(1000);
        assert_eq!(long.size_bytes(), event().size_bytes() + 1000);
    }

    #[test]
    fn an_event_is_one_line_of_json_in_kube_apiservers_order() {
        assert_eq!(
            json(&event()),
            concat!(
                r#"{"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"RequestResponse","#,
                r#""auditID":"id-1","stage":"ResponseComplete","#,
                r#""requestURI":"/api/v1/namespaces/a/configmaps?x=\u003c1\u003e","verb":"create","#,
                r#""user":{"username":"alice","groups":["dev","qa"]},"sourceIPs":["127.0.0.1"],"#,
                r#""userAgent":"curl/8","objectRef":{"resource":"configmaps","namespace":"a","#,
                r#""apiVersion":"v1"},"responseStatus":{"metadata":{},"code":201},"#,
                r#""requestObject":{"a":"\u003cb\u003e"},"#,
                r#""requestReceivedTimestamp":"2026-11-30T05:27:51.500000Z","#,
                r#""stageTimestamp":"2026-11-30T05:27:51.500001Z","annotations":{"k":"v"}}"#,
                "\n"
            )
        );
    }

    #[test]
    fn size_includes_all_client_controlled_fields() {
        let small = event();
        let long = "x".repeat(10_000);
        let user = User::new("bob").with_groups([long.as_str()]);
        let longer = Event {
            facts: Arc::new(Facts {
                audit_id: long.clone(),
                verb: long.clone(),
                source_ips: vec!["::1".parse().unwrap(); 1_000],
                ..(*small.facts).clone()
            }),
            impersonated: Some(Arc::new(user)),
            outcome: Some(Outcome::of_panic(&long)),
            ..small.clone()
        };
        assert!(longer.size_bytes() > small.size_bytes() + 4 * long.len() + 999 * 17);
    }

    #[test]
    fn an_unauthenticated_request_has_an_empty_user() {
        let mut event = event();
        event.facts = Arc::new(Facts { user: None, ..(*event.facts).clone() });
        assert!(json(&event).contains(r#""user":{},"#));
        assert!(legacy(&event).contains(r#"user="<none>" groups="<none>""#));
    }

    #[test]
    fn a_body_that_is_not_json_is_omitted() {
        let event = Event { request_object: Some(Bytes::from_static(b"{")), ..event() };
        assert!(!json(&event).contains("requestObject"));
    }

    #[test]
    fn the_legacy_format_is_one_line_of_quoted_strings() {
        let impersonated = Some(Arc::new(User::new("bob")));
        let event = Event { impersonated, outcome: None, ..event() };
        assert_eq!(
            legacy(&event),
            concat!(
                r#"2026-11-30T05:27:51.5Z AUDIT: id="id-1" stage="ResponseComplete" "#,
                r#"ip="127.0.0.1" method="create" user="alice" groups="\"dev\",\"qa\"" as="bob" "#,
                r#"asgroups="<lookup>" user-agent="curl/8" namespace="a" "#,
                r#"uri="/api/v1/namespaces/a/configmaps?x=<1>" response="<deferred>""#,
                "\n"
            )
        );
    }

    #[test]
    fn a_large_event_is_truncated_or_rejected() {
        let large = json!({ "a": "x".repeat(5000) }).to_string();
        let event = Event { request_object: Some(large.into()), ..event() };
        let length = json(&event).len();
        assert_eq!(truncated(&event, length).unwrap().request_object, event.request_object);
        let smaller = truncated(&event, length - 1).unwrap();
        assert_eq!(smaller.request_object, None);
        assert_eq!(smaller.annotations["audit.k8s.io/truncated"], "true");
        assert_eq!(truncated(&event, 100).unwrap_err(), TooLarge);
        let metadata = Event { level: Level::Metadata, ..event.clone() };
        assert_eq!(truncated(&metadata, length - 20).unwrap_err(), TooLarge);
    }
}
