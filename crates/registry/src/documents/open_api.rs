//! OpenAPI v2 and v3. The documents are large and rarely requested, so each is rendered on first
//! use, without blocking the threads that serve connections.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use api::schema::TypeDef;
use api::status::Status;
use api::time::Timestamp;
use bytes::Bytes;
use codec::json;
use openapi::digest::sha512_hex;
use openapi::resource::Group;
use openapi::{v2, v3};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::groups::DiscoveryGroups;
use super::kept::wait_for_cpu_unless;
use super::releases::adapt_to_kubernetes_version;
use crate::{blocking, work};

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
    /// The SHA-512 of its content.
    pub hash: String,
    /// When it was rendered.
    pub modified: Timestamp,
}

/// One OpenAPI v3 document. Its hash is cached separately from its content, because the index needs
/// only the hash.
#[derive(Debug)]
pub struct V3Document {
    key: v3::Key,
    /// The type definitions of the document's resources, used to detect changes. A changed CRD gets
    /// a new type definition, which causes the document to be rebuilt.
    types: Vec<Weak<TypeDef>>,
    hash: OnceCell<String>,
    encoded: [OnceCell<Rendered>; 2],
}

impl V3Document {
    fn has_types(&self, types: &[Weak<TypeDef>]) -> bool {
        self.types.iter().map(Weak::as_ptr).eq(types.iter().map(Weak::as_ptr))
    }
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
            let documents = v3_documents(self.groups.get(), &before);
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
        Ok(cell.get_or_init(async || self.render(write, now)).await)
    }

    /// Returns the index at `/openapi/v3`, which lists each v3 document with its hash.
    pub async fn v3_index(&self, now: Timestamp) -> Result<serde_json::Value, Status> {
        work::announce(work::CpuCost::LONG).await;
        let mut hashes = Vec::new();
        for document in self.v3_documents().values() {
            if !document.hash.initialized() {
                // Yield between documents, so that other requests can run.
                work::end_step().await;
            }
            hashes.push((&document.key, self.v3_hash(document, now).await?));
        }
        Ok(v3::index(hashes))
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
    ) -> Result<&'a Rendered, Status> {
        let render = async || self.render_v3(&document.key, encoding, now);
        let cell = &document.encoded[encoding as usize];
        wait_for_cpu_unless(cell.initialized()).await;
        Ok(cell.get_or_init(render).await)
    }

    /// The hash of a v3 document's JSON.
    pub async fn v3_hash<'a>(
        &self,
        document: &'a V3Document,
        now: Timestamp,
    ) -> Result<&'a str, Status> {
        let hash = async || self.render_v3(&document.key, Encoding::Json, now).hash;
        wait_for_cpu_unless(document.hash.initialized()).await;
        Ok(document.hash.get_or_init(hash).await)
    }

    fn render_v3(&self, key: &v3::Key, encoding: Encoding, now: Timestamp) -> Rendered {
        let release = self.groups.release();
        let write = |groups: &[Group]| {
            let document = adapt_to_kubernetes_version(
                v3::document(groups, key, release).unwrap_or_default(),
                release,
            );
            match encoding {
                Encoding::Json => json::to_vec(&document),
                Encoding::Protobuf => v3::encode(&document),
            }
        };
        self.render(write, now)
    }

    fn render(&self, write: impl FnOnce(&[Group]) -> Vec<u8>, modified: Timestamp) -> Rendered {
        blocking::run(true, || {
            let bytes = write(self.groups.get());
            Rendered { hash: sha512_hex(&bytes), bytes: bytes.into(), modified }
        })
    }
}

/// The v3 documents of these groups. A document of `before` is reused if its resources are
/// unchanged.
fn v3_documents(groups: &[Group], before: &V3Documents) -> V3Documents {
    let mut types = BTreeMap::new();
    for (key, version) in groups.iter().flat_map(Group::group_versions) {
        let of_resources = version.resources.iter().map(|each| Arc::downgrade(&each.type_def));
        types.insert(v3::Key::GroupVersion(key), of_resources.collect::<Vec<_>>());
    }
    let document = |key: v3::Key| {
        let name = key.to_string();
        let types = types.remove(&key).unwrap_or_default();
        let document = match before.get(&name).filter(|known| known.has_types(&types)) {
            Some(known) => Arc::clone(known),
            None => Arc::new(V3Document {
                key,
                types,
                hash: OnceCell::new(),
                encoded: Default::default(),
            }),
        };
        (name, document)
    };
    Arc::new(v3::keys(groups).into_iter().map(document).collect())
}
