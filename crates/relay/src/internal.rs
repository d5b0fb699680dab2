//! Items for the other crates of the workspace. They may change in any commit.

pub use https::internal::RESERVED;

pub use crate::backend::{Backend, Reach, Tls, is_global_unicast};
pub use crate::channels::Streams;
pub use crate::error::{Error, Malformed};
pub use crate::headers::{listed, remove_from_request, remove_from_response};
pub use crate::messages::{Heard, Messages, Part};
pub use crate::proxy::{Chunks, Mount, chunks};
pub use crate::socket::{ReadAhead, keep_alive};
pub use crate::spdy::{Decoder, Event};
pub use crate::target::{escape_path, has_dot_segment, with_query};
pub use crate::upgrade::{Answer, Join, Switched, Upgrade};
