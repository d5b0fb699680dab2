//! The report in words.

use std::fmt;

use indexmap::IndexSet;

use super::{Capacity, Destination, LevelChange, Move, Report};
use crate::text::{count_with_noun, join_first_names, row, write_line, write_table};

impl Move {
    /// Says from where to where the requests move.
    #[must_use]
    pub fn headline(&self) -> String {
        let Self { from, to, .. } = self;
        let schemas = transition(&from.schema, &to.schema);
        match self.changes_level() {
            true => format!("level {} -> {} (FlowSchema {schemas})", from.level, to.level),
            false => format!("FlowSchema {schemas} (stays in level {})", to.level),
        }
    }

    /// Lines that say who moves, and with which request.
    #[must_use]
    pub fn details(&self) -> Vec<String> {
        let mut lines = vec![format!("who:     {}", join_first_names(&self.subjects))];
        let [old, new] = [&self.from, &self.to].map(Destination::describe_distinguisher);
        if old != new && !self.changes_level() {
            lines.push(format!("flows:   distinguisherMethod {old} -> {new}"));
        }
        lines.push(format!("example: {}", self.example));
        lines.push(format!("witness: {}", self.witness.explain_command_arguments()));
        lines
    }
}

impl LevelChange {
    /// Lists the amounts that change, or the main ones of a level that is added or removed.
    #[must_use]
    pub fn describe(&self) -> String {
        let (Some(old), Some(new)) = (self.old, self.new) else {
            let what = if self.old.is_none() { "added" } else { "removed" };
            let level = self.new.or(self.old).unwrap_or_default();
            let seats = count_with_noun(level.nominal, "nominal seat");
            return format!("{what}, with {seats} and {}", count_with_noun(level.queues, "queue"));
        };
        let amounts = old.amounts().into_iter().zip(new.amounts());
        let changes: Vec<String> = amounts
            .filter(|(was, is)| was != is)
            .map(|((what, was), (_, is))| format!("{what} {was} -> {is}"))
            .collect();
        changes.join(", ")
    }

    fn mark(&self) -> char {
        match self {
            Self { failure: Some(_), .. } => '!',
            Self { old: None, .. } => '+',
            Self { new: None, .. } => '-',
            _ => '~',
        }
    }
}

impl Capacity {
    fn amounts(self) -> [(&'static str, String); 6] {
        [
            ("nominal seats", self.nominal.to_string()),
            ("least seats", self.least.to_string()),
            ("most seats", self.most.map_or("unlimited".to_owned(), |most| most.to_string())),
            ("queues", self.queues.to_string()),
            ("queue length", self.queue_length_limit.to_string()),
            ("hand size", self.hand_size.to_string()),
        ]
    }
}

fn transition(old: &str, new: &str) -> String {
    if old == new { new.to_owned() } else { format!("{old} -> {new}") }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.moves.is_empty() {
            writeln!(out, "Requests that move:")?;
        }
        for found in &self.moves {
            let mark = if found.failure.is_some() { '!' } else { '~' };
            write_line(out, &format!("  {mark} {}", found.headline()))?;
            for detail in found.details() {
                write_line(out, &format!("      {detail}"))?;
            }
            writeln!(out)?;
        }

        if !self.levels.is_empty() {
            writeln!(out, "Levels that change:")?;
            let (minor, major): (Vec<_>, Vec<_>) = self.levels.iter().partition(|it| it.is_minor);
            let rows = major
                .iter()
                .map(|level| row![format!("  {} {}", level.mark(), level.name), level.describe()]);
            write_table(out, "<<", &rows.collect::<Vec<_>>())?;
            if !minor.is_empty() {
                let names = Vec::from_iter(minor.iter().map(|level| level.name.as_str()));
                let count = count_with_noun(names.len() as u64, "other level");
                let names = join_first_names(&names);
                write_line(out, &format!("  ~ {count}, by under a tenth: {names}"))?;
            }
            writeln!(out)?;
        }

        let moves = count_with_noun(self.moves.len() as u64, "move");
        writeln!(out, "{moves}, {}.", count_with_noun(self.levels.len() as u64, "changed level"))?;
        if !self.further_moves.is_empty() {
            let further = count_with_noun(self.further_moves.len() as u64, "move");
            writeln!(out, "Not shown: {further} of users with a further group; see -o json.")?;
        }

        let failures: IndexSet<&String> = self.failures().collect();
        failures.iter().try_for_each(|failure| write_line(out, &format!("error: {failure}")))
    }
}
