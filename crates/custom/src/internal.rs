//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::definition::approval::{ApprovalState, approval_state};
pub use crate::definition::client_config::{validate_client_config, validate_service_port};
pub use crate::definition::json_path::syntax::filter_end;
pub use crate::definition::set_items::composite_set_items;
pub use crate::float::whole_floats_to_integers;
pub use crate::rules::timing::{RuleWork, time_rules_with};
pub use crate::schema::embedded::EMBEDDED_METADATA;
pub use crate::schema::findings::{Findings, check_object, check_status};
