//! The cost model, for both the estimate at compile time and the actual cost at run time. Most
//! calls use the same formula for both, with different sizes. `estimate` and `eval` have the
//! exceptions.
//!
//! Estimates match kube-apiserver's so that the same rules are rejected. As in kube-apiserver, they
//! are not upper bounds: `''.split(',')` is estimated to have no items but has one. The server is
//! protected by the limits at run time instead, such as the cost limit and the step limit in
//! `effort`.

/// The size of a value with no known bound.
pub const UNKNOWN: u64 = u64::MAX;

pub(super) const LIST: u64 = 10;
pub(super) const MAP: u64 = 30;
pub(super) const OBJECT: u64 = 40;
/// The cost of appending in a comprehension: the accumulator, a one-item list and the
/// concatenation.
pub(super) const APPENDING: u64 = LIST + 2;
/// The cost of an authorization check. At most two checks fit in the cost limit of an expression.
const AUTHORIZATION: u64 = 350_000;

/// The cost formula of a function, in terms of the sizes of its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CostModel {
    /// No cost.
    Free,
    /// A constant cost.
    One,
    /// Reading the first argument.
    Read,
    /// Reading the first argument and writing a result of the same size.
    ReadTwice,
    /// Reading the second argument.
    ReadSecond,
    /// Searching for the second argument at each position of the first.
    Search,
    /// Matching the regex in the second argument against the first.
    Regex,
    /// Comparing two values: linear in the shorter one.
    Compare,
    /// Concatenating both arguments.
    Concat,
    /// Scanning the items of the second argument.
    Among,
    /// Scanning the items of the first argument; the second size is that of an item.
    Items,
    /// Joining the items of a list, with the second argument as separator.
    Join,
    /// Comparing all pairs of items, and building a list.
    Squared,
    /// Like `Squared`, for strings, which costs 5% more.
    SquaredTexts,
    /// Building a list whose length is the size or the value of the first argument.
    Make,
    /// Building a list of the items between two indexes.
    Slice,
    /// Flattening a list: its length times the depth in the second argument.
    Flatten,
    /// Looking for each item of one list in the other.
    Pairs,
    /// Like `Pairs`, in both directions.
    PairsTwice,
    /// Matching the regex of a named format.
    Format,
    /// An authorization check.
    Authorize,
}

impl CostModel {
    /// The model for sorting.
    pub(super) fn squared(are_texts: bool) -> Self {
        if are_texts { Self::SquaredTexts } else { Self::Squared }
    }

    /// Whether the size of an integer argument is its value, as in `lists.range(n)`.
    pub(super) fn counts_numbers(self) -> bool {
        matches!(self, Self::Make | Self::Slice | Self::Flatten)
    }
}

/// A tenth of a size, rounded up: the cost of traversing a string.
fn tenth(size: u64) -> u64 {
    if size == UNKNOWN { UNKNOWN } else { size.div_ceil(10) }
}

/// The cost of a call whose arguments have these sizes.
pub(super) fn of_call(model: CostModel, sizes: &[u64]) -> u64 {
    let size = |index: usize| sizes.get(index).copied().unwrap_or(1);
    let making = |work: u64| work.saturating_add(LIST + 1);
    let squared = size(0).saturating_mul(size(0));
    let pairs = size(0).saturating_mul(size(1));

    match model {
        CostModel::Free => 0,
        CostModel::One => 1,
        CostModel::Read => tenth(size(0)),
        CostModel::ReadTwice => tenth(size(0).saturating_mul(2)),
        CostModel::ReadSecond => tenth(size(1)),
        CostModel::Search => tenth(size(0)).saturating_mul(tenth(size(1))),
        CostModel::Regex => tenth(size(0).saturating_add(1)).saturating_mul(size(1).div_ceil(4)),
        CostModel::Compare => tenth(size(0).min(size(1))),
        CostModel::Concat => tenth(size(0).saturating_add(size(1))),
        CostModel::Among => size(1),
        CostModel::Items => {
            size(0).saturating_mul(tenth(sizes.get(1).copied().unwrap_or(0)).saturating_add(1))
        }
        CostModel::Join => tenth(joined(sizes)),
        CostModel::Squared => making(squared.saturating_mul(2)),
        CostModel::SquaredTexts => making(squared.saturating_mul(2).saturating_add(tenth(squared))),
        CostModel::Make => making(size(0)),
        CostModel::Slice => making(sliced(sizes)),
        CostModel::Flatten => making(pairs),
        CostModel::Pairs => pairs.saturating_add(1),
        CostModel::PairsTwice => pairs.saturating_mul(2).saturating_add(1),
        CostModel::Authorize => AUTHORIZATION,
        CostModel::Format => tenth(size(1)).saturating_mul(32),
    }
}

/// The cost of inserting in a map comprehension: 1 each for the accumulator and the call, and 1
/// for the key unless `whole` maps are merged.
pub(super) fn inserting(whole: bool) -> u64 {
    2 + u64::from(!whole)
}

/// The length of a slice, whose bounds may be unknown.
pub(super) fn sliced(sizes: &[u64]) -> u64 {
    let &[all, from, to] = sizes else { return UNKNOWN };
    to.min(all).saturating_sub(if from == UNKNOWN { 0 } else { from })
}

/// The size of a joined string, from the item count, the separator size and the item size.
pub(super) fn joined(sizes: &[u64]) -> u64 {
    let size = |index: usize| sizes.get(index).copied().unwrap_or(0);
    let between = size(0).saturating_sub(1).saturating_mul(size(1));
    size(0).saturating_mul(size(2)).saturating_add(between)
}
