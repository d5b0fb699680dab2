//! The entries of `managedFields`, decoded.
//!
//! Upstream: `DecodeManagedFields`.

use std::collections::BTreeMap;

use api::json::Fields as _;
use api::time::Timestamp;
use serde_json::{Map, Value};

use crate::fieldset::{FieldSet, FieldsError};

/// The only valid `fieldsType`.
const FIELDS_V1: &str = "FieldsV1";

/// The operation of an entry. `Apply` sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Apply,
    Update,
}

impl Operation {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Apply => "Apply",
            Self::Update => "Update",
        }
    }
}

/// The unique key of an entry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EntryIdentity {
    pub(super) manager: String,
    pub(super) operation: Operation,
    /// Empty for applies: a manager has one entry for all versions in which it applies.
    pub(super) group_version: String,
    pub(super) subresource: String,
}

impl EntryIdentity {
    pub(super) fn new(
        manager: &str,
        operation: Operation,
        group_version: &str,
        subresource: &str,
    ) -> Self {
        Self {
            manager: manager.to_owned(),
            operation,
            group_version: match operation {
                Operation::Apply => String::new(),
                Operation::Update => group_version.to_owned(),
            },
            subresource: subresource.to_owned(),
        }
    }
}

/// The fields that a manager owns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OwnedFields {
    pub(super) fields: FieldSet,
    /// The API version that the field paths refer to.
    pub(super) group_version: String,
    pub(super) time: Option<Timestamp>,
}

impl OwnedFields {
    fn unix_seconds(&self) -> i64 {
        self.time.map_or(0, Timestamp::unix_seconds)
    }
}

/// All managedFields entries of an object.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Entries(pub(super) BTreeMap<EntryIdentity, OwnedFields>);

/// Why a managedFields entry cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum EntryError {
    #[error("operation must be `Apply` or `Update`")]
    Operation,
    #[error("apiVersion must not be empty")]
    GroupVersion,
    #[error("missing fieldsType in managed fields entry {0}")]
    MissingFieldsType(usize),
    #[error("invalid fieldsType {1:?} in managed fields entry {0}")]
    FieldsType(usize, String),
    #[error("error decoding the field set of managed fields entry {0}: {1}")]
    Fields(usize, FieldsError),
}

impl Entries {
    /// Decodes all entries. If two have the same identity, the later one wins.
    pub(super) fn decode(entries: &[Value]) -> Result<Self, EntryError> {
        entries
            .iter()
            .enumerate()
            .map(|(index, entry)| decode_entry(index, entry))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    /// Encodes the entries: applies before updates, then oldest first.
    pub(super) fn encode(&self) -> Vec<Value> {
        self.encode_with(FieldSet::to_fields_v1)
    }

    pub(super) fn encode_with(&self, encode_set: fn(&FieldSet) -> Value) -> Vec<Value> {
        let mut entries: Vec<(&EntryIdentity, &OwnedFields)> = self.0.iter().collect();
        entries.sort_by(|(left, left_owned), (right, right_owned)| {
            (left.operation.cmp(&right.operation))
                .then_with(|| left_owned.unix_seconds().cmp(&right_owned.unix_seconds()))
                .then_with(|| left.manager.cmp(&right.manager))
                .then_with(|| left_owned.group_version.cmp(&right_owned.group_version))
                .then_with(|| left.subresource.cmp(&right.subresource))
        });
        entries
            .into_iter()
            .map(|(identity, owned)| encode_entry(identity, owned, encode_set(&owned.fields)))
            .collect()
    }

    /// Merges the oldest `Update` entries into one entry per API version, whose manager is named
    /// `bucket`. Stops when at most `max` remain, or when each version has only one left.
    pub(super) fn cap_updates(&mut self, max: usize, bucket: &str) {
        let mut updates: Vec<(i64, EntryIdentity)> = self
            .0
            .iter()
            .filter(|(identity, _)| identity.operation == Operation::Update)
            .map(|(identity, owned)| (owned.unix_seconds(), identity.clone()))
            .collect();
        let mut excess = updates.len().saturating_sub(max);
        if excess == 0 {
            return;
        }
        updates.sort();

        let mut first_of_version: BTreeMap<String, EntryIdentity> = BTreeMap::new();
        let mut folded: BTreeMap<EntryIdentity, Vec<FieldSet>> = BTreeMap::new();
        for (_, identity) in updates {
            if excess == 0 {
                break;
            }
            let Some(group_version) =
                self.0.get(&identity).map(|owned| owned.group_version.clone())
            else {
                continue;
            };

            let bucket = EntryIdentity::new(bucket, Operation::Update, &group_version, "");
            match first_of_version.get(&group_version) {
                None => drop(first_of_version.insert(group_version, identity)),
                Some(first) => {
                    let fields = self.fold(&identity, &bucket, first);
                    folded.entry(bucket).or_default().extend(fields);
                    excess -= 1;
                }
            }
        }

        for (bucket, fields) in folded {
            self.0.entry(bucket).and_modify(|kept| kept.fields.add_all(fields));
        }
    }

    /// Removes the entry `identity`, unless it is `bucket`, and returns its fields for the caller
    /// to add to `bucket`. If the entry `bucket` does not exist yet, the entry `first` is renamed
    /// to it.
    fn fold(
        &mut self,
        identity: &EntryIdentity,
        bucket: &EntryIdentity,
        first: &EntryIdentity,
    ) -> Option<FieldSet> {
        if !self.0.contains_key(bucket)
            && let Some(owned) = self.0.remove(first)
        {
            self.0.insert(bucket.clone(), owned);
        }
        if identity == bucket {
            return None;
        }
        let folded = self.0.remove(identity)?;
        self.0.get_mut(bucket)?.time = folded.time;
        Some(folded.fields)
    }
}

fn decode_entry(index: usize, entry: &Value) -> Result<(EntryIdentity, OwnedFields), EntryError> {
    let operation = match entry.text("operation") {
        "Apply" => Operation::Apply,
        "Update" => Operation::Update,
        _ => return Err(EntryError::Operation),
    };

    let group_version = entry.text("apiVersion");
    if group_version.is_empty() {
        return Err(EntryError::GroupVersion);
    }

    match entry.text("fieldsType") {
        FIELDS_V1 => {}
        "" => return Err(EntryError::MissingFieldsType(index)),
        other => return Err(EntryError::FieldsType(index, other.to_owned())),
    }

    let fields = match entry.get("fieldsV1") {
        Some(fields) => {
            FieldSet::from_fields_v1(fields).map_err(|error| EntryError::Fields(index, error))?
        }
        None => FieldSet::new(),
    };

    let identity = EntryIdentity::new(
        entry.text("manager"),
        operation,
        group_version,
        entry.text("subresource"),
    );
    let time = entry.text("time").parse().ok();
    Ok((identity, OwnedFields { fields, group_version: group_version.to_owned(), time }))
}

fn encode_entry(identity: &EntryIdentity, owned: &OwnedFields, fields: Value) -> Value {
    let mut entry = Map::with_capacity(7);
    let mut insert = |name: &str, text: &str| {
        if !text.is_empty() {
            entry.insert(name.to_owned(), Value::from(text));
        }
    };
    insert("manager", &identity.manager);
    insert("operation", identity.operation.name());
    insert("apiVersion", &owned.group_version);
    insert("time", &owned.time.map(|time| time.to_string()).unwrap_or_default());
    insert("fieldsType", FIELDS_V1);
    entry.insert("fieldsV1".to_owned(), fields);
    if !identity.subresource.is_empty() {
        entry.insert("subresource".to_owned(), Value::from(identity.subresource.as_str()));
    }
    Value::Object(entry)
}

/// The error from decoding an object's managedFields; `None` if they are valid.
#[must_use]
pub fn decoding_error(object: &Value) -> Option<String> {
    Entries::decode(super::metadata::managed_fields(object)).err().map(|why| why.to_string())
}

/// Merges `Update` entries with the same manager, API version and subresource, because decoding
/// would keep only the last of them. The first one gets all their fields and the latest time.
#[must_use]
pub fn join_updates(entries: Vec<Value>) -> Vec<Value> {
    let mut joined = Vec::with_capacity(entries.len());
    let mut updates: BTreeMap<EntryIdentity, (usize, Vec<OwnedFields>)> = BTreeMap::new();
    for (index, entry) in entries.into_iter().enumerate() {
        if let Ok((identity, owned)) = decode_entry(index, &entry)
            && identity.operation == Operation::Update
        {
            let (_, alike) = updates.entry(identity).or_insert((joined.len(), Vec::new()));
            alike.push(owned);
            if alike.len() > 1 {
                continue;
            }
        }
        joined.push(entry);
    }

    for (identity, (place, mut alike)) in updates {
        let Some(mut all) = alike.pop().filter(|_| !alike.is_empty()) else { continue };
        all.time = alike.iter().map(|owned| owned.time).fold(all.time, Ord::max);
        all.fields.add_all(alike.into_iter().map(|owned| owned.fields).collect());
        joined[place] = encode_entry(&identity, &all, all.fields.to_fields_v1());
    }
    joined
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn entry(manager: &str, operation: &str, group_version: &str, second: i64) -> Value {
        let time = Timestamp::from_unix_seconds(second).unwrap().to_string();
        json!({
            "manager": manager, "operation": operation, "apiVersion": group_version, "time": time,
            "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {format!("f:{manager}"): {}}},
        })
    }

    fn managers(entries: &Entries) -> Vec<Value> {
        entries.encode().iter().map(|entry| entry["manager"].clone()).collect()
    }

    #[test]
    fn entries_are_written_applies_first_then_by_age_then_by_name() {
        let entries = Entries::decode(&[
            entry("d", "Update", "v1", 3),
            entry("c", "Update", "v1", 1),
            entry("b", "Update", "v1", 1),
            entry("a", "Apply", "v1", 9),
        ]);
        assert_eq!(managers(&entries.unwrap()), ["a", "b", "c", "d"]);
    }

    #[test]
    fn an_entry_is_written_as_it_was_read() {
        let mut status = entry("a", "Apply", "v1", 9);
        status["subresource"] = json!("status");
        let entries = Entries::decode(std::slice::from_ref(&status)).unwrap();
        assert_eq!(Value::Array(entries.encode()).to_string(), json!([status]).to_string());
    }

    #[test]
    fn invalid_entries_are_rejected() {
        for (member, value, text) in [
            ("operation", json!("Nope"), "operation must be `Apply` or `Update`"),
            ("apiVersion", json!(""), "apiVersion must not be empty"),
            ("fieldsType", json!(""), "missing fieldsType in managed fields entry 0"),
            ("fieldsType", json!("V2"), "invalid fieldsType \"V2\" in managed fields entry 0"),
        ] {
            let mut refused = entry("a", "Apply", "v1", 1);
            refused[member] = value;
            assert_eq!(Entries::decode(&[refused]).unwrap_err().to_string(), text);
        }
        let mut refused = entry("a", "Apply", "v1", 1);
        refused["fieldsV1"] = json!({"f:a": 1});
        assert!(matches!(Entries::decode(&[refused]), Err(EntryError::Fields(0, _))));
    }

    #[test]
    fn the_oldest_updates_of_a_version_are_folded_into_one_entry() {
        let mut listed: Vec<Value> =
            (0..12).map(|number| entry(&format!("m{number:02}"), "Update", "v1", number)).collect();
        listed.push(entry("old", "Update", "v0", 0));
        listed.push(entry("applier", "Apply", "v1", 0));
        let mut entries = Entries::decode(&listed).unwrap();
        entries.cap_updates(10, ANCIENT);
        assert_eq!(
            managers(&entries),
            ["applier", "old", ANCIENT, "m04", "m05", "m06", "m07", "m08", "m09", "m10", "m11"]
        );
        let bucket = &entries.0[&EntryIdentity::new(ANCIENT, Operation::Update, "v1", "")];
        assert_eq!(bucket.fields.len(), 4);
        assert_eq!(bucket.time, Timestamp::from_unix_seconds(3));
    }

    #[test]
    fn a_bucket_takes_in_more_entries_later() {
        let mut listed: Vec<Value> =
            (1..11).map(|number| entry(&format!("m{number:02}"), "Update", "v1", number)).collect();
        listed.push(entry(ANCIENT, "Update", "v1", 0));
        let mut entries = Entries::decode(&listed).unwrap();
        entries.cap_updates(10, ANCIENT);
        assert_eq!(entries.0.len(), 10);
        let bucket = &entries.0[&EntryIdentity::new(ANCIENT, Operation::Update, "v1", "")];
        assert_eq!(bucket.fields.len(), 2);
    }

    const ANCIENT: &str = "ancient-changes";
}
