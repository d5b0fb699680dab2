//! Compares two servers under kubectl's client-side apply of one mutant over another. kubectl
//! computes its patch from each server's own OpenAPI and object, so this also checks that a server
//! merges patches as its OpenAPI says.

mod kubectl;
mod manifests;
mod relay;

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use serde_json::Value;

use self::kubectl::Kubectl;
use self::manifests::{History, ManifestAuthor, has_fixed_name};
use self::relay::SeenRequest;
use super::compare::{Outcome, differences};
use super::edit::{Edit, Segment};
use super::pair::{Exchange, Pair, SIDES};
use super::seeds::Subject;
use super::trial::{Operation, Trial};
use super::{Plan, Report, explore};
use crate::case::Call;
use crate::clock::Deadline;
use crate::error::Error;
use crate::harness::MERGE_PATCH;
use crate::rng::SeededRng;
use crate::target::Target;

/// The maximum number of objects in one run of kubectl.
const BATCH: usize = 32;

/// Like [`super::run`], but the kubectl at `binary` applies the mutants.
///
/// # Errors
///
/// The same as [`super::run`], and if kubectl does not run.
pub fn run(
    binary: &Path,
    reference: &Target,
    candidate: &Target,
    plan: &Plan,
) -> Result<Report, Error> {
    let kubectls = [Kubectl::new(binary, reference)?, Kubectl::new(binary, candidate)?];
    super::compare_with(reference, candidate, plan, |pair, mut subjects, end, report| {
        let examples = explore::check_seeds(pair, &mut subjects, report)?;
        pair.clear()?;

        // Discard the counts of the seed checks, so that the report counts only the applies.
        report.kinds.clear();
        subjects.retain_mut(keep_applicable);

        let total: usize = subjects.iter().map(weight).sum();
        let share = |subject| plan.count.map(|count| (count * weight(subject)).div_ceil(total));
        let mut left: Vec<_> = subjects.iter().map(share).collect();

        let mut rng = SeededRng::new(plan.seed);
        let mut is_busy = true;
        while std::mem::take(&mut is_busy) {
            for (subject, left) in subjects.iter_mut().zip(&mut left) {
                let most = if has_fixed_name(subject) { 1 } else { BATCH };
                let unreached = subject.decks.iter().map(|deck| deck.size() - deck.reached()).sum();
                let size = most.min(left.unwrap_or(unreached));
                if size == 0 || end.is_some_and(Deadline::passed) {
                    continue;
                }
                *left = left.map(|left| left - size);
                is_busy = true;

                let mut author =
                    ManifestAuthor { pair, examples: &examples, rng: &mut rng, subject };
                let histories = (0..size).map(|slot| author.history(slot));
                let histories = histories.collect::<Result<Vec<_>, _>>()?;
                Batch { pair, kubectls: &kubectls, subject, report }.play(&histories)?;
            }
        }

        report.count_fields(&subjects);
        Ok(())
    })
}

/// Keeps only the fields that a create can set, and the seeds that are safe to store. Returns
/// whether the kind can still be applied.
fn keep_applicable(subject: &mut Subject) -> bool {
    let stores_any = !subject.resource.configures_server();
    subject.seeds.retain(|seed| stores_any || seed.is_built_in);
    subject.decks.retain(|deck| deck.operation == Operation::Create);
    subject.resource.is_stored && !subject.seeds.is_empty() && !subject.decks.is_empty()
}

/// A kind's share of the applies. Kinds that need a run of kubectl for each object get few.
fn weight(subject: &Subject) -> usize {
    if has_fixed_name(subject) { 1 } else { 6 }
}

/// Objects of one kind that are applied together.
struct Batch<'a> {
    pair: &'a mut Pair,
    kubectls: &'a [Kubectl; 2],
    subject: &'a Subject,
    report: &'a mut Report,
}

impl Batch<'_> {
    fn play(&mut self, histories: &[History]) -> Result<(), Error> {
        let created = self.create(histories)?;
        self.update(&created)?;
        for history in histories {
            let path = self.path(history);
            for side in SIDES {
                self.pair.remove(side, &path)?;
            }
        }
        Ok(())
    }

    /// Applies the first manifests, then another client's patches. Returns the histories whose
    /// object both servers created alike, and whose patch, if any, both accepted or both rejected.
    fn create<'h>(&mut self, histories: &'h [History]) -> Result<Vec<&'h History>, Error> {
        let manifests: Vec<_> = histories.iter().map(|history| &*history.first).collect();
        // The manifests are known to be valid, and to validate them kubectl would parse the OpenAPI
        // again for each.
        let mut seen = self.apply(&manifests, &["--validate=false"])?;

        let mut created = Vec::new();
        for history in histories {
            let path = self.path(history);
            let Some([reference, candidate]) = self.take(&mut seen, &path) else { continue };
            let outcomes = [reference.outcome, candidate.outcome];
            if !outcomes[0].is_accepted() || !differences(&outcomes).is_empty() {
                let sent = reference.sent.map_or_else(|| Rc::clone(&history.first), Rc::new);
                self.count(&self.trial(&sent, Operation::Store), outcomes);
                continue;
            }

            if let Some(drift) = &history.drift {
                let outcomes = self.pair.both(&Call::patch(path, MERGE_PATCH, drift))?;
                if outcomes[0].is_accepted() != outcomes[1].is_accepted() {
                    let edits = edits(Some((**drift).clone()));
                    let trial = Trial { edits, ..self.trial(&history.first, Operation::Patch) };
                    self.count(&trial, outcomes);
                    continue;
                }
            }
            created.push(history);
        }
        Ok(created)
    }

    /// Applies the second manifests, and compares the objects that the servers then store.
    fn update(&mut self, histories: &[&History]) -> Result<(), Error> {
        // A mutant that configures the server is never stored.
        let is_dry = self.subject.resource.configures_server();
        if let Some(last) = histories.last().filter(|_| is_dry) {
            self.pair.settled(&self.path(last))?;
        }
        let manifests: Vec<_> = histories.iter().map(|history| &history.second).collect();
        let mut seen = self.apply(&manifests, if is_dry { &["--dry-run=server"] } else { &[] })?;

        for history in histories {
            let path = self.path(history);
            let Some([reference, candidate]) = self.take(&mut seen, &path) else { continue };
            let mut outcomes = [reference.outcome, candidate.outcome];
            for (side, outcome) in SIDES.into_iter().zip(&mut outcomes) {
                if outcome.is_accepted() && !is_dry {
                    outcome.body = self.pair.get(side, &path)?.body;
                }
            }
            let before = history.drift.as_ref().unwrap_or(&history.first);
            let edits = edits(reference.sent);
            self.count(&Trial { edits, ..self.trial(before, Operation::Patch) }, outcomes);
        }
        Ok(())
    }

    fn apply(
        &self,
        manifests: &[&Value],
        flags: &[&str],
    ) -> Result<[BTreeMap<String, SeenRequest>; 2], Error> {
        let [reference, candidate] = self.kubectls;
        Ok([reference.apply(manifests, flags)?, candidate.apply(manifests, flags)?])
    }

    /// kubectl's last request about an object to each server; `None` if either server got none.
    fn take(
        &mut self,
        seen: &mut [BTreeMap<String, SeenRequest>; 2],
        path: &str,
    ) -> Option<[SeenRequest; 2]> {
        let [reference, candidate] = seen.each_mut().map(|seen| seen.remove(path));
        if reference.is_none() || candidate.is_none() {
            self.report.notes.push(format!("{path}: kubectl sent no request"));
        }
        reference.zip(candidate).map(Into::into)
    }

    fn trial(&self, seed: &Rc<Value>, operation: Operation) -> Trial {
        let resource = Rc::clone(&self.subject.resource);
        Trial::new(resource, Rc::clone(seed), operation)
    }

    fn path(&self, history: &History) -> String {
        self.trial(&history.first, Operation::Store).object_path()
    }

    fn count(&mut self, trial: &Trial, outcomes: [Outcome; 2]) {
        self.report.count(trial, &Exchange { request: trial.request(&Value::Null), outcomes });
    }
}

/// A patch as the edits of a trial, which can be repeated, shrunk and saved without kubectl.
fn edits(patch: Option<Value>) -> Vec<Edit> {
    let Some(Value::Object(fields)) = patch else { return Vec::new() };
    let edit = |(name, value)| Edit { path: vec![Segment::Key(name)], value: Some(value) };
    fields.into_iter().map(edit).collect()
}
