//! Checks that the optimized rendering paths give the same bytes as parsing the whole object.

use std::io::Read as _;
use std::sync::Arc;
use std::time::Duration;

use api::schema::{Shape, TypeDef};
use codec::raw::RawTexts;
use features::Release;
use http_body_util::BodyExt as _;
use kinds::table::{Column, Table, cell};
use kinds::table_choice::TableChoice;
use openapi::resource::GroupVersion;
use proptest::prelude::RngExt as _;
use proptest::test_runner::{RngAlgorithm, TestRng};
use registry::RuntimeConfig;
use registry::objects::{ObjectStore, Stores};
use registry::resources::Resources;
use registry::resources::custom::{Compiled, testing::definition};
use storage::cache::Entry;
use storage::memory::Memory;
use storage::{Backend, Key, Revision};
use system::shutdown::Shutdown;
use tokio::time::timeout;

use super::*;
use crate::connections::LargeBody;
use crate::serving::testing::{request, send, start, succeed};

/// The words used for strings in generated objects. Most affect Table cells, and the last one needs
/// JSON escaping.
const WORDS: &str = "a b True False Ready Initialized PodScheduled SchedulingGated Always Running \
    Succeeded Failed Completed Complete Established InternalIP <&\"\u{2028}>";
const TIMES: [&str; 2] = ["2026-01-02T03:04:05Z", "2025-06-07T08:09:10Z"];

/// Generates pseudo-random values of a type, with a constant seed.
struct ObjectGenerator(TestRng);

impl ObjectGenerator {
    fn new() -> Self {
        Self(TestRng::deterministic_rng(RngAlgorithm::ChaCha))
    }

    fn random_below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }

    fn word(&mut self) -> &'static str {
        let words: Vec<_> = WORDS.split(' ').collect();
        words[self.random_below(words.len())]
    }

    fn object(&mut self, type_def: &TypeDef, depth: usize) -> Value {
        let fields = type_def.fields.iter().filter_map(|field| {
            // Make deeply nested fields less likely, so that generating a recursive type
            // terminates.
            let is_present = self.random_below(8) > depth;
            is_present.then(|| (field.name.to_string(), self.value(&field.shape, depth + 1)))
        });
        Value::Object(fields.collect())
    }

    fn value(&mut self, shape: &Shape, depth: usize) -> Value {
        match shape {
            Shape::String(_) => self.word().into(),
            Shape::Bool => (self.random_below(2) == 0).into(),
            Shape::Int32 | Shape::Int64 | Shape::Double | Shape::IntOrString => {
                self.random_below(3).into()
            }
            Shape::Bytes => "YQ==".into(),
            Shape::Time => TIMES[self.random_below(2)].into(),
            Shape::MicroTime => "2026-01-02T03:04:05.000006Z".into(),
            Shape::Quantity => "100m".into(),
            Shape::Struct(type_def) => self.object(type_def, depth),
            Shape::List(list) => {
                (0..=self.random_below(2)).map(|_| self.value(&list.item, depth)).collect()
            }
            Shape::Map(shape) => {
                json!({ "a": self.value(shape, depth), "b": self.value(shape, depth) })
            }
            Shape::Json(_) => json!({ "f:a": { self.word(): {} } }),
        }
    }

    /// Generates an object whose metadata is complete enough for it to be stored.
    fn storable_object(&mut self, resource: &Resource, name: &str) -> Value {
        let mut object = self.object(resource.type_def(), 0);
        object["metadata"] = self.object(ObjectMeta::type_def().unwrap(), 1);
        registry::objects::metadata::set(&mut object, "name", name.into());
        resource.set_type_meta(&mut object);
        object
    }
}

fn presenter(
    resource: &Resource,
    transform: Transform,
    include_object: IncludeObject,
) -> ObjectPresenter<'_> {
    let accepted = Accepted { transform, ..Accepted::JSON };
    let now = "2026-02-03T04:05:06Z".parse().unwrap();
    ObjectPresenter {
        resource,
        form: ResponseForm { accepted, include_object, now, is_audited: false },
    }
}

fn assert_fast_and_slow_rendering_agree(resource: &Resource, object: &Object) {
    let table = Transform::Table(MetaVersion::V1);
    let metadata = Transform::PartialObjectMetadata(MetaVersion::V1);

    // Rendering the first Table caches the row's fields, so the later Tables exercise that cache.
    for (transform, include_object) in [
        (table, IncludeObject::Metadata),
        (table, IncludeObject::None),
        (table, IncludeObject::Object),
        (metadata, IncludeObject::Metadata),
    ] {
        let presenter = presenter(resource, transform, include_object);
        let mut fast = Vec::new();
        presenter.push_item_json(object, &mut fast);
        let plain = presenter.item_from_value(object);
        assert_eq!(String::from_utf8(fast), String::from_utf8(plain), "{resource:?}");
    }

    let presenter = presenter(resource, metadata, IncludeObject::Metadata);
    // The first call encodes the metadata from JSON. After `object.message` has cached the protobuf
    // encoding, the second call takes the metadata from there.
    let from_text = presenter.message(object).unwrap().to_vec();
    drop(object.message(resource));
    assert_eq!(presenter.message(object).unwrap().to_vec(), from_text);

    let plain = protobuf::known::write_text(&presenter.item_from_value(object));
    let message = presenter.message(object).unwrap();
    let kind = meta_kind(MetaVersion::V1, "PartialObjectMetadata");
    assert_eq!(Some(protobuf::seal(&kind, &message)), plain, "{resource:?}");
}

/// Stores generated objects, and renders each in all given versions.
async fn check_rendering_of_random_objects(
    store: &ObjectStore,
    versions: &[Arc<Resource>],
    count: usize,
) {
    let mut generator = ObjectGenerator::new();
    for name in (0..count).map(|number| format!("o{number}")) {
        let object = generator.storable_object(&store.resource, &name);
        let key = store.resource.key("n", &name);
        let entry = store.create(&key, &object, RawTexts::default()).await.unwrap();
        let unstored = Object::unstored(object, store.resource.layout);
        for resource in versions {
            assert_fast_and_slow_rendering_agree(resource, &entry.object);
            assert_fast_and_slow_rendering_agree(resource, &unstored);
        }
    }
}

#[tokio::test]
async fn fast_and_slow_rendering_give_the_same_table_rows_and_metadata() {
    let backend: Arc<dyn Backend> = Arc::new(Memory::default());
    let resources = Resources::built_in(features::Features::default(), &RuntimeConfig::default());
    let (stores, opener) = Stores::open(&backend, &resources).await.unwrap();
    for store in stores.iter() {
        let count = if store.resource.described.plural == "pods" { 60 } else { 10 };
        check_rendering_of_random_objects(store, std::slice::from_ref(&store.resource), count)
            .await;
    }

    let mut crd = definition();
    let paths = [
        ".spec.color",
        ".metadata.resourceVersion",
        ".metadata.labels.*",
        ".apiVersion",
        ".metadata.finalizers[1]",
        ".metadata.ownerReferences[0].name",
        ".metadata.managedFields[-1].manager",
    ];
    let columns = paths.map(|path| json!({ "name": path, "type": "string", "jsonPath": path }));
    let versions = crd["spec"]["versions"].as_array_mut().unwrap();
    let mut same_schema = versions[0].clone();
    same_schema["name"] = json!("v2");
    same_schema["storage"] = json!(false);
    same_schema["additionalPrinterColumns"] = json!(columns);
    versions[1]["additionalPrinterColumns"] = json!(columns);
    versions.push(same_schema);
    let widgets = Compiled::new(&crd, Release::LATEST).unwrap().serve(false);
    let store = opener.open(&widgets.stored).await.unwrap();
    check_rendering_of_random_objects(&store, &widgets.served, 40).await;

    // The printer columns read most of this object, so its computed cells are cached instead of its
    // parsed fields.
    let labels = json!({ "a": "first", "b": "x".repeat(50_000) });
    let large = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
        "metadata": { "name": "large", "labels": labels }, "spec": { "size": 3 } });
    let key = store.resource.key("n", "large");
    let entry = store.create(&key, &large, RawTexts::default()).await.unwrap();
    for resource in &widgets.served {
        let before = rows::row_cost(&entry.object, resource);
        assert_fast_and_slow_rendering_agree(resource, &entry.object);
        assert!(rows::row_cost(&entry.object, resource) < before);
    }
}

#[tokio::test(start_paused = true)]
async fn fast_table_rows_equal_fully_parsed_ones_for_every_kind() {
    let ready =
        start("--enable-rehearsal --runtime-config=api/all=true", Shutdown::default()).await;
    let served = ready.server.registry.served();
    assert!(served.resources.has_resource(rehearsal::GROUP, "faults"));
    let mut generator = ObjectGenerator::new();
    for resource in served.resources.iter().filter(|resource| resource.is_stored_as_served()) {
        for name in ["a", "b", "c", "d", "e", "f"] {
            let object =
                Object::unstored(generator.storable_object(resource, name), resource.layout);
            // The second row is built from what the first has cached.
            for now in ["2026-02-03T04:05:06Z", "2027-02-03T04:05:06Z"] {
                let mut presenter =
                    presenter(resource, Transform::Table(MetaVersion::V1), IncludeObject::None);
                presenter.form.now = now.parse().unwrap();
                let mut row = Vec::new();
                presenter.push_item_json(&object, &mut row);
                assert_eq!(row, presenter.item_from_value(&object), "{resource:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn kept_encodings_of_other_versions_equal_fresh_ones() {
    let ready = start("--runtime-config=api/all=true", Shutdown::default()).await;
    let served = ready.server.registry.served();
    let converted = Vec::from_iter(served.resources.iter().filter(|it| !it.is_stored_as_served()));
    assert!(converted.iter().any(|resource| resource.kind.group == "events.k8s.io"));

    let mut generator = ObjectGenerator::new();
    for resource in converted.repeat(5) {
        let store = served.stores.of(resource).unwrap();
        let object = generator.storable_object(&store.resource, "a");
        let object = Object::unstored(object, resource.layout);
        let entry = Arc::new(Entry::new(Key::new("a"), Revision(0), 0, object));
        let encodings = || {
            let mut item = Vec::new();
            entry.object.push_item_json(resource, &mut item);
            let message = entry.object.message(resource).map(|message| message.to_vec());
            (item, entry.object.full_json(resource), message)
        };

        let fresh = encodings();
        for encoding in [Encoding::Json, Encoding::Protobuf] {
            store.keep_encoding(&entry, resource, encoding);
        }
        assert!(entry.object.kept_encoding(resource, Encoding::Json).is_some());
        assert_eq!(encodings(), fresh, "{resource:?}");
    }
}

#[test]
fn a_table_defined_outside_this_crate_can_read_any_field() {
    static TABLE: Table = Table {
        columns: &[Column::text("UID", ""), Column::text("Times", "")],
        cells: |object, _| vec![cell(object, "/metadata/uid"), cell(object, "/spec/times")],
        sort_key: None,
    };
    for (group, plural) in [("example.com", "things"), ("", "pods")] {
        let Resource { mut described, traits, strategy, .. } = rehearsal::resource();
        described.plural = plural.to_owned();
        let resource = Resource::built_in(
            &GroupVersion::new(group, "v1"),
            described,
            TableChoice::Own(&TABLE),
            traits,
            strategy,
        );
        let mut object = json!({ "metadata": { "name": "a", "uid": "u" }, "spec": { "times": 3 } });
        resource.set_type_meta(&mut object);
        let mut row = Vec::new();
        presenter(&resource, Transform::Table(MetaVersion::V1), IncludeObject::None)
            .push_item_json(&Object::unstored(object, resource.layout), &mut row);
        assert_eq!(api::json::parse(&row).unwrap()["cells"], json!(["u", 3]), "{plural}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_in_chunks_equals_the_list_encoded_as_a_whole() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    let ready = start("", Shutdown::default()).await;
    for number in 0..12 {
        let lines = "a line <of> text that is long enough to be folded\n".repeat(600);
        let map = json!({ "metadata": { "name": format!("m{number}"), "annotations": { "a": lines } },
            "data": { "blank": "x\n\n", "word": "items.go.here" } });
        succeed(&ready, request("admin", "POST", MAPS, &map)).await;
    }
    let get = |query: &str, accept: String, encoding: &str| {
        let mut get = request("admin", "GET", &format!("{MAPS}?{query}"), &Value::Null);
        get.headers_mut().insert("accept", accept.parse().unwrap());
        get.headers_mut().insert("accept-encoding", encoding.parse().unwrap());
        get
    };
    let metadata = ";as=PartialObjectMetadataList;v=v1;g=meta.k8s.io";
    for (limit, count) in [("limit=1", 1), ("limit=11", 11), ("", 12)] {
        // Metadata comes first, so that it is also listed before the objects' protobuf is cached.
        for transform in [metadata, "", ";as=Table;v=v1;g=meta.k8s.io"] {
            let as_type = |media_type: MediaType| format!("{}{transform}", media_type.name());
            let json = succeed(&ready, get(limit, as_type(MediaType::Json), "")).await;
            let mut list = api::json::parse(&json).unwrap();
            assert_eq!(json, [text::to_vec(&list), b"\n".into()].concat());
            let is_table = list["kind"] == "Table";
            assert_eq!(
                list[if is_table { "rows" } else { "items" }].as_array().unwrap().len(),
                count
            );

            // The Age column can change between requests, so each Table response is compared with a
            // re-encoding of itself.
            let query = format!("{limit}&pretty=true");
            let pretty = succeed(&ready, get(&query, as_type(MediaType::Json), "")).await;
            if is_table {
                list = api::json::parse(&pretty).unwrap();
            }
            assert_eq!(pretty, text::to_vec_pretty(&list));
            let yaml = succeed(&ready, get(limit, as_type(MediaType::Yaml), "")).await;
            if is_table {
                list = codec::yaml::read(&yaml).unwrap().tree.into_value();
                assert_eq!(list["rows"].as_array().unwrap().len(), count);
            }
            assert_eq!(yaml, codec::yaml::to_vec(&list));
            if !is_table {
                let bytes = succeed(&ready, get(limit, as_type(MediaType::Protobuf), "")).await;
                assert_eq!(bytes, protobuf::known::write(&list).unwrap());
            }
        }
    }

    let plain = succeed(&ready, get("", "application/json".to_owned(), "")).await;
    let response = send(&ready, get("", "application/json".to_owned(), "gzip")).await;
    assert_eq!(response.headers()["content-encoding"], "gzip");
    let compressed = response.into_body().collect().await.unwrap().to_bytes();
    let mut decompressed = Vec::new();
    flate2::read::GzDecoder::new(&compressed[..]).read_to_end(&mut decompressed).unwrap();
    assert_eq!(decompressed, plain);
}

#[tokio::test(start_paused = true)]
async fn a_list_keeps_its_seats_and_is_counted_when_its_last_chunk_is_sent() {
    const SECRETS: &str = "/api/v1/namespaces/default/secrets";
    let ready = start("", Shutdown::default()).await;
    for name in ["a", "b", "c"] {
        let secret =
            json!({ "metadata": { "name": name }, "stringData": { "a": "x".repeat(100_000) } });
        succeed(&ready, request("admin", "POST", SECRETS, &secret)).await;
    }
    let sum = |name: &str, label: &str| -> f64 {
        let text = ready.server.metrics.text();
        let lines = text.lines().filter(|line| line.starts_with(name) && line.contains(label));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    };
    let executing = || sum("apiserver_flowcontrol_current_executing_requests", "global-default");
    let sent = || sum("apiserver_response_sizes_sum", r#"verb="LIST""#);

    let response = send(&ready, request("user", "GET", SECRETS, &Value::Null)).await;
    assert_eq!((executing(), sent()), (1.0, 0.0));
    let body = response.into_body().collect().await.unwrap().to_bytes();
    assert_eq!((executing(), sent()), (0.0, body.len() as f64));

    // A shutdown waits for a list that the client does not read. At the request's deadline, the
    // list's body ends with an error.
    let path = format!("{SECRETS}?timeout=5s");
    let unread = send(&ready, request("user", "GET", &path, &Value::Null)).await;
    assert!(unread.extensions().get::<LargeBody>().is_some());
    let drained = || timeout(Duration::from_secs(6), ready.server.draining.drained());
    let cut_off = || {
        let terminated = sum("apiserver_request_terminations_total", r#"code="504""#);
        (terminated, sum("apiserver_request_aborts_total", r#"verb="LIST""#))
    };
    assert_eq!(cut_off(), (0.0, 0.0));
    assert!(drained().await.is_err());
    assert_eq!(cut_off(), (1.0, 1.0));
    assert!(unread.into_body().collect().await.is_err());
    assert_eq!(cut_off(), (1.0, 1.0));
    assert!(drained().await.is_ok());
}
