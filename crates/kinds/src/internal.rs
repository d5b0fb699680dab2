//! Items for other crates of this workspace. They can change in any release.

pub use crate::admission::limits::check_changed_limits;
pub use crate::definition::ca_bundle::awaits_ca_bundle;
pub use crate::groups::batch::schedule::{CronField, Schedule};
pub use crate::traits::Traits;
