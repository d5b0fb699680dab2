//! The cells of a Table row as JSON text, with a gap for the age.

use api::time::Timestamp;
use codec::json;
use kinds::table::{creation_time, elapsed};
use serde_json::Value;

use crate::resources::Printer;

/// An object's cells. They are valid at any time if the age is the only cell that changes.
#[derive(Debug, Clone)]
pub(super) struct EncodedCells {
    /// The list of cells, without the age.
    json: Box<[u8]>,
    /// Where the age belongs in `json`; `None` if the Table has no such column.
    age_offset: Option<usize>,
    created: Option<Timestamp>,
    pub(super) sort_key: Option<i64>,
}

impl EncodedCells {
    pub(super) fn of(object: &Value, printer: &dyn Printer, now: Timestamp) -> Self {
        let age_column = printer.age_column();
        let mut age_offset = None;
        let mut text = vec![b'['];
        for (column, cell) in printer.cells(object, now).iter().enumerate() {
            if column > 0 {
                text.push(b',');
            }
            if Some(column) == age_column {
                age_offset = Some(text.len());
            } else {
                text.extend(json::to_vec(cell));
            }
        }
        text.push(b']');

        Self {
            json: text.as_slice().into(),
            age_offset,
            created: creation_time(object),
            sort_key: printer.sort_key().map(|key| key(object)),
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.json.len()
    }

    /// Appends the list of cells, with the age relative to `now`.
    pub(super) fn push(&self, now: Timestamp, out: &mut Vec<u8>) {
        let Some(offset) = self.age_offset else { return out.extend_from_slice(&self.json) };
        out.extend_from_slice(&self.json[..offset]);
        out.extend_from_slice(&json::to_vec(&elapsed(self.created, now)));
        out.extend_from_slice(&self.json[offset..]);
    }
}
