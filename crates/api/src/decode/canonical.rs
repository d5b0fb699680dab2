//! Decodes a `Tree` according to a `TypeDef`. It checks types, reports unknown and duplicate
//! fields, drops the unknown ones, and puts the rest into canonical form.

pub(crate) mod in_place;
pub(crate) mod zero_time;

use serde_json::{Map, Number, Value};

use super::{Tree, bytes, go_names};
use crate::quantity::{Quantity, QuantityError, keeps_spelling};
use crate::schema::{ANY_SCALAR, Field, Presence, Shape, TypeDef};
use crate::time::{MicroTime, Timestamp};

/// The maximum number of strict decoding problems to collect. Types are still checked after that.
const PROBLEMS_MAX: usize = 100;

/// The maximum number of structs in a document. It limits memory: `{}` takes three bytes in a list,
/// but kilobytes once zero values and defaults are filled in. A request of 3 MiB exceeds it only if
/// it has less than 13 bytes per struct.
const STRUCTS_MAX: usize = 250_000;

/// An object in canonical form, and the problems that strict decoding rejects.
#[derive(Debug, Clone, PartialEq)]
pub struct Decoded {
    /// The object, with its known fields in schema order and zero values treated as the schema
    /// says. Unknown fields remain only in open structs.
    ///
    /// Empty lists are kept; [`TypeDef::prune`] drops them from fields that omit empty values.
    pub value: Value,
    /// The `unknown field "…"` and `duplicate field "…"` messages, in document order, each once.
    pub problems: Vec<String>,
}

/// A value that has the wrong type, or cannot be parsed as its type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Mismatch {
    /// The value has the wrong JSON type, a number does not fit its Go type, or the document has
    /// too many structs.
    #[error("json: cannot unmarshal {found} into Go {place} of type {expected}")]
    Type {
        /// The actual JSON type or value.
        found: String,
        /// The struct and field path.
        place: String,
        /// The expected Go type.
        expected: String,
        /// The same in words that need no knowledge of Go's named types, such as `a map`.
        plainly: String,
    },
    /// An invalid quantity.
    #[error(transparent)]
    Quantity(#[from] QuantityError),
    /// An invalid time, with the parse error.
    #[error("{0}")]
    Time(String),
    /// Invalid base64, with the byte offset of the error.
    #[error("illegal base64 data at input byte {0}")]
    Bytes(usize),
}

/// Decodes a parsed document as an object of type `type_def`.
///
/// # Errors
///
/// [`Mismatch`] if a value does not fit its type, or the document has too many structs.
pub fn decode(type_def: &TypeDef, tree: Tree) -> Result<Decoded, Mismatch> {
    let mut reader = Decoder::default();
    let value = reader.structure(type_def, tree)?;
    reader.finish(value)
}

/// Decodes `tree` only for its strict decoding problems.
///
/// # Errors
///
/// The path and the [`Mismatch`] of the first value that does not fit its type.
pub fn check(type_def: &TypeDef, tree: Tree) -> Result<Vec<String>, (String, Mismatch)> {
    let mut reader = Decoder::default();
    // After an error, the reader's path is still that of the field.
    reader.structure(type_def, tree).map_err(|mismatch| (reader.path_text(), mismatch))?;
    reader.first_mismatch.map_or(Ok(reader.problems), Err)
}

/// Puts a value into canonical form. It drops the empty values that the schema omits, and the
/// unknown fields of structs that are not open.
///
/// # Errors
///
/// [`Mismatch`] if a value does not fit its type, or the document has too many structs.
pub fn decode_value(type_def: &TypeDef, value: Value) -> Result<Value, Mismatch> {
    let mut decoded = in_place::decode_in_place(type_def, value)?;
    type_def.prune(&mut decoded.value);
    Ok(decoded.value)
}

/// A step from an object to a value inside it.
enum PathStep<'s> {
    /// To a field of a struct.
    Field(&'s TypeDef, &'s str),
    /// To the value of a map's key.
    Key(String),
    /// To an item of a list.
    Item(usize),
}

/// Decodes a tree. As in kube-apiserver, decoding continues after a wrong JSON type, and the first
/// such error is reported at the end. An invalid time, quantity or int-or-string stops it at once.
#[derive(Default)]
struct Decoder<'s> {
    problems: Vec<String>,
    path: Vec<PathStep<'s>>,
    /// The first mismatch, after the path of its field.
    first_mismatch: Option<(String, Mismatch)>,
    structs: usize,
}

impl<'s> Decoder<'s> {
    fn finish(self, value: Value) -> Result<Decoded, Mismatch> {
        match self.first_mismatch {
            Some((_, mismatch)) => Err(mismatch),
            None => Ok(Decoded { value, problems: self.problems }),
        }
    }

    fn structure(&mut self, type_def: &'s TypeDef, tree: Tree) -> Result<Value, Mismatch> {
        self.structs += 1;
        if self.structs > STRUCTS_MAX {
            return Err(Mismatch::Type {
                found: format!("more than {STRUCTS_MAX} objects"),
                place: "values".to_owned(),
                expected: type_def.qualified_name().to_string(),
                plainly: "fewer objects".to_owned(),
            });
        }

        let members = match tree {
            Tree::Object(members) => members,
            Tree::Null => return Ok(type_def.zero()),
            other => {
                self.save(self.mismatch(&other, type_def.qualified_name(), "a map"));
                return Ok(Value::Null);
            }
        };

        // Each value with its field's index, sorted by that index. The last duplicate wins.
        let mut read: Vec<(usize, String, Value)> = Vec::with_capacity(members.len());
        let mut others = Map::new();
        let mut has_zero_deletion_time = false;
        let mut fields = type_def.cursor();
        for (name, tree) in members {
            match fields.find(&name) {
                Some((index, field)) => {
                    let place = read.binary_search_by_key(&index, |(index, ..)| *index);
                    if place.is_ok() {
                        self.note("duplicate", &name);
                    }
                    self.path.push(PathStep::Field(type_def, &field.name));
                    let is_text = matches!(tree, Tree::String(_));
                    let value = self.value(&field.shape, tree)?;
                    self.path.pop();
                    if name == DELETION_TIME {
                        has_zero_deletion_time = is_text && value.is_null();
                    }
                    match place {
                        Ok(place) => read[place].2 = value,
                        Err(place) => read.insert(place, (index, name, value)),
                    }
                }
                None if type_def.open => {
                    if others.contains_key(&name) {
                        self.note("duplicate", &name);
                    }
                    others.insert(name, tree.into_value());
                }
                None => self.note("unknown", &name),
            }
        }

        let mut members = canonical_members(type_def, read);
        if has_zero_deletion_time {
            // Go writes a zero time as `null`, but validation counts it as set. Keep the `null` for
            // validation; pruning drops it afterwards.
            members.insert(DELETION_TIME.to_owned(), Value::Null);
        }
        if type_def.open {
            members.extend(others);
        }
        Ok(Value::Object(members))
    }

    /// Decodes a value. `null` is kept, since its meaning depends on the parent.
    fn value(&mut self, shape: &'s Shape, tree: Tree) -> Result<Value, Mismatch> {
        if matches!(tree, Tree::Null) {
            return Ok(Value::Null);
        }
        match (shape, tree) {
            (Shape::Struct(type_def), tree) => self.structure(type_def, tree),
            (Shape::List(list), Tree::List(items)) => self.items(&list.item, items),
            (Shape::Map(shape), Tree::Object(members)) => self.members(shape, members),
            (Shape::Json(ANY_SCALAR), tree @ (Tree::List(_) | Tree::Object(_))) => {
                self.scalar(shape, &tree)
            }
            (Shape::Json(_), tree) => Ok(tree.into_value()),
            (Shape::Bytes, Tree::String(text)) => Ok(self.base64(text)),
            (Shape::Bytes, Tree::List(numbers)) => Ok(self.bytes_from_numbers(&numbers)),
            (Shape::String(_) | Shape::IntOrString, Tree::String(text)) => Ok(text.into()),
            (shape, tree) => self.scalar(shape, &tree),
        }
    }

    /// Decodes a list item or map value, where `null` is the zero value.
    fn element(&mut self, shape: &'s Shape, tree: Tree) -> Result<Value, Mismatch> {
        let value = match shape {
            // A null struct counts towards the limit too.
            Shape::Struct(type_def) => self.structure(type_def, tree)?,
            _ => self.value(shape, tree)?,
        };
        Ok(if value.is_null() { shape.zero() } else { value })
    }

    fn base64(&mut self, text: String) -> Value {
        match bytes::into_canonical(text) {
            Ok(text) => text.into(),
            Err(at) => {
                self.save(Mismatch::Bytes(at));
                Value::Null
            }
        }
    }

    /// Decodes bytes that are given as a list of numbers.
    fn bytes_from_numbers(&mut self, numbers: &[Tree]) -> Value {
        let mut read = Vec::with_capacity(numbers.len());
        for number in numbers {
            let byte = match number {
                Tree::Null => Some(0),
                Tree::Number(number) => number.as_u64().and_then(|byte| byte.try_into().ok()),
                _ => None,
            };
            if byte.is_none() {
                let (place, _) = self.place();
                self.save(mismatch_at(place, number, "uint8".to_owned(), "base64"));
            }
            read.push(byte.unwrap_or_default());
        }
        bytes::encode(&read).into()
    }

    fn items(&mut self, shape: &'s Shape, items: Vec<Tree>) -> Result<Value, Mismatch> {
        let mut read = Vec::with_capacity(items.len());
        for (index, item) in items.into_iter().enumerate() {
            self.path.push(PathStep::Item(index));
            read.push(self.element(shape, item)?);
            self.path.pop();
        }
        Ok(Value::Array(read))
    }

    /// Decodes the entries of a map, sorted by key.
    fn members(
        &mut self,
        shape: &'s Shape,
        members: Vec<(String, Tree)>,
    ) -> Result<Value, Mismatch> {
        let mut read = Map::with_capacity(members.len());
        for (name, tree) in members {
            if read.contains_key(&name) {
                self.note("duplicate", &name);
            }
            self.path.push(PathStep::Key(name.clone()));
            let value = self.element(shape, tree)?;
            self.path.pop();
            read.insert(name, value);
        }
        read.sort_keys();
        Ok(Value::Object(read))
    }

    fn scalar(&mut self, shape: &Shape, tree: &Tree) -> Result<Value, Mismatch> {
        let read = match (shape, tree) {
            (Shape::Bool, Tree::Bool(_)) | (Shape::Double, Tree::Number(_)) => {
                Some(tree.clone().into_value())
            }
            (Shape::Quantity, Tree::String(text)) => Some(quantity(text)?),
            (Shape::Quantity, Tree::Number(number)) => Some(quantity(&number.to_string())?),
            (Shape::Quantity, _) => return Err(QuantityError::Format.into()),
            (Shape::Int32 | Shape::IntOrString, Tree::Number(number)) => whole::<i32>(number),
            (Shape::Int64, Tree::Number(number)) => whole::<i64>(number),
            (Shape::Time, Tree::String(text)) => {
                let time = Timestamp::from_object(text).map_err(Mismatch::Time)?.to_string();
                let is_unset =
                    time == zero_time::ZERO_TIME && !zero_time::counts_as_set(&self.path);
                Some(if is_unset { Value::Null } else { time.into() })
            }
            (Shape::MicroTime, Tree::String(text)) => {
                Some(MicroTime::from_object(text).map_err(Mismatch::Time)?.to_string().into())
            }
            _ => None,
        };

        if let Some(read) = read {
            return Ok(read);
        }

        let go_type = go_names::of_shape(shape);
        let plainly = match shape {
            Shape::Bytes => "base64",
            Shape::List(_) => "a list",
            Shape::Map(_) => "a map",
            Shape::Json(ANY_SCALAR) => "a single value",
            _ => &go_type,
        };
        let mismatch = self.mismatch(tree, go_type.clone(), plainly);
        if matches!(shape, Shape::Time | Shape::MicroTime | Shape::IntOrString) {
            return Err(mismatch);
        }
        self.save(mismatch);
        Ok(Value::Null)
    }

    fn save(&mut self, mismatch: Mismatch) {
        if self.first_mismatch.is_none() {
            self.first_mismatch = Some((self.path_text(), mismatch));
        }
    }

    fn note(&mut self, problem: &str, member: &str) {
        if self.problems.len() < PROBLEMS_MAX {
            let problem =
                format!("{problem} field {}", crate::quote::go_quote(&self.path_to(member)));
            if !self.problems.contains(&problem) {
                self.problems.push(problem);
            }
        }
    }

    /// The path to a field of the current object, such as `spec.rules[0].verbs`.
    fn path_to(&self, member: &str) -> String {
        let owner = self.path_text();
        if owner.is_empty() { member.to_owned() } else { format!("{owner}.{member}") }
    }

    /// The path of the current value.
    fn path_text(&self) -> String {
        let mut text = String::new();
        for step in &self.path {
            let name = match step {
                PathStep::Field(_, name) => *name,
                PathStep::Key(name) => name,
                PathStep::Item(index) => {
                    text.push_str(&format!("[{index}]"));
                    continue;
                }
            };
            text.extend([if text.is_empty() { "" } else { "." }, name]);
        }
        text
    }

    /// A type mismatch. The expected type is the field's declared Go type, or else `of_shape`.
    fn mismatch(&self, found: &Tree, of_shape: String, plainly: &str) -> Mismatch {
        let (place, declared) = self.place();
        mismatch_at(place, found, declared.map_or(of_shape, str::to_owned), plainly)
    }

    /// The current path as Go's errors show it, and the Go type declared at that path, if known.
    fn place(&self) -> (String, Option<&'static str>) {
        let mut place = String::new();
        let mut owner = None;
        let mut declared = None;
        for step in &self.path {
            match step {
                PathStep::Field(struct_type, name) => {
                    owner = Some(*struct_type);
                    declared = go_names::declared_name(struct_type, name);
                    place.extend(
                        go_names::within(struct_type, name).into_iter().flat_map(|w| [".", w]),
                    );
                    place.extend([".", name]);
                }
                PathStep::Key(_) | PathStep::Item(_) => {
                    declared = declared.and_then(go_names::item);
                }
            }
        }

        let place = match owner {
            Some(owner) => format!("struct field {}{place}", owner.name),
            None => "value".to_owned(),
        };
        (place, declared)
    }
}

fn mismatch_at(place: String, found: &Tree, expected: String, plainly: &str) -> Mismatch {
    let found = match found {
        Tree::Number(number) if is_number(&expected) => format!("number {number}"),
        other => other.kind().to_owned(),
    };
    Mismatch::Type { found, place, expected, plainly: plainly.to_owned() }
}

/// Whether a Go type is numeric. Go's error shows the rejected number only for such a type.
fn is_number(go_type: &str) -> bool {
    matches!(go_type, "int32" | "int64" | "float64" | "uint8")
}

/// A quantity in the form that kube-apiserver returns.
fn quantity(text: &str) -> Result<Value, QuantityError> {
    let text = text.trim();
    let amount: Quantity = text.parse()?;
    // Keep an amount with too many digits as written: formatting it again would round it.
    if keeps_spelling(text) || !amount.is_exact_for(text) {
        return Ok(text.into());
    }
    Ok(amount.to_string().into())
}

/// Builds a struct from its decoded fields, which are sorted by their position.
fn canonical_members(type_def: &TypeDef, read: Vec<(usize, String, Value)>) -> Map<String, Value> {
    let add_absent = |members: &mut Map<String, Value>, absent: &[Field]| {
        for field in absent.iter().filter(|field| is_always_written(field)) {
            let is_null = field.presence == Presence::Nullable;
            members
                .insert(field.name.clone(), if is_null { Value::Null } else { field.shape.zero() });
        }
    };

    let mut members = Map::with_capacity(read.len());
    let mut next = 0;
    for (index, name, value) in read {
        if !counts_as_absent(&type_def.fields[index], &value) {
            add_absent(&mut members, &type_def.fields[next..index]);
            members.insert(name, value);
            next = index + 1;
        }
    }
    add_absent(&mut members, &type_def.fields[next..]);
    members
}

const DELETION_TIME: &str = "deletionTimestamp";

fn is_always_written(field: &Field) -> bool {
    matches!(field.presence, Presence::Always | Presence::Nullable)
}

/// Whether a decoded field means the same as a missing one.
fn counts_as_absent(field: &Field, value: &Value) -> bool {
    match value {
        Value::Null => true,
        // Some validation rules, and managedFields, distinguish an empty list or map from an absent
        // one.
        Value::Array(_) | Value::Object(_) => false,
        scalar => field.presence == Presence::OmitZero && is_empty(&field.shape, scalar),
    }
}

/// Whether a value is empty, so that a field with `Presence::OmitZero` leaves it out.
pub(crate) fn is_empty(shape: &Shape, value: &Value) -> bool {
    match value {
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => matches!(shape, Shape::Map(_)) && members.is_empty(),
        Value::String(text) if matches!(shape, Shape::String(_)) => text.is_empty(),
        scalar => *scalar == shape.zero(),
    }
}

fn whole<N: TryFrom<i64>>(number: &Number) -> Option<Value> {
    let number = number.as_i64()?;
    N::try_from(number).is_ok().then(|| number.into())
}

impl TypeDef {
    /// The type's name with the last segment of its package, such as `v1.FlowSchema`.
    pub(super) fn qualified_name(&self) -> String {
        let package = self.openapi_name.rsplit('.').nth(1).unwrap_or_default();
        format!("{package}.{}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
    use crate::schema::Described;

    fn read<T: Described>(text: &str) -> Result<Decoded, Mismatch> {
        decode(T::type_def().unwrap(), super::super::parse_json(text.as_bytes()).unwrap())
    }

    #[test]
    fn an_empty_object_has_the_fields_that_are_always_written() {
        let decoded = read::<FlowSchema>("{}").unwrap();
        assert_eq!(
            decoded.value.to_string(),
            r#"{"metadata":{},"spec":{"priorityLevelConfiguration":{"name":""},"matchingPrecedence":0},"status":{}}"#
        );
    }

    #[test]
    fn fields_are_put_into_schema_order() {
        let decoded = read::<PriorityLevelConfiguration>(
            r#"{"spec":{"limited":{"lendablePercent":1,"nominalConcurrencyShares":2},"type":"Limited"},"kind":"X"}"#,
        );
        assert_eq!(
            decoded.unwrap().value.to_string(),
            r#"{"kind":"X","metadata":{},"spec":{"type":"Limited","limited":{"nominalConcurrencyShares":2,"limitResponse":{"type":""},"lendablePercent":1}},"status":{}}"#
        );
    }

    #[test]
    fn lists_that_are_always_written_are_null_when_absent() {
        let decoded =
            read::<FlowSchema>(r#"{"spec":{"rules":[{"resourceRules":[{"verbs":["get"]}]}]}}"#);
        assert_eq!(
            decoded.unwrap().value["spec"]["rules"][0],
            json!({"subjects": null, "resourceRules": [{"verbs": ["get"], "apiGroups": null,
                "resources": null, "namespaces": null}]})
        );
    }

    #[test]
    fn null_items_count_towards_the_limit_on_structs() {
        let object = json!({"spec": {"rules": vec![Value::Null; STRUCTS_MAX]}});
        let error = decode_value(FlowSchema::type_def().unwrap(), object).unwrap_err();
        assert!(error.to_string().contains("more than 250000 objects"), "{error}");
    }

    #[test]
    fn a_null_quantity_in_a_map_is_zero() {
        let mut reader =
            Decoder { problems: Vec::new(), path: Vec::new(), first_mismatch: None, structs: 0 };
        let shape = Shape::Map(Box::new(Shape::Quantity));
        let read = reader.value(&shape, Tree::from(json!({"memory": null})));
        assert_eq!(read, Ok(json!({"memory": "0"})));
    }

    #[test]
    fn unknown_and_duplicate_fields_are_named_in_document_order() {
        let decoded = read::<FlowSchema>(
            r#"{"extra":1,"extra":2,"metadata":{"wrong":1,"name":"a","name":"b"},"spec":{"rules":[{},{"x":1}]}}"#,
        )
        .unwrap();
        assert_eq!(
            decoded.problems,
            [
                "unknown field \"extra\"",
                "unknown field \"metadata.wrong\"",
                "duplicate field \"metadata.name\"",
                "unknown field \"spec.rules[1].x\""
            ]
        );
    }

    #[test]
    fn a_value_of_the_wrong_type_is_named_with_its_struct_and_path() {
        let error = read::<PriorityLevelConfiguration>(
            r#"{"spec":{"limited":{"nominalConcurrencyShares":"x"}}}"#,
        );
        assert_eq!(
            error.unwrap_err().to_string(),
            "json: cannot unmarshal string into Go struct field \
             LimitedPriorityLevelConfiguration.spec.limited.nominalConcurrencyShares of type int32"
        );
    }

    #[test]
    fn the_first_type_mismatch_is_reported_unless_a_time_is_invalid() {
        let first = r#"{"metadata":{"name":5,"uid":6}}"#;
        assert!(read::<FlowSchema>(first).unwrap_err().to_string().ends_with("of type string"));
        let time = r#"{"metadata":{"name":5,"creationTimestamp":"a","deletionTimestamp":true}}"#;
        assert!(matches!(read::<FlowSchema>(time), Err(Mismatch::Time(_))));
        let no_text = r#"{"metadata":{"name":5,"creationTimestamp":true,"deletionTimestamp":"a"}}"#;
        assert_eq!(
            read::<FlowSchema>(no_text).unwrap_err().to_string(),
            "json: cannot unmarshal bool into Go struct field \
             ObjectMeta.metadata.creationTimestamp of type string"
        );
    }

    #[test]
    fn errors_name_go_types_and_omit_map_keys() {
        let cases = [
            (
                r#"{"metadata":{"labels":{"a":1}}}"#,
                "number",
                "ObjectMeta.metadata.labels",
                "string",
            ),
            (r#"{"metadata":{"uid":5}}"#, "number", "ObjectMeta.metadata.uid", "types.UID"),
            (
                r#"{"spec":{"matchingPrecedence":3000000000}}"#,
                "number 3000000000",
                "FlowSchemaSpec.spec.matchingPrecedence",
                "int32",
            ),
            (
                r#"{"spec":{"rules":[{"subjects":[{"kind":true}]}]}}"#,
                "bool",
                "Subject.spec.rules.subjects.kind",
                "v1.SubjectKind",
            ),
        ];
        for (text, found, field, expected) in cases {
            let message = format!(
                "json: cannot unmarshal {found} into Go struct field {field} of type {expected}"
            );
            assert_eq!(read::<FlowSchema>(text).unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn integers_have_no_fraction_and_stay_in_range() {
        for number in ["1.5", "99999999999", "1e3"] {
            let text = format!(r#"{{"spec":{{"matchingPrecedence":{number}}}}}"#);
            assert!(read::<FlowSchema>(&text).is_err(), "{number}");
        }
    }

    #[test]
    fn defaults_are_filled_in_where_a_value_is_absent_or_zero() {
        let mut value = read::<PriorityLevelConfiguration>(
            r#"{"spec":{"type":"Limited","limited":{"limitResponse":{"type":"Queue","queuing":{"queues":0,"handSize":4}}}}}"#,
        )
        .unwrap()
        .value;
        PriorityLevelConfiguration::type_def().unwrap().apply_defaults(&mut value);
        assert_eq!(
            value["spec"]["limited"].to_string(),
            r#"{"nominalConcurrencyShares":30,"limitResponse":{"type":"Queue","queuing":{"queues":64,"handSize":4,"queueLengthLimit":50}},"lendablePercent":0}"#
        );
    }

    #[test]
    fn an_explicit_zero_is_kept_where_absence_means_something() {
        let mut value = read::<PriorityLevelConfiguration>(
            r#"{"spec":{"limited":{"nominalConcurrencyShares":0}}}"#,
        )
        .unwrap()
        .value;
        PriorityLevelConfiguration::type_def().unwrap().apply_defaults(&mut value);
        assert_eq!(value["spec"]["limited"]["nominalConcurrencyShares"], 0);
    }

    #[test]
    fn typed_structs_read_and_write_the_canonical_form() {
        let text = r#"{"kind":"FlowSchema","apiVersion":"v","metadata":{"name":"a"},"spec":{"priorityLevelConfiguration":{"name":"x"},"matchingPrecedence":5,"rules":[{"subjects":[{"kind":"User","user":{"name":"u"}}],"resourceRules":[{"verbs":["get"],"apiGroups":[""],"resources":["pods"],"clusterScope":true,"namespaces":null}]}]},"status":{"conditions":[{"type":"A","status":"True","lastTransitionTime":null}]}}"#;
        let canonical = read::<FlowSchema>(text).unwrap().value;
        assert_eq!(canonical.to_string(), text);
        let typed: FlowSchema = serde_json::from_value(canonical.clone()).unwrap();
        let written =
            decode_value(FlowSchema::type_def().unwrap(), serde_json::to_value(&typed).unwrap());
        assert_eq!(
            written.unwrap()["spec"]["matchingPrecedence"],
            canonical["spec"]["matchingPrecedence"]
        );
    }
}
