//! Which addresses and ports services get. Pure: what is taken is an
//! argument, as is what chance has to say.

mod allocate;
mod families;
mod further;
mod range;

pub use allocate::{Free, Refused, addresses, allocate, node_ports};
pub(crate) use families::family_of;
pub use families::settle;
pub use further::with_further;
pub use range::{Network, NodePorts, RangeError};
