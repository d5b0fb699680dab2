//! Errors about fields, and how they become causes and messages.

mod error;
mod list;
mod path;
mod trail;

pub use error::{Error, ErrorType, Level, Origin, Shown};
pub use list::ErrorList;
pub use path::{Path, clipped};
pub use trail::Trail;
