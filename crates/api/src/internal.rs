//! Items for the other crates of the workspace. They may change in any commit.

pub use validation_tags::internal::Note;

pub use crate::decode::canonical::in_place::decode_in_place;
pub use crate::decode::canonical::zero_time::ZERO_TIME;
pub use crate::field_selector::matching::FieldSelector;
pub use crate::json::parse::try_parse;
pub use crate::json::write::{Order, push_object, push_string, push_value};
pub use crate::quantity::spelled::{
    quantity_as_float, quantity_as_integer, quantity_as_spelled, quantity_digits,
    quantity_is_exact, quantity_of_integer,
};
pub use crate::query::parameters::Query;
pub use crate::raw::{EACH, RawMember};
pub use crate::time::signed::{GoDuration, parse as parse_duration};
