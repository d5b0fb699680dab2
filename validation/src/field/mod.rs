//! Field paths and field errors, and their conversion to Status causes and messages.
//! Upstream: `field.Path`, `field.ErrorList`.

mod detail;
mod error;
mod list;
mod path;
mod path_ref;

pub use detail::Detail;
pub use error::{Error, ErrorType, Level, Origin, Shown};
pub use list::ErrorList;
pub use path::{Path, clipped};
pub use path_ref::PathRef;
