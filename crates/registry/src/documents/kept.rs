//! Cached discovery and OpenAPI documents and response bodies. A request waits for a CPU time slice
//! only if it has to build one. The cached data is dropped with its snapshot of the catalog, except
//! for OpenAPI v3 documents, which later snapshots can reuse.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::{Aggregated, Documents, OpenApi, V3Document};
use crate::work::{self, CpuCost};

pub(super) type CachedBodies = Mutex<BTreeMap<String, Arc<OnceCell<Option<Bytes>>>>>;

/// Waits for a CPU time slice unless the document is already built. Call this before initializing a
/// `OnceCell`, not inside the initializer. Waiting there would block every other request that needs
/// the same cell.
pub(super) async fn wait_for_cpu_unless(is_built: bool) {
    if !is_built {
        work::announce(CpuCost::LONG).await;
    }
}

/// Returns the response body that is cached under this name, and builds it on first use. Entries
/// are never evicted, so the name must not be chosen by a client.
pub async fn body(
    documents: &Documents,
    name: String,
    build: impl FnOnce() -> Option<Bytes>,
) -> Option<Bytes> {
    let cell = Arc::clone(documents.bodies.lock().entry(name).or_default());
    wait_for_cpu_unless(cell.initialized()).await;
    cell.get_or_init(|| std::future::ready(build())).await.clone()
}

/// Calls [`Documents::core_groups`], after waiting for a CPU time slice if the document is not
/// built yet.
pub async fn core_groups(documents: &Documents) -> &Aggregated {
    wait_for_cpu_unless(documents.aggregated_core.get().is_some()).await;
    documents.core_groups()
}

/// Calls [`Documents::all_groups`], after waiting for a CPU time slice if the document is not built
/// yet.
pub async fn all_groups(documents: &Documents) -> &Aggregated {
    wait_for_cpu_unless(documents.aggregated.get().is_some()).await;
    documents.all_groups()
}

/// Calls [`OpenApi::find_v3`], after waiting for a CPU time slice if the list of documents is not
/// built yet.
pub async fn find_v3<'a>(openapi: &'a OpenApi, key: &str) -> Option<&'a V3Document> {
    wait_for_cpu_unless(openapi.is_v3_list_built()).await;
    openapi.find_v3(key)
}

/// [`OpenApi::v3_index`] as JSON.
pub async fn v3_index(documents: &Documents) -> Bytes {
    if let Some(text) = documents.v3_index.get() {
        return text.clone();
    }
    let index = documents.openapi.v3_index().await;
    documents.v3_index.get_or_init(|| codec::json::to_vec(&index).into()).clone()
}
