//! Label and field selectors.

mod field;

pub use field::FieldSelector;
pub use validation::label_selector::LabelSelector;
