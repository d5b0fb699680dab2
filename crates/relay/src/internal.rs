//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::backend::{Backend, Reach, Tls, is_global_unicast};
pub use crate::channels::Streams;
pub use crate::error::Error;
pub use crate::headers::{remove_from_request, remove_hop_by_hop};
pub use crate::proxy::{Chunks, Mount, chunks};
pub use crate::spdy::{Decoder, Event, Malformed};
pub use crate::target::{RESERVED, escape_path, has_dot_segment, with_query};
pub use crate::upgrade::{Answer, Switched, Upgrade};
