//! What [`super::transcode`] needs to know about a type. It is worked out once, on first use.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

use api::schema::{Field, Shape, TypeDef, TypeRef};
use parking_lot::Mutex;

use super::layout::{Layout, Slot, is_wrapped_list};
use super::write::put_absent;

/// How a struct is encoded.
pub(super) struct StructPlan {
    pub(super) layout: Layout<'static>,
    /// In the order of the type's fields.
    pub(super) fields: Box<[FieldPlan]>,
}

/// How a field is encoded.
pub(super) struct FieldPlan {
    name: &'static [u8],
    /// 0 if the message lacks the field, as it lacks `kind`.
    pub(super) number: u32,
    pub(super) shape: &'static Shape,
    pub(super) is_wrapped_list: bool,
    /// The bytes that stand for the field if the JSON lacks it.
    pub(super) absent: Box<[u8]>,
    /// The plan of the struct that is the field's value, or each of its items or entries.
    inner: OnceLock<&'static StructPlan>,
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
        let plan = Self::new(type_def);
        BY_ADDRESS.lock().entry(address).or_insert_with(|| Box::leak(Box::new(plan)))
    }

    fn new(type_def: &'static TypeDef) -> Self {
        let layout = Layout::of(type_def);
        let fields = type_def.fields.iter().enumerate();
        let fields =
            fields.map(|(index, field)| FieldPlan::new(type_def, field, layout.number_of(index)));
        Self { fields: fields.collect(), layout }
    }

    /// The index of the field with this name, if the message has the field. The search begins at
    /// `from`, because objects are mostly in the order of their type.
    #[inline]
    pub(super) fn find(&self, name: &[u8], from: usize) -> Option<usize> {
        let among = |fields: &[FieldPlan]| fields.iter().position(|field| field.name == name);
        let (passed, ahead) = self.fields.split_at(from);
        let index = among(ahead).map(|found| from + found).or_else(|| among(passed))?;
        (self.fields[index].number != 0).then_some(index)
    }

    /// Whether the bytes at `whole` already are the message, given where each field was `written`.
    #[inline]
    pub(super) fn is_arranged(&self, written: &[Range<usize>], whole: Range<usize>) -> bool {
        let end = self.layout.slots().iter().try_fold(whole.start, |end, (_, slot)| {
            let Slot::Field(index, _) = *slot else { return None };
            if written[index].is_empty() {
                self.fields[index].absent.is_empty().then_some(end)
            } else {
                (written[index].start == end).then_some(written[index].end)
            }
        });
        end == Some(whole.end)
    }
}

impl FieldPlan {
    fn new(parent: &TypeDef, field: &'static Field, number: Option<u32>) -> Self {
        let mut absent = Vec::new();
        if let Some(number) = number {
            put_absent(&mut absent, number, parent, field);
        }
        Self {
            name: field.name.as_bytes(),
            number: number.unwrap_or(0),
            shape: &field.shape,
            is_wrapped_list: is_wrapped_list(parent, field),
            absent: absent.into(),
            inner: OnceLock::new(),
        }
    }

    /// The plan of `type_ref`, which must be the struct in this field's shape.
    pub(super) fn inner(&self, type_ref: &'static TypeRef) -> &'static StructPlan {
        self.inner.get_or_init(|| StructPlan::of(type_ref))
    }
}
