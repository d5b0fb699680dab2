//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::json::projection::Projection;
pub use crate::protobuf::envelope::push_watch_event;
pub use crate::protobuf::known::{type_in, wire_type};
pub use crate::protobuf::list::ListEnvelope;
pub use crate::protobuf::metadata::MetadataMessage;
pub use crate::protobuf::partial::leading_metadata;
pub use crate::protobuf::transcode::message_of_text;
pub use crate::yaml::hints::{describe_yaml_error, parse_yaml_file};
pub use crate::yaml::{exceeds_strict_yaml_limit, exceeds_yaml_limit};
