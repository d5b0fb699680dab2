//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::authenticate::service_account::legacy::issue_secret_token;
pub use crate::authenticate::service_account::remarks::TokenRemarks;
pub use crate::authorize::rbac::bootstrap::lines::{PolicyLine, policy_lines};
