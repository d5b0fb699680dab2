//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::dynamic::exemption::Exemption;
pub use crate::observer::{
    CallEnding, Observer, PodSecurityCounter, PodSecurityEvent, PodSecurityRequest, PolicyCheck,
    WebhookCall,
};
