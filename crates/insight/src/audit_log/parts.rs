//! Builds the JSON text of a YAML or JSON record value by value, and hands a long record over in
//! parts. That is needed because a whole response from Loki or Log Analytics is a single record.

use std::ops::Range;

use serde_json::Value;

use super::envelope;

/// A list of records in a mapping is searched in parts of about this size.
const PART_BYTES: usize = 256 << 10;

/// A record under construction, as JSON text. A `Value` with many small nodes would be far larger.
#[derive(Default)]
pub(super) struct JsonBuilder {
    text: String,
    open: Vec<OpenCollection>,
    /// Whether the record grew long without any sign of an event. It is then not split into parts.
    has_no_events: bool,
}

struct OpenCollection {
    closer: char,
    /// The offset in the text at which the collection's content starts.
    start: usize,
    /// The offset in the text at which the collection's latest value starts.
    latest: usize,
    /// The number of values so far. In an object, each key counts as a value too.
    values: usize,
}

impl JsonBuilder {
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
        if let Some(OpenCollection { closer, latest, values, .. }) = self.open.last_mut() {
            if *values > 0 {
                self.text.push(if is_key || *closer == ']' { ',' } else { ':' });
            }
            *latest = self.text.len();
            *values += 1;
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
        self.open.push(OpenCollection { closer, start, latest: start, values: 0 });
    }

    pub(super) fn end(&mut self) {
        self.text.extend(self.open.pop().map(|it| it.closer));
    }

    /// Takes the record if it is complete. Otherwise, if a list of records in the top-level mapping
    /// has grown long, returns the mapping so far, and removes the list's elements from the text.
    pub(super) fn take(&mut self) -> Option<String> {
        match self.open.as_mut_slice() {
            [] => Some(std::mem::take(self).text),
            // The text before the list is repeated in each part, so wait until the list is longer
            // than that text.
            [_, OpenCollection { closer: ']', start, latest, values }]
                if self.text.len() - *start > PART_BYTES.max(*start) =>
            {
                let lead = self.text[..*start].strip_suffix("\":[")?;
                let is_key =
                    |key: &&str| lead.strip_suffix(*key).is_some_and(|it| it.ends_with('"'));
                let part = envelope::RECORD_LIST_FIELDS
                    .iter()
                    .any(is_key)
                    .then(|| format!("{}]}}", self.text))?;
                self.text.truncate(*start);
                *latest = *start;
                *values = 0;
                Some(part)
            }
            _ => None,
        }
    }

    /// Splits off a part once the record nears `limit`. The part is a record of its own, with
    /// everything before the latest element of the outermost long list. The finished elements are
    /// removed from the text. The members around the list stay, because they name the columns or
    /// the server of the elements that follow.
    pub(super) fn take_part(&mut self, limit: usize) -> Option<String> {
        if self.has_no_events || self.text.len() < limit / 4 * 3 {
            return None;
        }
        let long = self.open.iter().position(|it| it.finished().len() > limit / 8)?;

        let lead = &self.text[..self.open[long].latest - ",".len()];
        self.has_no_events = !envelope::has_event_marker(lead);
        if self.has_no_events {
            return None;
        }
        let mut part = lead.to_owned();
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

impl OpenCollection {
    /// The byte range of a list's elements before its latest one. It is empty for an object.
    fn finished(&self) -> Range<usize> {
        self.start..if self.closer == ']' { self.latest } else { self.start }
    }
}
