//! The fuzz targets. Each passes its input to one part of the server and asserts invariants.

mod accept;
mod admission_review;
mod apply;
mod audit_event;
mod audit_policy;
mod authentication_config;
mod cel;
mod certificate_chain;
mod columns;
mod continue_token;
mod json_patch;
mod jwt;
mod merge_patch;
mod protobuf;
mod request_info;
mod scalars;
mod schema;
mod selectors;
mod spdy;
mod stored_text;
mod strategic_patch;
mod validation;
mod web_socket;
mod yaml;

/// Runs one input, and panics if an invariant is violated.
pub type Target = fn(&[u8]);

/// All targets by their names.
const ALL: [(&str, Target); 24] = [
    ("accept", accept::run),
    ("admission_review", admission_review::run),
    ("apply", apply::run),
    ("audit_event", audit_event::run),
    ("audit_policy", audit_policy::run),
    ("authentication_config", authentication_config::run),
    ("cel", cel::run),
    ("certificate_chain", certificate_chain::run),
    ("columns", columns::run),
    ("continue_token", continue_token::run),
    ("json_patch", json_patch::run),
    ("jwt", jwt::run),
    ("merge_patch", merge_patch::run),
    ("protobuf", protobuf::run),
    ("request_info", request_info::run),
    ("scalars", scalars::run),
    ("schema", schema::run),
    ("selectors", selectors::run),
    ("spdy", spdy::run),
    ("stored_text", stored_text::run),
    ("strategic_patch", strategic_patch::run),
    ("validation", validation::run),
    ("web_socket", web_socket::run),
    ("yaml", yaml::run),
];

/// The target of that name.
#[must_use]
pub fn find(name: &str) -> Option<Target> {
    ALL.iter().find(|(known, _)| *known == name).map(|(_, target)| *target)
}
