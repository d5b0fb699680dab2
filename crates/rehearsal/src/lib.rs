//! Fault injection: the Fault kind produces failures and overload on demand, to test clients. This
//! crate has no HTTP code. The server asks [`Rehearsal`] what should happen to a request, and
//! applies the result.

mod access;
mod fault;
mod in_force;
mod ledger;
mod occupancy;
mod reach;
mod resource;
mod response;
mod runtime;
mod watches;

pub use access::MastersOnly;
pub use fault::{
    Disconnect, Fault, FaultSpec, FaultStatus, Hold, MatchedRequest, Occupy, Respond, Watch,
    WatchEnd,
};
pub use ledger::{Caller, Stage};
pub use resource::resource;
pub use runtime::{Effect, Opened, Rehearsal, Verdict};
pub use watches::{OpenWatch, Order};

/// The API group of Faults.
pub const GROUP: &str = "rehearsal.apiserver.test";
/// The only API version of Faults.
pub const VERSION: &str = "v1alpha1";
