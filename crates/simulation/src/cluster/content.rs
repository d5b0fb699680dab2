//! Holds an object's JSON. To save memory, the parsed form can be dropped and parsed again on
//! demand.
//!
//! A parsed pod takes six times the memory of its text, and the watch cache holds that text anyway.

use std::collections::VecDeque;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serde_json::Value;
use tuning::Tunable;

use crate::Id;

/// How many object versions keep their parsed JSON in memory. This is enough for the objects that
/// are being changed at any one time.
const PARSED_MAX: Tunable = Tunable::new(if cfg!(test) { 2 } else { 1024 });

/// Parses one version of an object. It must return the same value each time.
pub type Source = Box<dyn Fn() -> Value + Send + Sync>;

/// A unique number that is assigned each time an object is parsed. Cache eviction compares it, so
/// that a stale entry in `ParsedQueue` does not evict JSON that was parsed later.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ParseId(u64);

/// A queue of the object versions that were parsed from a [`Source`], oldest first.
#[derive(Debug, Default, Clone)]
pub(crate) struct ParsedQueue(Arc<AssertUnwindSafe<Mutex<Versions>>>);

type Versions = VecDeque<(Id, ParseId)>;

impl ParsedQueue {
    /// If too many versions are parsed, removes and returns the oldest, so that its JSON can be
    /// dropped.
    pub(crate) fn pop_oldest_over_limit(&self) -> Option<(Id, ParseId)> {
        let mut versions = self.0.lock();
        (versions.len() > PARSED_MAX.get()).then(|| versions.pop_front())?
    }

    fn add(&self, id: &Id) -> ParseId {
        let mut versions = self.0.lock();
        let parse_id = ParseId(versions.back().map_or(0, |(_, last)| last.0) + 1);
        versions.push_back((id.clone(), parse_id));
        parse_id
    }
}

pub(crate) struct LazyJson {
    value: OnceLock<Box<(Value, ParseId)>>,
    source: Option<(AssertUnwindSafe<Source>, ParsedQueue)>,
}

impl LazyJson {
    pub(crate) fn always_parsed(value: Value) -> Self {
        Self { value: Box::new((value, ParseId::default())).into(), source: None }
    }

    pub(crate) fn on_demand(source: Source, parsed: ParsedQueue) -> Self {
        Self { value: OnceLock::new(), source: Some((AssertUnwindSafe(source), parsed)) }
    }

    pub(crate) fn get(&self, id: &Id) -> &Value {
        let loaded = self.value.get_or_init(|| {
            let Some((source, parsed)) = &self.source else { return Box::default() };
            Box::new((source.0(), parsed.add(id)))
        });
        &loaded.0
    }

    pub(crate) fn parse_id(&self) -> Option<ParseId> {
        self.value.get().map(|loaded| loaded.1)
    }

    /// Drops the JSON, if it can be parsed again.
    pub(crate) fn drop_parsed_json(&mut self) {
        if self.source.is_some() {
            self.value.take();
        }
    }
}

impl fmt::Debug for LazyJson {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}
