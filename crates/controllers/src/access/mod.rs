//! The controllers that keep authentication and authorization up to date.

pub mod node_graph;
pub mod rbac;
pub mod role_aggregation;
pub mod token_use;
