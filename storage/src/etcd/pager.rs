//! Plans the range requests that read a prefix in pages.
//!
//! etcd counts all keys in a requested range, regardless of the limit. If every request extended to
//! the end of the prefix, a full scan would take quadratic time. Each request therefore uses a
//! guessed end key, extrapolated from the previous page. For example, after a page from `pod-10` to
//! `pod-39`, the next request ends at `pod-5`. A wrong guess costs time but never skips a key.

use tuning::Tunable;

use super::wire::{RangeRequest, RangeResponse};

/// The target size of a page. etcd limits pages only by key count, so the count is derived from the
/// sizes of the values in the previous page.
const PAGE_BYTES_TARGET: u64 = 4 << 20;
/// The size limit for a response. A larger page is discarded and requested again with fewer keys.
pub(super) const BYTES_MAX: usize = 16 << 20;
const KEYS_FIRST: u64 = 8;
/// The maximum number of keys per page. It bounds the response when large values come after small
/// ones.
const KEYS_MAX: Tunable = Tunable::new(128);
/// If at most this many pages remain in a range, requests use its real end instead of a guessed end
/// key.
const PAGES_UNGUESSED: Tunable = Tunable::new(4);

#[derive(Debug)]
pub(super) struct RangePager {
    from: Vec<u8>,
    /// The end keys of the ranges that are only partly read, each with the number of unread keys
    /// before it. The first entry is the end of the whole scan, and the later entries are ever
    /// nearer guesses.
    ends: Vec<(Vec<u8>, u64)>,
    /// How many leading bytes of `from` are used to guess the end key of the next page.
    depth: usize,
    /// How much is added to the last of those `depth` bytes to form the guessed end key.
    step: u8,
    limit: u64,
}

impl RangePager {
    pub(super) fn new((from, end): (Vec<u8>, Vec<u8>)) -> Self {
        Self { from, ends: vec![(end, 0)], depth: 0, step: 1, limit: KEYS_FIRST }
    }

    /// The next request; `None` when all keys are read.
    pub(super) fn request(&self) -> Option<RangeRequest> {
        let (end, left) = self.ends.last()?;
        let unguessed = PAGES_UNGUESSED.get() as u64 * self.limit;
        let guess = self.guess_page_end().filter(|guess| *left > unguessed && guess < end);
        let bounds = (self.from.clone(), guess.unwrap_or_else(|| end.clone()));
        Some(RangeRequest { limit: self.limit, ..RangeRequest::between(bounds) })
    }

    fn guess_page_end(&self) -> Option<Vec<u8>> {
        let mut guess = self.from[..self.depth].to_vec();
        let mut step = self.step;
        loop {
            if let Some(raised) = guess.pop()?.checked_add(step) {
                guess.push(raised);
                return Some(guess);
            }
            step = 1;
        }
    }

    /// Moves past `page`, the response to a request for the keys up to `end`. Returns the key at
    /// which the next page starts.
    pub(super) fn advance(&mut self, end: Vec<u8>, page: &RangeResponse) -> Vec<u8> {
        let read = page.kvs.len() as u64;
        for (_, left) in &mut self.ends {
            *left = left.saturating_sub(read);
        }
        let was_guess = self.ends.pop_if(|(innermost, _)| *innermost == end).is_none();

        if page.more
            && let Some(first) = page.kvs.first()
            && let Some(last) = page.kvs.last()
        {
            let first = &first.key;
            let last = &last.key;
            let common = first.iter().zip(last).take_while(|(a, b)| a == b).count();
            let byte = |key: &[u8]| key.get(common).copied().unwrap_or(0);
            self.ends.push((end, page.count.saturating_sub(read)));
            self.from = [&last[..], &[0]].concat();
            self.depth = (common + 1).min(last.len());
            self.step = byte(last).saturating_sub(byte(first)).max(1);
        } else {
            self.from = end;
            self.depth = self.depth.min(self.from.len());
            if !was_guess {
                self.depth = self.from.len();
                self.step = 1;
            } else if read == 0 {
                // The guessed range was empty, so widen the next guess. Using one byte less of the
                // key, with a step of 2, covers the rest of the current key prefix and all of the
                // next.
                self.depth = self.depth.saturating_sub(1);
                self.step = 2;
            } else if read < self.limit / 2 {
                self.step = self.step.saturating_mul(2);
            }
        }

        if let Some(largest) =
            page.kvs.iter().map(|entry| entry.key.len() + entry.value.len()).max()
        {
            self.limit = (PAGE_BYTES_TARGET / largest as u64)
                .clamp(1, (KEYS_MAX.get() as u64).min(self.limit * 2));
        }

        self.from.clone()
    }

    /// Lowers the limit after a page that was too large.
    pub(super) fn reduce_page_size(&mut self) {
        self.limit = (self.limit / 16).max(1);
    }
}

#[cfg(test)]
mod tests {
    use super::super::wire::KeyValue;
    use super::*;

    /// Simulates etcd on sorted keys. Returns the number of keys counted and of requests.
    fn simulate_scan(keys: &[Vec<u8>]) -> (usize, usize) {
        let mut pager = RangePager::new((b"/r/".to_vec(), b"/r0".to_vec()));
        let mut read = Vec::new();
        let mut counted = 0;
        let mut requests = 0;

        while let Some(RangeRequest { key, range_end, limit, .. }) = pager.request() {
            assert!(key < range_end);
            let position = |bound: &Vec<u8>| keys.partition_point(|key| key < bound);
            let range = &keys[position(&key)..position(&range_end)];
            let page = &range[..range.len().min(limit as usize)];
            let entry = |key: &Vec<u8>| KeyValue { key: key.clone(), ..KeyValue::default() };

            let response = RangeResponse {
                kvs: page.iter().map(entry).collect(),
                more: page.len() < range.len(),
                count: range.len() as u64,
                ..RangeResponse::default()
            };

            pager.advance(range_end, &response);
            read.extend_from_slice(page);
            counted += range.len();
            requests += 1;
        }

        assert!(read == keys);
        (counted, requests)
    }

    #[test]
    fn scan_cost_is_linear_in_the_key_count_for_any_naming_pattern() {
        fn hash(number: usize) -> u32 {
            crc32fast::hash(number.to_string().as_bytes())
        }

        let namings: [fn(usize) -> String; 6] = [
            |number| format!("default/map-{number}"),
            |number| format!("default/map-{number:07}"),
            |number| format!("default/{:08x}", hash(number)),
            |number| {
                format!("team-{}/a-long-name-of-a-deployment-{:08x}", number / 2000, hash(number))
            },
            |number| format!("{:08x}/a-long-name-of-a-deployment-{number}", hash(number / 900)),
            |number| format!("{:08x}/token-{number}", hash(number / 3)),
        ];

        for (naming, count) in
            namings.into_iter().flat_map(|naming| [(naming, 20_000), (naming, 200_000)])
        {
            let mut keys: Vec<_> = (0..count)
                .map(|number| format!("/r/data:/pods/{}", naming(number)).into_bytes())
                .collect();
            keys.sort();

            let (counted, requests) = simulate_scan(&keys);
            let what =
                format!("{count} like {}: {counted} counted, {requests} requests", naming(1));
            assert!(counted < 8 * count && requests < count / 16, "{what}");
        }
    }

    proptest::proptest! {
        #[test]
        fn every_key_is_read_once(
            names in proptest::collection::btree_set(
                proptest::collection::vec(proptest::sample::select(&[0, 1, b'a', 254, 255][..]), 0..8),
                0..1500,
            ),
        ) {
            simulate_scan(&names.iter().map(|name| [b"/r/", &name[..]].concat()).collect::<Vec<_>>());
        }
    }
}
