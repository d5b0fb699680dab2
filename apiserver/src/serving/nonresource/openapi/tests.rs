//! The hash of a v3 document is computed from its inputs. These tests compare it with the text.

use std::collections::BTreeMap;
use std::sync::Arc;

use ::openapi::digest::sha512_hex;
use bytes::Bytes;
use features::{Features, Gate, Release};
use registry::RuntimeConfig;
use registry::documents::{Documents, Encoding, V3_TEXTS_DIGEST};
use registry::resources::Resources;
use registry::resources::custom::Compiled;
use registry::resources::custom::testing::definition;
use serde_json::{Value, json};

const WIDGETS: &str = "apis/example.com/v1";

fn documents(features: Features, runtime_config: &[&str], crd: &Value) -> Documents {
    let config = RuntimeConfig::parse(runtime_config.iter().copied()).unwrap();
    let mut others = Compiled::new(crd, features.release()).unwrap().serve(false).served;
    others.push(Arc::new(rehearsal::resource()));
    let resources = Resources::built_in(features, &config).with(others.iter());
    Documents::new(&resources, &Arc::default(), None)
}

async fn hash_and_text(documents: &Documents, key: &str) -> (String, Bytes) {
    let document = documents.openapi.find_v3(key).unwrap();
    let now = "2026-01-01T00:00:00Z".parse().unwrap();
    let rendered = documents.openapi.v3(document, Encoding::Json, now).await;
    assert_eq!(rendered.hash, document.hash, "the ETag is the hash");
    (document.hash.clone(), rendered.bytes.clone())
}

#[tokio::test]
async fn the_hash_of_a_crd_document_changes_exactly_when_its_text_does() {
    let schema = "/spec/versions/0/schema/openAPIV3Schema";
    let of = async |crd: &Value| {
        hash_and_text(&documents(Features::of(Release::RECORDED), &[], crd), WIDGETS).await
    };
    let (hash, text) = of(&definition()).await;

    for (parent, member, value, is_shown) in [
        (schema, "description", json!("New."), true),
        ("/spec", "scope", json!("Cluster"), true),
        ("/spec/names", "plural", json!("gadgets"), true),
        ("/spec/names", "kind", json!("Gadget"), true),
        ("/status/acceptedNames", "kind", json!("Gadget"), true),
        ("/status/acceptedNames", "listKind", json!("Widgets"), true),
        ("/spec/versions/0", "selectableFields", json!([{ "jsonPath": ".spec.color" }]), true),
        ("/spec/versions/0/subresources", "scale", Value::Null, true),
        ("/spec/versions/0/subresources", "status", Value::Null, true),
        ("/metadata", "uid", json!("other"), false),
        ("/status/acceptedNames", "shortNames", json!(["other"]), false),
        ("/spec/versions/1", "served", json!(false), false),
    ] {
        let mut crd = definition();
        crd.pointer_mut(parent).unwrap()[member] = value;
        let (new_hash, new_text) = of(&crd).await;
        assert_eq!((new_hash != hash, new_text != text), (is_shown, is_shown), "{parent}/{member}");
    }
}

#[tokio::test]
async fn the_hash_of_a_built_in_document_changes_with_the_flags_that_change_its_text() {
    let without_resize =
        Features::of(Release::RECORDED).with(Gate::InPlacePodVerticalScaling, false);
    for (key, features, runtime_config) in [
        ("version", Features::of(Release::LATEST), None),
        ("api/v1", without_resize, None),
        ("apis/batch/v1", Features::of(Release::RECORDED), Some("batch/v1/cronjobs=false")),
        // A StatefulSet has claims in it, whose type then loses its kind.
        (
            "apis/apps/v1",
            Features::of(Release::RECORDED),
            Some("api/v1/persistentvolumeclaims=false"),
        ),
    ] {
        let usual = documents(Features::of(Release::RECORDED), &[], &definition());
        let (hash, text) = hash_and_text(&usual, key).await;
        let other = documents(features, runtime_config.as_slice(), &definition());
        let (other_hash, other_text) = hash_and_text(&other, key).await;
        assert!(other_text != text, "{key} has the same text");
        assert_ne!(other_hash, hash, "{key}");
    }
}

/// A CRD with each keyword that is not published as it is written.
fn crd_with_rewritten_keywords() -> Value {
    let mut crd = definition();
    let version = &mut crd["spec"]["versions"][0];
    version["selectableFields"] = json!([{ "jsonPath": ".spec.color" }]);
    version["schema"]["openAPIV3Schema"]["properties"]["more"] = json!({
        "type": "object",
        "properties": {
            "port": { "x-kubernetes-int-or-string": true },
            "limit": { "x-kubernetes-int-or-string": true, "anyOf": [{ "minimum": 1 }] },
            "note": { "type": "string", "example": "a", "externalDocs": { "url": "b" } },
            "template": { "type": "object", "x-kubernetes-embedded-resource": true,
                "x-kubernetes-preserve-unknown-fields": true },
        },
    });
    crd
}

#[tokio::test]
#[ignore = "slow: renders every document of every release"]
async fn the_digest_of_the_texts_is_current() {
    let mut digests = BTreeMap::new();
    for release in Release::all() {
        let mut features = Features::of(release);
        for (name, ..) in Features::of(release).gates() {
            features = features.with(Gate::named(name).unwrap(), true);
        }
        let documents = documents(features, &["api/all=true"], &crd_with_rewritten_keywords());
        let index = documents.openapi.v3_index().await;
        for key in index["paths"].as_object().unwrap().keys() {
            let (_, text) = hash_and_text(&documents, key).await;
            digests.insert(format!("{release} {key}"), sha512_hex(&text));
        }
    }

    let digest = sha512_hex(&serde_json::to_vec(&digests).unwrap());
    let current = &digest[..16];
    assert_eq!(
        V3_TEXTS_DIGEST, current,
        "an OpenAPI document has changed: set V3_TEXTS_DIGEST in crate registry to {current}"
    );
}
