//! Where writes meet webhooks and policies.

use std::sync::Arc;

use api::decode::{Tree, decode};
use api::status::Status;
use auth::User;
use serde_json::{Value, json};

use crate::codec::body::set_type_meta;
use crate::codec::protobuf::known;
use crate::dynamic::{
    Compiled, HookRound, Mutated, MutationRound, Objects, Operation, Request, Sender,
    apply_policies, check_policies, mutate, options, validate,
};
use crate::handlers::delete::Deletion;
use crate::handlers::write::WriteContext;
use crate::handlers::{Call, DeleteOptions, versions};
use crate::objects::{ObjectEntry, metadata};
use crate::request::Record;
use crate::resources::GroupVersionKind;
use crate::server::Server;

impl WriteContext<'_> {
    /// Has plugins and webhooks look at an object, and change it. What the one changed, the other
    /// looks at again, once.
    pub(in crate::handlers) async fn admit(
        &self,
        object: &mut Value,
        old: Option<&Value>,
    ) -> Result<Mutated, Status> {
        self.ask_plugins(object, old).await?;
        let compiled = self.server.dynamic.now();
        if !self.server.is_mutating(&compiled) {
            return Ok(Mutated::Unchanged);
        }
        let name = self.object_name(object).to_owned();
        let Some(request) = self.request(&name, old) else { return Ok(Mutated::Unchanged) };
        let (mut rounds, mut changed) = (Rounds::default(), Some(object.take()));
        let first = self.server.change(&compiled, &request, &mut changed, old, &mut rounds);
        let mutated = Box::pin(first).await?;
        if mutated == Mutated::Changed
            && let Some(object) = &mut changed
        {
            self.ask_plugins(object, old).await?;
            rounds.is_second = true;
            let second = self.server.change(&compiled, &request, &mut changed, old, &mut rounds);
            Box::pin(second).await?;
        }
        *object = changed.unwrap_or_default();
        Ok(mutated)
    }

    /// Has PodSecurity, policies and webhooks look at what is to be stored.
    pub(in crate::handlers) async fn admit_valid(
        &self,
        object: &Value,
        old: Option<&Value>,
    ) -> Result<(), Status> {
        self.check_pod_security(object, old)?;
        if self.server.dynamic.is_idle() {
            return Ok(());
        }
        let name = self.object_name(object).to_owned();
        let Some(request) = self.request(&name, old) else { return Ok(()) };
        let objects = Objects { object: Some(object), old };
        Box::pin(self.server.admit_valid(&request, objects)).await
    }

    pub(super) fn object_name<'a>(&'a self, object: &'a Value) -> &'a str {
        if self.name.is_empty() { metadata::text(object, "name") } else { self.name }
    }

    /// The request as webhooks and policies see it; `None` if they do not look at it. What the
    /// server writes by itself is not for them, nor is what a subresource changes of which they have
    /// seen the object.
    fn request<'a>(&'a self, name: &'a str, old: Option<&Value>) -> Option<Request<'a>> {
        let user = self.origin.user.as_deref()?;
        if self.origin.is_admitted {
            return None;
        }
        let (operation, kind) = match old {
            None => (Operation::Create, "CreateOptions"),
            Some(_) => (Operation::Update, "UpdateOptions"),
        };
        Some(Request {
            catalog: &self.server.catalog,
            resource: self.resource,
            subresource: self.part.subresource,
            kind: self.resource.kind.clone(),
            operation,
            namespace: self.namespace,
            name,
            sender: self.server.sender(user),
            dry_run: self.origin.dry_run,
            record: self.origin.record.as_deref(),
            options: options(kind, Some(&self.origin.manager), self.origin.dry_run),
        })
    }
}

/// How often policies and webhooks were gone through.
#[derive(Debug, Default)]
struct Rounds {
    is_second: bool,
    policies: MutationRound,
    webhooks: HookRound,
}

impl Server {
    fn sender<'a>(&'a self, user: &'a User) -> Sender<'a> {
        Sender { user, authorizer: &self.access.authorizer }
    }

    fn is_mutating(&self, compiled: &Compiled) -> bool {
        let on = &self.admission.plugins;
        (!compiled.mutating.is_empty() && on.has("MutatingAdmissionWebhook"))
            || (!compiled.mutations.is_empty() && on.has("MutatingAdmissionPolicy"))
    }

    /// Has policies and then webhooks change an object.
    async fn change(
        &self,
        compiled: &Compiled,
        request: &Request<'_>,
        object: &mut Option<Value>,
        old: Option<&Value>,
        rounds: &mut Rounds,
    ) -> Result<Mutated, Status> {
        let on = &self.admission.plugins;
        let mut mutated = Mutated::Unchanged;
        if !compiled.mutations.is_empty() && on.has("MutatingAdmissionPolicy") {
            if let (true, Some(object)) = (rounds.is_second, object.as_ref()) {
                rounds.policies.next(object);
            }
            let (policies, round) = (&compiled.mutations, &mut rounds.policies);
            mutated = apply_policies(policies, request, object, old, round).await?;
        }
        if !compiled.mutating.is_empty() && on.has("MutatingAdmissionWebhook") {
            if let (true, Some(object)) = (rounds.is_second, object.as_ref()) {
                rounds.webhooks.next(object);
            }
            let (hooks, round) = (&compiled.mutating, &mut rounds.webhooks);
            if mutate(hooks, request, object, old, round).await? == Mutated::Changed {
                mutated = Mutated::Changed;
            }
        }
        Ok(mutated)
    }

    /// Has policies and webhooks look at a request.
    pub(in crate::handlers) async fn admit_valid(
        &self,
        request: &Request<'_>,
        objects: Objects<'_>,
    ) -> Result<(), Status> {
        let (compiled, on) = (self.dynamic.now(), &self.admission.plugins);
        if !compiled.policies.is_empty() && on.has("ValidatingAdmissionPolicy") {
            check_policies(&compiled.policies, request, objects).await?;
        }
        if !compiled.validating.is_empty() && on.has("ValidatingAdmissionWebhook") {
            validate(&compiled.validating, request, objects).await?;
        }
        Ok(())
    }

    /// Has everybody look at a request whose object is not stored, if it has one. Gives the object
    /// if somebody changed it.
    async fn admit_whole(
        &self,
        request: &Request<'_>,
        objects: Objects<'_>,
    ) -> Result<Option<Value>, Status> {
        let (compiled, mut object, mut rounds) =
            (self.dynamic.now(), objects.object.cloned(), Rounds::default());
        let mutated =
            self.change(&compiled, request, &mut object, objects.old, &mut rounds).await?;
        let changed = object.filter(|_| mutated == Mutated::Changed);
        let changed = changed.map(|object| read_as(&request.kind, object)).transpose()?;
        let objects = Objects { object: changed.as_ref().or(objects.object), ..objects };
        self.admit_valid(request, objects).await?;
        Ok(changed)
    }
}

/// What a patch made of an object, which may be anything.
fn read_as(kind: &GroupVersionKind, document: Value) -> Result<Value, Status> {
    let Some(type_def) = known::type_of(kind) else { return Ok(document) };
    let decoded = decode(&type_def, Tree::from(document));
    let mut object = decoded.map_err(|why| Status::internal_error(&why.to_string()))?.value;
    set_type_meta(&mut object, kind);
    Ok(object)
}

/// The options of a deletion as webhooks and policies see them.
fn delete_options(asked: &DeleteOptions) -> Value {
    let propagation = asked.propagation.filter(|_| asked.orphans_asked.is_none());
    let mut shown = options("DeleteOptions", None, asked.dry_run);
    for (member, value) in [("uid", &asked.uid), ("resourceVersion", &asked.resource_version)] {
        if let Some(value) = value {
            shown["preconditions"][member] = json!(value);
        }
    }
    for (member, value) in [
        ("gracePeriodSeconds", json!(asked.grace_period_seconds)),
        ("orphanDependents", json!(asked.orphans_asked)),
        ("propagationPolicy", json!(propagation)),
    ] {
        if !value.is_null() {
            shown[member] = value;
        }
    }
    shown
}

/// Who deletes, for those who have to be asked.
#[derive(Clone, Copy)]
pub(in crate::handlers) struct Deleter<'a> {
    pub(in crate::handlers) user: &'a User,
    pub(in crate::handlers) record: &'a Record,
}

impl Deletion<'_> {
    /// Has everybody look at a deletion.
    pub(in crate::handlers) async fn admit(
        &self,
        deleter: Deleter<'_>,
        entry: &ObjectEntry,
        asked: &DeleteOptions,
    ) -> Result<(), Status> {
        if self.server.dynamic.is_idle() {
            return Ok(());
        }
        let resource = self.resource;
        let shown = versions::as_served(self.server, resource, vec![Arc::clone(entry)]).await?;
        let old = shown.first().unwrap_or(entry).object.value(resource);
        let request = Request {
            catalog: &self.server.catalog,
            resource,
            subresource: "",
            kind: resource.kind.clone(),
            operation: Operation::Delete,
            namespace: metadata::text(&old, "namespace"),
            name: metadata::text(&old, "name"),
            sender: self.server.sender(deleter.user),
            dry_run: asked.dry_run,
            record: Some(deleter.record),
            options: delete_options(asked),
        };
        let objects = Objects { object: None, old: Some(&old) };
        Box::pin(self.server.admit_whole(&request, objects)).await.map(drop)
    }
}

impl Call<'_> {
    /// Has everybody look at a request for a subresource whose objects are of a kind of their own.
    /// Gives the object if somebody changed it.
    pub(in crate::handlers) async fn admit_action(
        &self,
        operation: Operation,
        subresource: &str,
        kind: GroupVersionKind,
        objects: Objects<'_>,
        dry_run: bool,
    ) -> Result<Option<Value>, Status> {
        if self.server.dynamic.is_idle() {
            return Ok(None);
        }
        let request = Request {
            catalog: &self.server.catalog,
            resource: &self.resource,
            subresource,
            kind,
            operation,
            namespace: &self.namespace,
            name: &self.name,
            sender: self.server.sender(&self.request.user),
            dry_run,
            record: Some(&self.request.record),
            options: match operation {
                Operation::Connect => Value::Null,
                Operation::Update => options("UpdateOptions", None, dry_run),
                _ => options("CreateOptions", None, dry_run),
            },
        };
        // A client cannot hide where it acts by leaving that to the path.
        let mut placed = objects.object.filter(|_| operation == Operation::Create).cloned();
        if let Some(object) = &mut placed {
            metadata::set(object, "namespace", self.namespace.as_str().into());
        }
        let objects = Objects { object: placed.as_ref().or(objects.object), ..objects };
        Box::pin(self.server.admit_whole(&request, objects)).await
    }
}
