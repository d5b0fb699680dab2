//! Finds finalizers that are removed too early, because a stale cache shows no children.
//!
//! A correct controller may leave its children to the garbage collector, or keep some on request,
//! but then it does so without lag too.

use std::collections::{BTreeMap, BTreeSet};

use registry::records::writes::{Names, Outcome, Write};

use super::{Children, History, Suspect, and_others, path};

/// For one finalizer, owner resource and child resource: whether children still existed each time
/// that the finalizer was removed.
#[derive(Default)]
struct Removals<'a> {
    /// Whether, at any removal, all children had already been deleted or released.
    has_cleared: bool,
    /// The owner's name, for each removal that left children behind.
    left: Vec<&'a str>,
    /// Each removal that left a child whose ADDED event was still delayed, with that child.
    suspect_removals: Vec<(&'a Write, &'a Names)>,
}

pub(super) fn find(baseline: &[History<'_>], lagging: &[History<'_>]) -> Vec<Suspect> {
    let writes = baseline.iter().flat_map(|history| &history.writes);
    let deletes = writes.filter(|write| write.outcome == Outcome::Deleted);
    let deleted: BTreeSet<_> = deletes.map(|write| write.object.resource.as_str()).collect();

    let baseline = removals(baseline);
    let lagging = removals(lagging);
    let none = Removals::default();
    let suspects = lagging.iter().filter_map(|(key @ (finalizer, owners, children), removals)| {
        // Without lag, the owner may have been deleted while its finalizer was never removed,
        // because it still waited for children. That counts as leaving none behind.
        let usual = baseline.get(key).or(deleted.contains(owners).then_some(&none))?;
        let always_leaves = !usual.has_cleared && !usual.left.is_empty();
        if always_leaves || removals.left.len() <= usual.left.len() {
            return None;
        }

        let usually_left: BTreeSet<_> = usual.left.iter().copied().collect();
        let suspect_removals: Vec<_> = (removals.suspect_removals.iter())
            .filter(|(removal, _)| !usually_left.contains(removal.object.name.as_str()))
            .collect();
        let (removal, child) = suspect_removals.first()?;
        Some(Suspect {
            claim: format!(
                "the finalizer {finalizer} of {owners} leaves {children} behind with lag"
            ),
            example: format!(
                "{}: removed while the creation of its child {} was held{}",
                path(&removal.object.namespace, &removal.object.name),
                child.name,
                and_others(suspect_removals.len()),
            ),
        })
    });
    suspects.collect()
}

/// Groups a run's removals by finalizer, the owner's resource and the children's resource.
fn removals<'a>(run: &[History<'a>]) -> BTreeMap<(&'a str, &'a str, &'a str), Removals<'a>> {
    let mut all = BTreeMap::<_, Removals<'_>>::new();
    for history in run {
        let mut children = Children::default();
        let mut namesakes = Namesakes::of(history);
        for &write in &history.writes {
            let owner = write.object.owner.as_ref().map(|owner| owner.uid.as_str());
            children.apply(write, owner.or(namesakes.owner_after(write)));

            let Some(own) = children.living.get(write.object.uid.as_str()) else { continue };
            for finalizer in finalizers_done(write) {
                for (resource, living) in own {
                    let key = (finalizer.as_str(), write.object.resource.as_str(), *resource);
                    let removals = all.entry(key).or_default();
                    if living.is_empty() {
                        removals.has_cleared = true;
                    } else {
                        removals.left.push(&write.object.name);
                    }
                    let is_unseen = |child: &&Names| history.unseen_until(child) > Some(write.at);
                    let unseen = living.values().copied().find(is_unseen);
                    removals.suspect_removals.extend(unseen.map(|child| (write, child)));
                }
            }
        }
    }
    all
}

fn finalizers_done(write: &Write) -> &[String] {
    if write.terminating { &write.removed_finalizers } else { &[] }
}

/// Finds owners by name. A child outside its owner's namespace cannot have an owner reference,
/// which is why the owner has a finalizer. Such a child is recognized by a name that equals the
/// owner's, or starts or ends with it.
#[derive(Default)]
struct Namesakes<'a> {
    /// The uids of the objects that lose a finalizer while they are terminating.
    finalized: BTreeSet<&'a str>,
    /// For each name, the most recently created object of `finalized`.
    by_name: BTreeMap<&'a str, &'a Names>,
    /// The uid of each child's owner.
    owners: BTreeMap<&'a str, &'a str>,
}

impl<'a> Namesakes<'a> {
    fn of(history: &History<'a>) -> Self {
        let removals = history.writes.iter().filter(|write| !finalizers_done(write).is_empty());
        let finalized = removals.map(|&write| write.object.uid.as_str()).collect();
        Self { finalized, ..Self::default() }
    }

    /// Returns the uid of the written object's owner, if one was found by name. Must be called for
    /// every write, in order.
    fn owner_after(&mut self, write: &'a Write) -> Option<&'a str> {
        let object = &write.object;
        if write.outcome == Outcome::Created {
            let name = object.name.as_str();
            let parts = name.match_indices('-').flat_map(|(at, _)| [&name[..at], &name[at + 1..]]);
            let owner = (parts.chain([name]))
                .filter_map(|part| self.by_name.get(part).copied())
                .filter(|it| it.resource != object.resource && it.namespace != object.namespace)
                .max_by_key(|it| it.name.len());
            // Skip an object that has an owner reference, so that removing the reference releases
            // the object.
            if let (Some(owner), None) = (owner, &object.owner) {
                self.owners.insert(&object.uid, &owner.uid);
            }
            if self.finalized.contains(object.uid.as_str()) {
                self.by_name.insert(name, object);
            }
        }
        self.owners.get(object.uid.as_str()).copied()
    }
}
