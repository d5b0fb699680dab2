//! Builds an object's row in a Table, and caches data in the object for the next Table request. A
//! result of `None` means that the caller must parse the whole object instead.

use std::sync::{Arc, Weak};

use api::time::Timestamp;
use codec::json::Projection;
use crds::definition::Cell;
use parking_lot::Mutex;
use serde_json::Value;
use tuning::Tunable;

use super::Object;
use crate::resources::Resource;
use crate::resources::custom::printer::PrinterColumns;
use crate::work::{self, CpuCost};

/// Limits the memory used for cached rows: the fields of a Table row are cached if the object's
/// JSON is at least this many times larger than those fields.
const MIN_OBJECT_TO_ROW_RATIO: Tunable = Tunable::new(7);
/// Row fields up to this many bytes are always cached, even if they make up most of the object, as
/// they do for an Event.
const SMALL_ROW_BYTES: Tunable = Tunable::new(512);
/// The estimated CPU cost of building a row from fields that are already extracted.
const ROW_COST: CpuCost = CpuCost::parsing(100);

/// The cached part of an object's Table row. Ages are not cached, since they change.
#[derive(Debug, Clone)]
pub(super) enum CachedRow {
    /// The fields that the row reads, as JSON.
    Fields { projection: Arc<Projection>, json: Box<str> },
    /// The computed cells for each CRD version. They are cached instead of the fields when the
    /// printer columns of a custom resource read fields that are too large to cache.
    Cells(Arc<Mutex<Vec<VersionCells>>>),
}

#[derive(Debug)]
pub(super) struct VersionCells {
    columns: Weak<PrinterColumns>,
    cells: Vec<Cell>,
}

/// An object's row in a Table.
#[derive(Debug)]
pub struct TableRow {
    /// The row's cells, one for each column.
    pub cells: Vec<Value>,
    /// The row's conditions, if it has any.
    pub conditions: Option<Value>,
}

/// The object's row in the version of `resource`, with ages relative to `now`.
#[must_use]
pub fn row(object: &Object, resource: &Resource, now: Timestamp) -> Option<TableRow> {
    let shown = |cells: &[Cell]| TableRow {
        cells: PrinterColumns::format_cells(cells, now),
        conditions: None,
    };
    if let Some(row) = object.with_cached_cells(resource, shown) {
        return Some(row);
    }

    let fields = row_fields(object, resource)?;
    if let Some(columns) = &resource.columns
        && CpuCost::parsing(object.json.len()).is_long()
        && let CachedRow::Cells(kept) =
            &**object.row.get_or_init(|| Box::new(CachedRow::Cells(Arc::default())))
    {
        let cells = columns.evaluate(&fields);
        let row = shown(&cells);
        let bytes: usize = row.cells.iter().map(api::json::min_size).sum();
        let mut kept = kept.lock();
        kept.retain(|version| {
            version.columns.strong_count() > 0 && version.columns.as_ptr() != Arc::as_ptr(columns)
        });
        if bytes * MIN_OBJECT_TO_ROW_RATIO.get() <= object.json.len() {
            kept.push(VersionCells { columns: Arc::downgrade(columns), cells });
        }
        return Some(row);
    }

    let printer = &resource.printer;
    Some(TableRow {
        cells: printer.cells(&fields, now),
        conditions: printer.row_conditions(&fields),
    })
}

/// The object with only the fields that its Table row reads, in the version of `resource`.
#[must_use]
pub fn row_fields(object: &Object, resource: &Resource) -> Option<Value> {
    let projection = resource.row_fields.as_ref()?;
    let parse = |json: &str| Some(resource.to_served(api::json::parse(json.as_bytes())?));
    if let Some(kept) = object.cached_row_fields(resource) {
        return parse(kept);
    }
    let json = projection.apply(&object.json_with_prefix("{"))?;
    let fields = work::parse_stored(json.len(), || parse(&json));
    if json.len() <= SMALL_ROW_BYTES.get().max(object.json.len() / MIN_OBJECT_TO_ROW_RATIO.get()) {
        let kept = CachedRow::Fields { projection: Arc::clone(projection), json: json.into() };
        object.row.get_or_init(|| Box::new(kept));
    }
    fields
}

/// Estimates the CPU cost of [`row`], or of parsing the whole object if that is needed instead.
#[must_use]
pub fn row_cost(object: &Object, resource: &Resource) -> CpuCost {
    let kept_bytes = object.cached_row_fields(resource).map(str::len);
    let kept_bytes = kept_bytes.or_else(|| object.with_cached_cells(resource, |_| 0));
    ROW_COST + CpuCost::scanning(kept_bytes.unwrap_or(object.json.len()))
}

impl Object {
    fn cached_row_fields(&self, resource: &Resource) -> Option<&str> {
        let CachedRow::Fields { projection, json } = &**self.row.get()? else { return None };
        (Some(projection) == resource.row_fields.as_ref()).then_some(json)
    }

    fn with_cached_cells<T>(
        &self,
        resource: &Resource,
        read: impl FnOnce(&[Cell]) -> T,
    ) -> Option<T> {
        let CachedRow::Cells(kept) = &**self.row.get()? else { return None };
        let columns = Arc::as_ptr(resource.columns.as_ref()?);
        kept.lock()
            .iter()
            .find(|kept| kept.columns.as_ptr() == columns)
            .map(|kept| read(&kept.cells))
    }
}
