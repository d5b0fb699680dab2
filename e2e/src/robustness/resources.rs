//! Checks the server's resource usage: bounded memory, bounded disk use, and no work while idle.

use std::time::{Duration, Instant};

use serde_json::json;

use super::clients::{Client, Job, METADATA};
use super::data::{Collection, Kind, revision};
use super::findings::Property;
use super::servers::{Servers, Store};
use super::session::{PATIENCE, Session, apply, merge_patch, path_of};
use super::stage::{Scenario, Shared};
use crate::clock::{Deadline, now};
use crate::error::Error;
use crate::harness::retry;
use crate::{os, usage};

const MEGABYTE: usize = 1 << 20;
/// The memory of a server without data, with room for buffers and the allocator.
const BASE_BYTES: usize = 200 * MEGABYTE;
/// The documented bounds on old versions: in the watch cache of each resource, in all watch caches
/// together, and in the store.
const WATCH_HISTORY_BYTES: usize = 64 * MEGABYTE;
const ALL_WATCH_HISTORIES_BYTES: usize = 192 * MEGABYTE;
const STORE_HISTORY_BYTES: usize = 256 * MEGABYTE;
/// How many bytes a hot loop should write, so that a server that keeps every old version exceeds
/// the memory bound.
const CONCLUSIVE_BYTES: usize = 4 * STORE_HISTORY_BYTES;
/// How many times its size an object may take in memory while it is stored.
const STORED_FACTOR: usize = 4;
/// How many times its size an object with one long string may take while a request works on it.
const IN_USE_FACTOR: usize = 6;
/// How many times its size an object of many small fields may take while a request works on it.
const WIDE_IN_USE_FACTOR: usize = 40;
/// The estimated size of an object's metadata.
pub(super) const OVERHEAD_BYTES: usize = 1_500;

/// The memory that an installer's package may take, with its objects, cache and connections.
const PACKAGE_BYTES: usize = MEGABYTE;

/// The documented bound on the store's files, except during a rewrite: `DISK_BASE_BYTES`, plus
/// `ON_DISK_FACTOR` times the live data.
const DISK_BASE_BYTES: usize = 80 * MEGABYTE;
const ON_DISK_FACTOR: usize = 5;
/// The size of the objects that every server has, and of the rules' objects.
const FIXED_DATA_BYTES: usize = MEGABYTE;
/// The size of the object that is overwritten to test the bound on disk use.
const OVERWRITTEN_BYTES: usize = 1_000_000;

/// The bounds on the length of an interval in which an idle server is observed. At least one such
/// interval must be free of periodic work.
const REST_MIN: Duration = Duration::from_secs(3);
const REST_MAX: Duration = Duration::from_secs(12);
/// The writes that are allowed while idle on etcd. There the leader may renew its Lease, and each
/// replica may renew a key that shows that it is alive.
const WRITES_PER_SECOND_ON_ETCD: u64 = 2;
/// An idle server may use at most `1 / CORE_PARTS` of a CPU core.
const CORE_PARTS: u32 = 20;

/// Compares the peak of resident memory with a function of the live data and of the clients.
#[derive(Debug, Default)]
pub(super) struct MemoryBound {
    peak: usize,
    /// The bytes that requests of earlier rounds may have used, and the allocator may have kept.
    requests: usize,
    is_reported: bool,
}

impl MemoryBound {
    pub(super) fn observe(&mut self, servers: &Servers) {
        let peak = servers.running().filter_map(|it| usage::kilobytes(it.pid(), "VmHWM")).max();
        self.peak = self.peak.max(usize::try_from(peak.unwrap_or(0)).unwrap_or(0) << 10);
    }

    /// Reports a peak above the bound, once. Returns a description of the peak and the bound.
    pub(super) fn check(&mut self, shared: &Shared, clients: &[Client]) -> String {
        let scenario = &shared.scenario;
        let requests = clients.iter().map(|it| in_use(scenario, it.job)).sum::<usize>();
        let requests = requests.max(self.requests);
        self.requests = requests.min(self.peak);

        let live =
            scenario.collections.iter().map(size).sum::<usize>() + scenario.configuration.bytes();
        let by_kind = shared.written.lock().clone();
        let written: usize = by_kind.values().sum();
        let watched: usize = by_kind.values().map(|bytes| WATCH_HISTORY_BYTES.min(*bytes)).sum();
        // Add 50 % for freed memory that the allocator has not yet reused.
        let history =
            (watched.min(ALL_WATCH_HISTORIES_BYTES) + written.min(STORE_HISTORY_BYTES)) * 3 / 2;
        let bound = BASE_BYTES + live * STORED_FACTOR + history + requests;

        let [peak, bound, live, written] =
            [self.peak, bound, live, written].map(|it| it / MEGABYTE);
        let text = format!(
            "memory peaked at {peak} of {bound} MiB, with {live} MiB live and {written} MiB written"
        );
        if peak > bound && !std::mem::replace(&mut self.is_reported, true) {
            shared.report(Property::Memory, "resident memory", &text);
        }
        text
    }
}

/// Compares the store's files with the live data, once a rewrite has had time to end.
#[derive(Debug, Default)]
pub(super) struct DiskBound {
    is_reported: bool,
}

impl DiskBound {
    /// Reports a size above the bound, once. Returns a description of the size and the bound, or
    /// `None` if the store is not on sled.
    pub(super) fn check(&mut self, shared: &Shared, servers: &Servers) -> Option<String> {
        let bound = disk_bound(&shared.scenario)? / MEGABYTE;
        let outcome = retry(if self.is_reported { Duration::ZERO } else { PATIENCE }, || {
            let bytes = usage::folder_bytes(&servers.launch().folder().join("data"));
            let used = bytes.map_err(|why| why.to_string())? as usize / MEGABYTE;
            let text = format!("the store takes {used} of {bound} MiB");
            if used <= bound { Ok(text) } else { Err(text) }
        });
        if let Err(text) = &outcome
            && !std::mem::replace(&mut self.is_reported, true)
        {
            shared.report(Property::Disk, "after a round", text);
        }
        Some(outcome.unwrap_or_else(|text| text))
    }
}

/// The bound on the store's files in bytes, or `None` if the store is not on sled.
fn disk_bound(scenario: &Scenario) -> Option<usize> {
    // Each collection also has its contended object, and `managedFields` repeat small fields.
    let stored = |it: &Collection| (size(it) + it.bytes) * if it.is_wide { 2 } else { 1 };
    let live = scenario.collections.iter().map(stored).sum::<usize>()
        + scenario.configuration.bytes()
        + FIXED_DATA_BYTES
        + OVERWRITTEN_BYTES;
    matches!(scenario.setup.store, Store::Sled).then_some(DISK_BASE_BYTES + live * ON_DISK_FACTOR)
}

/// Overwrites one object until a store that frees nothing would exceed its bound, or until `limit`
/// has passed. Returns the megabytes written.
pub(super) fn write_beyond_disk_bound(shared: &Shared, limit: Duration) -> Result<usize, Error> {
    let Some(bound) = disk_bound(&shared.scenario) else { return Ok(0) };
    let object = json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": { "name": "overwritten", "namespace": "default" },
        "data": { "text": "a".repeat(OVERWRITTEN_BYTES) },
    });
    let mut session = Session::admin(shared);
    session.insist(&apply(&object), &[200, 201])?;
    let deadline = Deadline::after(limit);
    let mut written = 0;
    while written <= bound && !deadline.passed() {
        let patch = json!({ "data": { "written": written.to_string() } });
        let call = merge_patch(path_of(&object), &patch).with_header("Accept", METADATA);
        session.insist(&call, &[200])?;
        written += OVERWRITTEN_BYTES;
    }
    Ok(written / 1_000_000)
}

/// Waits until `shortest` has passed since `begin`, and then until the clients have written
/// `CONCLUSIVE_BYTES`. Gives up if the rate of writes is too low for that in four times `shortest`.
pub(super) fn wait_for_many_writes(shared: &Shared, begin: Instant, shortest: Duration) {
    std::thread::sleep(shortest.saturating_sub(begin.elapsed()));
    loop {
        let part = shared.bytes_written() as f64 / CONCLUSIVE_BYTES as f64;
        if part >= 1.0 || part < begin.elapsed().div_duration_f64(shortest * 4) {
            return;
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

fn size(collection: &Collection) -> usize {
    (0..collection.objects).map(|index| collection.bytes_of(index) + OVERHEAD_BYTES).sum()
}

/// The memory that the request of one client may take.
fn in_use(scenario: &Scenario, job: Job) -> usize {
    let (Job::Write(at)
    | Job::HotLoop(at)
    | Job::Contend(at)
    | Job::Read(at)
    | Job::Herd(at)
    | Job::Watch(at)) = job
    else {
        return if let Job::Install { packages } = job { packages * PACKAGE_BYTES } else { 0 };
    };
    let collection = &scenario.collections[at];
    // The server holds a whole list in memory if it converts custom resources between versions, or
    // if it audits responses.
    let is_held = collection.kind == Kind::Widget
        || scenario.setup.audit.is_some_and(|audit| audit.level == "RequestResponse");
    let bytes = if is_held && matches!(job, Job::Read(_) | Job::Herd(_)) {
        size(collection)
    } else {
        collection.bytes
    };
    bytes * if collection.is_wide { WIDE_IN_USE_FACTOR } else { IN_USE_FACTOR }
}

/// Checks that a server without clients becomes idle: within `PATIENCE`, there must be an interval
/// in which it hardly writes or uses CPU time.
pub(super) fn check_rest(shared: &Shared, servers: &Servers, rest: Duration) -> Result<(), Error> {
    let rest = rest.clamp(REST_MIN, REST_MAX);
    let mut session = Session::admin(shared);
    let deadline = Deadline::after(PATIENCE);
    let begin = now();

    let setup = &shared.scenario.setup;
    // Each compaction makes one write of its own, which uses up a revision.
    let compactions = (rest * 3 / 2).div_duration_f64(setup.compaction_interval) as u64;
    let allowed = compactions * setup.replicas() as u64
        + if setup.is_on_etcd() { WRITES_PER_SECOND_ON_ETCD * rest.as_secs() } else { 0 };

    let mut write = || {
        let object = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": { "name": "rest", "namespace": "default" },
            "data": { "time": begin.elapsed().as_nanos().to_string() },
        });
        let response = session.insist(&apply(&object), &[200, 201])?;
        Ok::<_, Error>(revision(&response.json()).unwrap_or_default())
    };
    let cpu_time =
        || servers.running().filter_map(|it| os::processor_time(it.pid())).sum::<Duration>();

    loop {
        let first = write()?;
        let before = cpu_time();
        std::thread::sleep(rest);
        let used = cpu_time().saturating_sub(before);
        let writes = write()?.saturating_sub(first + 1);
        if writes <= allowed && used <= rest / CORE_PARTS {
            return Ok(());
        }
        if deadline.passed() {
            let example = format!(
                "after {PATIENCE:?}, {rest:?} still had {writes} writes and {used:?} of CPU time"
            );
            shared.report(Property::Rest, "without clients", example);
            return Ok(());
        }
    }
}
