//! Sends manifests to the server from inside the process, as an administrator.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use admission::dynamic::Exemption;
use api::json::Fields as _;
use api::loggable::may_hold_password;
use api::quote::go_quote;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Method, Request, Response};
use http_body_util::BodyExt as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use validation::format::path_segment;

use super::order::{API_SERVICE, CRD, NAMESPACE, POD, RBAC_GROUP, RESOURCE_QUOTA};
use super::response::LoadResponse;
use super::{Manifest, ManifestError, ManifestFault, dump};
use crate::connections::{ConnectionInfo, IncomingBody};
use crate::serving::filters;
use crate::serving::request::ReceivedRequest;
use crate::serving::server::Server;
use controllers::Simulation;
use controllers::access::role_aggregation::has_own_rules;
use controllers::leadership::observed_lease::LOAD_FIELD_MANAGER;
use controllers::{Controller, Controllers};
use registry::catalog::Catalog;
use registry::crd_changes::{CrdRequirement, wait_for_crd};
use registry::objects::{Abridged, metadata};
use registry::serving::{self, KindLocation};

/// How long a controller may take to react to a loaded object.
const CONTROLLER_WAIT_MAX: Duration = Duration::from_secs(30);
/// The timeout for best-effort waits on a controller. Startup continues if it expires.
pub(super) const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// What a request does with a manifest's object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ManifestAction {
    Read,
    DryRun,
    Write,
}

/// The predicted effect of applying a manifest, ignoring mutations by webhooks and policies.
pub(super) struct ObjectChange {
    /// The object as it is stored now; null if it does not exist yet.
    pub(super) stored: Value,
    pub(super) planned: Value,
}

/// Applies manifests.
pub(crate) struct ManifestLoader<'a> {
    pub(crate) server: &'a Arc<Server>,
    pub(crate) connection: Arc<ConnectionInfo>,
    pub(crate) catalog: &'a Catalog,
    /// The enabled controllers. The loader never waits for a disabled controller.
    pub(crate) controllers: &'a Controllers,
    pub(crate) simulation: Option<&'a Simulation>,
    /// Whether this server is still starting. Aggregated API servers cannot become ready until
    /// startup completes.
    pub(crate) is_starting: bool,
}

impl<'a> ManifestLoader<'a> {
    /// Creates a loader for use during startup. Its requests go through the normal filter chain,
    /// authenticated as the user of `connection`.
    pub(crate) fn new(server: &'a Arc<Server>, connection: Arc<ConnectionInfo>) -> Self {
        Self {
            server,
            connection,
            catalog: &server.registry.catalog,
            controllers: &server.settings.controllers,
            simulation: server.settings.simulation.as_ref(),
            is_starting: true,
        }
    }

    /// Applies objects in order, and stops at the first that is rejected.
    pub(crate) async fn apply(&self, manifests: &[Manifest]) -> Result<(), ManifestError> {
        for manifest in manifests {
            self.apply_one(manifest).await.map_err(|cause| manifest.location.error(cause))?;
        }
        Ok(())
    }

    async fn apply_one(&self, manifest: &Manifest) -> Result<(), ManifestFault> {
        if manifest.group_kind() == POD {
            self.wait_for_service_account(manifest.namespace()).await?;
        }
        self.write(manifest).await
    }

    /// Predicts with a dry run how the manifest would change the stored object. Returns `None` if
    /// nothing would change.
    pub(super) async fn predict_change(&self, manifest: &Manifest) -> Option<ObjectChange> {
        let stored = match self.stored_uid(manifest) {
            Some(_) => self.response_object(manifest, ManifestAction::Read).await,
            None => None,
        };
        let Some(mut stored) = stored else {
            return Some(ObjectChange {
                stored: Value::Null,
                planned: self.object_with_namespace(manifest),
            });
        };

        let planned =
            Exemption::All.covers(self.response_object(manifest, ManifestAction::DryRun)).await;
        let mut planned = planned.unwrap_or_else(|| self.object_with_namespace(manifest));

        // Do not compare the rules of an aggregated ClusterRole if the aggregation controller is
        // their only field manager, because it would overwrite the manifest's rules anyway.
        let is_aggregated =
            manifest.group_kind() == (RBAC_GROUP, "ClusterRole") && planned.has("aggregationRule");
        let has_copied_rules = is_aggregated && !has_own_rules(&stored);
        for object in [&mut stored, &mut planned] {
            // The manifest may also give up rules that it has shared with the controller. Then only
            // `planned` has no rules of its own.
            if has_copied_rules || (is_aggregated && !has_own_rules(object)) {
                object.take_member("rules");
            }
            // Do not compare these fields: an empty list in a manifest can change them, although
            // the content stays the same.
            for field in ["generation", "managedFields"] {
                metadata::set(object, field, Value::Null);
            }
        }

        (stored != planned).then_some(ObjectChange { stored, planned })
    }

    /// Returns the manifest's object with its namespace defaulted, or cleared if it is
    /// cluster-scoped.
    pub(super) fn object_with_namespace(&self, manifest: &Manifest) -> Value {
        let is_namespaced = self.is_namespaced(manifest.api_version(), manifest.kind());
        let namespace = is_namespaced.then(|| manifest.namespace());
        let mut object = manifest.object.clone();
        metadata::set(&mut object, "namespace", namespace.into());
        object
    }

    /// Sends the request, and returns the object in the response, or `None` if it fails.
    async fn response_object(&self, manifest: &Manifest, action: ManifestAction) -> Option<Value> {
        api::json::parse(&self.send(manifest, action).await.ok()?)
    }

    /// Returns the validation error, if any, from a dry run that skips webhooks and policies.
    pub(super) async fn validation_error(&self, manifest: &Manifest) -> Option<String> {
        match Exemption::All.covers(self.send(manifest, ManifestAction::DryRun)).await {
            Err(ManifestFault::Rejected { code: 422, message }) => Some(message),
            _ => None,
        }
    }

    /// Returns the name of the APIService for this kind, if an aggregated API server serves it.
    pub(super) fn api_service_of(&self, api_version: &str, kind: &str) -> Option<String> {
        match serving::locate(&self.catalog.now(), api_version, kind) {
            KindLocation::Aggregated(name) => Some(name),
            KindLocation::Local(..) | KindLocation::Unserved => None,
        }
    }

    pub(super) async fn write(&self, manifest: &Manifest) -> Result<(), ManifestFault> {
        if !manifest.needs_adapting() {
            return self.write_adapted(manifest).await;
        }
        let Some(adapted) = dump::adapt(self, manifest).boxed().await else { return Ok(()) };
        self.write_adapted(&adapted).await
    }

    /// Writes a manifest that has already been through `dump::adapt`.
    pub(super) async fn write_adapted(&self, manifest: &Manifest) -> Result<(), ManifestFault> {
        self.send(manifest, ManifestAction::Write).await.map(drop)
    }

    /// Sends the request for a manifest through the server's filters, and returns the response
    /// body. During startup, an object of a known kind is skipped with a warning if an APIService
    /// has given its group version to an aggregated server.
    async fn send(
        &self,
        manifest: &Manifest,
        action: ManifestAction,
    ) -> Result<Bytes, ManifestFault> {
        let request = self.build_request(manifest, action)?;
        if self.is_starting
            && let Some(name) = self.api_service_of(manifest.api_version(), manifest.kind())
        {
            tracing::warn!(
                "{}: not loaded, as the APIService {name} has its version",
                manifest.location
            );
            return Ok(Bytes::new());
        }

        self.serve(request).await.into_body(manifest, action)
    }

    /// Passes a request through the server's filters.
    pub(super) fn serve(&self, request: Request<IncomingBody>) -> BoxFuture<'static, LoadResponse> {
        let server = Arc::clone(self.server);
        let received = ReceivedRequest::new(request, Arc::clone(&self.connection));
        let record = Arc::clone(&received.record);
        // Box the future. Otherwise a program that spawns the startup future would hit rustc's
        // recursion limit.
        Box::pin(async move {
            let (head, body) = filters::serve(&server, received).boxed().await.into_parts();
            let body = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
            LoadResponse { server, record, response: Response::from_parts(head, body) }
        })
    }

    /// Builds the HTTP request. A write is a server-side apply, or a create if the object has only
    /// a `generateName`.
    pub(super) fn build_request(
        &self,
        manifest: &Manifest,
        action: ManifestAction,
    ) -> Result<Request<IncomingBody>, ManifestFault> {
        let api_version = manifest.api_version();
        let kind = manifest.kind();
        let served = self.catalog.now();
        let resource = served.resources.of_kind(api_version, kind).ok_or_else(|| {
            ManifestFault::UnknownKind {
                api_version: api_version.to_owned(),
                kind: kind.to_owned(),
            }
        })?;

        let segment =
            |field, name| encode_path_segment(field, name).map_err(ManifestFault::Malformed);
        let root = if resource.kind.group.is_empty() { "api" } else { "apis" };
        let mut path = format!("/{root}/{api_version}");
        let mut object = Cow::Borrowed(&manifest.object);
        if manifest.group_kind() == API_SERVICE {
            controllers::crd::take_over_version(object.to_mut(), &served);
        }
        if resource.described.namespaced {
            path += &format!("/namespaces/{}", segment("namespace", manifest.namespace())?);
        } else if object["metadata"].get("namespace").is_some() {
            metadata::set(object.to_mut(), "namespace", Value::Null);
        }
        path += &format!("/{}", resource.described.plural);

        let dry_run = if action == ManifestAction::DryRun { "&dryRun=All" } else { "" };
        let query = format!("fieldManager={LOAD_FIELD_MANAGER}&fieldValidation=Strict{dry_run}");
        let (method, uri, content_type) = match manifest.name() {
            "" => (Method::POST, format!("{path}?{query}"), "application/json"),
            name if action == ManifestAction::Read => {
                (Method::GET, format!("{path}/{}", segment("name", name)?), "application/json")
            }
            name => {
                let uri = format!("{path}/{}?{query}&force=true", segment("name", name)?);
                (Method::PATCH, uri, "application/apply-patch+yaml")
            }
        };

        let body = match (&manifest.crd_versions, &*object) {
            (Some(versions), Value::Object(crd)) => versions.inserted_into(crd),
            _ => serde_json::to_string(&*object)
                .map_err(|error| ManifestFault::Malformed(error.to_string()))?,
        };
        Request::builder()
            .method(method)
            .uri(uri)
            .header(CONTENT_TYPE, content_type)
            .header(USER_AGENT, LOAD_FIELD_MANAGER)
            .body(IncomingBody::whole(body.into()))
            .map_err(|error| ManifestFault::Malformed(error.to_string()))
    }

    /// Waits until the controllers have made an object usable. A CRD is checked without waiting.
    pub(super) async fn wait_until_usable(&self, manifest: &Manifest) -> Result<(), ManifestFault> {
        match manifest.group_kind() {
            CRD => self.check_established(manifest.name()),
            NAMESPACE => self.wait_for_service_account(manifest.name()).await,
            RESOURCE_QUOTA => self.wait_for_quota_status(manifest).await,
            _ => Ok(()),
        }
    }

    /// Waits, with a timeout, until the CRD controller has either started serving the CRD or
    /// rejected its names.
    pub(super) async fn wait_for_definition(&self, name: &str) {
        let is_decided = || {
            self.stored_crd(name).is_none_or(|crd| {
                let conditions = crd.member("status").items("conditions");
                let has = |name: &str, status: &str| {
                    conditions
                        .iter()
                        .any(|condition| condition["type"] == name && condition["status"] == status)
                };
                let has_its_names = crd["status"]["acceptedNames"] == crd["spec"]["names"];
                let is_usable =
                    has("Established", "True") || kinds::definition::awaits_ca_bundle(&crd);
                has("NamesAccepted", "False") || (has_its_names && is_usable)
            })
        };
        poll_until(CONTROLLER_WAIT_MAX, is_decided).await;
        let (plural, group) = name.split_once('.').unwrap_or_default();
        let give_up = tokio::time::Instant::now() + CONTROLLER_WAIT_MAX;
        let _in_time =
            wait_for_crd(self.catalog, group, plural, CrdRequirement::All, give_up).await;
    }

    /// Waits briefly until each namespace has its `default` service account and root CA ConfigMap.
    /// Otherwise their creation would race with the webhooks and policies that are being loaded.
    pub(crate) async fn wait_for_namespace_defaults(&self) {
        let served = self.catalog.now();
        let mut namespaces = served.objects("", "namespaces", "");
        namespaces.retain(|namespace| !metadata::is_being_deleted(namespace));
        for (controller, plural, name) in [
            (Controller::ServiceAccount, "serviceaccounts", "default"),
            (Controller::RootCertificate, "configmaps", "kube-root-ca.crt"),
        ] {
            let has_it = |namespace: &Value| {
                served.stores.peek("", plural, metadata::text(namespace, "name"), name).is_some()
            };
            poll_until(CONTROLLER_TIMEOUT, || {
                !self.controllers.has(controller) || namespaces.iter().all(has_it)
            })
            .await;
        }
    }

    /// Fails if the CRD could not be established. Call it after the CRD controller has seen the
    /// CRD.
    fn check_established(&self, name: &str) -> Result<(), ManifestFault> {
        let crd = self.stored_crd(name).unwrap_or_default();
        let conditions = || crd["status"]["conditions"].as_array().into_iter().flatten();
        if conditions()
            .any(|condition| condition["type"] == "Established" && condition["status"] == "True")
        {
            return Ok(());
        }
        // A missing `caBundle` is only a warning, because an operator may inject it later.
        if kinds::definition::awaits_ca_bundle(&crd) && kinds::definition::is_served(&crd) {
            tracing::warn!(name, "the CRD is not established until it has a valid caBundle");
            return Ok(());
        }
        let failed = conditions().find(|condition| condition["status"] == "False");
        let why = failed
            .and_then(|condition| condition["message"].as_str())
            .unwrap_or("its resource cannot be served");
        Err(ManifestFault::NotReady(format!("CRD {} is not established: {why}", go_quote(name))))
    }

    /// Waits for the namespace's service account `default`, without which admission rejects pods.
    pub(super) async fn wait_for_service_account(
        &self,
        namespace: &str,
    ) -> Result<(), ManifestFault> {
        self.wait_for(Controller::ServiceAccount, "create the default service account", || {
            self.stored_object("", "serviceaccounts", namespace, "default").is_some()
                || self
                    .stored_object("", "namespaces", "", namespace)
                    .is_none_or(|namespace| metadata::is_being_deleted(&namespace))
        })
        .await
    }

    /// Waits until the quota's status is filled in. Until then, admission delays a create that the
    /// quota would charge, and rejects it after a timeout.
    async fn wait_for_quota_status(&self, quota: &Manifest) -> Result<(), ManifestFault> {
        self.wait_for(Controller::ResourceQuota, "count the quota's usage", || {
            let stored = self.stored_object("", "resourcequotas", quota.namespace(), quota.name());
            stored.is_none_or(|quota| quota["status"]["hard"] == quota["spec"]["hard"])
        })
        .await
    }

    async fn wait_for(
        &self,
        controller: Controller,
        task: &str,
        is_done: impl Fn() -> bool,
    ) -> Result<(), ManifestFault> {
        if poll_until(CONTROLLER_WAIT_MAX, || !self.controllers.has(controller) || is_done()).await
        {
            return Ok(());
        }
        let why = format!("the controller did not {task} within {CONTROLLER_WAIT_MAX:?}");
        Err(ManifestFault::NotReady(why))
    }

    pub(super) fn is_namespaced(&self, api_version: &str, kind: &str) -> bool {
        let served = self.catalog.now();
        served
            .resources
            .of_kind(api_version, kind)
            .is_some_and(|resource| resource.described.namespaced)
    }

    pub(super) fn stored_uid(&self, manifest: &Manifest) -> Option<String> {
        let stored = self.find(
            manifest.api_version(),
            manifest.kind(),
            manifest.namespace(),
            manifest.name(),
        );
        metadata::uid(&stored?)
    }

    /// Finds a stored object. The namespace is ignored for a cluster-scoped kind.
    pub(super) fn find(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Option<Value> {
        let served = self.catalog.now();
        let KindLocation::Local(resource, _) = serving::locate(&served, api_version, kind) else {
            return None;
        };
        let namespace = if resource.described.namespaced { namespace } else { "" };
        self.stored_object(&resource.kind.group, &resource.described.plural, namespace, name)
    }

    /// The stored CRD, without its versions.
    fn stored_crd(&self, name: &str) -> Option<Value> {
        let served = self.catalog.peek();
        let crds = served.stores.find(CRD.0, "customresourcedefinitions")?;
        let entry = crds.cache.peek(&crds.resource.key("", name))?;
        Some(Abridged::of(&entry.object, &crds.resource, controllers::crd::VERSIONS).value)
    }

    fn stored_object(
        &self,
        group: &str,
        plural: &str,
        namespace: &str,
        name: &str,
    ) -> Option<Value> {
        let served = self.catalog.peek();
        let entry = served.stores.peek(group, plural, namespace, name)?;
        Some(entry.object.value(&served.stores.find(group, plural)?.resource))
    }
}

/// Polls until `is_done` holds, and returns whether it did within `limit`.
async fn poll_until(limit: Duration, is_done: impl Fn() -> bool) -> bool {
    let done = async {
        while !is_done() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(limit, done).await.is_ok()
}

/// Encodes a name as a URL path segment. Invalid names are rejected, because a slash, for example,
/// would address a subresource.
fn encode_path_segment(field: &str, name: &str) -> Result<String, String> {
    match path_segment(name).first() {
        Some(why) if may_hold_password(name) => {
            Err(format!("metadata.{field}: FieldValueInvalid: {why}"))
        }
        Some(why) => Err(format!("metadata.{field}: Invalid value: {}: {why}", go_quote(name))),
        None => Ok(utf8_percent_encode(name, ESCAPED).to_string()),
    }
}
