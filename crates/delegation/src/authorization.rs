//! Authorization webhooks, and the chain of authorizers that they stand in.

use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use auth::User;
use auth::authorize::{Attributes, Authorization, Authorizer, Decision, Target, Union, UserRules};
use expressions::authorization::MatchCondition;
use serde_json::{Value, json};
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::cache::Cache;
use crate::{Endpoint, Version};

/// When a webhook is asked, and what its responses and failures mean.
#[derive(Debug)]
pub struct Policy {
    /// How long an allowance is kept.
    pub authorized_ttl: Duration,
    /// How long any other response is.
    pub unauthorized_ttl: Duration,
    /// `failurePolicy`: [`Decision::NoOpinion`] or [`Decision::Deny`].
    pub on_failure: Decision,
    /// It is asked only if all hold.
    pub conditions: Vec<MatchCondition>,
}

/// A webhook that decides on SubjectAccessReviews.
pub struct AccessWebhook {
    endpoint: Endpoint,
    policy: Policy,
    cache: Cache<Authorization>,
}

impl AccessWebhook {
    /// A webhook with an empty cache.
    #[must_use]
    pub fn new(endpoint: Endpoint, policy: Policy) -> Self {
        Self { endpoint, policy, cache: Cache::new() }
    }

    async fn ask(&self, attributes: &Attributes<'_>) -> Result<Authorization, String> {
        let mut spec = spec(attributes);
        // A condition that is false wins over one that fails.
        let outcomes: Vec<_> =
            self.policy.conditions.iter().map(|condition| condition.holds(&spec)).collect();
        if outcomes.contains(&Ok(false)) {
            return Ok(Authorization::NO_OPINION);
        }
        outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))?;
        drop_empty(&mut spec);
        if let Some(groups) = (self.endpoint.version == Version::V1beta1)
            .then(|| spec.take_member("groups"))
            .flatten()
        {
            spec.set("group", groups);
        }
        let call = async {
            let status = self
                .endpoint
                .review("authorization.k8s.io", "SubjectAccessReview", spec.clone())
                .await;
            let status = status
                .inspect_err(|why| tracing::error!(why, "an authorization webhook failed"))?;
            let (decision, lasts) = match (status.flag("denied"), status.flag("allowed")) {
                (true, _) => (Decision::Deny, self.policy.unauthorized_ttl),
                (false, true) => (Decision::Allow, self.policy.authorized_ttl),
                (false, false) => (Decision::NoOpinion, self.policy.unauthorized_ttl),
            };
            Ok((Authorization { decision, reason: status.text("reason").to_owned().into() }, lasts))
        };
        self.cache.get(&spec, call).await
    }

    fn failed(&self) -> Authorization {
        Authorization { decision: self.policy.on_failure, ..Authorization::NO_OPINION }
    }
}

/// For the checks inside a request, such as impersonation and escalation, which cannot wait: they
/// block their thread, whose other tasks move on. A request's own check is [`Chain::resolve`].
impl Authorizer for AccessWebhook {
    fn authorize(&self, attributes: &Attributes<'_>) -> Authorization {
        let runtime = Handle::try_current()
            .ok()
            .filter(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
        let asked = runtime
            .map(|runtime| tokio::task::block_in_place(|| runtime.block_on(self.ask(attributes))));
        asked.and_then(Result::ok).unwrap_or_else(|| self.failed())
    }

    fn rules_for(&self, _: &User, _: &str) -> UserRules {
        let evaluation_error =
            "webhook authorizer does not support user rule resolution".to_owned();
        UserRules { incomplete: true, evaluation_error, ..UserRules::default() }
    }
}

fn spec(Attributes { user, verb, target }: &Attributes<'_>) -> Value {
    let mut spec = match target {
        Target::NonResource { path } => {
            json!({"nonResourceAttributes": {"path": path, "verb": verb}})
        }
        Target::Resource(it) => {
            json!({"resourceAttributes": {"namespace": it.namespace, "verb": verb, "group": it.group,
            "version": it.version, "resource": it.resource, "subresource": it.subresource, "name": it.name}})
        }
    };
    spec.set("user", user.name.as_str());
    spec.set("groups", user.groups.clone());
    spec.set("extra", json!(user.extra));
    spec.set("uid", user.uid.as_str());
    spec
}

/// CEL sees empty members; the wire has none.
fn drop_empty(spec: &mut Value) {
    let Some(members) = spec.as_object_mut() else { return };
    members.retain(|_, value| *value != "" && *value != json!([]) && *value != json!({}));
    members.get_mut("resourceAttributes").into_iter().for_each(drop_empty);
}

/// One authorizer of a [`Chain`].
#[derive(Clone)]
pub enum Link {
    /// One that decides at once.
    Local(Arc<dyn Authorizer>),
    /// One that has to be called.
    Webhook(Arc<AccessWebhook>),
}

/// The server's authorizers, in order.
#[derive(Clone)]
pub struct Chain(pub Vec<Link>);

/// A [`Chain`] whose webhooks have been asked about one request.
pub struct Resolved {
    /// Decides on that request without waiting.
    pub authorizer: Union,
    /// Why a webhook gave no decision. It matters only if the request is not allowed.
    pub failure: Option<String>,
}

impl Chain {
    /// All of them as one.
    #[must_use]
    pub fn union(&self) -> Union {
        let authorizer = |link: &Link| match link {
            Link::Local(local) => Arc::clone(local),
            Link::Webhook(webhook) => Arc::clone(webhook) as _,
        };
        Union::new(self.0.iter().map(authorizer).collect())
    }

    /// Whether [`Self::resolve`] has anything to do.
    #[must_use]
    pub fn has_webhook(&self) -> bool {
        self.0.iter().any(|link| matches!(link, Link::Webhook(_)))
    }

    /// Asks each webhook that no authorizer before it has made needless.
    pub async fn resolve(&self, attributes: &Attributes<'_>) -> Resolved {
        let (mut decided, mut failure) = (Vec::<Arc<dyn Authorizer>>::new(), None);
        for link in &self.0 {
            match link {
                Link::Local(local) => decided.push(Arc::clone(local)),
                Link::Webhook(_)
                    if Union::new(decided.clone()).authorize(attributes).decision
                        != Decision::NoOpinion =>
                {
                    break;
                }
                Link::Webhook(webhook) => {
                    let asked = webhook.ask(attributes).await.map_err(|why| failure = Some(why));
                    decided.push(Arc::new(Decided(asked.unwrap_or_else(|()| webhook.failed()))));
                }
            }
        }
        Resolved { authorizer: Union::new(decided), failure }
    }
}

struct Decided(Authorization);

impl Authorizer for Decided {
    fn authorize(&self, _: &Attributes<'_>) -> Authorization {
        self.0.clone()
    }

    fn rules_for(&self, _: &User, _: &str) -> UserRules {
        UserRules::default()
    }
}
