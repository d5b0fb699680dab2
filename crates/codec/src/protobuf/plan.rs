//! What [`super::transcode`] needs to know about a type. It is worked out once, on first use.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use api::schema::{Field, Shape, TypeDef, TypeRef};
use parking_lot::Mutex;

use super::layout::{Layout, Slot, is_wrapped_list};
use super::wire::put_bytes;
use super::write::put_absent;

/// How a struct is encoded.
pub(super) struct StructPlan {
    /// The fields that the message has, in the order of the type. It lacks `kind`, for example.
    pub(super) fields: Box<[FieldPlan]>,
    /// The message of an empty object. Go writes many fields even if they are absent.
    pub(super) empty: Box<[u8]>,
}

/// How a field is encoded.
#[derive(Clone)]
pub(super) struct FieldPlan {
    pub(super) key: Key,
    /// The field's index in its type.
    index: usize,
    pub(super) number: u32,
    /// The bytes of [`StructPlan::empty`] that the field replaces.
    pub(super) absent: Range<usize>,
    /// Set if the field belongs to an embedded struct, which JSON inlines. `number` and `absent`
    /// are then those of that struct.
    pub(super) embedded: Option<&'static StructPlan>,
    pub(super) shape: &'static Shape,
    pub(super) is_wrapped_list: bool,
    /// The plan of the struct that is the field's value, or each of its items or entries.
    inner: OnceLock<&'static StructPlan>,
}

/// A field's name as it stands in JSON: `"name":`.
#[derive(Clone)]
pub(super) struct Key {
    pub(super) text: Box<[u8]>,
    /// The [`first_word`] of the text, which rules out most other names without a call to `memcmp`.
    word: u64,
    /// The bits of `word` that the text fills.
    mask: u64,
}

impl StructPlan {
    /// The plan of a type. Plans are never freed, like their types.
    ///
    /// Contention: the lock is held for one lookup among the few hundred built-in types.
    pub(super) fn of(type_def: &'static TypeDef) -> &'static Self {
        static BY_ADDRESS: Mutex<BTreeMap<usize, &StructPlan>> = Mutex::new(BTreeMap::new());

        let address = std::ptr::from_ref(type_def).addr();
        if let Some(plan) = BY_ADDRESS.lock().get(&address) {
            return plan;
        }
        let plan = Self::new(type_def, &Layout::of(type_def));
        BY_ADDRESS.lock().entry(address).or_insert(plan)
    }

    fn new(type_def: &'static TypeDef, layout: &Layout<'static>) -> &'static Self {
        let mut fields = Vec::new();
        let mut empty = Vec::new();
        for &(number, ref slot) in layout.slots() {
            let start = empty.len();
            match slot {
                Slot::Field(index, field) => {
                    put_absent(&mut empty, number, type_def, field);
                    fields.push(FieldPlan::new(
                        type_def,
                        *index,
                        field,
                        number,
                        start..empty.len(),
                    ));
                }
                Slot::Message(layout) => {
                    let embedded = Self::new(type_def, layout);
                    put_bytes(&mut empty, number, &embedded.empty);
                    fields.extend(embedded.fields.iter().map(|field| FieldPlan {
                        number,
                        absent: start..empty.len(),
                        embedded: Some(embedded),
                        ..field.clone()
                    }));
                }
            }
        }

        fields.sort_unstable_by_key(|field| field.index);
        Box::leak(Box::new(Self { fields: fields.into(), empty: empty.into() }))
    }

    /// The index of the field whose key `json` starts with. The search begins at `from`, because
    /// objects are mostly in the order of their type.
    #[inline(always)]
    pub(super) fn find(&self, json: &[u8], from: usize) -> Option<usize> {
        let word = first_word(json);
        let is_next = |FieldPlan { key, .. }: &FieldPlan| {
            word & key.mask == key.word && (key.text.len() <= 8 || json.starts_with(&key.text))
        };
        let (passed, ahead) = self.fields.split_at(from);
        let ahead = ahead.iter().position(is_next).map(|found| from + found);
        ahead.or_else(|| passed.iter().position(is_next))
    }
}

impl FieldPlan {
    fn new(
        parent: &TypeDef,
        index: usize,
        field: &'static Field,
        number: u32,
        absent: Range<usize>,
    ) -> Self {
        let text = format!("\"{}\":", field.name).into_bytes();
        let mask = first_word(&vec![u8::MAX; text.len()]);
        Self {
            key: Key { word: first_word(&text), mask, text: text.into() },
            index,
            number,
            absent,
            embedded: None,
            shape: &field.shape,
            is_wrapped_list: is_wrapped_list(parent, field),
            inner: OnceLock::new(),
        }
    }

    /// The plan of `type_ref`, which must be the struct in this field's shape.
    pub(super) fn inner(&self, type_ref: &'static TypeRef) -> &'static StructPlan {
        self.inner.get_or_init(|| StructPlan::of(type_ref))
    }
}

/// The first eight bytes of a text, padded with zeros.
#[inline]
fn first_word(text: &[u8]) -> u64 {
    u64::from_le_bytes(
        text.first_chunk()
            .copied()
            .unwrap_or_else(|| std::array::from_fn(|index| text.get(index).copied().unwrap_or(0))),
    )
}
