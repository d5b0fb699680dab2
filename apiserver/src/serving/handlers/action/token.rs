//! The `token` subresource: issues a service account token.

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::status::{GroupResource, Status};
use api::time::Timestamp;
use auth::authenticate::service_account::{BoundObject, ObjectRef, TokenSpec};
use features::Gate;
use serde_json::{Value, json};
use storage::cache::Freshness;
use validation::field::{Error, ErrorList, Path, Shown};

use super::super::ResourceRequest;
use super::super::options::WriteVerb;
use super::{SubresourceInput, object_reply};
use crate::identity::access::Issued;
use crate::serving::response::{HandlerReply, RequestFailure};
use registry::admission::unstored;
use registry::objects::{Object, metadata};

/// The audit annotation for the ID of a new token.
const ISSUED: &str = "authentication.kubernetes.io/issued-credential-id";
const KIND: GroupResource<'static> =
    GroupResource { group: "authentication.k8s.io", resource: "TokenRequest" };

const SECONDS_DEFAULT: i64 = 3600;
const SECONDS_MIN: i64 = 600;
const SECONDS_MAX: i64 = 1 << 32;
/// The `expirationSeconds` of the token volume that admission adds to pods. This unusual value
/// identifies the requests for such mounted tokens.
const MOUNTED_TOKEN_SECONDS: i64 = 3607;
const SECONDS_EXTENDED: i64 = 365 * 86_400;

pub(crate) async fn create(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_accept_and_parent()?;
    let kind = GroupVersionKind::new("authentication.k8s.io", "v1", "TokenRequest");
    let SubresourceInput { mut object, options, accepted } =
        call.read_input(&kind, WriteVerb::Create).await?;
    call.check_body_namespace(&object)?;
    // Set the default lifetime first, so that admission sees it and the client's field manager owns
    // the field.
    object["spec"]["expirationSeconds"] = json!(lifetime(&object["spec"]));

    // This read also brings the caches up to date for admission. Its error is returned later,
    // because admission errors take precedence.
    let account = call.entry(Freshness::Consistent).await;
    let request = call.attributes("token", &kind, options.dry_run);
    let manager = call.request.field_manager(&options.field_manager);
    let mut object = Box::pin(unstored::mutate(&request, object, Some(&manager))).await?;

    check_body_name(&call, &object)?;
    let uid = account?.object.metadata.uid.clone();
    check_given_uid(&call, &object, &uid)?;
    check_attestations(&object["spec"])?;

    let now = call.server.registry.clock.timestamp();
    fill_in_token_request(&call, &mut object, &uid, now);
    check_expiration_seconds(lifetime(&object["spec"]))?;
    call.server.registry.admission.validate(&request, &object).await?;

    issue(&call, &mut object, uid, now)?;
    Ok(object_reply(201, &object, accepted))
}

/// Fills in the TokenRequest's metadata and the defaults of its spec, so that validating admission
/// sees what will be issued. The status stays blank until the token is signed.
fn fill_in_token_request(call: &ResourceRequest, request: &mut Value, uid: &str, now: Timestamp) {
    let has_uid =
        call.server.registry.catalog.features().on(Gate::TokenRequestServiceAccountUIDValidation);
    for (member, value) in [
        ("name", json!(call.name)),
        ("namespace", json!(call.namespace)),
        ("uid", json!(has_uid.then_some(uid))),
        ("creationTimestamp", json!(now.to_string())),
    ] {
        metadata::set(request, member, value);
    }
    let spec = &request["spec"];
    request["spec"] = json!({
        "audiences": audiences(call, spec),
        "expirationSeconds": lifetime(spec),
        "boundObjectRef": spec["boundObjectRef"],
    });
    request["status"] = json!({ "token": "", "expirationTimestamp": null });
}

/// Signs the token for a TokenRequest that has passed admission, and puts it into the status.
fn issue(
    call: &ResourceRequest,
    request: &mut Value,
    uid: String,
    now: Timestamp,
) -> Result<(), Status> {
    let spec = &request["spec"];
    let seconds = capped_lifetime(call, lifetime(spec));
    let mut token = TokenSpec {
        namespace: call.namespace.clone(),
        account: ObjectRef { name: call.name.clone(), uid },
        bound: call.resolve_bound_object(&spec["boundObjectRef"])?,
        audiences: audiences(call, spec),
        lifetime_seconds: seconds,
        warn_after_seconds: None,
    };
    extend_mounted_token_lifetime(call, &mut token);

    let expires = Timestamp::from_unix_seconds(now.unix_seconds().saturating_add(seconds));
    let issued = call.server.keys.issue(&token, now.unix_seconds());
    let Issued { token, id } = issued.map_err(Status::other)?;
    call.request.record.annotate(ISSUED, format!("JTI={id}"));

    request["spec"]["expirationSeconds"] = json!(seconds);
    request["status"] = json!({
        "token": token,
        "expirationTimestamp": expires.unwrap_or(now).to_string(),
    });
    Ok(())
}

/// The body may omit the service account's name and namespace, but must not contradict the path.
fn check_body_name(call: &ResourceRequest, request: &Value) -> Result<(), Status> {
    call.check_body_namespace(request)?;
    let name = metadata::text(request, "name");
    if name.is_empty() || name == call.name {
        return Ok(());
    }
    let path = Path::new("metadata").child("name");
    let why = "must match the service account name if specified";
    let errors: ErrorList = [Error::invalid(&path, name, why)].into_iter().collect();
    let aggregate = errors.aggregate().unwrap_or_default();
    Err(Status::invalid(KIND, &call.name, &aggregate, errors.causes()))
}

/// Rejects a TokenRequest whose UID differs from the service account's, for example because the
/// account was deleted and recreated.
fn check_given_uid(call: &ResourceRequest, request: &Value, uid: &str) -> Result<(), Status> {
    let given = metadata::text(request, "uid");
    if given.is_empty()
        || given == uid
        || !call
            .server
            .registry
            .catalog
            .features()
            .on(Gate::TokenRequestServiceAccountUIDValidation)
    {
        return Ok(());
    }
    let why = format!(
        "the UID in the token request ({given}) does not match the UID of the service account ({uid})"
    );
    Err(Status::conflict(KIND, &call.name, &why))
}

/// Rejects attestations, unless the token is bound to a webhook configuration. Such a binding is
/// not supported, and is rejected later when `boundObjectRef` is resolved.
fn check_attestations(spec: &Value) -> Result<(), Status> {
    let is_for_webhook =
        spec.member("boundObjectRef").text("kind").ends_with("WebhookConfiguration");
    if is_for_webhook || spec.is_blank("attestations") {
        return Ok(());
    }
    let path = Path::new("spec").child("attestations");
    let why = "attestations may only be specified with a webhook bound object reference";
    let errors =
        ErrorList::from_iter([Error::invalid(&path, Shown::json(&spec["attestations"]), why)]);
    let aggregate = errors.aggregate().unwrap_or_default();
    Err(Status::invalid(KIND, "", &aggregate, errors.causes()))
}

fn lifetime(spec: &Value) -> i64 {
    spec["expirationSeconds"].as_i64().unwrap_or(SECONDS_DEFAULT)
}

fn check_expiration_seconds(seconds: i64) -> Result<(), Status> {
    let path = Path::new("spec").child("expirationSeconds");
    let why = match seconds {
        ..SECONDS_MIN => "may not specify a duration less than 10 minutes",
        SECONDS_MIN..=SECONDS_MAX => return Ok(()),
        _ => "may not specify a duration larger than 2^32 seconds",
    };
    let errors: ErrorList = [Error::invalid(&path, seconds, why)].into_iter().collect();
    let aggregate = errors.aggregate().unwrap_or_default();
    Err(Status::invalid(KIND, "", &aggregate, errors.causes()))
}

/// Caps the lifetime at the configured maximum, with a warning.
fn capped_lifetime(call: &ResourceRequest, asked: i64) -> i64 {
    let Some(most) = call.server.keys.seconds_max.filter(|most| *most < asked) else {
        return asked;
    };
    let warning = format!("requested expiration of {asked} seconds shortened to {most} seconds");
    call.request.record.warn(warning);
    most
}

/// Implements `--service-account-extend-token-expiration`: extends the lifetime of a token that is
/// mounted into a pod to one year, because old clients never reload it. The response still reports
/// the short lifetime, so that the kubelet keeps renewing the token.
fn extend_mounted_token_lifetime(call: &ResourceRequest, token: &mut TokenSpec) {
    let own = &call.server.access.authenticator.api_audiences;
    if call.server.settings.authentication.extends_tokens
        && token.lifetime_seconds == MOUNTED_TOKEN_SECONDS
        && matches!(token.bound, Some(BoundObject::Pod { .. }))
        && token.audiences.iter().all(|audience| own.contains(audience))
    {
        token.warn_after_seconds = Some(MOUNTED_TOKEN_SECONDS);
        token.lifetime_seconds = SECONDS_EXTENDED;
    }
}

fn audiences(call: &ResourceRequest, spec: &Value) -> Vec<String> {
    let asked = spec["audiences"].as_array().into_iter().flatten();
    let asked: Vec<String> = asked.filter_map(Value::as_str).map(str::to_owned).collect();
    if asked.is_empty() { call.server.access.authenticator.api_audiences.clone() } else { asked }
}

impl ResourceRequest {
    /// Resolves `boundObjectRef`: the object whose deletion invalidates the token.
    fn resolve_bound_object(&self, reference: &Value) -> Result<Option<BoundObject>, Status> {
        if !reference.is_object() {
            return Ok(None);
        }

        let name = reference.text("name");
        let wanted = reference.text("uid");
        let version = reference.text("apiVersion");
        // These kinds have only one version, so the given version is not checked.
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        let (plural, namespace) = match (group, reference.text("kind")) {
            ("", "Pod") => ("pods", self.namespace.as_str()),
            ("", "Secret") => ("secrets", self.namespace.as_str()),
            ("", "Node") => ("nodes", ""),
            (group, kind) => {
                let kind = GroupVersionKind::new(group, version, kind);
                let why = format!("cannot bind token to object of type {kind}");
                return Err(Status::bad_request(why));
            }
        };

        if name.is_empty() {
            return Err(Status::bad_request("Name parameter required."));
        }
        super::super::check_name_parameter(name)?;
        let resource = GroupResource { group: "", resource: plural };
        let Some(found) =
            self.server.registry.catalog.peek().stores.peek("", plural, namespace, name)
        else {
            return Err(Status::not_found(resource, name));
        };

        let uid = found.object.metadata.uid.clone();
        if !wanted.is_empty() && wanted != uid {
            let why = format!(
                "the UID in the bound object reference ({wanted}) does not match the UID in \
                 record. The object might have been deleted and then recreated"
            );
            return Err(Status::conflict(
                GroupResource { group: "", resource: reference.text("kind") },
                name,
                &why,
            ));
        }

        let bound = ObjectRef { name: name.to_owned(), uid };
        Ok(Some(match plural {
            "pods" => BoundObject::Pod { pod: bound, node: self.node_of_bound_pod(&found.object)? },
            "secrets" => BoundObject::Secret(bound),
            _ => BoundObject::Node(bound),
        }))
    }

    /// Returns a reference to the pod's node, with an empty UID if the Node does not exist. Fails
    /// if the pod runs as a different service account.
    fn node_of_bound_pod(&self, pod: &Object) -> Result<Option<ObjectRef>, Status> {
        let pod = pod.item_value();
        if pod["spec"]["serviceAccountName"] != *self.name {
            return Err(Status::bad_request(format!(
                "cannot bind token for serviceaccount {:?} to pod running with different \
                 serviceaccount name.",
                self.name
            )));
        }
        Ok(pod["spec"]["nodeName"].as_str().map(|name| {
            let node = self.server.served().stores.peek("", "nodes", "", name);
            let uid = node.map(|node| node.object.metadata.uid.clone()).unwrap_or_default();
            ObjectRef { name: name.to_owned(), uid }
        }))
    }
}
