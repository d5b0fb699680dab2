//! Compiles CRDs on blocking threads, while the controller goes on with the other CRDs.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::thread;

use crds::definition::DefinitionError;
use features::Release;
use registry::catalog::Catalog;
use registry::objects::Object;
use registry::resources::Resource;
use registry::resources::custom::Compiled;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

#[derive(Default)]
pub(super) struct CrdCompiler {
    /// Limits how many CRDs are parsed at once, because a parsed CRD takes much memory.
    slots: OnceLock<Arc<Semaphore>>,
    /// The compilations with the names of their CRDs, oldest first.
    started: VecDeque<(String, JoinHandle<Result<Compiled, DefinitionError>>)>,
}

impl CrdCompiler {
    /// Waits for a free thread, and starts to compile a stored CRD on it.
    pub(super) async fn start(&mut self, crd: &Object, crds: &Arc<Resource>, release: Release) {
        let slots = self.slots.get_or_init(|| Arc::new(Semaphore::new(tasks::parallelism())));
        let slot = Arc::clone(slots).acquire_owned().await;

        let name = crd.metadata.name.clone();
        let crd = crd.clone();
        let crds = Arc::clone(crds);
        let compiling = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            on_new_thread(|| Compiled::new(&crd.value(&crds), release))
        });
        self.started.push_back((name, compiling));
    }

    /// Waits for the oldest compilation. Returns the name of its CRD, and the result unless the CRD
    /// cannot be served.
    pub(super) async fn next(
        &mut self,
        catalog: &Catalog,
    ) -> Option<(String, Option<Arc<Compiled>>)> {
        let (name, compiling) = self.started.pop_front()?;
        match compiling.await {
            Ok(Ok(compiled)) if catalog.is_built_in(compiled.stored()) => {
                tracing::warn!(name, "a definition of a built-in kind is not served");
            }
            Ok(Ok(compiled)) => return Some((name, Some(Arc::new(compiled)))),
            Ok(Err(error)) => tracing::error!(%error, name, "a definition cannot be served"),
            Err(error) => tracing::error!(%error, name, "a definition could not be compiled"),
        }
        Some((name, None))
    }
}

/// Runs `work` on a thread that ends with it, or on this one if none can be spawned. The allocator
/// then passes that thread's partly used pages on to the next. Compiled CRDs that are spread over
/// tokio's pool would pin megabytes for each of its threads.
fn on_new_thread<T: Send>(work: impl Fn() -> T + Sync) -> T {
    thread::scope(|scope| match thread::Builder::new().spawn_scoped(scope, &work) {
        Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => work(),
    })
}
