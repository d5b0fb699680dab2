//! Limits the memory that one record can take. A small compressed file can expand to a huge or
//! unterminated record, which the JSON, YAML, CSV and tar parsers would otherwise buffer in full.

use std::cell::Cell;
use std::fmt;
use std::io::{self, Read};
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::{self, Deserializer, SeqAccess, Visitor};

use super::RecordError;

/// The maximum number of elements of one list, or members of one object, that are held in memory.
pub(super) const VALUES_MAX: usize = 1_000_000;
/// The maximum size of JSON text that is parsed into a `Value`, which can take a hundred times the
/// memory of the text.
pub(super) const TREE_BYTES_MAX: usize = 2 << 20;
/// The maximum number of delimiters in a CSV record, because the parser keeps an offset for each
/// cell. Delimiters inside quotes are counted too.
const DELIMITERS_MAX: usize = 8_000_000;

/// How many more bytes and CSV delimiters a parser may read before it must yield a record.
pub(super) struct ReadBudget {
    what: &'static str,
    limit: u64,
    bytes: Cell<u64>,
    delimiters: Cell<usize>,
}

impl ReadBudget {
    pub(super) fn new(what: &'static str, limit: u64) -> Self {
        Self { what, limit, bytes: limit.into(), delimiters: 0.into() }
    }

    pub(super) fn limit(&self) -> usize {
        usize::try_from(self.limit).unwrap_or(usize::MAX)
    }

    /// Resets the budget for the next record, less the `held` bytes that are still in memory.
    pub(super) fn renew(&self, held: usize) {
        self.bytes.set(self.limit.saturating_sub(held as u64));
        self.delimiters.set(0);
    }

    /// Resets the budget for the next record, plus `streamed` bytes that come first and are not
    /// kept in memory.
    pub(super) fn renew_after(&self, streamed: u64) {
        self.bytes.set(self.limit.saturating_add(streamed));
    }

    pub(super) fn reader<R>(&self, input: R, delimiter: Option<u8>) -> BudgetedReader<'_, R> {
        BudgetedReader { input, delimiter, budget: self }
    }
}

/// A reader that fails once its [`ReadBudget`] is used up.
pub(super) struct BudgetedReader<'a, R> {
    input: R,
    delimiter: Option<u8>,
    budget: &'a ReadBudget,
}

impl<R: Read> Read for BudgetedReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let ReadBudget { what, limit, bytes, delimiters } = self.budget;
        let refused = |why: String| Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
        if bytes.get() == 0 {
            return refused(format!("{what} is longer than the limit of {} MiB", limit >> 20));
        }
        if delimiters.get() > DELIMITERS_MAX {
            return refused(format!(
                "{what} has more delimiters than the limit of {DELIMITERS_MAX}"
            ));
        }

        let count = self.input.by_ref().take(bytes.get()).read(buffer)?;
        bytes.set(bytes.get() - count as u64);
        if let Some(delimiter) = self.delimiter {
            let found = buffer[..count].iter().filter(|byte| **byte == delimiter).count();
            delimiters.set(delimiters.get() + found);
        }
        Ok(count)
    }
}

/// A JSON list of at most [`VALUES_MAX`] elements.
pub(super) struct List<T>(pub(super) Vec<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for List<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Elements<T>(PhantomData<T>);

        impl<'de, T: Deserialize<'de>> Visitor<'de> for Elements<T> {
            type Value = Vec<T>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a sequence")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<T>, A::Error> {
                let mut values = Vec::new();
                while let Some(value) = list.next_element()? {
                    values.push(value);
                    check_count::<A::Error>(values.len())?;
                }
                Ok(values)
            }
        }

        deserializer.deserialize_seq(Elements(PhantomData)).map(Self)
    }
}

pub(super) fn check_count<E: de::Error>(values: usize) -> Result<(), E> {
    if values > VALUES_MAX {
        return Err(E::custom(format!("more values than the limit of {VALUES_MAX}")));
    }
    Ok(())
}

/// Fails if these JSON texts together are too long to parse into `Value`s.
pub(super) fn check_parsed_size<'t>(
    texts: impl Iterator<Item = &'t str>,
) -> Result<(), RecordError> {
    if texts.map(str::len).sum::<usize>() <= TREE_BYTES_MAX {
        return Ok(());
    }
    let why =
        format!("the event's fields are longer than the limit of {} MiB", TREE_BYTES_MAX >> 20);
    Err(RecordError::Json(de::Error::custom(why)))
}
