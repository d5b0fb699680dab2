//! The main loop: chooses and sends mutants until the plan's limits are reached.

use std::rc::Rc;

use serde_json::Value;

use super::edit::{Edit, Segment};
use super::examples::Examples;
use super::pair::{Exchange, Pair};
use super::seeds::{MAX_SEED_BYTES, Seed, Subject};
use super::trial::{Operation, Trial};
use super::{Plan, Report, mutate};
use crate::clock::Deadline;
use crate::error::Error;
use crate::rng::SeededRng;

/// How many mutants in a row share a seed and an operation, so that the seed is stored less often.
const BATCH: usize = 16;

/// Accepted mutants become seeds until a kind has this many.
const MAX_SEEDS: usize = 300;

struct Explorer<'a> {
    pair: &'a mut Pair,
    report: &'a mut Report,
    examples: Examples,
    rng: SeededRng,
    /// How many mutants may still be sent.
    left: usize,
}

pub(super) fn run(
    pair: &mut Pair,
    mut subjects: Vec<Subject>,
    plan: &Plan,
    end: Option<Deadline>,
    report: &mut Report,
) -> Result<(), Error> {
    let rng = SeededRng::new(plan.seed);
    let left = plan.count.unwrap_or(usize::MAX);
    let examples = check_seeds(pair, &mut subjects, report)?;
    let mut explorer = Explorer { pair, report, examples, rng, left };
    while explorer.left > 0 && !end.is_some_and(Deadline::passed) {
        let until_reached = plan.count.is_none();
        let Some((subject, deck)) = choose(&subjects, until_reached, &mut explorer.rng) else {
            break;
        };
        explorer.batch(&mut subjects[subject], deck)?;
    }
    report.count_fields(&subjects);
    Ok(())
}

/// The indexes of the seeds that an operation can start from.
fn usable(subject: &Subject, operation: Operation) -> impl Iterator<Item = usize> {
    let stores_any = !operation.needs_stored_object() || !subject.resource.configures_server();
    (0..subject.seeds.len()).filter(move |at| stores_any || subject.seeds[*at].is_built_in)
}

/// Picks a subject and one of its decks by weight. Returns their indexes.
fn choose(
    subjects: &[Subject],
    until_reached: bool,
    rng: &mut SeededRng,
) -> Option<(usize, usize)> {
    let mut total = 0;
    let mut chosen = None;
    for (at, subject) in subjects.iter().enumerate() {
        for (number, deck) in subject.decks.iter().enumerate() {
            let is_done = until_reached && deck.reached() == deck.size();
            if is_done || usable(subject, deck.operation).next().is_none() {
                continue;
            }
            total += deck.weight;
            if rng.index(total) < deck.weight {
                chosen = Some((at, number));
            }
        }
    }
    chosen
}

fn without_status(seed: &Rc<Value>) -> Rc<Value> {
    let mut seed = (**seed).clone();
    Edit { path: vec![Segment::Key("status".to_owned())], value: None }.apply(&mut seed);
    Rc::new(seed)
}

fn send(pair: &mut Pair, trial: &Trial, report: &mut Report) -> Result<Option<Exchange>, Error> {
    let exchange = pair.run(trial)?;
    if let Some(exchange) = &exchange {
        report.count(trial, exchange);
    }
    Ok(exchange)
}

/// Sends each seed unchanged, and keeps the seeds that both servers accept. Returns their field
/// values as examples.
pub(super) fn check_seeds(
    pair: &mut Pair,
    subjects: &mut [Subject],
    report: &mut Report,
) -> Result<Examples, Error> {
    let mut examples = Examples::default();
    for subject in subjects {
        let resource = &subject.resource;
        for seed in std::mem::take(&mut subject.seeds) {
            let stores = seed.is_built_in && resource.is_stored;
            let create = Trial {
                resource: Rc::clone(resource),
                seed: Rc::clone(&seed.object),
                operation: if stores { Operation::Store } else { Operation::Create },
                edits: Vec::new(),
                patch: None,
            };

            let status =
                seed.object.get("status").filter(|_| stores && resource.has(Operation::Status));
            let status = status.map(|status| Trial {
                resource: Rc::clone(resource),
                seed: without_status(&seed.object),
                operation: Operation::Status,
                edits: vec![Edit {
                    path: vec![Segment::Key("status".to_owned())],
                    value: Some(status.clone()),
                }],
                patch: None,
            });

            let mut is_valid = true;
            for trial in std::iter::once(create).chain(status) {
                let Some(Exchange { outcomes, .. }) = send(pair, &trial, report)? else { continue };
                is_valid &= outcomes.iter().all(|outcome| outcome.is_accepted());
                if seed.is_built_in && !outcomes[0].is_accepted() {
                    report.rejected_seeds.push(outcomes[0].message().to_owned());
                }
            }

            if is_valid {
                examples.learn(&subject.schema, 0, &seed.object);
                subject.seeds.push(seed);
            }
        }
    }
    Ok(examples)
}

impl Explorer<'_> {
    fn batch(&mut self, subject: &mut Subject, deck: usize) -> Result<(), Error> {
        let operation = subject.decks[deck].operation;
        let mut seeds: Vec<_> = usable(subject, operation).collect();
        // Favor the built-in seeds: they set the most fields, and other seeds would outnumber them.
        if seeds.iter().any(|at| subject.seeds[*at].is_built_in) && self.rng.percent(50) {
            seeds.retain(|at| subject.seeds[*at].is_built_in);
        }

        let chosen = *self.rng.pick(&seeds);
        let mut seed = Rc::clone(&subject.seeds[chosen].object);
        if self.rng.percent(30) {
            seed = without_status(&seed);
        }

        let resource = Rc::clone(&subject.resource);
        let mut trial = Trial::new(resource, seed, operation);
        for _ in 0..BATCH.min(self.left) {
            let Some(stored) = self.pair.prepare(&trial)? else {
                subject.seeds.remove(chosen);
                // A server refused to store the seed. Compare the responses to a real create,
                // because a dry run may not show the difference.
                let store = Trial { operation: Operation::Store, edits: Vec::new(), ..trial };
                return send(self.pair, &store, self.report).map(|_| ());
            };

            let deck = &mut subject.decks[deck];
            let occurrences = deck.draw(&mut self.rng);
            let body = trial.unedited(&stored);
            trial.edits =
                mutate::edits(&deck.schema, &self.examples, body, &occurrences, &mut self.rng);
            self.left -= 1;

            let exchange = send(self.pair, &trial, self.report)?;
            if exchange.is_some_and(|e| e.outcomes.iter().all(|outcome| outcome.is_accepted())) {
                self.promote(subject, &trial);
            }
        }
        Ok(())
    }

    /// Turns some accepted mutants into seeds, so that later mutants can start from them.
    fn promote(&mut self, subject: &mut Subject, trial: &Trial) {
        let metadata = Segment::Key("metadata".to_owned());
        if !matches!(trial.operation, Operation::Create | Operation::Status)
            || trial.edits.iter().any(|edit| edit.path.first() == Some(&metadata))
            || subject.seeds.len() >= MAX_SEEDS
            || !self.rng.percent(30)
        {
            return;
        }
        let mut object = (*trial.seed).clone();
        for edit in &trial.edits {
            edit.apply(&mut object);
        }
        if object.to_string().len() <= MAX_SEED_BYTES {
            subject.seeds.push(Seed { object: Rc::new(object), is_built_in: false });
        }
    }
}
