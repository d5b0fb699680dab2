//! A finalizer that finds no children in the cache is removed too early.
//!
//! A correct controller may leave its children to the garbage collector, but then it does so
//! without lag too.

use std::collections::BTreeMap;

use super::{Children, History, Suspect, and_others, path};
use crate::telemetry::write_record::fact::{Names, Write};

/// What became of the children of one resource when a finalizer was removed from their owners.
#[derive(Default)]
struct Removals<'a> {
    /// How often all were deleted or released by then.
    cleared: usize,
    /// How often some were left.
    left: usize,
    /// The removals that left a child whose creation was held.
    blind: Vec<(&'a Write, &'a Names)>,
}

pub(super) fn find(baseline: &[History<'_>], lagging: &[History<'_>]) -> Vec<Suspect> {
    let (baseline, lagging) = (removals(baseline), removals(lagging));
    let suspects = lagging.iter().filter_map(|(key @ (finalizer, owners, children), removals)| {
        baseline.get(key).filter(|usual| usual.cleared > usual.left)?;
        let (removal, child) = removals.blind.first()?;
        Some(Suspect {
            claim: format!(
                "the finalizer {finalizer} of {owners} leaves {children} behind with lag"
            ),
            example: format!(
                "{}: removed while the creation of its child {} was held{}",
                path(&removal.object.namespace, &removal.object.name),
                child.name,
                and_others(removals.blind.len()),
            ),
        })
    });
    suspects.collect()
}

/// By the finalizer, the owners' resource and the children's.
fn removals<'a>(run: &[History<'a>]) -> BTreeMap<(&'a str, &'a str, &'a str), Removals<'a>> {
    let mut all = BTreeMap::<_, Removals<'_>>::new();
    for history in run {
        let mut children = Children::default();
        for &write in &history.writes {
            children.apply(write);
            let Some(own) = children.living.get(write.object.uid.as_str()) else { continue };
            for finalizer in write.removed_finalizers.iter().filter(|_| write.terminating) {
                for (resource, living) in own {
                    let key = (finalizer.as_str(), write.object.resource.as_str(), *resource);
                    let removals = all.entry(key).or_default();
                    removals.cleared += usize::from(living.is_empty());
                    removals.left += usize::from(!living.is_empty());
                    let is_unseen = |child: &&Names| history.unseen_until(child) > Some(write.at);
                    let unseen = living.values().copied().find(is_unseen);
                    removals.blind.extend(unseen.map(|child| (write, child)));
                }
            }
        }
    }
    all
}
