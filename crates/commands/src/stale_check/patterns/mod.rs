//! Finds writes that suggest a stale read, as a pure function of the records of two runs.
//!
//! A write during a delayed watch event proves nothing, because a correct controller makes many.
//! So each pattern also requires an outcome that the run without lag does not have.

mod duplicates;
mod finalizers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use registry::records::writes::{Change, Fact, Millis, Names, Outcome, Write};

/// One kind of suspect write, however often it was made.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Suspect {
    pub(super) claim: String,
    pub(super) example: String,
}

/// `baseline` and `lagging` each have one list of facts per server.
pub(super) fn suspects(baseline: &[Vec<Fact>], lagging: &[Vec<Fact>]) -> Vec<Suspect> {
    let [baseline, lagging] =
        [baseline, lagging].map(|run| Vec::from_iter(run.iter().map(|facts| History::of(facts))));
    let mut suspects = duplicates::find(&baseline, &lagging);
    suspects.extend(finalizers::find(&baseline, &lagging));
    suspects
}

/// The facts of one server.
struct History<'a> {
    /// The writes, in the order in which they completed.
    writes: Vec<&'a Write>,
    /// The time until which each object's ADDED event was delayed, by uid.
    held: BTreeMap<&'a str, Millis>,
}

impl<'a> History<'a> {
    fn of(facts: &'a [Fact]) -> Self {
        let mut history = Self { writes: Vec::new(), held: BTreeMap::new() };
        for fact in facts {
            match fact {
                Fact::Write(write) => history.writes.push(write),
                Fact::Held(held) if held.event == Change::Added => {
                    history.held.insert(&held.object.uid, held.until);
                }
                Fact::Held(_) | Fact::Truncated => {}
            }
        }
        history
    }

    /// The time until which the object's ADDED event was delayed, if it was.
    fn unseen_until(&self, object: &Names) -> Option<Millis> {
        self.held.get(object.uid.as_str()).copied()
    }
}

/// The children that clients have written and not deleted, up to some write. `K` identifies an
/// owner.
#[derive(Default)]
struct Children<'a, K = &'a str> {
    /// The children by owner, resource and uid.
    living: BTreeMap<K, BTreeMap<&'a str, BTreeMap<&'a str, &'a Names>>>,
    /// Each child's owner, by the child's uid.
    owners: BTreeMap<&'a str, K>,
}

impl<'a, K: Ord + Copy> Children<'a, K> {
    /// `owner` is the object's owner after the write.
    fn apply(&mut self, write: &'a Write, owner: Option<K>) {
        let object = &write.object;
        if let Some(former) = self.owners.remove(object.uid.as_str()) {
            self.of(former, &object.resource).remove(object.uid.as_str());
        }
        let lives = write.outcome != Outcome::Deleted && !write.terminating;
        if let Some(owner) = owner.filter(|_| lives) {
            self.owners.insert(&object.uid, owner);
            self.of(owner, &object.resource).insert(&object.uid, object);
        }
    }

    fn of(&mut self, owner: K, resource: &'a str) -> &mut BTreeMap<&'a str, &'a Names> {
        self.living.entry(owner).or_default().entry(resource).or_default()
    }
}

fn path(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

/// The suffix for an example that says how many similar cases there are.
fn and_others(cases: usize) -> String {
    if cases > 1 { format!("; {} more like it", cases - 1) } else { String::new() }
}
