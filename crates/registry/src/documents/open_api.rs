//! OpenAPI v2 and v3. The documents are large and rarely requested, so each is rendered on first
//! use, without blocking the threads that serve connections.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use api::status::Status;
use api::time::Timestamp;
use bytes::Bytes;
use codec::json;
use features::Release;
use openapi::digest::sha512_hex;
use openapi::resource::Group;
use openapi::{v2, v3};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::groups::DiscoveryGroups;
use super::kept::wait_for_cpu_unless;
use super::releases::adapt_to_kubernetes_version;
use crate::{blocking, work};

/// Stands for the code and the built-in types in the hash of each v3 document, so that kubectl does
/// not use a document that it has cached from a build with other texts. It is a digest of rendered
/// documents, and a slow test in crate `apiserver` prints the new value when they change.
pub const V3_TEXTS_DIGEST: &str = "C5C6E5DEA224A506";

/// How a document is encoded.
#[derive(Debug, Clone, Copy)]
pub enum Encoding {
    /// JSON.
    Json,
    /// OpenAPI's own protobuf encoding, which differs from the encoding of Kubernetes objects.
    Protobuf,
}

/// An encoded document.
#[derive(Debug)]
pub struct Rendered {
    /// Its content.
    pub bytes: Bytes,
    /// Its ETag, without quotes: in v2 the SHA-512 of its content, and in v3 the document's hash.
    pub hash: String,
    /// When it was rendered.
    pub modified: Timestamp,
}

/// One OpenAPI v3 document, which is rendered on first use.
#[derive(Debug)]
pub struct V3Document {
    key: v3::Key,
    /// The hash in its URL, which changes whenever its text does.
    pub hash: String,
    encoded: [OnceCell<Rendered>; 2],
}

/// The v3 documents by their keys.
type V3Documents = Arc<BTreeMap<String, Arc<V3Document>>>;

/// The OpenAPI documents of the served groups.
#[derive(Debug)]
pub struct OpenApi {
    groups: Arc<DiscoveryGroups>,
    v2: [OnceCell<Rendered>; 2],
    v3: OnceLock<V3Documents>,
    /// The most recently built set of v3 documents, which may come from an earlier snapshot of the
    /// catalog. Unchanged documents are reused from it.
    latest: Mutex<V3Documents>,
}

impl OpenApi {
    /// Reuses unchanged v3 documents from the previous snapshot, `before`, because a CRD change
    /// affects only a few of them.
    pub(super) fn new(groups: &Arc<DiscoveryGroups>, before: Option<&Self>) -> Self {
        let latest = before.map(|before| Arc::clone(&before.latest.lock())).unwrap_or_default();
        let groups = Arc::clone(groups);
        let latest = Mutex::new(latest);
        Self { groups, v2: Default::default(), v3: OnceLock::new(), latest }
    }

    pub(super) fn is_v3_list_built(&self) -> bool {
        self.v3.get().is_some()
    }

    fn v3_documents(&self) -> &V3Documents {
        self.v3.get_or_init(|| {
            let before = Arc::clone(&self.latest.lock());
            let documents = v3_documents(self.groups.get(), self.groups.release(), &before);
            *self.latest.lock() = Arc::clone(&documents);
            documents
        })
    }

    /// Returns the document at `/openapi/v2`, and renders it on first use.
    pub async fn v2(&self, encoding: Encoding, now: Timestamp) -> Result<&Rendered, Status> {
        let release = self.groups.release();
        let write = move |groups: &[Group]| {
            let document = adapt_to_kubernetes_version(v2::document(groups, release), release);
            match encoding {
                Encoding::Json => json::to_vec(&document),
                Encoding::Protobuf => v2::encode(&document),
            }
        };
        let cell = &self.v2[encoding as usize];
        wait_for_cpu_unless(cell.initialized()).await;
        let render = || {
            let bytes = write(self.groups.get());
            Rendered { hash: sha512_hex(&bytes), bytes: bytes.into(), modified: now }
        };
        Ok(cell.get_or_init(async || blocking::run(true, render)).await)
    }

    /// Returns the index at `/openapi/v3`, which lists each v3 document with its hash.
    pub async fn v3_index(&self) -> serde_json::Value {
        work::announce(work::CpuCost::LONG).await;
        v3::index(self.v3_documents().values().map(|document| (&document.key, &*document.hash)))
    }

    /// The document at `/openapi/v3/KEY`.
    #[must_use]
    pub fn find_v3(&self, key: &str) -> Option<&V3Document> {
        self.v3_documents().get(key).map(Arc::as_ref)
    }

    /// The content of a v3 document.
    pub async fn v3<'a>(
        &self,
        document: &'a V3Document,
        encoding: Encoding,
        now: Timestamp,
    ) -> &'a Rendered {
        let render = || Rendered {
            bytes: self.render_v3(&document.key, encoding).into(),
            hash: document.hash.clone(),
            modified: now,
        };
        let cell = &document.encoded[encoding as usize];
        wait_for_cpu_unless(cell.initialized()).await;
        cell.get_or_init(async || blocking::run(true, render)).await
    }

    fn render_v3(&self, key: &v3::Key, encoding: Encoding) -> Vec<u8> {
        let release = self.groups.release();
        let document = v3::document(self.groups.get(), key, release).unwrap_or_default();
        let document = adapt_to_kubernetes_version(document, release);
        match encoding {
            Encoding::Json => json::to_vec(&document),
            Encoding::Protobuf => v3::encode(&document),
        }
    }
}

/// The v3 documents of these groups. A document of `before` is reused if its hash is unchanged.
fn v3_documents(groups: &[Group], release: Release, before: &V3Documents) -> V3Documents {
    // The version covers a change in a text that the digest's sample of documents lacks.
    let renderer = format!("{} {V3_TEXTS_DIGEST}", env!("CARGO_PKG_VERSION"));
    let hasher = v3::DocumentHasher::new(groups, release, &renderer);

    let mut resources = BTreeMap::new();
    for (key, version) in groups.iter().flat_map(Group::group_versions) {
        resources.insert(v3::Key::GroupVersion(key), version.resources.as_slice());
    }

    let mut documents = BTreeMap::new();
    for key in v3::keys(groups) {
        let name = key.to_string();
        let hash = hasher.hash(&key, resources.get(&key).copied().unwrap_or_default());
        let document = match before.get(&name).filter(|known| known.hash == hash) {
            Some(known) => Arc::clone(known),
            None => Arc::new(V3Document { key, hash, encoded: Default::default() }),
        };
        documents.insert(name, document);
    }
    Arc::new(documents)
}
