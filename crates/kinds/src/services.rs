//! Allocation of cluster IPs and node ports for Services. The functions are pure: the caller passes
//! in what is already allocated, and a random number.

pub(crate) mod allocate;
mod families;
mod range;
mod service_cidr;

pub use allocate::health_check_out_of_range;
pub use allocate::{Free, Refused, addresses, allocate, allocate_dry_run, node_ports};
pub(crate) use families::family_of;
pub use families::settle;
pub use range::{Network, NodePorts, RangeError};
pub use service_cidr::with_further;
