//! Builds an object's row in a Table, and caches data in the object for the next Table request. A
//! result of `None` means that the caller must parse the whole object instead.

use std::borrow::Cow;
use std::sync::{Arc, Weak};

use api::time::Timestamp;
use codec::json::{self, Projection};
use crds::definition::Cell;
use parking_lot::Mutex;
use serde_json::Value;
use tuning::Tunable;

use super::Object;
use super::encoded_cells::EncodedCells;
use crate::resources::Resource;
use crate::resources::custom::printer::PrinterColumns;
use crate::work::{self, CpuCost};

/// Limits the memory used for cached rows: the fields of a Table row are cached if the object's
/// JSON is at least this many times larger than those fields.
const MIN_OBJECT_TO_ROW_RATIO: Tunable = Tunable::new(7);
/// Row fields up to this many bytes are always cached, even if they make up most of the object, as
/// they do for an Event.
const SMALL_ROW_BYTES: Tunable = Tunable::new(512);
/// Encoded cells are cached if the object's JSON is at least this many times larger.
const MIN_OBJECT_TO_CELLS_RATIO: Tunable = Tunable::new(2);
/// The estimated CPU cost of building a row from fields that are already extracted.
const ROW_COST: CpuCost = CpuCost::parsing(100);

/// The cached part of an object's Table row. Ages are not cached, since they change.
#[derive(Debug, Clone)]
pub(super) enum CachedRow {
    /// The finished cells of a built-in kind, if only its age changes with time.
    Encoded(EncodedCells),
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

struct TableRow {
    cells: Vec<Value>,
    conditions: Option<Value>,
}

/// Appends the object's cells as a JSON list, and then the member `conditions` if its row has one.
/// Ages are relative to `now`.
pub fn push_cells(
    object: &Object,
    resource: &Resource,
    now: Timestamp,
    out: &mut Vec<u8>,
) -> Option<()> {
    if resource.only_age_changes {
        encoded_cells(object, resource, now)?.push(now, out);
        return Some(());
    }

    let TableRow { cells, conditions } = row(object, resource, now)?;
    out.extend(json::to_vec(&cells));
    if let Some(conditions) = conditions {
        out.extend_from_slice(br#","conditions":"#);
        out.extend(json::to_vec(&conditions));
    }
    Some(())
}

/// The key by which the object's row is sorted, if its kind has one.
#[must_use]
pub fn sort_key(object: &Object, resource: &Resource, now: Timestamp) -> Option<i64> {
    if !resource.only_age_changes {
        return None;
    }
    encoded_cells(object, resource, now)?.sort_key
}

fn encoded_cells<'o>(
    object: &'o Object,
    resource: &Resource,
    now: Timestamp,
) -> Option<Cow<'o, EncodedCells>> {
    if let Some(kept) = object.cached_encoded_cells() {
        return Some(Cow::Borrowed(kept));
    }

    let json = object.project(resource.row_fields.as_ref()?)?;
    let cells = EncodedCells::of(&super::parse(json.as_bytes())?, &*resource.printer, now);
    let bytes_max = SMALL_ROW_BYTES.get().max(object.json.len() / MIN_OBJECT_TO_CELLS_RATIO.get());
    if cells.bytes() > bytes_max {
        return Some(Cow::Owned(cells));
    }
    object.row.get_or_init(|| Box::new(CachedRow::Encoded(cells)));
    object.cached_encoded_cells().map(Cow::Borrowed)
}

fn row(object: &Object, resource: &Resource, now: Timestamp) -> Option<TableRow> {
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
fn row_fields(object: &Object, resource: &Resource) -> Option<Value> {
    let projection = resource.row_fields.as_ref()?;
    let parse = |json: &str| Some(resource.to_served(api::json::parse(json.as_bytes())?));
    if let Some(kept) = object.cached_row_fields(resource) {
        return parse(kept);
    }
    let json = object.project(projection)?;
    let fields = work::parse_stored(json.len(), || parse(&json));
    if json.len() <= SMALL_ROW_BYTES.get().max(object.json.len() / MIN_OBJECT_TO_ROW_RATIO.get()) {
        let kept = CachedRow::Fields { projection: Arc::clone(projection), json: json.into() };
        object.row.get_or_init(|| Box::new(kept));
    }
    fields
}

/// Estimates the CPU cost of [`push_cells`], or of parsing the whole object if that is needed instead.
#[must_use]
pub fn row_cost(object: &Object, resource: &Resource) -> CpuCost {
    if let Some(cells) = object.cached_encoded_cells() {
        return CpuCost::copying(cells.bytes());
    }
    let kept_bytes = object.cached_row_fields(resource).map(str::len);
    let kept_bytes = kept_bytes.or_else(|| object.with_cached_cells(resource, |_| 0));
    ROW_COST + CpuCost::scanning(kept_bytes.unwrap_or(object.json.len()))
}

impl Object {
    fn cached_encoded_cells(&self) -> Option<&EncodedCells> {
        let CachedRow::Encoded(cells) = &**self.row.get()? else { return None };
        Some(cells)
    }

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
