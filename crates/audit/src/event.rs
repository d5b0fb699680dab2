//! What is told of a request at one stage.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use api::status::Status;
use api::time::MicroTime;
use auth::User;
use auth::request_info::RequestInfo;
use bytes::Bytes;
use serde::Serialize;
use serde_json::{Value, json};

use crate::stage::{Level, Stage};

/// How many bytes of the client's name are told.
const USER_AGENT_BYTES_MAX: usize = 1024;
const TRUNCATED: &str = "...TRUNCATED";

/// What is known of a request from its start on.
#[derive(Debug, Clone, PartialEq)]
pub struct Facts {
    /// Names the request.
    pub audit_id: String,
    /// Path and query as they were sent.
    pub request_uri: String,
    /// The verb; for paths the method in lower case.
    pub verb: String,
    /// Who asks; `None` for whoever could not be authenticated.
    pub user: Option<Arc<User>>,
    /// Where from.
    pub source_ips: Vec<IpAddr>,
    /// What the client calls itself.
    pub user_agent: String,
    /// When it came in.
    pub received: MicroTime,
}

impl Facts {
    /// What the client calls itself, as much of it as is told.
    #[must_use]
    pub fn told_user_agent(agent: &str) -> String {
        if agent.len() <= USER_AGENT_BYTES_MAX {
            return agent.to_owned();
        }
        format!("{}{TRUNCATED}", &agent[..agent.floor_char_boundary(USER_AGENT_BYTES_MAX)])
    }

    fn size_bytes(&self) -> usize {
        let Self { audit_id, request_uri, verb, user, source_ips, user_agent, .. } = self;
        let texts = [audit_id, request_uri, verb, user_agent].map(String::len);
        texts.iter().sum::<usize>()
            + user.as_deref().map_or(0, user_bytes)
            + size_of_val(source_ips.as_slice())
    }
}

/// About how many bytes a user's texts have.
fn user_bytes(user: &User) -> usize {
    let User { name, uid, groups, extra } = user;
    let groups = groups.iter().map(String::len).sum::<usize>();
    let extra = extra.iter().flat_map(|(key, values)| std::iter::once(key).chain(values));
    name.len() + uid.len() + groups + extra.map(String::len).sum::<usize>()
}

/// The object that a request is about. Texts that do not apply are empty.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectRef {
    /// The resource, in plural.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub resource: String,
    /// The namespace.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// The uid that the client sent.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// The group.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub api_group: String,
    /// The version of the group.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub api_version: String,
    /// The resource version that the client sent.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub resource_version: String,
    /// The subresource.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subresource: String,
}

impl ObjectRef {
    /// What a request names; nothing if it is for no resource.
    #[must_use]
    pub fn of_request(info: &RequestInfo) -> Option<Self> {
        info.is_resource_request.then(|| Self {
            resource: info.resource.clone(),
            namespace: info.namespace.clone(),
            name: info.name.clone(),
            api_group: info.api_group.clone(),
            api_version: info.api_version.clone(),
            subresource: info.subresource.clone(),
            ..Self::default()
        })
    }

    /// Fills in what the request did not name, from the object it brought.
    pub fn fill_in(&mut self, object: &Value) {
        let metadata = &object["metadata"];
        for (member, name) in [
            (&mut self.namespace, "namespace"),
            (&mut self.name, "name"),
            (&mut self.uid, "uid"),
            (&mut self.resource_version, "resourceVersion"),
        ] {
            if member.is_empty() {
                metadata[name].as_str().unwrap_or_default().clone_into(member);
            }
        }
    }
}

/// How a request was answered.
#[derive(Debug, Clone, PartialEq)]
pub struct Outcome {
    /// A Status without kind and version.
    pub(crate) status: Value,
    /// The HTTP status code.
    pub code: u16,
}

impl Outcome {
    /// With anything but a Status.
    #[must_use]
    pub fn of_code(code: u16) -> Self {
        Self { status: json!({ "metadata": {}, "code": code }), code }
    }

    /// With a Status, sent with this code.
    #[must_use]
    pub fn of_status(status: &Status, code: u16) -> Self {
        Self::of_status_value(&serde_json::to_value(status).unwrap_or_default(), code)
    }

    /// With what is a Status, sent with this code.
    #[must_use]
    pub fn of_status_value(status: &Value, code: u16) -> Self {
        let mut told = json!({ "metadata": {} });
        for member in ["status", "message", "reason", "details"] {
            if let Some(value) = status.get(member) {
                told[member] = value.clone();
            }
        }
        told["code"] = json!(code);
        Self { status: told, code }
    }

    /// With a panic.
    #[must_use]
    pub fn of_panic(why: &str) -> Self {
        let message = format!("APIServer panic'd: {why}");
        let reason = api::status::Reason::InternalError;
        Self::of_status(&Status::failure(500, Some(reason), message), 500)
    }

    /// Not at all, since the client went away.
    #[must_use]
    pub fn closed_early() -> Self {
        let status = json!({ "status": "Success", "message": "Connection closed early" });
        Self::of_status_value(&status, 200)
    }
}

/// What is told of a request at one stage.
#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    /// How much is told.
    pub level: Level,
    /// When.
    pub stage: Stage,
    /// What was known from the start on.
    pub facts: Arc<Facts>,
    /// On whose behalf the request acts, if not on that of who asks.
    pub impersonated: Option<Arc<User>>,
    /// The verb of constrained impersonation that allowed it.
    pub impersonation_constraint: Option<&'static str>,
    /// What it is about.
    pub object_ref: Option<ObjectRef>,
    /// How it was answered, if it was.
    pub outcome: Option<Outcome>,
    /// What was sent: JSON.
    pub request_object: Option<Bytes>,
    /// What was answered: JSON.
    pub response_object: Option<Bytes>,
    /// Whether both are told without their managed fields.
    pub omits_managed_fields: bool,
    /// When the stage was reached.
    pub at: MicroTime,
    /// What else there is to say.
    pub annotations: BTreeMap<String, String>,
}

impl Event {
    /// About how many bytes it takes in memory: at the least all that a client can make long.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        let object = |object: &Option<Bytes>| object.as_ref().map_or(0, Bytes::len);
        let annotations = self.annotations.iter().map(|(key, value)| key.len() + value.len());
        let message = self.outcome.as_ref().and_then(|outcome| outcome.status["message"].as_str());
        size_of::<Self>()
            + self.facts.size_bytes()
            + self.impersonated.as_deref().map_or(0, user_bytes)
            + message.map_or(0, str::len)
            + object(&self.request_object)
            + object(&self.response_object)
            + annotations.sum::<usize>()
    }
}
