//! Reads a range of keys at one revision, in pages.
//!
//! On a slow network, etcd may compact that revision before the scan ends. The scan then switches
//! to the newest revision. For the pages already read, it tries to fetch only the changed keys.

use std::collections::{BTreeMap, VecDeque};

use super::client::EtcdConnection;
use super::failed::CallError;
use super::pager::{BYTES_MAX, RangePager};
use super::wire::{KeyValue, RangeRequest};

/// All keys between two bounds, as they were at a revision.
struct ScannedPage {
    bounds: (Vec<u8>, Vec<u8>),
    revision: u64,
    entries: Vec<KeyValue>,
}

enum ScanStep {
    Read(RangePager),
    Refresh(ScannedPage),
}

struct RangeScan<'a> {
    connection: &'a EtcdConnection,
    revision: u64,
    done: Vec<ScannedPage>,
}

/// Returns the keys in order, and their revision, which is `revision` or a later one.
pub(super) async fn scan(
    connection: &EtcdConnection,
    bounds: (Vec<u8>, Vec<u8>),
    revision: u64,
) -> Result<(Vec<KeyValue>, u64), CallError> {
    let mut scan = RangeScan { connection, revision, done: Vec::new() };
    let mut queue = VecDeque::from([ScanStep::Read(RangePager::new(bounds.clone()))]);

    while let Some(mut work) = queue.pop_front() {
        let outcome = match &mut work {
            ScanStep::Read(pager) => scan.read(pager).await.map(|()| None),
            ScanStep::Refresh(page) => scan.refresh(page).await,
        };
        match outcome {
            Ok(again) => queue.extend(again.map(ScanStep::Read)),
            Err(failed) if failed.is_compacted() => {
                let newest = connection.read(RangeRequest::for_key(bounds.0.clone())).await?;
                scan.revision = newest.header.revision;
                queue.push_front(work);
                queue.extend(scan.done.drain(..).map(ScanStep::Refresh));
            }
            Err(failed) => return Err(failed),
        }
    }

    scan.done.sort_by(|a, b| a.bounds.cmp(&b.bounds));
    Ok((scan.done.into_iter().flat_map(|page| page.entries).collect(), scan.revision))
}

impl RangeScan<'_> {
    /// Pins a request to the scan's revision. The member has reached that revision, so it need not
    /// ask the leader.
    fn at_scan_revision(&self, request: RangeRequest) -> RangeRequest {
        RangeRequest { revision: self.revision, serializable: true, ..request }
    }

    async fn read(&mut self, pager: &mut RangePager) -> Result<(), CallError> {
        while let Some(request) = pager.request() {
            let from = request.key.clone();
            let end = request.range_end.clone();
            let is_single = request.limit == 1;
            let bytes_max = if is_single { usize::MAX } else { BYTES_MAX };

            let response =
                match self.connection.read_page(self.at_scan_revision(request), bytes_max).await {
                    Err(failed) if failed.is_too_large() && !is_single => {
                        pager.reduce_page_size();
                        continue;
                    }
                    response => response?,
                };

            let end = pager.advance(end, &response);
            let entries = response.kvs;
            match self.done.last_mut() {
                Some(last) if entries.is_empty() && last.bounds.1 == from => last.bounds.1 = end,
                _ => self.done.push(ScannedPage {
                    bounds: (from, end),
                    revision: self.revision,
                    entries,
                }),
            }
        }
        Ok(())
    }

    /// Brings an already read page up to the scan's revision by fetching only the changed keys. If
    /// keys were deleted or the response is too large, returns a pager to read the whole page
    /// again.
    async fn refresh(&mut self, page: &mut ScannedPage) -> Result<Option<RangePager>, CallError> {
        let all = RangeRequest::between(page.bounds.clone());
        let changed =
            self.at_scan_revision(RangeRequest { min_mod_revision: page.revision + 1, ..all });
        let changed = match self.connection.read_page(changed, BYTES_MAX).await {
            Err(failed) if failed.is_too_large() => {
                return Ok(Some(RangePager::new(page.bounds.clone())));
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
            // The counts differ, so a key was deleted. Read the page again to find out which.
            return Ok(Some(RangePager::new(bounds)));
        }

        let entries = merged.into_values().collect();
        self.done.push(ScannedPage { bounds, revision: self.revision, entries });
        Ok(None)
    }
}
