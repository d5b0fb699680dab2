//! Groups equal differences, and counts for each kind how often the servers agree.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use super::compare::{Class, Difference, Signature, differences};
use super::known::KnownChanges;
use super::pair::Exchange;
use super::record;
use super::seeds::Subject;
use super::trial::Trial;
use crate::error::Error;

/// How many differences of one request are kept. A mutant with a long list can differ in each item.
const MAX_DIFFERENCES: usize = 12;

/// Longer lines are cut; a saved case has the whole request.
const MAX_LINE_CHARS: usize = 700;

const CLASSES: [Class; 7] = [
    Class::Accepts,
    Class::Rejects,
    Class::Code,
    Class::Causes,
    Class::Object,
    Class::Warnings,
    Class::Wording,
];

/// The counts for one kind, or the totals for all kinds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tally {
    /// Requests that were compared: seeds and mutants.
    pub sent: usize,
    /// Requests that kube-apiserver rejected.
    pub rejected: usize,
    /// Requests whose responses differ, by their worst difference. Known changes do not count.
    pub differing: BTreeMap<Class, usize>,
    /// How many schema fields could be mutated. A field counts once for each operation that can
    /// write it.
    pub fields: usize,
    /// How many of `fields` a mutant has changed.
    pub reached: usize,
}

impl Tally {
    fn of(&self, class: Class) -> usize {
        self.differing.get(&class).copied().unwrap_or_default()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ShrinkState {
    AsFound,
    Shrunk,
    NotRepeated,
}

/// Differences with one signature, and one of them as the example.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) difference: Difference,
    pub(super) trial: Trial,
    pub(super) exchange: Exchange,
    pub(super) state: ShrinkState,
    count: usize,
    kinds: BTreeSet<String>,
}

impl Group {
    pub(super) fn heading(&self) -> String {
        let title = self.trial.resource.title();
        let operation = self.trial.operation.name();
        let patch =
            self.trial.patch.map(|format| format!(" ({format:?} patch)")).unwrap_or_default();
        format!("{title}, {operation}{patch} {}", self.difference.field).trim_end().to_owned()
    }
}

/// The results of a differential test.
#[derive(Debug)]
pub struct Report {
    /// The counts by kind and API version.
    pub kinds: BTreeMap<String, Tally>,
    /// kube-apiserver's errors for built-in seeds, all of which should be valid.
    pub rejected_seeds: Vec<String>,
    /// Notes on kinds and files that could not be compared.
    pub notes: Vec<String>,
    pub(super) groups: BTreeMap<Signature, Group>,
    versions: [String; 2],
    seed: u64,
    known: KnownChanges,
    /// How many differences each known change explained.
    explained: BTreeMap<String, usize>,
    /// How often kube-apiserver closed the connection, as it does when a handler panics.
    closed_connections: usize,
}

impl Report {
    pub(super) fn new(versions: [String; 2], seed: u64, known: KnownChanges) -> Self {
        Self {
            kinds: BTreeMap::new(),
            rejected_seeds: Vec::new(),
            notes: Vec::new(),
            groups: BTreeMap::new(),
            versions,
            seed,
            known,
            explained: BTreeMap::new(),
            closed_connections: 0,
        }
    }

    pub(super) fn count(&mut self, trial: &Trial, exchange: &Exchange) {
        if !exchange.outcomes[0].has_response() {
            self.closed_connections += 1;
            return;
        }

        let kind = &trial.resource.kind;
        let mut found = BTreeMap::new();
        let request = std::cell::LazyCell::new(|| trial.describe());
        for difference in differences(&exchange.outcomes).into_iter().take(MAX_DIFFERENCES) {
            match self.known.explain(kind, &request, &difference) {
                Some(change) => *self.explained.entry(change).or_default() += 1,
                None => found.extend([(difference.signature(), difference)]),
            }
        }

        let tally = self.kinds.entry(trial.resource.title()).or_default();
        tally.sent += 1;
        tally.rejected += usize::from(!exchange.outcomes[0].is_accepted());
        if let Some((class, _)) = found.keys().next() {
            *tally.differing.entry(*class).or_default() += 1;
        }

        for (signature, difference) in found {
            let group = self.groups.entry(signature).or_insert_with(|| Group {
                difference: difference.clone(),
                trial: trial.clone(),
                exchange: exchange.clone(),
                state: ShrinkState::AsFound,
                count: 0,
                kinds: BTreeSet::new(),
            });
            // Prefer a create with few edits as the example: it is the cheapest to shrink and the
            // shortest to read.
            let cost = |trial: &Trial| (trial.operation.needs_stored_object(), trial.edits.len());
            if cost(trial) < cost(&group.trial) {
                group.trial = trial.clone();
                group.exchange = exchange.clone();
                group.difference = difference;
            }
            group.count += 1;
            group.kinds.insert(kind.clone());
        }
    }

    /// Records for each kind how many fields it has, and how many of them a mutant has changed.
    pub(super) fn count_fields(&mut self, subjects: &[Subject]) {
        for subject in subjects {
            let tally = self.kinds.entry(subject.resource.title()).or_default();
            tally.fields = subject.decks.iter().map(|deck| deck.size()).sum();
            tally.reached = subject.decks.iter().map(|deck| deck.reached()).sum();
        }
    }

    /// The counts of all kinds together.
    #[must_use]
    pub fn total(&self) -> Tally {
        let mut total = Tally::default();
        for tally in self.kinds.values() {
            total.sent += tally.sent;
            total.rejected += tally.rejected;
            total.fields += tally.fields;
            total.reached += tally.reached;
            for (class, count) in &tally.differing {
                *total.differing.entry(*class).or_default() += count;
            }
        }
        total
    }

    /// Whether all differences are known changes, and the built-in seeds are valid.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.groups.is_empty() && self.rejected_seeds.is_empty()
    }

    /// The groups with their names, the worst class and the most frequent first.
    fn named_groups(&self) -> impl Iterator<Item = (String, &Group)> {
        let mut groups: Vec<_> = self.groups.values().collect();
        groups.sort_by_key(|group| (group.difference.class, std::cmp::Reverse(group.count)));
        groups.into_iter().zip(1..).map(|(group, number): (_, usize)| {
            let class = group.difference.class;
            let kind = &group.trial.resource.kind;
            (format!("{number:03}-{class:?}-{kind}").to_lowercase(), group)
        })
    }

    /// Writes a case file for each group, except those whose difference was gone when the request
    /// was repeated.
    ///
    /// # Errors
    ///
    /// [`Error::File`]
    pub fn save(&self, folder: &Path) -> Result<Vec<PathBuf>, Error> {
        let save = |(name, group): (String, &Group)| {
            record::save(folder, &name, &record::case(&name, &self.versions[0], group))
        };
        self.named_groups().filter(|(_, g)| g.state != ShrinkState::NotRepeated).map(save).collect()
    }

    fn write_summary(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [reference, candidate] = &self.versions;
        let total = self.total();
        writeln!(f, "reference {reference}, candidate {candidate}, seed {}", self.seed)?;
        let accepted = total.sent - total.rejected;
        for (text, class, of) in [
            ("accepts what the reference rejects", Class::Accepts, total.rejected),
            ("rejects what the reference accepts", Class::Rejects, accepted),
        ] {
            let percent = 100.0 * total.of(class) as f64 / of.max(1) as f64;
            writeln!(f, "the candidate {text}: {} of {of} ({percent:.2} %)", total.of(class))?;
        }
        write!(f, "\n{:66}{:>14}{:>7}{:>9}", "kind", "fields", "sent", "rejected")?;
        CLASSES.iter().try_for_each(|class| write!(f, "{:>9}", format!("{class:?}")))?;
        let kinds = self.kinds.iter().map(|(kind, tally)| (kind.as_str(), tally));
        for (kind, tally) in kinds.chain([("total", &total)]) {
            let fields = format!("{}/{}", tally.reached, tally.fields);
            write!(f, "\n{kind:66}{fields:>14}{:>7}{:>9}", tally.sent, tally.rejected)?;
            CLASSES.iter().try_for_each(|class| write!(f, "{:>9}", tally.of(*class)))?;
        }
        writeln!(f, "\n")
    }
}

fn line(f: &mut fmt::Formatter<'_>, label: &str, text: &str) -> fmt::Result {
    let shown: String = text.chars().take(MAX_LINE_CHARS).collect();
    let cut = if shown.len() < text.len() { "…" } else { "" };
    let shown = if text.is_empty() { "-".to_owned() } else { shown.replace('\n', "\\n") };
    writeln!(f, "  {label:10} {shown}{cut}")
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_summary(f)?;
        self.rejected_seeds.iter().try_for_each(|why| line(f, "bad seed", why))?;
        self.notes.iter().try_for_each(|note| line(f, "note", note))?;
        if self.closed_connections > 0 {
            line(
                f,
                "note",
                &format!("{} times the reference did not respond", self.closed_connections),
            )?;
        }
        for (change, count) in &self.explained {
            line(f, "known", &format!("{count} times: {change}"))?;
        }

        writeln!(f, "\n{} groups of differences", self.groups.len())?;
        for (name, group) in self.named_groups() {
            let state = match group.state {
                ShrinkState::AsFound => ", not shrunk",
                ShrinkState::Shrunk => "",
                ShrinkState::NotRepeated => ", did not repeat",
            };
            writeln!(f, "\n{name}: {} ({} times{state})", group.heading(), group.count)?;
            if group.kinds.len() > 1 {
                line(f, "kinds", &Vec::from_iter(group.kinds.iter().cloned()).join(", "))?;
            }
            line(f, "reference", &group.difference.reference)?;
            line(f, "candidate", &group.difference.candidate)?;
            group.trial.edits.iter().try_for_each(|edit| line(f, "edit", &edit.to_string()))?;
            line(f, "seed", &group.trial.seed.to_string())?;
        }
        Ok(())
    }
}
