//! Expressions that are compiled when a request first needs them.
//!
//! A change is then in force at once, however long it takes to compile, and only the requests that it
//! matches wait for that.

use features::Release;
use registry::blocking;
use serde_json::Value;
use tokio::sync::OnceCell;

#[derive(Debug)]
pub(super) struct Lazy<T> {
    source: Value,
    compile: fn(&Value, Release) -> T,
    compiled: OnceCell<T>,
}

impl<T> Lazy<T> {
    pub(super) fn new(source: Value, compile: fn(&Value, Release) -> T) -> Self {
        Self { source, compile, compiled: OnceCell::new() }
    }

    /// The first caller compiles without waiting for a turn, because other users wait for it.
    pub(super) async fn get(&self, release: Release) -> &T {
        let compile = || async { blocking::run(true, || (self.compile)(&self.source, release)) };
        self.compiled.get_or_init(compile).await
    }
}
