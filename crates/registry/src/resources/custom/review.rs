//! CRD conversion webhooks: sends ConversionReviews and checks the responses.

mod batch_size;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use crds::definition;
use crds::float::whole_floats_to_integers;
use crds::schema::Schema;
use patch::go_text;
use serde_json::{Value, json};
use tokio::time::Instant;
use validation::object_meta::{self, Metadata, NameRule};

pub(crate) use self::batch_size::BatchSize;
use super::{CrdVersions, decode};
use api::status::Status;
use codec::json as text;
use https::log_limit::LogLimit;
use https::webhook::{ConfigError, Services, Webhook};

/// How long a webhook may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A conversion that failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("conversion webhook for {kind} {why}")]
pub struct ReviewError {
    kind: Box<GroupVersionKind>,
    why: ConversionFailure,
}

impl ReviewError {
    /// The message for a log. It quotes nothing of the response, which can repeat the objects.
    fn without_response(&self) -> String {
        let why = match &self.why {
            ConversionFailure::Call { loggable_why, .. } => format!("failed: {loggable_why}"),
            ConversionFailure::Response(_) => {
                "reported a failure, or sent no valid review".to_owned()
            }
            ConversionFailure::Count { .. } => self.why.to_string(),
            ConversionFailure::Type { field, .. } | ConversionFailure::Identity { field, .. } => {
                format!("returned an object with the wrong {field}")
            }
            ConversionFailure::Metadata(_) => "returned invalid metadata".to_owned(),
        };
        format!("conversion webhook for {} {why}", self.kind)
    }
}

impl From<ReviewError> for Status {
    fn from(error: ReviewError) -> Self {
        Self::other(error.to_string()).with_loggable_cause(error.without_response())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum ConversionFailure {
    #[error("failed: {why}")]
    Call { why: String, loggable_why: String },
    #[error("failed: {0}")]
    Response(String),
    #[error("returned {received} objects, expected {expected}")]
    Count { received: usize, expected: usize },
    /// The returned object has the wrong kind or version. The message always says index 0, because
    /// kube-apiserver converts one object at a time.
    #[error(
        "returned invalid object at index 0: invalid {field} (expected {expected}, received {received})"
    )]
    Type { field: &'static str, expected: String, received: String },
    #[error("returned invalid object: must have the same {field}: {before} != {after}")]
    Identity { field: &'static str, before: String, after: String },
    #[error("returned invalid metadata: {0}")]
    Metadata(String),
}

/// Converts custom resources to and from one CRD version by calling the conversion webhook.
#[derive(Debug)]
pub struct Reviewed {
    webhook: ConversionWebhook,
    review_version: String,
    pub(super) served: VersionSchema,
    pub(super) stored: VersionSchema,
    /// All versions of the CRD, because a stored object may be in any of them.
    all: CrdVersions,
}

const V1: &str = "apiextensions.k8s.io/v1";

/// A CRD version and its schema.
#[derive(Debug, Clone)]
pub(super) struct VersionSchema {
    pub(super) api_version: String,
    pub(super) schema: Arc<Schema>,
    pub(super) scale: Option<definition::Scale>,
}

/// A CRD's conversion webhook, or the configuration error that each call returns.
pub(super) type ConversionWebhook = Arc<Result<Webhook, ConfigError>>;

pub(super) fn webhook(config: &definition::Webhook) -> ConversionWebhook {
    let mut client_config = config.client_config.clone();
    // Treat a blank `caBundle` as absent: generated CRDs often have a line break there as a
    // placeholder.
    if STANDARD.decode(client_config.text("caBundle")).is_ok_and(|pem| pem.trim_ascii().is_empty())
    {
        client_config.take_member("caBundle");
    }
    Arc::new(Webhook::new(&client_config, TIMEOUT, &https::webhook::CredentialsByHost::default()))
}

impl Reviewed {
    /// Whether the webhook's configuration allows a call.
    pub(crate) fn is_callable(&self) -> bool {
        self.webhook.is_ok()
    }

    pub(crate) fn is_simulated(&self, services: &dyn Services) -> bool {
        matches!(&*self.webhook, Ok(webhook) if webhook.is_simulated(services))
    }

    pub(super) fn new(
        webhook: &ConversionWebhook,
        config: &definition::Webhook,
        served: VersionSchema,
        stored: VersionSchema,
        all: CrdVersions,
    ) -> Self {
        // ConversionReview has the same fields in both versions.
        let known = ["v1", "v1beta1"];
        let mut versions = config.review_versions.iter();
        let version = versions.find(|version| known.contains(&version.as_str()));
        let version = version.map_or("v1", String::as_str);
        Self {
            webhook: Arc::clone(webhook),
            review_version: format!("apiextensions.k8s.io/{version}"),
            served,
            stored,
            all,
        }
    }

    /// Converts stored objects, which may be of any version, to the served version.
    ///
    /// # Errors
    ///
    /// `ReviewError`
    pub async fn to_served(
        &self,
        services: &dyn Services,
        mut objects: Vec<Value>,
    ) -> Result<Vec<Value>, ReviewError> {
        // Apply the defaults of the version that an object is stored in, not the served one.
        for object in &mut objects {
            if let Some(own) = self.all.find(object.text("apiVersion")) {
                own.schema.apply_defaults(object);
            }
        }
        self.to_served_without_defaulting(services, objects, &mut BatchSize::new()).await
    }

    /// Like [`Self::to_served`], for objects whose defaults have already been applied.
    pub(crate) async fn to_served_without_defaulting(
        &self,
        services: &dyn Services,
        objects: Vec<Value>,
        size: &mut BatchSize,
    ) -> Result<Vec<Value>, ReviewError> {
        self.convert(services, objects, &self.served, size).await
    }

    /// Converts to any version of the CRD, served or not, without pruning.
    ///
    /// # Errors
    ///
    /// `ReviewError`
    pub async fn to_version(
        &self,
        services: &dyn Services,
        object: Value,
        api_version: &str,
    ) -> Result<Value, ReviewError> {
        let sent = [object];
        let converted = self.call_webhook(services, &sent, api_version).await;
        Ok(converted
            .map_err(|why| ReviewError { kind: Box::new(kind_of(&sent)), why })?
            .pop()
            .unwrap_or_default())
    }

    /// Converts an object to the storage version.
    ///
    /// # Errors
    ///
    /// `ReviewError`
    pub async fn to_stored(
        &self,
        services: &dyn Services,
        object: Value,
    ) -> Result<Value, ReviewError> {
        let mut stored =
            self.convert(services, vec![object], &self.stored, &mut BatchSize::new()).await?;
        Ok(stored.pop().unwrap_or_default())
    }

    /// Converts objects to the version `wanted`, with separate webhook calls for each source
    /// version.
    async fn convert(
        &self,
        services: &dyn Services,
        mut objects: Vec<Value>,
        wanted: &VersionSchema,
        size: &mut BatchSize,
    ) -> Result<Vec<Value>, ReviewError> {
        let mut others: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, object) in objects.iter().enumerate() {
            let api_version = object.text("apiVersion");
            if api_version != wanted.api_version {
                others.entry(api_version.to_owned()).or_default().push(index);
            }
        }

        for indexes in others.values() {
            let sent: Vec<Value> = indexes.iter().map(|index| objects[*index].clone()).collect();
            let converted =
                self.convert_in_batches(services, &sent, &wanted.api_version, size).await;
            let converted =
                converted.map_err(|why| ReviewError { kind: Box::new(kind_of(&sent)), why });
            let converted = converted.inspect_err(log_failure)?;
            for (index, object) in indexes.iter().zip(converted) {
                objects[*index] = object;
            }
        }

        for object in &mut objects {
            wanted.schema.coerce(object);
            decode::drop_empty_metadata(object);
            whole_floats_to_integers(object);
        }
        Ok(objects)
    }

    /// Converts the objects in batches. A failed batch is retried in smaller batches, and only a
    /// failed call with a single object is an error. kube-apiserver sends single objects, so a
    /// webhook that works there may refuse, drop or reorder several.
    async fn convert_in_batches(
        &self,
        services: &dyn Services,
        objects: &[Value],
        wanted: &str,
        size: &mut BatchSize,
    ) -> Result<Vec<Value>, ConversionFailure> {
        let mut converted = Vec::with_capacity(objects.len());
        while converted.len() < objects.len() {
            let rest = &objects[converted.len()..];
            let batch = prefix_with_unique_uids(&rest[..size.next().min(rest.len())]);
            let began = Instant::now();
            match self.call_webhook(services, batch, wanted).await {
                Ok(part) => {
                    converted.extend(part);
                    size.record_success(batch.len(), began.elapsed());
                }
                Err(failure) if batch.len() == 1 => return Err(failure),
                Err(_) => size.record_failure(batch.len(), began.elapsed()),
            }
        }
        Ok(converted)
    }

    async fn call_webhook(
        &self,
        services: &dyn Services,
        objects: &[Value],
        wanted: &str,
    ) -> Result<Vec<Value>, ConversionFailure> {
        let webhook = self.webhook.as_ref().as_ref();
        let webhook = webhook.map_err(|error| ConversionFailure::Call {
            why: error.to_string(),
            loggable_why: error.to_string(),
        })?;
        let uid = uuid::Uuid::new_v4().to_string();
        let review = json!({
            "kind": "ConversionReview",
            "apiVersion": self.review_version,
            "request": { "uid": uid, "desiredAPIVersion": wanted, "objects": objects },
        });
        let reply = webhook.call(services, text::to_vec(&review).into()).await;
        let reply = reply.map_err(|error| ConversionFailure::Call {
            why: error.to_string(),
            loggable_why: error.without_response(),
        })?;
        let reply = https::webhook::decode(&reply).map_err(ConversionFailure::Response)?;
        if self.review_version == V1 {
            check_v1_response(&reply, &uid).map_err(ConversionFailure::Response)?;
        }
        extract_converted_objects(reply, objects, wanted)
    }
}

/// Returns the longest prefix of `objects` in which no uid repeats. Two revisions of one object
/// must not share a batch: a webhook that keys its results by uid would return the same revision
/// for both, and the response would still look valid.
fn prefix_with_unique_uids(objects: &[Value]) -> &[Value] {
    let mut seen = BTreeSet::new();
    let uids = objects.iter().map(|object| object.member("metadata").text("uid"));
    &objects[..uids.take_while(|uid| uid.is_empty() || seen.insert(*uid)).count()]
}

fn log_failure(error: &ReviewError) {
    static FAILURES: LogLimit = LogLimit::new();
    if let Some(skipped) = FAILURES.admit(&error.kind.to_string()) {
        let why = format!("{:.1000}", error.without_response());
        tracing::warn!(%why, skipped, "a conversion webhook failed");
    }
}

fn kind_of(objects: &[Value]) -> GroupVersionKind {
    let text = |member: &str| {
        let first = objects.first().and_then(|object| object[member].as_str());
        first.unwrap_or_default().to_owned()
    };
    let api_version = text("apiVersion");
    let (group, version) = api_version.split_once('/').unwrap_or(("", &api_version));
    GroupVersionKind::new(group, version, &text("kind"))
}

/// Checks the type and the uid of a response. kube-apiserver checks neither in `v1beta1`.
fn check_v1_response(reply: &Value, uid: &str) -> Result<(), String> {
    if reply["apiVersion"] != V1 || reply["kind"] != "ConversionReview" {
        let given = kind_of(std::slice::from_ref(reply));
        return Err(format!(
            "expected webhook response of {V1}, Kind=ConversionReview, got {given}"
        ));
    }
    match reply["response"].text("uid") {
        given if given == uid || !reply.has("response") => Ok(()),
        given => Err(format!("expected response.uid={uid:?}, got {given:?}")),
    }
}

/// Extracts and checks the converted objects in a webhook's response. The only metadata that a
/// webhook may change is labels and annotations.
fn extract_converted_objects(
    mut reply: Value,
    sent: &[Value],
    wanted: &str,
) -> Result<Vec<Value>, ConversionFailure> {
    let Some(response) = reply.present_mut("response") else {
        return Err(ConversionFailure::Response("no response provided".to_owned()));
    };

    let result = response.member("result");
    match (result.text("status"), result.text("message")) {
        ("Success", _) => {}
        (status, "") => {
            let why = format!("response.result.status was '{status}', not 'Success'");
            return Err(ConversionFailure::Response(why));
        }
        (_, why) => return Err(ConversionFailure::Response(why.to_owned())),
    }

    let objects = response.items_mut("convertedObjects");
    if objects.len() != sent.len() {
        return Err(ConversionFailure::Count { received: objects.len(), expected: sent.len() });
    }
    objects
        .zip(sent)
        .map(|(object, original)| check_and_restore_metadata(object.take(), original, wanted))
        .collect()
}

/// Validates the labels or annotations that a webhook changed.
fn validate_labels_or_annotations(field: &str, value: &Value) -> Result<(), String> {
    let Value::Object(entries) = value else {
        let found = go_text::type_name(value);
        return Err(format!("invalid metadata.{field} of type {found} in converted object"));
    };
    if let Some((key, other)) = entries.iter().find(|(_, value)| !value.is_string()) {
        let found = go_text::type_name(other);
        return Err(format!(
            "metadata.{field}[{key}] must be a string, but is {found} in converted object"
        ));
    }
    let alone = json!({ "metadata": { "name": "any", field: value } });
    let errors = object_meta::validate(&Metadata::of(&alone), NameRule::PathSegment);
    // Reproduce a typo in kube-apiserver's message: `annotation` instead of `annotations`.
    errors.aggregate().map_or(Ok(()), |why| Err(why.replace(".annotations:", ".annotation:")))
}

fn check_and_restore_metadata(
    mut object: Value,
    original: &Value,
    wanted: &str,
) -> Result<Value, ConversionFailure> {
    for (field, expected, received) in [
        ("groupVersion", wanted, object.text("apiVersion")),
        ("kind", original.text("kind"), object.text("kind")),
    ] {
        if expected != received {
            let expected = expected.to_owned();
            let received = received.to_owned();
            return Err(ConversionFailure::Type { field, expected, received });
        }
    }

    for (field, member) in [("name", "name"), ("namespace", "namespace"), ("UID", "uid")] {
        let [before, after] = [original, &object].map(|each| each.member("metadata").text(member));
        if before != after {
            let before = before.to_owned();
            let after = after.to_owned();
            return Err(ConversionFailure::Identity { field, before, after });
        }
    }

    let changed = object["metadata"].take();
    let mut metadata = original["metadata"].clone();
    for member in ["labels", "annotations"] {
        match changed.get(member).filter(|value| !value.is_null()) {
            Some(value) if *value == metadata[member] => {}
            Some(value) => {
                validate_labels_or_annotations(member, value)
                    .map_err(ConversionFailure::Metadata)?;
                metadata[member] = value.clone();
            }
            None => {
                if let Value::Object(fields) = &mut metadata {
                    fields.shift_remove(member);
                }
            }
        }
    }
    object["metadata"] = metadata;
    Ok(object)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::custom::testing::reviewed;
    use https::testing::{Mock, response};
    use https::webhook::testing::{Answering, NoServices};

    fn widget(version: &str, name: &str) -> Value {
        json!({
            "apiVersion": format!("example.com/{version}"),
            "kind": "Widget",
            "metadata": { "name": name, "namespace": "default", "finalizers": ["a/b"] },
            "spec": { "size": 1 },
        })
    }

    /// A mock conversion. It records the source version in a label, and drops the finalizers, which
    /// a webhook is not allowed to do.
    fn convert(sent: &Value) -> Value {
        let request = &sent["request"];
        let objects = request["objects"].as_array().unwrap().iter().map(|object| {
            let mut object = object.clone();
            let metadata = json!({ "name": object["metadata"]["name"], "namespace": "default",
                "labels": { "from": object["apiVersion"].as_str().unwrap().replace('/', "-") } });
            object["metadata"] = metadata;
            object["apiVersion"] = request["desiredAPIVersion"].clone();
            object["spec"]["unknown"] = json!(true);
            object["spec"]["size"] = json!(1.0);
            object["status"] = Value::Null;
            object
        });
        json!({ "apiVersion": V1, "kind": "ConversionReview", "response": {
            "uid": request["uid"],
            "result": { "status": "Success" },
            "convertedObjects": objects.collect::<Vec<_>>(),
        } })
    }

    #[tokio::test]
    async fn objects_of_other_versions_are_converted_and_pruned_but_get_no_defaults() {
        let webhook = Answering::start(|sent| convert(&sent)).await;
        let reviewed = reviewed(&webhook.client_config());
        let stored = vec![widget("v1beta1", "a"), widget("v1", "b"), widget("v1alpha1", "c")];
        let served = reviewed.to_served(&NoServices, stored).await.unwrap();
        for (object, label) in
            served.iter().zip(["example.com-v1beta1", "", "example.com-v1alpha1"])
        {
            assert_eq!(object["apiVersion"], "example.com/v1");
            assert_eq!(object["metadata"]["finalizers"], json!(["a/b"]));
            assert_eq!(object["metadata"]["labels"].text("from"), label);
            let spec = if label.is_empty() {
                json!({ "size": 1, "color": "blue" })
            } else {
                json!({ "size": 1 })
            };
            assert_eq!(object["spec"], spec);
            assert_eq!(object.get("status"), None);
        }
    }

    #[tokio::test]
    async fn a_webhook_failure_is_reported_with_the_kind() {
        let webhook = Answering::start(|sent| {
            json!({ "apiVersion": V1, "kind": "ConversionReview", "response": {
                "uid": sent["request"]["uid"],
                "result": { "status": "Failed", "message": "no way" } } })
        })
        .await;
        let reviewed = reviewed(&webhook.client_config());
        let error =
            reviewed.to_served(&NoServices, vec![widget("v1beta1", "a")]).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "conversion webhook for example.com/v1beta1, Kind=Widget failed: no way"
        );
        assert!(reviewed.to_served(&NoServices, vec![widget("v1", "a")]).await.is_ok());
    }

    async fn assert_converts_all(webhook: &Answering) {
        let names = ["a", "b", "c", "d", "e"];
        let stored = names.map(|name| widget("v1beta1", name)).into();
        let served =
            reviewed(&webhook.client_config()).to_served(&NoServices, stored).await.unwrap();
        assert_eq!(Vec::from_iter(served.iter().map(|object| &object["metadata"]["name"])), names);
    }

    /// Starts a webhook that sends the HTTP response `raw` whenever `fails` is true for the
    /// objects, and otherwise converts them.
    async fn start_failing_webhook(raw: String, fails: fn(&[Value]) -> bool) -> Answering {
        let respond = move |sent: Value| {
            if fails(sent["request"].items("objects")) {
                raw.clone()
            } else {
                response("200 OK", &convert(&sent).to_string())
            }
        };
        Answering(Mock::start(move |seen| respond(serde_json::from_str(&seen.body).unwrap())).await)
    }

    #[tokio::test]
    async fn a_failed_batch_is_retried_in_smaller_batches() {
        let statuses = ["403 Forbidden", "502 Bad Gateway", "504 Gateway Timeout", "200 OK"];
        let responses = statuses.map(|status| response(status, "no"));
        for raw in responses.into_iter().chain(["no HTTP\r\n\r\n".to_owned()]) {
            assert_converts_all(&start_failing_webhook(raw, |objects| objects.len() > 1).await)
                .await;
        }
    }

    #[tokio::test]
    async fn objects_with_the_same_uid_go_in_separate_conversion_reviews() {
        let webhook = Answering::start(|sent| {
            let mut reply = convert(&sent);
            for object in reply["response"].items_mut("convertedObjects") {
                object["metadata"]["uid"] = object["metadata"]["name"].clone();
            }
            reply
        })
        .await;
        let stored = ["a", "a", "b", "a", "c"].map(|name| {
            let mut object = widget("v1beta1", name);
            object["metadata"]["uid"] = json!(name);
            object
        });
        reviewed(&webhook.client_config()).to_served(&NoServices, stored.into()).await.unwrap();
        let seen = webhook.0.seen.lock();
        let reviews =
            seen.iter().map(|request| serde_json::from_str::<Value>(&request.body).unwrap());
        assert_eq!(
            Vec::from_iter(reviews.map(|review| review["request"].items("objects").len())),
            [1, 2, 2]
        );
    }

    #[tokio::test]
    async fn the_batch_size_is_kept_from_one_source_version_to_the_next() {
        let webhook =
            start_failing_webhook(response("502 Bad Gateway", "no"), |objects| objects.len() > 1)
                .await;
        let stored = ["v1alpha1", "v1beta1"].map(|version| vec![widget(version, "a"); 3]).concat();
        reviewed(&webhook.client_config()).to_served(&NoServices, stored).await.unwrap();
        // One call for each object, and one failed batch.
        assert_eq!(webhook.0.seen.lock().len(), 7);
    }

    #[tokio::test]
    async fn a_webhook_that_is_down_fails_a_list_after_at_most_two_failed_calls() {
        let always: fn(&[Value]) -> bool = |_| true;
        let after_one: fn(&[Value]) -> bool = |objects| objects[0]["metadata"]["name"] != "w0";
        for (fails, calls) in [(always, 1), (after_one, 3)] {
            let webhook = start_failing_webhook(response("502 Bad Gateway", "down"), fails).await;
            let stored = (0..64).map(|number| widget("v1beta1", &format!("w{number}"))).collect();
            let failed = reviewed(&webhook.client_config()).to_served(&NoServices, stored).await;
            assert_eq!((failed.is_err(), webhook.0.seen.lock().len()), (true, calls));
        }
    }

    #[tokio::test]
    async fn a_webhook_that_drops_or_reorders_objects_gets_them_one_at_a_time() {
        let mistakes: [fn(&mut Vec<Value>); 2] = [|all| all.truncate(1), |all| all.reverse()];
        for mistake in mistakes {
            let webhook = Answering::start(move |mut sent| {
                mistake(sent["request"]["objects"].as_array_mut().unwrap());
                convert(&sent)
            })
            .await;
            assert_converts_all(&webhook).await;
        }
    }

    #[tokio::test]
    async fn a_webhook_that_refuses_several_objects_gets_them_one_at_a_time() {
        let webhook = Answering::start(|sent| {
            let mut reply = convert(&sent);
            if sent["request"]["objects"].as_array().unwrap().len() > 1 {
                reply["response"]["result"] = json!({ "status": "Failed", "message": "too many" });
            }
            reply
        })
        .await;
        assert_converts_all(&webhook).await;
    }

    #[tokio::test]
    async fn one_bad_object_among_many_fails_after_few_calls() {
        let calls = Arc::new(parking_lot::Mutex::new(0));
        let counted = Arc::clone(&calls);
        let webhook = Answering::start(move |sent| {
            *counted.lock() += 1;
            let mut reply = convert(&sent);
            let objects = sent["request"]["objects"].as_array().unwrap();
            if objects.iter().any(|object| object["metadata"]["name"] == "w63") {
                reply["response"]["result"] = json!({ "status": "Failed", "message": "bad w63" });
            }
            reply
        })
        .await;
        let stored = (0..64).map(|number| widget("v1beta1", &format!("w{number}"))).collect();
        let failed = reviewed(&webhook.client_config()).to_served(&NoServices, stored).await;
        assert!(failed.unwrap_err().to_string().ends_with("failed: bad w63"));
        // Each failed batch is followed by a single object, and at least halves the later batches.
        assert!(*calls.lock() <= 20, "{calls:?}");
    }

    #[test]
    fn a_v1_response_needs_its_type_and_uid() {
        let mut reply = json!({ "response": { "uid": "u" } });
        assert!(
            check_v1_response(&reply, "u").unwrap_err().starts_with("expected webhook response of")
        );
        (reply["apiVersion"], reply["kind"]) = (V1.into(), "ConversionReview".into());
        assert_eq!(check_v1_response(&reply, "u"), Ok(()));
        assert_eq!(
            check_v1_response(&reply, "v").unwrap_err(),
            r#"expected response.uid="v", got "u""#
        );
    }

    #[test]
    fn nothing_but_labels_and_annotations_may_change_in_metadata() {
        let original = widget("v1beta1", "a");
        let reply = |change: &dyn Fn(&mut Value)| {
            let mut object = widget("v1", "a");
            change(&mut object);
            let reply = json!({ "response": { "uid": "u", "result": { "status": "Success" },
                "convertedObjects": [object] } });
            extract_converted_objects(reply, std::slice::from_ref(&original), "example.com/v1")
        };
        assert!(reply(&|_| {}).is_ok());

        let metadata = |field: &str, value: Value| {
            let mut metadata = original["metadata"].clone();
            metadata[field] = value;
            ("metadata", metadata)
        };

        for ((member, wrong), why) in [
            (metadata("name", json!("b")), "object: must have the same name: a != b"),
            (metadata("uid", json!("7")), "object: must have the same UID:  != 7"),
            (metadata("namespace", json!("")), "object: must have the same namespace: default != "),
            (("metadata", Value::Null), "object: must have the same name: a != "),
            (
                ("apiVersion", json!("example.com/v2")),
                "object at index 0: invalid groupVersion (expected example.com/v1, received example.com/v2)",
            ),
            (
                ("kind", json!("Gadget")),
                "object at index 0: invalid kind (expected Widget, received Gadget)",
            ),
            (
                metadata("labels", json!({ "a": 1 })),
                "metadata: metadata.labels[a] must be a string, but is int64 in converted object",
            ),
            (
                metadata("labels", json!("a")),
                "metadata: invalid metadata.labels of type string in converted object",
            ),
            (
                metadata("annotations", json!({ "a b": "" })),
                "metadata: metadata.annotation: Invalid value: \"a b\"",
            ),
        ] {
            let error = reply(&|object| object[member] = wrong.clone()).unwrap_err().to_string();
            assert!(error.starts_with(&format!("returned invalid {why}")), "{error}");
        }
    }

    #[test]
    fn a_response_must_have_as_many_objects_as_the_request() {
        let success = |objects: Value| json!({ "response": { "result": { "status": "Success" }, "convertedObjects": objects } });
        for (reply, why) in [
            (success(json!([])), "returned 0 objects, expected 1"),
            (success(Value::Null), "returned 0 objects, expected 1"),
            (success(json!([{}, {}])), "returned 2 objects, expected 1"),
            (json!({}), "failed: no response provided"),
            (json!({ "response": {} }), "failed: response.result.status was '', not 'Success'"),
        ] {
            let error =
                extract_converted_objects(reply, &[widget("v1beta1", "a")], "example.com/v1")
                    .unwrap_err();
            assert_eq!(error.to_string(), why);
        }
    }
}
