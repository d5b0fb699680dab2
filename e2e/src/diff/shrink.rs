//! Shrinks the example of a difference by removing everything that is not needed to reproduce it.

use std::collections::VecDeque;
use std::rc::Rc;

use serde_json::Value;

use super::compare::differences;
use super::edit::{Path, Segment, get};
use super::pair::Pair;
use super::report::{Group, ShrinkState};
use super::trial::{Operation, Trial};
use crate::error::Error;

struct Shrinker<'a> {
    pair: &'a mut Pair,
    group: &'a mut Group,
    steps: usize,
}

/// Repeats a group's example on a newly stored object, then drops the edits that it does not need.
pub(super) fn edits(pair: &mut Pair, group: &mut Group) -> Result<(), Error> {
    pair.clear()?;
    let trial = group.trial.clone();
    let edits = trial.edits.len();
    let mut shrinker = Shrinker { pair, group, steps: edits + 1 };
    if shrinker.adopt(trial)? != Some(true) {
        group.state = ShrinkState::NotRepeated;
        return Ok(());
    }

    for at in (0..edits).rev() {
        let mut trial = shrinker.group.trial.clone();
        trial.edits.remove(at);
        shrinker.adopt(trial)?;
    }
    Ok(())
}

/// Tries at most `steps` smaller forms of the edits' values and of the seed.
pub(super) fn values(pair: &mut Pair, group: &mut Group, steps: usize) -> Result<(), Error> {
    if group.state == ShrinkState::AsFound {
        Shrinker { pair, group, steps }.shrink()?;
        group.state = ShrinkState::Shrunk;
    }
    Ok(())
}

impl Shrinker<'_> {
    /// Runs a trial, and makes it the group's example if it shows the same difference. Returns
    /// whether it did, or `None` if no attempts are left.
    fn adopt(&mut self, trial: Trial) -> Result<Option<bool>, Error> {
        let Some(steps) = self.steps.checked_sub(1) else { return Ok(None) };
        self.steps = steps;
        let Some(exchange) = self.pair.run(&trial)? else { return Ok(Some(false)) };
        let wanted = self.group.difference.signature();
        let mut found = differences(&exchange.outcomes).into_iter();
        let Some(difference) = found.find(|difference| difference.signature() == wanted) else {
            return Ok(Some(false));
        };
        self.group.trial = trial;
        self.group.exchange = exchange;
        self.group.difference = difference;
        Ok(Some(true))
    }

    fn shrink(&mut self) -> Result<(), Error> {
        // Reserve half of the attempts for shrinking the seed.
        let kept = self.steps / 2;
        self.steps -= kept;
        for at in 0..self.group.trial.edits.len() {
            let start = self.group.trial.clone();
            let Some(value) = &start.edits[at].value else { continue };
            prune(value, &[], |removed| {
                let mut trial = start.clone();
                trial.edits[at].value = Some(without(value, removed, &mut Path::new()));
                self.adopt(trial)
            })?;
        }

        self.steps += kept;
        let start = self.group.trial.clone();
        // Removing a selector could make a stored webhook or policy match later requests.
        if start.resource.configures_server() && start.operation != Operation::Create {
            return Ok(());
        }

        let mut needed: Vec<Path> = start.edits.iter().map(|edit| edit.path.clone()).collect();
        for keys in [&["apiVersion"][..], &["kind"], &["metadata", "name"]] {
            needed.push(keys.iter().map(|key| Segment::Key((*key).to_owned())).collect());
        }

        prune(&start.seed, &needed, |removed| {
            let mut trial = start.clone();
            trial.seed = Rc::new(without(&start.seed, removed, &mut Path::new()));
            for edit in &mut trial.edits {
                edit.path = shifted(&edit.path, removed);
            }
            self.adopt(trial)
        })
    }
}

/// Proposes sets of paths to remove, large ones first. `holds` returns whether the difference is
/// still there, or `None` to stop. Ancestors of a `needed` path are never proposed.
fn prune(
    value: &Value,
    needed: &[Path],
    mut holds: impl FnMut(&[Path]) -> Result<Option<bool>, Error>,
) -> Result<(), Error> {
    let mut removed = Vec::new();
    let mut queue = VecDeque::from([removable(value, &[], needed)]);
    while let Some(mut paths) = queue.pop_front() {
        if paths.is_empty() {
            continue;
        }
        let attempt = [&removed[..], &paths].concat();
        match holds(&attempt)? {
            None => break,
            Some(true) => removed = attempt,
            Some(false) if paths.len() == 1 => queue.push_back(removable(value, &paths[0], needed)),
            Some(false) => {
                let half = paths.split_off(paths.len() / 2);
                queue.extend([paths, half]);
            }
        }
    }
    Ok(())
}

/// The largest subtrees below `at` that contain no `needed` path.
fn removable(value: &Value, at: &[Segment], needed: &[Path]) -> Vec<Path> {
    let segments: Vec<_> = match get(value, at) {
        Some(Value::Object(fields)) => fields.keys().cloned().map(Segment::Key).collect(),
        Some(Value::Array(items)) => (0..items.len()).map(Segment::Index).collect(),
        _ => Vec::new(),
    };
    let parts = |segment| {
        let path = [at, &[segment]].concat();
        match needed.iter().any(|needed| needed.starts_with(&path)) {
            true => removable(value, &path, needed),
            false => vec![path],
        }
    };
    segments.into_iter().flat_map(parts).collect()
}

fn without(value: &Value, removed: &[Path], at: &mut Path) -> Value {
    let mut keep = |segment, child: &Value| {
        at.push(segment);
        let kept = (!removed.contains(at)).then(|| without(child, removed, at));
        at.pop();
        kept
    };
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter_map(|(key, child)| Some((key.clone(), keep(Segment::Key(key.clone()), child)?)))
            .collect(),
        Value::Array(items) => items
            .iter()
            .enumerate()
            .filter_map(|(at, item)| keep(Segment::Index(at), item))
            .collect(),
        scalar => scalar.clone(),
    }
}

/// Adjusts the list indexes in `path` for the removal of earlier items.
fn shifted(path: &[Segment], removed: &[Path]) -> Path {
    let shift = |(depth, segment): (usize, &Segment)| {
        let Segment::Index(index) = segment else { return segment.clone() };
        let is_earlier = |other: &&Path| match other.split_last() {
            Some((Segment::Index(last), parent)) => last < index && parent == &path[..depth],
            _ => false,
        };
        Segment::Index(index - removed.iter().filter(is_earlier).count())
    };
    path.iter().enumerate().map(shift).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pruning_keeps_only_the_cause_and_the_needed_paths() {
        let value = json!({"a": 1, "b": [{"c": 2}, {"c": 3, "d": 4}], "e": {"f": "bad", "g": 5}});
        let needed = vec![Segment::Key("b".into()), Segment::Index(1), Segment::Key("c".into())];
        let mut smallest = (value.clone(), needed.clone());
        let holds = |removed: &[Path]| {
            let smaller = without(&value, removed, &mut Path::new());
            let holds = smaller["e"]["f"] == "bad";
            if holds {
                smallest = (smaller, shifted(&needed, removed));
            }
            Ok(Some(holds))
        };
        prune(&value, std::slice::from_ref(&needed), holds).unwrap();
        assert_eq!(smallest.0, json!({"b": [{"c": 3}], "e": {"f": "bad"}}));
        assert_eq!(get(&smallest.0, &smallest.1), Some(&json!(3)));
    }
}
