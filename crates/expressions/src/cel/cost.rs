//! What expressions cost: an estimate when they are compiled, the truth when they are evaluated. Both
//! count the same things; only the sizes of values differ.
//!
//! Estimates are kube-apiserver's, so that the same rules are refused, and like those they are no upper
//! bound: `''.split(',')` is taken to have no item, and has one. Only the limit of an evaluation protects.

/// The size of what has no known bound.
pub const UNKNOWN: u64 = u64::MAX;

pub(super) const LIST: u64 = 10;
pub(super) const MAP: u64 = 30;
pub(super) const OBJECT: u64 = 40;
/// Adding to a list that is gathered: the list so far, a list of the item, and both together.
pub(super) const APPENDING: u64 = LIST + 2;
/// Asking what somebody may do: not more than twice in one expression.
const AUTHORIZATION: u64 = 350_000;

/// What a function costs, by the sizes of its arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Model {
    /// Nothing.
    Free,
    /// The same always.
    One,
    /// Reading the first argument.
    Read,
    /// Reading the first argument and writing as much.
    ReadTwice,
    /// Reading the second argument.
    ReadSecond,
    /// Looking for the second argument at each place of the first.
    Search,
    /// Running the expression in the second argument over the first.
    Regex,
    /// Comparing two values: as much as the shorter one.
    Compare,
    /// Writing both one after the other.
    Concat,
    /// Looking at each item of the second argument.
    Among,
    /// Looking at each item of the first argument; the second size is that of an item.
    Items,
    /// Writing the items of a list one after the other, and the second argument between them.
    Join,
    /// Comparing each item of a list with all of it, and making a list.
    Squared,
    /// The same with texts, which costs a twentieth more.
    SquaredTexts,
    /// Making a list as long as the first argument is, or says.
    Make,
    /// Making a list of the items between two places.
    Slice,
    /// Making a list, and going through it as often as the second argument says.
    Flatten,
    /// Looking for each item of one list in the other.
    Pairs,
    /// The same, both ways.
    PairsTwice,
    /// Running the long expression of a format.
    Format,
    /// Asking what somebody may do.
    Authorize,
}

impl Model {
    /// That of sorting.
    pub(super) fn squared(are_texts: bool) -> Self {
        if are_texts { Self::SquaredTexts } else { Self::Squared }
    }

    /// Whether a whole number among the arguments counts as a size of that much.
    pub(super) fn counts_numbers(self) -> bool {
        matches!(self, Self::Make | Self::Slice | Self::Flatten)
    }
}

/// The tenth of a size, rounded up: what reading text costs.
fn tenth(size: u64) -> u64 {
    if size == UNKNOWN { UNKNOWN } else { size.div_ceil(10) }
}

/// What a call costs when its arguments have these sizes.
pub(super) fn of_call(model: Model, sizes: &[u64]) -> u64 {
    let size = |index: usize| sizes.get(index).copied().unwrap_or(1);
    let making = |work: u64| work.saturating_add(LIST + 1);
    let (squared, pairs) = (size(0).saturating_mul(size(0)), size(0).saturating_mul(size(1)));
    match model {
        Model::Free => 0,
        Model::One => 1,
        Model::Read => tenth(size(0)),
        Model::ReadTwice => tenth(size(0).saturating_mul(2)),
        Model::ReadSecond => tenth(size(1)),
        Model::Search => tenth(size(0)).saturating_mul(tenth(size(1))),
        Model::Regex => tenth(size(0).saturating_add(1)).saturating_mul(size(1).div_ceil(4)),
        Model::Compare => tenth(size(0).min(size(1))),
        Model::Concat => tenth(size(0).saturating_add(size(1))),
        Model::Among => size(1),
        Model::Items => {
            size(0).saturating_mul(tenth(sizes.get(1).copied().unwrap_or(0)).saturating_add(1))
        }
        Model::Join => tenth(joined(sizes)),
        Model::Squared => making(squared.saturating_mul(2)),
        Model::SquaredTexts => making(squared.saturating_mul(2).saturating_add(tenth(squared))),
        Model::Make => making(size(0)),
        Model::Slice => making(sliced(sizes)),
        Model::Flatten => making(pairs),
        Model::Pairs => pairs.saturating_add(1),
        Model::PairsTwice => pairs.saturating_mul(2).saturating_add(1),
        Model::Authorize => AUTHORIZATION,
        Model::Format => tenth(size(1)).saturating_mul(64),
    }
}

/// Adding to a map that is gathered: the map so far, the call, and a key unless whole maps are added.
pub(super) fn inserting(whole: bool) -> u64 {
    2 + u64::from(!whole)
}

/// How many items of a list are between two places, which may be unknown.
pub(super) fn sliced(sizes: &[u64]) -> u64 {
    let &[all, from, to] = sizes else { return UNKNOWN };
    to.min(all).saturating_sub(if from == UNKNOWN { 0 } else { from })
}

/// The size of a list's texts written one after the other: how many there are, what stands between
/// them, and how long they are.
pub(super) fn joined(sizes: &[u64]) -> u64 {
    let size = |index: usize| sizes.get(index).copied().unwrap_or(0);
    let between = size(0).saturating_sub(1).saturating_mul(size(1));
    size(0).saturating_mul(size(2)).saturating_add(between)
}
