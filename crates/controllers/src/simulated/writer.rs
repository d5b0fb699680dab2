//! Makes a plan's writes as the real controller's user, so that all of admission sees them.

use std::pin::Pin;
use std::sync::Arc;

use api::json::Fields;
use api::status::{Reason, Status};
use auth::User;
use https::log_limit::LogLimit;
use parking_lot::Mutex;
use registry::Subresource;
use registry::admission::Recorder;
use registry::errors::MODIFIED;
use registry::objects::metadata;
use registry::objects::parts::without_managed_fields;
use registry::options::{DeleteOptions, Propagation};
use registry::own_writes::write_needs_admission;
use registry::write::{Deleter, Deletion, LabelSource, UpdatedObject, WriteContext, Written};
use serde_json::Value;
use simulation::reconcile::{Recorded, Refusal, Run, Step};
use simulation::{Program, Resource, Verb, Write};
use tokio::sync::RwLock;

use super::events::{Events, stored_name};
use super::pace::Pace;
use super::{KUBELET, client_for, now};
use crate::Client;
use crate::client::ResourceClient;
use crate::client::authorization;
use crate::runtime::isolation::is_namespace_terminating;

/// This many failures in a row are not logged. Most are brief races, such as a new namespace that
/// has no service account yet.
const QUIET_FAILURES: i64 = 6;

/// Writes the `replicas` of an object to its subresource `scale`. Its uid and resourceVersion are
/// preconditions.
pub type Rescale = for<'a> fn(WriteContext<'a>, Value) -> Rescaled<'a>;
/// The result of a [`Rescale`].
pub type Rescaled<'a> = Pin<Box<dyn Future<Output = Result<(), Status>> + Send + 'a>>;

#[derive(Clone)]
pub(super) struct Writer {
    client: Client,
    user: Arc<User>,
    manager: &'static str,
    /// Writes the `scale` subresource. If `None`, the whole object is updated instead.
    rescale: Rescale,
    events: Arc<Events>,
}

/// A `Recorder` that discards warnings and audit annotations. Simulated writes have no client to
/// warn, and are not audited.
#[derive(Debug)]
struct Unrecorded;

impl Recorder for Unrecorded {
    fn warn(&self, _: String) {}

    fn annotate(&self, _: String, _: String) {}
}

impl Writer {
    pub(super) fn new(
        client: &Client,
        program: Program,
        user: Arc<User>,
        rescale: Rescale,
        events: Arc<Events>,
    ) -> Self {
        let manager = match program {
            Program::Kubelet | Program::Heartbeat => KUBELET,
            Program::Scheduler => "kube-scheduler",
            Program::ControllerManager | Program::Provider => "kube-controller-manager",
        };
        Self { client: client.clone(), user, manager, rescale, events }
    }

    /// Sends a run's requests, and then records its events. No request begins while `brake` is
    /// locked.
    pub(super) async fn carry_out(&self, run: &mut Run, brake: &RwLock<()>, mut pace: Pace) {
        // Reserve the Events' times first, to keep Events in causal order. Another controller may
        // react to a write, and record its own Events, before this run ends.
        let begun = now(&self.client);
        let ticks = self.events.reserve_ticks(run.events_max(), begun);

        let mut first_rejection = None;
        while let Some(mut step) = run.next_step() {
            if step.write.verb == Verb::Create && step.write.resource == Resource::Pod {
                pace.wait_for_room().await;
            }
            drop(brake.read().await);
            let response = Box::pin(self.write(&mut step)).await;
            if let Err(status) = &response
                && run.earlier_failures() >= QUIET_FAILURES
            {
                self.log_refusal(&run.plan.subject, status);
            }

            let response = response.map_err(|status| match status {
                Status { reason: Some(Reason::Conflict | Reason::NotFound), .. }
                    if step.write.verb != Verb::Create =>
                {
                    Refusal::Outdated
                }
                status => {
                    first_rejection.get_or_insert_with(|| status.loggable_summary());
                    Refusal::Rejected(status.message)
                }
            });
            run.record(step, response, now(&self.client));
        }

        for (mut event, tick) in run.take_events(begun).into_iter().zip(ticks) {
            let Ok(events) = ResourceClient::find(&self.client, "", "events") else { return };
            event.object["metadata"]["name"] =
                stored_name(&events.store, &event.object, tick).into();
            let rejection = first_rejection.take_if(|_| event.quotes_rejection);

            let [namespace, name] =
                ["namespace", "name"].map(|field| metadata::text(&event.object, field));
            if !events.needs_admission(namespace, name, Subresource::NONE) {
                self.record(&events, &event, rejection.as_deref()).await;
            } else if self.events.begin_wait(&event.object) {
                // As in Kubernetes, a controller does not wait for a webhook on events.
                let writer = self.clone();
                self.client.spawn(async move {
                    writer.record(&events, &event, rejection.as_deref()).await;
                    writer.events.end_wait(&event.object);
                });
            }
        }
    }

    /// Logs a rejected write. Recording an Event is not enough, because the Event may be rejected
    /// too.
    fn log_refusal(&self, subject: &Value, status: &Status) {
        static LIMIT: LogLimit = LogLimit::new();
        let is_expected =
            status.reason == Some(Reason::Conflict) || is_namespace_terminating(status);
        let [kind, namespace, name] = ["kind", "namespace", "name"].map(|it| subject.text(it));
        if !is_expected && LIMIT.admit(&format!("{} {kind}", self.manager)).is_some() {
            let user = &self.user.name;
            let error = format!("{:.1000}", status.loggable_summary());
            tracing::warn!(
                user,
                kind,
                namespace,
                name,
                error,
                "a simulated controller is refused, and tries again"
            );
        }
    }

    /// Sends one write. For a create, returns the object after admission. Otherwise returns null.
    async fn write(&self, step: &mut Step) -> Result<Value, Status> {
        self.client.rules.catch_up().await?;
        let object = step.write.object.take();
        let Write { verb, resource, .. } = &step.write;
        let verb = *verb;
        let resource = *resource;
        let client = client_for(&self.client, resource)?;
        let [namespace, name] =
            ["namespace", "name"].map(|field| metadata::text(&object, field).to_owned());
        let subresource =
            if verb == Verb::UpdateStatus { Subresource::STATUS } else { Subresource::NONE };

        let mut context = client.context(self.manager, &namespace, &name, subresource);
        let uid = metadata::uid(&object);
        context.options.user = Some(Arc::clone(&self.user));
        context.options.dry_run = step.is_dry_run;
        context.options.recorder = Some(Arc::new(Unrecorded));

        self.authorize(request_of(step), &context).await?;
        if step.is_scale {
            return (self.rescale)(context, object).await.map(|()| Value::Null);
        }

        let decode =
            |object| context.decode(object).map(|(object, _)| object).map_err(Status::bad_request);
        match verb {
            Verb::Create => {
                let labels = LabelSource::of(&object);
                return Ok(match context.create(decode(object)?, labels).await? {
                    Written::Stored(entry) => {
                        without_managed_fields(&entry.object, context.resource)
                    }
                    unstored @ Written::Unstored(_) => unstored.value(context.resource),
                });
            }
            Verb::Bind => drop(context.bind(object).await?),
            Verb::Update | Verb::UpdateStatus => {
                // The object is proposed only once. It has a resourceVersion, so a retry could only
                // conflict.
                let object = Mutex::new(Some(decode(object)?));
                let conflict =
                    || Status::conflict(context.resource.group_resource(), &name, MODIFIED);
                let propose = |_: &Value| {
                    let object = object.lock().take().ok_or_else(conflict)?;
                    Ok(UpdatedObject { object, applied: false, uid: uid.clone() })
                };
                context.update(propose).await?;
            }
            Verb::Delete | Verb::DeleteNow | Verb::DeleteBackground | Verb::DeleteForeground => {
                let options = DeleteOptions {
                    uid,
                    grace_period_seconds: (verb == Verb::DeleteNow).then_some(0),
                    propagation: match verb {
                        Verb::DeleteBackground => Some(Propagation::Background),
                        Verb::DeleteForeground => Some(Propagation::Foreground),
                        _ => None,
                    },
                    ..DeleteOptions::default()
                };
                let deletion = Deletion {
                    registry: &self.client,
                    resource: context.resource,
                    store: &client.store,
                };
                let deleter =
                    Deleter { user: &self.user, recorder: &Unrecorded, of_collection: false };
                deletion
                    .delete(
                        &context.resource.key(&namespace, &name),
                        &name,
                        &options,
                        Some(deleter),
                    )
                    .await?;
            }
        }
        Ok(Value::Null)
    }

    async fn authorize(
        &self,
        (verb, subresource): (&str, &str),
        write: &WriteContext<'_>,
    ) -> Result<(), Status> {
        let mut target = authorization::target(write.resource, (write.namespace, write.name));
        target.subresource = subresource;
        authorization::check(&self.client, &self.user, verb, target).await
    }

    /// Stores an Event, and logs a new Warning unless it is held back as a wait. If its message
    /// quotes the server's error, the log gets `rejection` instead, which is that error without
    /// values.
    async fn record(&self, events: &ResourceClient, event: &Recorded, rejection: Option<&str>) {
        match Box::pin(self.try_record(events, event)).await {
            Ok(is_new) => {
                if let Some(log) = &self.client.failure_log
                    && is_new
                    && !event.is_wait
                {
                    log.event(&event.object, rejection.unwrap_or(event.object.text("message")));
                }
            }
            Err(status) => {
                tracing::debug!(error = status.loggable_summary(), "an event was not recorded");
            }
        }
    }

    /// Returns whether the Event is new, and not a repetition of a stored one.
    async fn try_record(
        &self,
        events: &ResourceClient,
        Recorded { object: new, is_counted, .. }: &Recorded,
    ) -> Result<bool, Status> {
        let [namespace, name] = ["namespace", "name"].map(|field| metadata::text(new, field));
        let mut context = events.context(self.manager, namespace, name, Subresource::NONE);
        context.options.user = write_needs_admission(&context).then(|| Arc::clone(&self.user));

        if events.store.cache.peek(&context.resource.key(namespace, name)).is_none() {
            self.authorize(("create", ""), &context).await?;
            return events.create_missing(&context, new).await.map(|()| true);
        }

        let repeated = |live: &Value| {
            let mut object = live.clone();
            object.set("count", live.int("count").unwrap_or(1).min(i64::from(i32::MAX) - 1) + 1);
            object.set("message", new["message"].clone());
            object.set("lastTimestamp", new["lastTimestamp"].clone());
            Ok(UpdatedObject { object, applied: false, uid: None })
        };
        if *is_counted {
            self.authorize(("patch", ""), &context).await?;
            context.update(repeated).await?;
        }
        Ok(false)
    }
}

/// The verb and the subresource of the real controller's request.
fn request_of(step: &Step) -> (&'static str, &'static str) {
    let update = if step.is_patch { "patch" } else { "update" };
    match step.write.verb {
        Verb::Create => ("create", ""),
        Verb::Bind => ("create", "binding"),
        Verb::Update if step.is_scale => (update, "scale"),
        Verb::Update => (update, ""),
        Verb::UpdateStatus => (update, "status"),
        Verb::Delete | Verb::DeleteNow | Verb::DeleteBackground | Verb::DeleteForeground => {
            ("delete", "")
        }
    }
}
