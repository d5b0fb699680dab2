//! Applies JSON patch operations.

use serde_json::Value;

use super::node::{Container, DocumentNode};
use super::operation::Operation;

/// The maximum number of bytes of JSON that all `copy` operations of a patch may copy.
const COPIED_BYTES_MAX: usize = 3 * 1024 * 1024;
/// The maximum number of values that a patch may insert or shift, which bounds its CPU time.
const MOVED_VALUES_MAX: usize = 50_000_000;
/// The maximum nesting depth, so that the result can be parsed again. Copying a value into itself
/// doubles its depth, which could otherwise overflow the stack.
const LEVELS_MAX: usize = 127;

/// Why an operation failed. The messages are kube-apiserver's, except for `TooManyMoved` and
/// `TooDeep`, which are this server's own limits. API clients see the message only if the patch
/// comes from an admission webhook or policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum OperationError {
    /// A `test` operation failed.
    #[error("testing value {0} failed: test failed")]
    TestFailed(String),
    #[error("the patch moves more than {MOVED_VALUES_MAX} values")]
    TooManyMoved,
    #[error("the patch makes more than {LEVELS_MAX} levels")]
    TooDeep,
    #[error("{0}")]
    Other(String),
}

impl OperationError {
    fn missing_field(op: &str, field: &str) -> Self {
        Self::Other(format!("{op} operation failed to decode {field}: missing value"))
    }

    /// The error for a path whose parent does not exist, or for a `replace` of a missing item.
    fn missing_path(op: &str, place: &str, path: &str) -> Self {
        Self::Other(format!("{op} operation does not apply: {place}: {path}: missing value"))
    }
}

/// Applies all operations in order.
pub(super) fn apply(target: Value, operations: Vec<Operation>) -> Result<Value, OperationError> {
    let mut document =
        Document { root: DocumentNode::Untouched(target), copied_bytes: 0, moved_values: 0 };
    for operation in operations {
        document.apply(operation)?;
    }
    Ok(document.root.into_value())
}

struct Document {
    root: DocumentNode,
    copied_bytes: usize,
    moved_values: usize,
}

impl Document {
    fn apply(&mut self, operation: Operation) -> Result<(), OperationError> {
        let Operation { op, path, from, value } = operation;
        let op = op.unwrap_or_else(|| "unknown".to_owned());
        let path = || path.ok_or_else(|| OperationError::missing_field(&op, "path"));
        let from = || from.ok_or_else(|| OperationError::missing_field(&op, "from"));
        match op.as_str() {
            "add" => self.put("add", &path()?, DocumentNode::Untouched(value)),
            "remove" => self.remove(&path()?),
            "replace" => self.replace(&path()?, value),
            "test" => self.test(&path()?, &value),
            "move" => {
                let moved = self.take_for_move(&from()?)?;
                self.put("move", &path()?, moved)
            }
            "copy" => {
                let copied = self.clone_for_copy(&from()?)?;
                self.put("copy", &path()?, DocumentNode::Untouched(copied))
            }
            _ => Err(OperationError::Other(format!("Unexpected kind: {op}"))),
        }
    }

    /// Inserts `value` at `path`. `op` names the operation in errors.
    fn put(&mut self, op: &str, path: &str, value: DocumentNode) -> Result<(), OperationError> {
        let values = check_depth(path, &value)?;

        let Some((container, name)) = self.find(path) else {
            return Err(match op {
                "add" => {
                    OperationError::missing_path(op, "doc is missing path", &format!("\"{path}\""))
                }
                _ => OperationError::missing_path(op, "doc is missing destination path", path),
            });
        };

        let moved = container.add(name, value).map_err(|why| {
            OperationError::Other(match op {
                "copy" => format!("error while adding value during copy: {why}"),
                _ => format!("error in {op} for path: '{path}': {why}"),
            })
        })?;
        self.count_moved(values + moved)
    }

    fn remove(&mut self, path: &str) -> Result<(), OperationError> {
        let nowhere = || {
            OperationError::missing_path("remove", "doc is missing path", &format!("\"{path}\""))
        };
        let (container, name) = self.find(path).ok_or_else(nowhere)?;
        let (_removed, moved) = container.remove(&name).map_err(|why| {
            OperationError::Other(format!("error in remove for path: '{path}': {why}"))
        })?;
        self.count_moved(moved)
    }

    /// Enforces [`MOVED_VALUES_MAX`]. Every list insert or removal shifts the items after it.
    fn count_moved(&mut self, values: usize) -> Result<(), OperationError> {
        self.moved_values += values;
        if self.moved_values > MOVED_VALUES_MAX {
            Err(OperationError::TooManyMoved)
        } else {
            Ok(())
        }
    }

    /// Performs `replace`. Unlike in RFC 6902, a missing field is added.
    fn replace(&mut self, path: &str, value: Value) -> Result<(), OperationError> {
        if path.is_empty() {
            if !value.is_object() && !value.is_array() {
                let why = "replace operation value must be object or array: %!w(<nil>)";
                return Err(OperationError::Other(why.to_owned()));
            }
            self.root = DocumentNode::Untouched(value);
            return Ok(());
        }

        let value = DocumentNode::Untouched(value);
        check_depth(path, &value)?;
        let nowhere = |what: &str| OperationError::missing_path("replace", what, path);
        let found = self.find(path).ok_or_else(|| nowhere("doc is missing path"))?;
        match found {
            (Container::Object(members), name) => {
                members.insert(name, value);
            }
            (Container::List(items), name) => {
                let index = index(&name, items.len()).map_err(|_| nowhere("doc is missing key"))?;
                items[index] = value;
            }
        }
        Ok(())
    }

    /// Performs `test`. A missing field equals `null`.
    fn test(&mut self, path: &str, expected: &Value) -> Result<(), OperationError> {
        let is_same = if path.is_empty() {
            self.root.equals(expected)
        } else {
            let nowhere = || OperationError::missing_path("test", "is missing path", path);
            let (container, name) = self.find(path).ok_or_else(nowhere)?;
            let found = container.get(&name);
            let found = found.map_err(|why| {
                OperationError::Other(format!("error in test for path: '{path}': {why}"))
            })?;
            found.map_or(expected.is_null(), |found| found.equals(expected))
        };
        if is_same { Ok(()) } else { Err(OperationError::TestFailed(path.to_owned())) }
    }

    fn take_for_move(&mut self, from: &str) -> Result<DocumentNode, OperationError> {
        let nowhere = || OperationError::missing_path("move", "doc is missing from path", from);
        let (container, name) = self.find(from).ok_or_else(nowhere)?;
        let (removed, moved) = container.remove(&name).map_err(|why| {
            OperationError::Other(format!("error in move for path: '{name}': {why}"))
        })?;
        self.count_moved(moved)?;
        Ok(removed)
    }

    /// Clones the value at `from`; `null` for a missing field.
    fn clone_for_copy(&mut self, from: &str) -> Result<Value, OperationError> {
        let nowhere = || OperationError::missing_path("copy", "doc is missing from path", from);
        let (container, name) = self.find(from).ok_or_else(nowhere)?;

        let value = container.get(&name);
        let value = value
            .map_err(|why| {
                OperationError::Other(format!("error in copy for from: '{from}': {why}"))
            })?
            .map(DocumentNode::to_value)
            .unwrap_or_default();

        self.copied_bytes += value.to_string().len();
        if self.copied_bytes > COPIED_BYTES_MAX {
            return Err(OperationError::Other(format!(
                "Unable to complete the copy, the accumulated size increase of copy is {}, exceeding \
                 the limit {COPIED_BYTES_MAX}",
                self.copied_bytes
            )));
        }
        Ok(value)
    }

    /// Returns the parent of `path` and its last token. Anything before the first slash is ignored.
    fn find(&mut self, path: &str) -> Option<(Container<'_>, String)> {
        let mut steps: Vec<String> = path.split('/').skip(1).map(unescaped).collect();
        let last = steps.pop()?;
        let mut place = &mut self.root;
        for step in steps {
            place = match place.open()? {
                Container::Object(members) => members.get_mut(&step)?,
                Container::List(items) => {
                    let index = index(&step, items.len()).ok()?;
                    &mut items[index]
                }
            };
        }

        Some((place.open()?, last))
    }
}

impl<'d> Container<'d> {
    /// Looks up a field or item. A missing field is `None`, but an invalid index is an error.
    fn get(self, name: &str) -> Result<Option<&'d DocumentNode>, String> {
        match self {
            Self::Object(members) => Ok(members.get(name)),
            Self::List(items) => Ok(Some(&items[index(name, items.len())?])),
        }
    }

    /// Sets a field or inserts an item. Returns the number of items shifted, including the new one;
    /// 0 for a field, and for an append with `-`.
    fn add(self, name: String, value: DocumentNode) -> Result<usize, String> {
        match self {
            Self::Object(members) => {
                members.insert(name, value);
                Ok(0)
            }
            Self::List(items) if name == "-" => {
                items.push(value);
                Ok(0)
            }
            Self::List(items) => {
                if name.parse::<i64>().is_err() {
                    let why = index(&name, 0).err().unwrap_or_default();
                    return Err(format!("value was not a proper array index: '{name}': {why}"));
                }
                // The index may equal the length, which appends.
                let index = index(&name, items.len() + 1)?;
                items.insert(index, value);
                Ok(items.len() - index)
            }
        }
    }

    /// Returns the removed value and the number of items shifted.
    fn remove(self, name: &str) -> Result<(DocumentNode, usize), String> {
        match self {
            Self::Object(members) => {
                let missing = || format!("Unable to remove nonexistent key: {name}: missing value");
                Ok((members.remove(name).ok_or_else(missing)?, 0))
            }
            Self::List(items) => {
                let index = index(name, items.len())?;
                Ok((items.remove(index), items.len() - index))
            }
        }
    }
}

/// Checks the depth limit for `value` at `path`, and returns the number of values in it.
fn check_depth(path: &str, value: &DocumentNode) -> Result<usize, OperationError> {
    let (levels, values) = value.extent();
    let above = path.split('/').count() - 1;
    if above + levels > LEVELS_MAX { Err(OperationError::TooDeep) } else { Ok(values) }
}

fn unescaped(step: &str) -> String {
    step.replace("~1", "/").replace("~0", "~")
}

/// Parses a list index. Negative ones count from the end.
fn index(text: &str, length: usize) -> Result<usize, String> {
    let unreadable = |_| format!("strconv.Atoi: parsing {text:?}: invalid syntax");
    let number: i64 = text.parse().map_err(unreadable)?;
    let refused = || format!("Unable to access invalid index: {number}: invalid index referenced");
    let length = i64::try_from(length).map_err(|_| refused())?;
    let counted = if number < 0 { number + length } else { number };
    if !(0..length).contains(&counted) {
        return Err(refused());
    }
    usize::try_from(counted).map_err(|_| refused())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn run(
        target: Value,
        operations: &[(&str, &str, &str, Value)],
    ) -> Result<Value, OperationError> {
        let operations = operations
            .iter()
            .map(|(op, path, from, value)| Operation {
                op: Some((*op).to_owned()),
                path: Some((*path).to_owned()),
                from: Some((*from).to_owned()),
                value: value.clone(),
            })
            .collect();
        apply(target, operations)
    }

    #[test]
    fn members_and_items_are_added_where_the_path_says() {
        let target = json!({"a": [1, 3], "m": {}});
        let patched = run(
            target,
            &[
                ("add", "/a/1", "", json!(2)),
                ("add", "/a/-", "", json!(4)),
                ("add", "/a/4", "", json!(5)),
                ("add", "/m/x~1y~0z", "", json!("v")),
            ],
        );
        assert_eq!(patched, Ok(json!({"a": [1, 2, 3, 4, 5], "m": {"x/y~z": "v"}})));
    }

    #[test]
    fn negative_indices_count_from_the_end() {
        assert_eq!(
            run(json!({"a": [1, 2]}), &[("remove", "/a/-1", "", json!(null))]),
            Ok(json!({"a": [1]}))
        );
        assert_eq!(
            run(json!({"a": [1]}), &[("remove", "/a/-2", "", json!(null))]),
            Err(OperationError::Other(
                "error in remove for path: '/a/-2': Unable to access invalid index: -2: invalid \
                 index referenced"
                    .to_owned()
            ))
        );
    }

    #[test]
    fn moving_takes_away_and_copying_does_not() {
        let patched = run(
            json!({"labels": {"a": "1"}}),
            &[
                ("move", "/labels/b", "/labels/a", json!(null)),
                ("copy", "/labels/c", "/labels/b", json!(null)),
            ],
        );
        assert_eq!(patched, Ok(json!({"labels": {"b": "1", "c": "1"}})));
    }

    #[test]
    fn the_whole_document_can_be_tested_and_replaced_but_not_added() {
        let patched = run(
            json!({"a": 1}),
            &[("test", "", "", json!({"a": 1})), ("replace", "", "", json!({"b": 2}))],
        );
        assert_eq!(patched, Ok(json!({"b": 2})));
        assert!(run(json!({}), &[("add", "", "", json!({}))]).is_err());
        assert!(run(json!({}), &[("replace", "", "", json!(1))]).is_err());
    }

    #[test]
    fn a_missing_field_passes_a_test_for_null() {
        assert!(run(json!({}), &[("test", "/a", "", json!(null))]).is_ok());
        assert!(run(json!({"a": 1}), &[("test", "/a", "", json!(null))]).is_err());
    }

    #[test]
    fn members_that_are_not_there_are_replaced_and_copied_but_not_moved() {
        let patched = run(
            json!({}),
            &[("replace", "/a", "", json!(1)), ("copy", "/b", "/nothing", json!(null))],
        );
        assert_eq!(patched, Ok(json!({"a": 1, "b": null})));
        assert!(run(json!({}), &[("move", "/b", "/nothing", json!(null))]).is_err());
    }

    #[test]
    fn failed_operations_have_kube_apiservers_messages() {
        let target = json!({"a": [1], "o": {}});
        for (op, path, from, expected) in [
            (
                "add",
                "/x/y",
                "",
                "add operation does not apply: doc is missing path: \"/x/y\": missing value",
            ),
            (
                "add",
                "/a/x",
                "",
                "error in add for path: '/a/x': value was not a proper array index: 'x': strconv.Atoi: parsing \"x\": invalid syntax",
            ),
            (
                "add",
                "/a/7",
                "",
                "error in add for path: '/a/7': Unable to access invalid index: 7: invalid index referenced",
            ),
            (
                "remove",
                "/o/y",
                "",
                "error in remove for path: '/o/y': Unable to remove nonexistent key: y: missing value",
            ),
            (
                "replace",
                "/x/y",
                "",
                "replace operation does not apply: doc is missing path: /x/y: missing value",
            ),
            (
                "replace",
                "/a/-",
                "",
                "replace operation does not apply: doc is missing key: /a/-: missing value",
            ),
            (
                "move",
                "/o/y",
                "/o/x",
                "error in move for path: 'x': Unable to remove nonexistent key: x: missing value",
            ),
            (
                "copy",
                "/x/y",
                "/o",
                "copy operation does not apply: doc is missing destination path: /x/y: missing value",
            ),
            (
                "test",
                "/x/y",
                "",
                "test operation does not apply: is missing path: /x/y: missing value",
            ),
            ("frob", "/x", "", "Unexpected kind: frob"),
        ] {
            let why = run(target.clone(), &[(op, path, from, json!(null))]).unwrap_err();
            assert_eq!(why.to_string(), expected);
        }
    }

    #[test]
    fn copies_that_double_a_value_again_and_again_are_stopped() {
        let mut operations = vec![("add", "/a", "", json!(["0123456789"]))];
        operations.extend(std::iter::repeat_n(("copy", "/a/-", "/a", json!(null)), 40));
        let why = run(json!({}), &operations).unwrap_err().to_string();
        assert!(why.ends_with("exceeding the limit 3145728"), "{why}");
    }

    #[test]
    fn values_that_are_put_into_themselves_again_and_again_do_not_overflow_the_stack() {
        let into_itself = |op: &'static str, rounds: u32| -> Result<Value, OperationError> {
            let paths: Vec<String> =
                (0..rounds).map(|round| "/a".repeat(1 + (1 << round))).collect();
            let operations: Vec<_> =
                paths.iter().map(|path| (op, path.as_str(), "/a", json!(null))).collect();
            run(json!({"a": {}}), &operations)
        };
        assert!(into_itself("copy", 6).is_ok());
        assert_eq!(into_itself("copy", 17), Err(OperationError::TooDeep));

        let path = |levels: usize| "/a".repeat(levels);
        let grown = |levels: usize| -> Result<Value, OperationError> {
            let paths: Vec<String> = (1..levels).map(path).collect();
            let operations: Vec<_> =
                paths.iter().map(|path| ("add", path.as_str(), "", json!({}))).collect();
            run(json!({}), &operations)
        };
        let deepest = grown(LEVELS_MAX).unwrap();
        assert!(serde_json::from_str::<Value>(&deepest.to_string()).is_ok());
        assert_eq!(grown(LEVELS_MAX + 1), Err(OperationError::TooDeep));
        let both = json!({"a": deepest["a"], "b": {}});
        assert_eq!(
            run(both.clone(), &[("move", "/b/c", "/a", json!(null))]),
            Err(OperationError::TooDeep)
        );
        let replaced = ("replace", "/b", "", both);
        assert_eq!(run(json!({"b": {}}), &[replaced]), Err(OperationError::TooDeep));
    }

    /// Applies 10,000 operations to a document that is as big as a large request body.
    #[test]
    #[ignore = "slow: counts instructions under Valgrind"]
    fn many_operations_on_large_documents_are_carried_out_in_time() {
        crate::growth::assert_about_linear(10_000, |size| {
            let members: serde_json::Map<String, Value> =
                (0..5 * size).map(|number| (format!("k{number:06}"), json!(""))).collect();
            let names: Vec<String> = (0..size).map(|number| format!("/m/x{number}")).collect();
            let added: Vec<(&str, &str, &str, Value)> =
                names.iter().map(|name| ("add", name.as_str(), "", json!(1))).collect();
            let patched = run(json!({"m": members}), &added).unwrap();
            assert_eq!(patched["m"].as_object().unwrap().len(), 6 * size);
        });
    }

    #[test]
    fn removals_that_shift_a_long_list_too_often_are_refused() {
        let list = json!({"l": vec![0; 100_000]});
        let removed = vec![("remove", "/l/0", "", json!(null)); 10_000];
        assert_eq!(run(list, &removed), Err(OperationError::TooManyMoved));
    }

    #[test]
    fn patched_objects_have_sorted_fields() {
        let target = json!({"b": {"d": 1, "c": {"z": 1, "y": 2}}, "a": {"n": 1, "m": 2}});
        let patched = run(target, &[("add", "/b/a", "", json!({"k": 1, "j": 2}))]).unwrap();
        assert_eq!(
            patched.to_string(),
            r#"{"a":{"n":1,"m":2},"b":{"a":{"k":1,"j":2},"c":{"z":1,"y":2},"d":1}}"#
        );
    }
}
