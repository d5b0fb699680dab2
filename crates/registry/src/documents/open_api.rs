//! OpenAPI v2 and v3. The documents are large and seldom requested, so each is rendered on first
//! use, on a blocking thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::status::Status;
use api::time::Timestamp;
use bytes::Bytes;
use codec::json;
use openapi::digest::sha512_hex;
use openapi::resource::{Group, GroupVersion, Version};
use openapi::{v2, v3};
use tokio::sync::OnceCell;

/// How a document is encoded.
#[derive(Debug, Clone, Copy)]
pub enum Encoding {
    /// JSON.
    Json,
    /// The protobuf form of OpenAPI, which is not that of objects.
    Protobuf,
}

/// An encoded document.
#[derive(Debug)]
pub struct Rendered {
    /// Its content.
    pub bytes: Bytes,
    /// The SHA-512 of its content.
    pub hash: String,
    /// When it was rendered.
    pub modified: Timestamp,
}

/// One document of OpenAPI v3. The index needs only its hash, so that is kept apart.
#[derive(Debug)]
pub struct V3Document {
    key: v3::Key,
    hash: OnceCell<String>,
    encoded: [OnceCell<Rendered>; 2],
}

/// The OpenAPI documents of the served groups. Rendering fails only if its thread panics.
#[derive(Debug)]
pub struct OpenApi {
    groups: Arc<Vec<Group>>,
    v2: [OnceCell<Rendered>; 2],
    v3: Vec<Arc<V3Document>>,
}

impl OpenApi {
    /// Shares the unchanged documents with `before`: a CRD changes few of them.
    pub(super) fn new(groups: &Arc<Vec<Group>>, before: Option<&Self>) -> Self {
        let unchanged = before.map(|before| before.unchanged(groups)).unwrap_or_default();
        let document = |key: v3::Key| match unchanged.get(&key) {
            Some(document) => Arc::clone(document),
            None => {
                Arc::new(V3Document { key, hash: OnceCell::new(), encoded: Default::default() })
            }
        };
        let v3 = v3::keys(groups).into_iter().map(document).collect();
        Self { groups: Arc::clone(groups), v2: Default::default(), v3 }
    }

    fn unchanged(&self, groups: &[Group]) -> BTreeMap<&v3::Key, &Arc<V3Document>> {
        let same = |document: &&Arc<V3Document>| match &document.key {
            v3::Key::GroupVersion(key) => {
                let versions = version(&self.groups, key).zip(version(groups, key));
                versions.is_some_and(|(was, is)| was.is_same_as(is))
            }
            _ => true,
        };
        self.v3.iter().filter(same).map(|document| (&document.key, document)).collect()
    }

    /// `/openapi/v2`
    pub async fn v2(&self, encoding: Encoding, now: Timestamp) -> Result<&Rendered, Status> {
        let write = move |groups: &[Group]| match encoding {
            Encoding::Json => json::to_vec(&v2::document(groups)),
            Encoding::Protobuf => v2::encode(&v2::document(groups)),
        };
        self.v2[encoding as usize].get_or_try_init(|| self.render(write, now)).await
    }

    /// `/openapi/v3`: the documents with their hashes, as JSON.
    pub async fn v3_index(&self, now: Timestamp) -> Result<Vec<u8>, Status> {
        let mut hashes = Vec::new();
        for document in &self.v3 {
            hashes.push((&document.key, self.v3_hash(document, now).await?));
        }
        Ok(json::to_vec(&v3::index(hashes)))
    }

    /// The document at `/openapi/v3/KEY`.
    #[must_use]
    pub fn find_v3(&self, key: &str) -> Option<&V3Document> {
        self.v3.iter().find(|document| document.key.to_string() == key).map(Arc::as_ref)
    }

    /// The content of a v3 document.
    pub async fn v3<'a>(
        &self,
        document: &'a V3Document,
        encoding: Encoding,
        now: Timestamp,
    ) -> Result<&'a Rendered, Status> {
        let render = || self.render_v3(&document.key, encoding, now);
        document.encoded[encoding as usize].get_or_try_init(render).await
    }

    /// The hash of a v3 document's JSON.
    pub async fn v3_hash<'a>(
        &self,
        document: &'a V3Document,
        now: Timestamp,
    ) -> Result<&'a str, Status> {
        let hash = || async { Ok(self.render_v3(&document.key, Encoding::Json, now).await?.hash) };
        document.hash.get_or_try_init(hash).await.map(String::as_str)
    }

    async fn render_v3(
        &self,
        key: &v3::Key,
        encoding: Encoding,
        now: Timestamp,
    ) -> Result<Rendered, Status> {
        let key = key.clone();
        let write = move |groups: &[Group]| {
            let document = v3::document(groups, &key).unwrap_or_default();
            match encoding {
                Encoding::Json => json::to_vec(&document),
                Encoding::Protobuf => v3::encode(&document),
            }
        };
        self.render(write, now).await
    }

    async fn render(
        &self,
        write: impl FnOnce(&[Group]) -> Vec<u8> + Send + 'static,
        modified: Timestamp,
    ) -> Result<Rendered, Status> {
        let groups = Arc::clone(&self.groups);
        let rendered = tokio::task::spawn_blocking(move || {
            let bytes = write(&groups);
            Rendered { hash: sha512_hex(&bytes), bytes: bytes.into(), modified }
        });
        rendered.await.map_err(|error| Status::internal_error(&error.to_string()))
    }
}

fn version<'g>(groups: &'g [Group], key: &GroupVersion) -> Option<&'g Version> {
    let group = groups.iter().find(|group| group.name == key.group)?;
    group.versions.iter().find(|version| version.name == key.version)
}
