//! Expressions that are compiled when a request first needs them.
//!
//! A changed webhook or policy thus takes effect at once, however long it takes to compile. Only
//! the requests that match it wait for the compilation.

use features::Release;
use registry::blocking;
use serde_json::Value;
use tokio::sync::OnceCell;

#[derive(Debug)]
pub(super) struct LazyCompiled<T> {
    source: Value,
    compile: fn(&Value, Release) -> T,
    compiled: OnceCell<T>,
}

impl<T> LazyCompiled<T> {
    pub(super) fn new(source: Value, compile: fn(&Value, Release) -> T) -> Self {
        Self { source, compile, compiled: OnceCell::new() }
    }

    /// Returns the compiled value. The first caller compiles it without queuing for CPU time,
    /// because requests of other users wait for the result too.
    pub(super) async fn get(&self, release: Release) -> &T {
        let compile = || async { blocking::run(true, || (self.compile)(&self.source, release)) };
        self.compiled.get_or_init(compile).await
    }
}
