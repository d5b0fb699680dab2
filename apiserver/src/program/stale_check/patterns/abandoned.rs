//! A write is retried against the cache, gets 409 each time, and is given up.
//!
//! A controller that returns the error also meets conflicts in a row. But its queue tries again,
//! at doubling intervals, until the held change arrives.

use std::collections::BTreeMap;

use super::{History, Suspect, and_others, path};
use crate::telemetry::write_record::fact::{Outcome, Write};

/// client-go's shortest policy for conflicts has four tries.
const TRIES_MIN: usize = 4;

pub(super) fn find(lagging: &[History<'_>]) -> Vec<Suspect> {
    let mut abandoned = BTreeMap::<_, Vec<_>>::new();
    for history in lagging {
        let mut by_object = BTreeMap::<_, Vec<&Write>>::new();
        for &write in &history.writes {
            by_object.entry((&write.object.uid, &write.subresource)).or_default().push(write);
        }
        for writes in by_object.values() {
            for (last, tries) in given_up(history, writes) {
                let key = (&last.object.resource, &last.subresource);
                abandoned.entry(key).or_default().push((last, tries));
            }
        }
    }
    let suspects = abandoned.iter().filter_map(|((resource, subresource), cases)| {
        let (last, tries) = cases.first()?;
        let slash = if subresource.is_empty() { "" } else { "/" };
        Some(Suspect {
            claim: format!("a write to {resource}{slash}{subresource} is given up with lag"),
            example: format!(
                "{}: {} got 409 {tries} times in a row while a change of it was held{}",
                path(&last.object.namespace, &last.object.name),
                last.verb,
                and_others(cases.len()),
            ),
        })
    });
    suspects.collect()
}

/// Of one object's writes, the last and the number of each series of conflicts that ends early.
fn given_up<'a>(history: &History<'a>, writes: &[&'a Write]) -> Vec<(&'a Write, usize)> {
    let (mut found, mut start) = (Vec::new(), 0);
    for (index, &write) in writes.iter().enumerate() {
        let held = history.held_at(&write.object, write.at);
        let Some(held) = held.filter(|_| write.outcome == Outcome::Conflict) else {
            start = index + 1;
            continue;
        };
        if writes.get(index + 1).is_some_and(|next| next.at < held.until) {
            continue;
        }
        let (tries, lasted) = (index + 1 - start, write.at.saturating_sub(writes[start].at));
        // A queue's next try would have come after about as long again.
        if tries >= TRIES_MIN && held.until - write.at > lasted.saturating_mul(2) {
            found.push((write, tries));
        }
        start = index + 1;
    }
    found
}
