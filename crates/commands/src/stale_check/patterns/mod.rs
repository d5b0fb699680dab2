//! Writes that suggest a stale read, as a pure function of the facts of two runs.
//!
//! A write that is made while an event is held proves nothing: a correct controller makes many. So
//! each pattern also asks for a result that the run without lag does not have.

mod duplicates;
mod finalizers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use records::writes::{Change, Fact, Millis, Names, Outcome, Write};

/// One kind of suspect write, however often it was made.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Suspect {
    pub(super) claim: String,
    pub(super) example: String,
}

/// Each run has the facts of several servers.
pub(super) fn suspects(baseline: &[Vec<Fact>], lagging: &[Vec<Fact>]) -> Vec<Suspect> {
    let [baseline, lagging] =
        [baseline, lagging].map(|run| Vec::from_iter(run.iter().map(|facts| History::of(facts))));
    let mut suspects = duplicates::find(&baseline, &lagging);
    suspects.extend(finalizers::find(&baseline, &lagging));
    suspects
}

/// The facts of one server.
struct History<'a> {
    /// In the order of their results.
    writes: Vec<&'a Write>,
    /// Until when each creation was held, by the object's uid.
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

    /// Until when the creation of an object was held, if it was.
    fn unseen_until(&self, object: &Names) -> Option<Millis> {
        self.held.get(object.uid.as_str()).copied()
    }
}

/// The children that clients have written and not deleted, up to some write. `K` identifies an
/// owner.
#[derive(Default)]
struct Children<'a, K = &'a str> {
    /// By their owner, their resource and their own uid.
    living: BTreeMap<K, BTreeMap<&'a str, BTreeMap<&'a str, &'a Names>>>,
    /// Each child's owner.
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

/// The end of an example that stands for several cases.
fn and_others(cases: usize) -> String {
    if cases > 1 { format!("; {} more like it", cases - 1) } else { String::new() }
}
