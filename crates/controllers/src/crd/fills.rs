//! Fills the new cache of a changed CRD in the background, so that other CRDs need not wait.
//!
//! A watch cache holds objects in the form in which they are served: pruned and defaulted by the
//! schema, with their selectable fields and Table rows. So a changed CRD needs a new cache.
//! Requests that the change can affect wait until the new cache is filled.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use registry::catalog::{Catalog, CustomResource};
use registry::crd_changes::{crd_name, retire};
use registry::objects::ObjectStore;
use registry::resources::Resource;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use super::RETRY;
use crate::client::running::RunningTasks;

#[derive(Default)]
pub(super) struct Fills {
    /// The caches that are being filled, by their resource's storage key prefix.
    running: BTreeMap<String, Fill>,
    ended: Arc<Notify>,
    has_started: bool,
    tasks: RunningTasks,
}

struct Fill {
    store: Arc<OnceLock<Arc<ObjectStore>>>,
    task: AbortOnDropHandle<()>,
}

enum FillProgress {
    Running(Fill),
    Done(Arc<ObjectStore>),
}

impl Fills {
    pub(super) fn new(tasks: RunningTasks) -> Self {
        Self { tasks, ..Self::default() }
    }

    /// Waits until a fill ends.
    pub(super) async fn wait_for_one(&self) {
        self.ended.notified().await;
    }

    pub(super) fn has_one_ended(&self) -> bool {
        self.running.values().any(|fill| fill.store.get().is_some())
    }

    /// Whether this resource's cache is not ready yet.
    pub(super) fn is_filling(&self, stored: &Resource) -> bool {
        self.running.contains_key(stored.key_prefix())
    }

    /// Makes the catalog serve these CRDs. A CRD whose new cache is still being filled keeps its
    /// old cache for the server's own readers, and requests that the change can affect wait.
    /// Discovery and OpenAPI show the CRD's new versions at once.
    pub(super) async fn serve(
        &mut self,
        catalog: &Arc<Catalog>,
        wanted: Vec<CustomResource>,
    ) -> Result<(), storage::Error> {
        // Fills that the loop does not put back into `running` are obsolete, and are aborted on
        // drop.
        let mut earlier_fills = std::mem::take(&mut self.running);
        let before = catalog.now();
        let mut resources = Vec::with_capacity(wanted.len());
        let mut stores = Vec::new();

        for resource in wanted {
            let stored = &resource.stored;
            let former = before.stores.of(stored);
            if former.is_some_and(|store| Arc::ptr_eq(&store.resource, stored)) {
                resources.push(resource);
                continue;
            }

            let fill = match (earlier_fills.remove(stored.key_prefix()), former) {
                (Some(earlier), _) => self.resume(earlier, catalog, stored),
                (None, Some(former)) => {
                    retire(former);
                    FillProgress::Running(self.start(catalog, stored))
                }
                (None, None) => self.open_new(catalog, stored).await?,
            };

            match fill {
                FillProgress::Done(store) => {
                    stores.push(store);
                    resources.push(resource);
                }
                FillProgress::Running(fill) => {
                    self.running.insert(stored.key_prefix().to_owned(), fill);
                    resources.extend(former.map(|former| CustomResource {
                        stored: Arc::clone(&former.resource),
                        served: resource.served,
                    }));
                }
            }
        }

        self.has_started = true;
        catalog.serve(&resources, &stores).await
    }

    /// Checks on a running fill. Starts a new fill if that one has ended without a store for the
    /// current state of the CRD.
    fn resume(&self, fill: Fill, catalog: &Arc<Catalog>, stored: &Arc<Resource>) -> FillProgress {
        let has_ended = fill.task.is_finished();
        match fill.store.get() {
            Some(store) if Arc::ptr_eq(&store.resource, stored) => {
                FillProgress::Done(Arc::clone(store))
            }
            // A fill's decoding cannot be interrupted, so even an outdated fill must end before the
            // next starts.
            None if !has_ended => FillProgress::Running(fill),
            // The fill was for an earlier state of the CRD, or its task has panicked.
            _ => FillProgress::Running(self.start(catalog, stored)),
        }
    }

    /// Opens the store of a new CRD directly, because it seldom has objects. During the server's
    /// start, a failure is returned. Later, the store is opened in the background after a failure,
    /// so that other CRDs are not held up.
    async fn open_new(
        &self,
        catalog: &Arc<Catalog>,
        stored: &Arc<Resource>,
    ) -> Result<FillProgress, storage::Error> {
        match catalog.open_custom(stored).await {
            Ok(store) => Ok(FillProgress::Done(store)),
            Err(_) if self.has_started => Ok(FillProgress::Running(self.start(catalog, stored))),
            Err(error) => Err(error),
        }
    }

    fn start(&self, catalog: &Arc<Catalog>, stored: &Arc<Resource>) -> Fill {
        let store = Arc::new(OnceLock::new());
        let task = tokio::spawn({
            let catalog = Arc::clone(catalog);
            let stored = Arc::clone(stored);
            let store = Arc::clone(&store);
            let ended = Arc::clone(&self.ended);
            self.tasks.count(async move {
                // Wait for running writes, or the new cache could miss an object that is about to
                // be stored under the CRD's old definition.
                catalog.wait_for_writes_of_crd(&crd_name(&stored)).await;
                let opened = open_with_retries(&catalog, &stored).await;
                store.get_or_init(|| opened);
                ended.notify_one();
            })
        });
        Fill { store, task: AbortOnDropHandle::new(task) }
    }
}

async fn open_with_retries(catalog: &Catalog, stored: &Arc<Resource>) -> Arc<ObjectStore> {
    loop {
        match catalog.open_custom(stored).await {
            Ok(store) => return store,
            Err(error) => {
                let resource = stored.key_prefix();
                tracing::error!(%error, resource, "the objects of a CRD could not be read");
            }
        }
        tokio::time::sleep(RETRY).await;
    }
}

#[cfg(test)]
mod tests {
    use registry::RuntimeConfig;
    use registry::catalog::CatalogOptions;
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
        Compiled::new(&crd, features::Release::default()).unwrap().serve(false)
    }

    #[tokio::test]
    async fn another_crd_is_served_while_a_cache_is_filled() {
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        let built_in =
            Resources::built_in(features::Features::default(), &RuntimeConfig::default());
        let catalog =
            Catalog::open(&backend, built_in, AboutServer::default(), CatalogOptions::default())
                .await
                .unwrap();
        let catalog = Arc::new(catalog);
        let store_of = |resource: &CustomResource| {
            let store = catalog.peek().stores.of(&resource.stored).map(Arc::clone)?;
            Arc::ptr_eq(&store.resource, &resource.stored).then_some(store)
        };
        let mut fills = Fills::default();
        let old = compiled("a.example");
        fills.serve(&catalog, vec![old.clone()]).await.unwrap();
        let widget =
            json!({ "apiVersion": "a.example/v1", "kind": "Widget", "metadata": { "name": "w" } });
        let key = old.stored.key("n", "w");
        store_of(&old).unwrap().create(&key, &widget, Default::default()).await.unwrap();
        let watch = store_of(&old).unwrap().cache.subscribe_with_state();

        let [changed, other] = ["a.example", "b.example"].map(compiled);
        fills.serve(&catalog, vec![changed.clone(), other.clone()]).await.unwrap();
        assert!(fills.is_filling(&changed.stored) && store_of(&old).is_some());
        assert!(!fills.is_filling(&other.stored) && store_of(&other).is_some());
        assert!(watch.events.is_closed(), "it would show objects as the former schema prunes them");
        let listed =
            Arc::clone(catalog.peek().resources.find("a.example", "v1", "widgets").unwrap());
        assert!(Arc::ptr_eq(&listed, &changed.served[0]));

        // If the CRD changes again during a fill, the outdated cache is never served.
        let changed_again = compiled("a.example");
        for is_second_fill in [false, true] {
            while !fills.has_one_ended() {
                fills.wait_for_one().await;
            }
            fills.serve(&catalog, vec![changed_again.clone(), other.clone()]).await.unwrap();
            assert!(store_of(&changed).is_none());
            assert_eq!(fills.is_filling(&changed.stored), !is_second_fill);
        }
        assert!(store_of(&changed_again).unwrap().cache.peek(&key).is_some());
    }
}
