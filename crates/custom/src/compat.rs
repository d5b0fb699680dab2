//! Paths of release 0.1.0 whose items now live in `expressions`.

pub use expressions::format::label_problem;
pub use expressions::{admission, authentication, cel};
