//! The resources that are currently served. CRDs change them while requests run, so the catalog is
//! swapped atomically: reading it never blocks and never shows a partial change.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, Guard};
use features::Features;
use https::webhook::Loopback;
use storage::etcd::ETCD_REQUEST_BYTES_MAX;
use storage::{Backend, Error};

use crate::crd_changes::{self, CrdsInForce};
use crate::documents::{AboutServer, Documents};
use crate::objects::{ObjectStore, StoreOpener, Stores};
use crate::resources::{Resource, Resources};
use crate::serving::AggregatedKindLookup;
use crate::write::running::{ObjectParent, RunningWrites};
use serde_json::Value;

/// The API groups of review resources such as TokenReview, whose objects are never stored.
pub const REVIEW_GROUPS: [&str; 2] = ["authentication.k8s.io", "authorization.k8s.io"];

/// A snapshot of the served resources, their stores, and their discovery and OpenAPI documents.
#[derive(Debug)]
pub struct Served {
    /// The resources.
    pub resources: Resources,
    /// The stores that hold the objects of these resources.
    pub stores: Stores,
    /// Their discovery and OpenAPI documents.
    pub documents: Documents,
}

impl Served {
    /// Returns an object from the watch cache. Pass an empty namespace for cluster-scoped
    /// resources.
    #[must_use]
    pub fn object(&self, group: &str, plural: &str, namespace: &str, name: &str) -> Option<Value> {
        let store = self.stores.find(group, plural)?;
        let entry = store.cache.peek(&store.resource.key(namespace, name))?;
        Some(entry.object.value(&store.resource))
    }

    /// Returns the cached objects in `namespace`, or in the whole cluster if `namespace` is empty.
    #[must_use]
    pub fn objects(&self, group: &str, plural: &str, namespace: &str) -> Vec<Value> {
        let Some(store) = self.stores.find(group, plural) else { return Vec::new() };
        store.peek_in(namespace).iter().map(|entry| entry.object.value(&store.resource)).collect()
    }
}

/// A custom resource in all its versions.
#[derive(Debug, Clone)]
pub struct CustomResource {
    /// The resource in its storage version, which may be a version that is not served. The catalog
    /// keeps the existing watch cache and its watches for as long as each call to `Catalog::serve`
    /// passes this same `Arc`.
    pub stored: Arc<Resource>,
    /// The versions that are served.
    pub served: Vec<Arc<Resource>>,
}

/// What changes how objects are handled. It comes from flags, and from how the store was used
/// before.
#[derive(Debug)]
pub struct CatalogOptions {
    /// `--enable-garbage-collector`: whether a delete sets the collector's finalizers.
    pub collects_garbage: bool,
    /// Whether an admission webhook that is backed by simulated pods is treated as allowing every
    /// request (`--simulate-webhooks`).
    pub simulates_webhooks: bool,
    /// The request size limit of etcd (`--max-request-bytes`) that a local store imitates.
    pub imitated_etcd_limit: usize,
    /// Whether this server simulates nodes and their pods (`--simulate-nodes`).
    pub simulates: bool,
    /// Whether any server has ever run with `--simulate-nodes` on this store.
    pub was_simulated: bool,
    /// Whether the store may hold objects that were written under another emulated Kubernetes
    /// version or other feature gates, and so may have other fields.
    pub has_other_releases: bool,
    /// Finds the kinds of aggregated API servers.
    pub discovery: Option<Arc<dyn AggregatedKindLookup>>,
}

impl Default for CatalogOptions {
    fn default() -> Self {
        Self {
            collects_garbage: true,
            simulates_webhooks: true,
            imitated_etcd_limit: ETCD_REQUEST_BYTES_MAX,
            simulates: false,
            was_simulated: false,
            has_other_releases: false,
            discovery: None,
        }
    }
}

/// Holds the current [`Served`] snapshot.
#[derive(Debug)]
pub struct Catalog {
    current: ArcSwap<Served>,
    built_in: Resources,
    /// The built-in resources without storage, such as TokenReview. They are built when admission
    /// first needs one.
    pub(crate) unstored: OnceLock<Vec<Arc<Resource>>>,
    /// The stores of the built-in kinds. Every snapshot of the catalog reuses them.
    kept: Stores,
    pub(crate) opener: StoreOpener,
    about: Arc<AboutServer>,
    /// How this server differs from a default one.
    pub options: CatalogOptions,
    /// When this version of the server first opened a store that another version created. The
    /// start knows this only after it has migrated the store.
    upgraded_at: OnceLock<String>,
    /// Whether admission webhooks or policies may exist. It is false only while it is known that
    /// there are none.
    pub(crate) may_have_webhooks_or_policies: AtomicBool,
    pub(crate) crds_in_force: CrdsInForce,
    pub(crate) running_writes: RunningWrites,
    /// Set after the catalog is built, because the server that it calls owns the catalog.
    pub(crate) loopback: OnceLock<Arc<dyn Loopback>>,
}

impl Catalog {
    /// Opens the stores of the built-in kinds, and returns a catalog that serves them.
    ///
    /// # Errors
    ///
    /// Backend errors.
    pub async fn open(
        backend: &Arc<dyn Backend>,
        built_in: Resources,
        about: AboutServer,
        options: CatalogOptions,
    ) -> Result<Self, Error> {
        let about = Arc::new(about);
        let (stores, opener) = Stores::open(backend, &built_in).await?;
        let served = Served {
            documents: Documents::new(&built_in, &about, None),
            resources: built_in.clone(),
            stores: stores.clone(),
        };
        let current = ArcSwap::from_pointee(served);

        Ok(Self {
            current,
            built_in,
            unstored: OnceLock::new(),
            kept: stores,
            opener,
            about,
            options,
            upgraded_at: OnceLock::new(),
            may_have_webhooks_or_policies: true.into(),
            crds_in_force: CrdsInForce::default(),
            running_writes: RunningWrites::default(),
            loopback: OnceLock::new(),
        })
    }

    /// Adds a built-in kind whose objects are kept in a separate storage backend.
    #[must_use]
    pub fn with(mut self, store: Arc<ObjectStore>) -> Self {
        self.built_in = self.built_in.with([&store.resource].into_iter());
        self.kept.add(store);
        let documents = Documents::new(&self.built_in, &self.about, None);
        let resources = self.built_in.clone();
        let stores = self.kept.clone();
        self.current.store(Arc::new(Served { resources, stores, documents }));
        self
    }

    /// The emulated Kubernetes version and its feature gates.
    #[must_use]
    pub fn features(&self) -> &Features {
        self.built_in.features()
    }

    /// Whether the store may have simulated pods, which outlast a restart without
    /// `--simulate-nodes`.
    #[must_use]
    pub fn is_simulated(&self) -> bool {
        self.options.simulates || self.options.was_simulated
    }

    /// Whether the resource has a conversion webhook whose Service is backed only by simulated
    /// pods, so that there is no real server to call. Always false without `--simulate-nodes`.
    #[must_use]
    pub fn has_simulated_converter(&self, resource: &Resource) -> bool {
        resource.reviewed.as_ref().is_some_and(|webhook| webhook.is_simulated(self))
    }

    /// Sets the server that handles calls to webhooks behind the Service `default/kubernetes`.
    pub fn set_loopback(&self, server: Arc<dyn Loopback>) {
        self.loopback.get_or_init(|| server);
    }

    /// Records when the server was upgraded. Objects created up to this time were validated by
    /// another version of the server.
    pub fn set_upgrade_time(&self, timestamp: String) {
        self.upgraded_at.get_or_init(|| timestamp);
    }

    /// Whether another version of the server created the object.
    #[must_use]
    pub fn predates_upgrade(&self, object: &Value) -> bool {
        // UTC timestamps can be compared as strings.
        let created = crate::objects::metadata::text(object, "creationTimestamp");
        self.upgraded_at.get().is_some_and(|upgrade| created <= upgrade.as_str())
    }

    /// Borrows the current snapshot. Hold the guard only briefly, or use `now` instead.
    pub fn peek(&self) -> Guard<Arc<Served>> {
        self.current.load()
    }

    /// Returns the current snapshot as an `Arc`, which the caller may hold for a long time.
    #[must_use]
    pub fn now(&self) -> Arc<Served> {
        self.current.load_full()
    }

    /// Whether a custom resource collides with the URL or storage prefix of a built-in one, or is
    /// in one of the `REVIEW_GROUPS`. If so, it is not served.
    #[must_use]
    pub fn is_built_in(&self, custom: &Resource) -> bool {
        let group = &custom.kind.group;
        let plural = &custom.described.plural;
        self.kept.of(custom).is_some()
            || self.built_in.has_resource(group, plural)
            || REVIEW_GROUPS.contains(&group.as_str())
    }

    /// Replaces the served custom resources with `custom`. The built-in kinds stay served. It
    /// reuses the stores in `opened`, which the caller has opened in advance. Only one task may
    /// call this.
    ///
    /// # Errors
    ///
    /// Backend errors, which leave the catalog unchanged.
    pub async fn serve(
        &self,
        custom: &[CustomResource],
        opened: &[Arc<ObjectStore>],
    ) -> Result<(), Error> {
        let before = self.now();
        let mut stores = self.kept.clone();
        for CustomResource { stored, .. } in custom {
            let mut candidates = before.stores.of(stored).into_iter().chain(opened);
            let store = match candidates.find(|store| Arc::ptr_eq(&store.resource, stored)) {
                Some(store) => Arc::clone(store),
                None => self.open_custom(stored).await?,
            };
            stores.add(store);
        }
        let resources = self.built_in.with(custom.iter().flat_map(|custom| &custom.served));
        let documents = Documents::new(&resources, &self.about, Some(&before.documents));
        self.current.store(Arc::new(Served { resources, stores, documents }));
        self.retire_replaced_stores(&before);
        Ok(())
    }

    /// Opens and fills the store of a custom resource.
    pub async fn open_custom(&self, stored: &Arc<Resource>) -> Result<Arc<ObjectStore>, Error> {
        // Clear the outdated flag: a CRD that was removed can come back unchanged, for example
        // after etcd is restored from a backup.
        stored.set_outdated(false);
        self.opener.open(stored).await
    }

    /// Waits until the running creates in a namespace are stored or rejected. They may have passed
    /// admission before the namespace began to terminate.
    pub async fn wait_for_creates(&self, namespace: &str) {
        self.wait_for_writes(ObjectParent::Namespace(namespace.to_owned())).await;
    }

    /// Like [`Self::wait_for_creates`], for the creates and updates of a CRD's custom resources.
    /// They may have been checked against its former definition.
    pub async fn wait_for_writes_of_crd(&self, name: &str) {
        self.wait_for_writes(ObjectParent::Crd(name.to_owned())).await;
    }

    /// Waits until the writes that may already have passed their last check of `parent` are stored
    /// or rejected. For a namespace, only creates are tracked.
    pub(crate) async fn wait_for_writes(&self, parent: ObjectParent) {
        self.running_writes.wait_for(&parent).await;
        // A write that was aborted after a timeout can still be in the store's queue. An error means
        // that the store is unavailable, which the caller's next read or write reports.
        drop(self.opener.backend.catch_up().await);
    }

    /// Marks a store as outdated if it is in the previous snapshot, `before`, but not in the
    /// current snapshot. Its watches deliver their pending events and then close.
    fn retire_replaced_stores(&self, before: &Served) {
        let now = self.peek();
        let kept = |store: &Arc<ObjectStore>| {
            now.stores.of(&store.resource).is_some_and(|kept| Arc::ptr_eq(kept, store))
        };
        for store in before.stores.iter().filter(|store| !kept(store)) {
            crd_changes::retire(store);
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::Key;
    use storage::cache::Freshness;
    use storage::memory::Memory;

    use super::*;
    use crate::RuntimeConfig;
    use crate::resources::custom::Compiled;
    use crate::resources::custom::testing::definition;

    async fn catalog() -> Catalog {
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        let change = storage::Change::Create {
            key: Key::new("/registry/example.com/widgets/default/a"),
            value:
                br#"{"metadata":{"name":"a","namespace":"default"},"spec":{}}"#.as_slice().into(),
        };
        backend.commit(change.into()).await.unwrap();
        let built_in = Resources::built_in(Features::default(), &RuntimeConfig::default());
        Catalog::open(&backend, built_in, AboutServer::default(), CatalogOptions::default())
            .await
            .unwrap()
    }

    fn store(catalog: &Catalog, custom: &CustomResource) -> Option<Arc<ObjectStore>> {
        catalog.peek().stores.of(&custom.stored).map(Arc::clone)
    }

    #[tokio::test]
    async fn stored_objects_appear_when_their_crd_is_served() {
        let catalog = catalog().await;
        let custom =
            Compiled::new(&definition(), features::Release::default()).unwrap().serve(false);
        assert!(store(&catalog, &custom).is_none());
        catalog.serve(std::slice::from_ref(&custom), &[]).await.unwrap();
        let served = catalog.now();
        assert!(served.resources.find("example.com", "v1", "widgets").is_some());
        assert!(served.resources.find("example.com", "v1beta1", "widgets").is_some());
        assert!(!served.resources.is_typed_group("example.com"));
        let list = store(&catalog, &custom).unwrap().cache.list(Freshness::Consistent).await;
        let [widget] = &list.unwrap().entries[..] else { panic!("not one widget") };
        let widget = widget.object.value(&custom.stored);
        assert_eq!(widget["spec"]["color"], "blue", "read with its defaults");
        catalog.serve(&[], &[]).await.unwrap();
        assert!(!catalog.peek().resources.has_group("example.com"));
        assert!(served.resources.has_group("example.com"), "who looked before sees what was");
    }

    #[tokio::test]
    async fn cache_and_watches_last_until_the_crd_is_recompiled() {
        let catalog = catalog().await;
        let compiled = Compiled::new(&definition(), features::Release::default()).unwrap();
        catalog.serve(&[compiled.serve(false)], &[]).await.unwrap();
        let first = store(&catalog, &compiled.serve(false)).unwrap();
        let mut watch = first.cache.subscribe_with_state();
        catalog.serve(&[compiled.serve(true)], &[]).await.unwrap();
        assert!(Arc::ptr_eq(&store(&catalog, &compiled.serve(true)).unwrap(), &first));
        assert!(watch.events.try_recv().is_err() && !watch.events.is_closed());

        let recompiled =
            Compiled::new(&definition(), features::Release::default()).unwrap().serve(false);
        catalog.serve(std::slice::from_ref(&recompiled), &[]).await.unwrap();
        assert!(!Arc::ptr_eq(&store(&catalog, &recompiled).unwrap(), &first));
        assert!(watch.events.recv().await.is_none(), "the watch ends");
    }
}
