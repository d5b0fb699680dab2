//! Fills the new cache of a changed CRD in the background if it has many objects, so that other CRDs
//! need not wait. Until that cache is full, the CRD is served as it was before the change.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use registry::catalog::{Catalog, CustomResource};
use registry::internal::{open_store, serve_with_stores};
use registry::objects::ObjectStore;
use registry::resources::Resource;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

/// A cache with less than this is filled in some milliseconds, so the controller waits for it.
const AWAITED_BYTES_MAX: u64 = 1 << 20;

/// A CRD as it should be served.
#[derive(Clone)]
pub(super) struct Wanted {
    pub(super) resource: CustomResource,
    pub(super) is_terminating: bool,
}

#[derive(Default)]
pub(super) struct Fills {
    /// What is served now, by key prefix.
    served: BTreeMap<String, CustomResource>,
    /// By key prefix.
    running: BTreeMap<String, Fill>,
    ended: Arc<Notify>,
}

struct Fill {
    resource: CustomResource,
    result: Arc<OnceLock<Result<Arc<ObjectStore>, storage::Error>>>,
    _task: AbortOnDropHandle<()>,
}

impl Fills {
    /// Waits until a fill ends.
    pub(super) async fn one_ends(&self) {
        self.ended.notified().await;
    }

    pub(super) fn has_one_ended(&self) -> bool {
        self.running.values().any(|fill| fill.result.get().is_some())
    }

    /// Serves the CRDs, except for the changes whose caches are still being filled.
    pub(super) async fn serve(
        &mut self,
        catalog: &Arc<Catalog>,
        wanted: Vec<Wanted>,
    ) -> Result<(), storage::Error> {
        // The fills that are not put back are no longer wanted, and end here.
        let mut earlier_fills = std::mem::take(&mut self.running);
        let mut resources = Vec::with_capacity(wanted.len());
        let mut filled = Vec::new();
        for Wanted { resource, is_terminating } in wanted {
            let prefix = resource.stored.key_prefix().to_owned();
            // A terminating CRD must reject creates before its objects are deleted.
            let can_wait = !is_terminating && needs_long_fill(catalog, &resource.stored);
            let Some(before) = self.served.get(&prefix).filter(|_| can_wait) else {
                resources.push(resource);
                continue;
            };
            // A fill cannot be interrupted, so one for an earlier change ends before the next starts.
            let fill =
                earlier_fills.remove(&prefix).unwrap_or_else(|| self.start(catalog, &resource));
            let Some(result) = fill.result.get() else {
                resources.push(before.clone());
                self.running.insert(prefix, fill);
                continue;
            };
            filled.push(result.clone()?);
            if !Arc::ptr_eq(&fill.resource.stored, &resource.stored) {
                self.running.insert(prefix, self.start(catalog, &resource));
            }
            resources.push(fill.resource);
        }
        serve_with_stores(catalog, &resources, &filled).await?;
        let by_prefix =
            |resource: CustomResource| (resource.stored.key_prefix().to_owned(), resource);
        self.served = resources.into_iter().map(by_prefix).collect();
        Ok(())
    }

    fn start(&self, catalog: &Arc<Catalog>, resource: &CustomResource) -> Fill {
        let result = Arc::new(OnceLock::new());
        let task = tokio::spawn({
            let catalog = Arc::clone(catalog);
            let stored = Arc::clone(&resource.stored);
            let result = Arc::clone(&result);
            let ended = Arc::clone(&self.ended);
            async move {
                let store = open_store(&catalog, &stored).await;
                result.get_or_init(|| store);
                ended.notify_one();
            }
        });
        Fill { resource: resource.clone(), result, _task: AbortOnDropHandle::new(task) }
    }
}

/// Whether a resource replaces one whose cache is large.
fn needs_long_fill(catalog: &Catalog, stored: &Arc<Resource>) -> bool {
    catalog.peek().stores.of(stored).is_some_and(|store| {
        let (_, bytes) = store.cache.size();
        !Arc::ptr_eq(&store.resource, stored) && bytes > AWAITED_BYTES_MAX
    })
}

#[cfg(test)]
#[expect(deprecated, reason = "tests may assume the default Kubernetes version")]
mod tests {
    use registry::RuntimeConfig;
    use registry::documents::AboutServer;
    use registry::resources::Resources;
    use registry::resources::custom::{Compiled, testing::definition};
    use serde_json::json;
    use storage::Backend;
    use storage::memory::Memory;

    use super::*;

    fn compiled(group: &str) -> CustomResource {
        let mut crd = definition();
        crd["spec"]["group"] = json!(group);
        Compiled::new(&crd).unwrap().serve(false)
    }

    fn wanted(resources: &[&CustomResource], is_terminating: bool) -> Vec<Wanted> {
        let want =
            |resource: &&CustomResource| Wanted { resource: (*resource).clone(), is_terminating };
        resources.iter().map(want).collect()
    }

    #[tokio::test]
    async fn another_crd_is_served_while_a_large_cache_is_filled() {
        let backend: Arc<dyn Backend> = Arc::new(Memory::new());
        let built_in = Resources::built_in(&RuntimeConfig::default());
        let catalog = Catalog::open(&backend, built_in, AboutServer::default()).await.unwrap();
        let catalog = Arc::new(catalog);
        let store_of = |resource: &CustomResource| {
            let store = catalog.peek().stores.of(&resource.stored).map(Arc::clone)?;
            Arc::ptr_eq(&store.resource, &resource.stored).then_some(store)
        };
        let mut fills = Fills::default();
        let old = compiled("a.example");
        fills.serve(&catalog, wanted(&[&old], false)).await.unwrap();
        let large = json!({ "apiVersion": "a.example/v1", "kind": "Widget",
            "metadata": { "name": "w" }, "spec": { "color": "x".repeat(2 << 20) } });
        let key = old.stored.key("n", "w");
        store_of(&old).unwrap().create(&key, &large, Default::default()).await.unwrap();

        let [changed, other] = ["a.example", "b.example"].map(compiled);
        fills.serve(&catalog, wanted(&[&changed, &other], false)).await.unwrap();
        assert!(store_of(&old).is_some() && store_of(&other).is_some());

        // A second change waits for the fill of the first.
        let changed_again = compiled("a.example");
        for next in [&changed, &changed_again] {
            while !fills.has_one_ended() {
                fills.one_ends().await;
            }
            fills.serve(&catalog, wanted(&[&changed_again, &other], false)).await.unwrap();
            assert!(store_of(next).unwrap().cache.peek(&key).is_some());
        }
        assert!(!fills.has_one_ended());

        let terminating = compiled("a.example");
        fills.serve(&catalog, wanted(&[&terminating], true)).await.unwrap();
        assert!(store_of(&terminating).is_some());
    }
}
