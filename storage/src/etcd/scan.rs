//! Reads a range of keys at one revision, in pages.
//!
//! On a slow link etcd may compact that revision first. The scan then moves to the newest one, and
//! asks only for what has changed in the pages it has.

use std::collections::{BTreeMap, VecDeque};

use super::client::Connection;
use super::failed::Failed;
use super::pager::{BYTES_MAX, Pager};
use super::wire::{KeyValue, RangeRequest};

/// All keys between two bounds, as they were at a revision.
struct Page {
    bounds: (Vec<u8>, Vec<u8>),
    revision: u64,
    entries: Vec<KeyValue>,
}

enum Work {
    Read(Pager),
    Refresh(Page),
}

struct Scan<'a> {
    connection: &'a Connection,
    revision: u64,
    done: Vec<Page>,
}

/// Returns the keys in order, and their revision, which is `revision` or a later one.
pub(super) async fn scan(
    connection: &Connection,
    bounds: (Vec<u8>, Vec<u8>),
    revision: u64,
) -> Result<(Vec<KeyValue>, u64), Failed> {
    let mut scan = Scan { connection, revision, done: Vec::new() };
    let mut queue = VecDeque::from([Work::Read(Pager::new(bounds.clone()))]);
    while let Some(mut work) = queue.pop_front() {
        let outcome = match &mut work {
            Work::Read(pager) => scan.read(pager).await.map(|()| None),
            Work::Refresh(page) => scan.refresh(page).await,
        };
        match outcome {
            Ok(again) => queue.extend(again.map(Work::Read)),
            Err(failed) if failed.is_compacted() => {
                let newest = connection.read(RangeRequest::of(bounds.0.clone())).await?;
                scan.revision = newest.header.revision;
                queue.push_front(work);
                queue.extend(scan.done.drain(..).map(Work::Refresh));
            }
            Err(failed) => return Err(failed),
        }
    }
    scan.done.sort_by(|a, b| a.bounds.cmp(&b.bounds));
    Ok((scan.done.into_iter().flat_map(|page| page.entries).collect(), scan.revision))
}

impl Scan<'_> {
    /// Pins a request to the scan's revision. The member has reached that revision, so it need not
    /// ask the leader.
    fn pinned(&self, request: RangeRequest) -> RangeRequest {
        RangeRequest { revision: self.revision, serializable: true, ..request }
    }

    async fn read(&mut self, pager: &mut Pager) -> Result<(), Failed> {
        while let Some(request) = pager.request() {
            let from = request.key.clone();
            let end = request.range_end.clone();
            let is_single = request.limit == 1;
            let bytes_max = if is_single { usize::MAX } else { BYTES_MAX };
            let response = match self.connection.page(self.pinned(request), bytes_max).await {
                Err(failed) if failed.is_too_large() && !is_single => {
                    pager.shrink();
                    continue;
                }
                response => response?,
            };
            let end = pager.advance(end, &response);
            let entries = response.kvs;
            match self.done.last_mut() {
                Some(last) if entries.is_empty() && last.bounds.1 == from => last.bounds.1 = end,
                _ => self.done.push(Page { bounds: (from, end), revision: self.revision, entries }),
            }
        }
        Ok(())
    }

    /// Updates a page to the scan's revision, or returns a pager to read it again.
    async fn refresh(&mut self, page: &mut Page) -> Result<Option<Pager>, Failed> {
        let all = RangeRequest::between(page.bounds.clone());
        let changed = self.pinned(RangeRequest { min_mod_revision: page.revision + 1, ..all });
        let changed = match self.connection.page(changed, BYTES_MAX).await {
            Err(failed) if failed.is_too_large() => {
                return Ok(Some(Pager::new(page.bounds.clone())));
            }
            changed => changed?,
        };
        let merged: BTreeMap<_, _> = page
            .entries
            .drain(..)
            .chain(changed.kvs)
            .map(|entry| (entry.key.clone(), entry))
            .collect();
        let bounds = page.bounds.clone();
        if merged.len() as u64 != changed.count {
            // A key was deleted.
            return Ok(Some(Pager::new(bounds)));
        }
        let entries = merged.into_values().collect();
        self.done.push(Page { bounds, revision: self.revision, entries });
        Ok(None)
    }
}
