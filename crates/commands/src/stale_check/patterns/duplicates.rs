//! Finds duplicate children. A controller that counts its children in a stale cache creates again
//! the ones that it cannot see yet.
//!
//! A correct controller may also create children while watch events of earlier ones are delayed,
//! and may replace children more often with lag. In neither case does it have more children at
//! once than without lag. A controller that only deletes later does have more at once, but it
//! creates no children with new names.
//!
//! A child in another namespace cannot have an owner reference. So objects without one, except
//! events, are grouped by their `generateName`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use registry::records::writes::{Millis, Names, Outcome, Write};

use super::{Children, History, Suspect, and_others, path};

/// The `Parent::kind` of objects that have only a `generateName` in common.
const NO_OWNER: &str = "";

/// What the objects of a `Family` have in common: an owner, or a `generateName`.
#[derive(Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Parent<'a> {
    kind: &'a str,
    /// The owner's name, or the `generateName`.
    name: &'a str,
    /// The owner's uid, or the namespace in which the names are generated.
    scope: &'a str,
}

impl<'a> Parent<'a> {
    fn of(object: &'a Names) -> Option<Self> {
        if let Some(owner) = &object.owner {
            return Some(Self { kind: &owner.kind, name: &owner.name, scope: &owner.uid });
        }
        // Events are not grouped, because a correct controller may emit more of them with lag.
        let is_event = matches!(object.resource.as_str(), "events" | "events.events.k8s.io");
        let is_grouped = !object.generate_name.is_empty() && !is_event;
        is_grouped.then_some(Self {
            kind: NO_OWNER,
            name: &object.generate_name,
            scope: &object.namespace,
        })
    }
}

/// The children that one `Parent` has of one resource.
#[derive(Default)]
struct Family<'a> {
    owner: &'a str,
    /// The most children that existed at once.
    peak: usize,
    /// How many children were created in total.
    created: usize,
    /// For each recently created child, the time until which its ADDED event is delayed.
    unseen: VecDeque<Millis>,
    /// The last create with a new name that raised `peak` while ADDED events of other children
    /// were delayed, and the number of those children.
    suspect_create: Option<(&'a Write, usize)>,
}

/// Families by the owner's kind and the children's resource, each list with the highest peak first.
type Families<'a> = BTreeMap<(&'a str, &'a str), Vec<Family<'a>>>;

pub(super) fn find(baseline: &[History<'_>], lagging: &[History<'_>]) -> Vec<Suspect> {
    let writes = baseline.iter().flat_map(|history| &history.writes);
    let usual: BTreeSet<_> = writes.map(|write| resource_and_name(write)).collect();
    let baseline = families(baseline, &usual);
    let lagging = families(lagging, &usual);

    let suspects = lagging.iter().filter_map(|(key @ (kind, resource), families)| {
        let without_lag = baseline.get(key)?;
        let is_owned = *kind != NO_OWNER;
        let grown: Vec<_> = with_usual_peaks(families, without_lag)
            .into_iter()
            .filter(|(family, usual)| family.peak > *usual)
            .filter(|(family, _)| is_owned || is_created_more(family.owner, families, without_lag))
            .filter_map(|(family, usual)| Some((family, usual, family.suspect_create?)))
            .collect();

        let (family, usual, (create, unseen)) =
            grown.iter().max_by_key(|(family, usual, _)| family.peak - usual)?;
        let creator = if is_owned { *kind } else { "a client" };
        let (label, held) = if is_owned { ("", "of its") } else { ("generateName ", "such") };
        Some(Suspect {
            claim: format!(
                "{creator} creates more {resource} with lag: {}, not {usual}",
                family.peak
            ),
            example: format!(
                "{label}{}: created {} while the creation of {unseen} {held} {resource} was held{}",
                path(&create.object.namespace, family.owner),
                create.object.name,
                and_others(grown.len()),
            ),
        })
    });
    suspects.collect()
}

/// Whether more objects with a `generateName` were created with lag than without. The peak alone
/// proves nothing: tests generate names too, and how many of them exist at once depends on timing.
fn is_created_more(name: &str, lagging: &[Family<'_>], baseline: &[Family<'_>]) -> bool {
    // A prefix that occurs in only one run is partly random, so then all prefixes are summed.
    let is_in_both = baseline.iter().any(|family| family.owner == name);
    let created = |families: &[Family<'_>]| -> usize {
        let comparable = families.iter().filter(|family| !is_in_both || family.owner == name);
        comparable.map(|family| family.created).sum()
    };
    created(lagging) > created(baseline)
}

fn resource_and_name(write: &Write) -> (&str, &str) {
    (&write.object.resource, &write.object.name)
}

/// Groups a run's objects into families. `usual` has the resource and name of each object of the
/// run without lag.
fn families<'a>(run: &[History<'a>], usual: &BTreeSet<(&'a str, &'a str)>) -> Families<'a> {
    let mut all = Families::new();
    for history in run {
        let mut children = Children::default();
        let mut families = BTreeMap::<_, Family<'_>>::new();
        for &write in &history.writes {
            let parent = Parent::of(&write.object);
            children.apply(write, parent);
            let Some(parent) = parent else { continue };
            let resource = write.object.resource.as_str();
            let family = families.entry((parent, resource)).or_default();
            let living = children.of(parent, resource).len();

            if write.outcome == Outcome::Created {
                family.created += 1;
                while family.unseen.front().is_some_and(|until| *until <= write.at) {
                    family.unseen.pop_front();
                }
                let is_new = !usual.contains(&resource_and_name(write));
                if is_new && living > family.peak && !family.unseen.is_empty() {
                    family.suspect_create = Some((write, family.unseen.len()));
                }
                family.unseen.extend(history.unseen_until(&write.object));
            }
            family.owner = parent.name;
            family.peak = family.peak.max(living);
        }

        for ((parent, resource), family) in families {
            all.entry((parent.kind, resource)).or_default().push(family);
        }
    }

    for families in all.values_mut() {
        families.sort_by_key(|family| (Reverse(family.peak), family.owner));
    }
    all
}

/// Pairs each family with the peak of a comparable family in the run without lag. Owners with the
/// same name form one class, and all owners whose names occur in only one run form another. Within
/// a class, families are paired in the order of their peaks.
fn with_usual_peaks<'f, 'a>(
    lagging: &'f [Family<'a>],
    baseline: &[Family<'_>],
) -> Vec<(&'f Family<'a>, usize)> {
    let mut by_name = BTreeMap::<&str, (Vec<_>, Vec<_>)>::new();
    for family in lagging {
        by_name.entry(family.owner).or_default().0.push(family);
    }
    for family in baseline {
        by_name.entry(family.owner).or_default().1.push(family.peak);
    }

    let mut classes = Vec::new();
    let mut unmatched = (Vec::<&Family<'_>>::new(), Vec::<usize>::new());
    for (families, peaks) in by_name.into_values() {
        if families.is_empty() || peaks.is_empty() {
            unmatched.0.extend(families);
            unmatched.1.extend(peaks);
        } else {
            classes.push((families, peaks));
        }
    }

    unmatched.0.sort_by_key(|family| Reverse(family.peak));
    unmatched.1.sort_by_key(|peak| Reverse(*peak));
    classes.push(unmatched);

    let pairs = classes.into_iter().flat_map(|(families, peaks)| {
        // The run with lag may have extra owners, whose peaks could be the highest. So each family
        // is compared with a peak that ranks higher by the number of extra owners.
        let further = families.len().saturating_sub(peaks.len());
        let ranked = families.into_iter().enumerate();
        ranked.filter_map(move |(rank, it)| Some((it, *peaks.get(rank.saturating_sub(further))?)))
    });
    pairs.collect()
}
