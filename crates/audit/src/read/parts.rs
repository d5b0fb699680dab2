//! Collects a record of YAML or JSON value by value, and gives a long one away in parts. A whole
//! response of Loki or Log Analytics is one record.

use std::ops::Range;

use serde_json::Value;

use super::envelope;

/// A list of records in a mapping is searched in parts of about this size.
const PART_BYTES: usize = 256 << 10;

/// A record as JSON text. A tree of small values would be far larger.
#[derive(Default)]
pub(super) struct Json {
    text: String,
    open: Vec<Collection>,
    /// Whether it was found to be long without any event, so that parts are of no use.
    is_foreign: bool,
}

struct Collection {
    closer: char,
    /// Where its content starts in the text.
    start: usize,
    /// Where its latest value starts.
    latest: usize,
    /// Keys count too.
    values: usize,
}

impl Json {
    pub(super) fn bytes(&self) -> usize {
        self.text.len()
    }

    pub(super) fn depth(&self) -> usize {
        self.open.len()
    }

    pub(super) fn is_at_key(&self) -> bool {
        self.open.last().is_some_and(|it| it.closer == '}' && it.values.is_multiple_of(2))
    }

    pub(super) fn value(&mut self, json: &str) {
        let is_key = self.is_at_key();
        if let Some(Collection { closer, latest, values, .. }) = self.open.last_mut() {
            if *values > 0 {
                self.text.push(if is_key || *closer == ']' { ',' } else { ':' });
            }
            (*latest, *values) = (self.text.len(), *values + 1);
        }
        self.text.push_str(json);
    }

    pub(super) fn scalar(&mut self, value: impl Into<Value>) {
        self.value(&value.into().to_string());
    }

    pub(super) fn start(&mut self, opener: char, closer: char) {
        self.value("");
        self.text.push(opener);
        let start = self.text.len();
        self.open.push(Collection { closer, start, latest: start, values: 0 });
    }

    pub(super) fn end(&mut self) {
        self.text.extend(self.open.pop().map(|it| it.closer));
    }

    /// A whole record, or the mapping so far with a part of its list of records.
    pub(super) fn take(&mut self) -> Option<String> {
        match self.open.as_mut_slice() {
            [] => Some(std::mem::take(self).text),
            // What precedes the list is repeated with each part, so no part is shorter than that.
            [_, Collection { closer: ']', start, latest, values }]
                if self.text.len() - *start > PART_BYTES.max(*start) =>
            {
                let lead = self.text[..*start].strip_suffix("\":[")?;
                let is_key =
                    |key: &&str| lead.strip_suffix(*key).is_some_and(|it| it.ends_with('"'));
                let part =
                    envelope::LISTS.iter().any(is_key).then(|| format!("{}]}}", self.text))?;
                self.text.truncate(*start);
                (*latest, *values) = (*start, 0);
                Some(part)
            }
            _ => None,
        }
    }

    /// If the record comes near the `limit`: all that precedes the latest element of its outermost
    /// long list, as a record of its own. The members around the list stay, since they name the
    /// columns or the server of the elements that follow.
    pub(super) fn take_part(&mut self, limit: usize) -> Option<String> {
        if self.is_foreign || self.text.len() < limit / 4 * 3 {
            return None;
        }
        let long = self.open.iter().position(|it| it.finished().len() > limit / 8)?;

        let lead = &self.text[..self.open[long].latest - ",".len()];
        self.is_foreign = !envelope::has_mark(lead);
        let mut part = (!self.is_foreign).then(|| lead.to_owned())?;
        part.extend(self.open[..=long].iter().rev().map(|it| it.closer));

        for depth in 0..=long {
            let finished = self.open[depth].finished();
            self.open[depth].latest -= finished.len();
            for inner in &mut self.open[depth + 1..] {
                inner.start -= finished.len();
                inner.latest -= finished.len();
            }
            self.text.replace_range(finished, "");
        }
        Some(part)
    }
}

impl Collection {
    /// The elements of a list before its latest one.
    fn finished(&self) -> Range<usize> {
        self.start..if self.closer == ']' { self.latest } else { self.start }
    }
}
