//! The controllers of FlowSchemas and PriorityLevelConfigurations.

mod configuration;
pub mod consumer;
mod counted_watch;
pub mod producer;

use registry::resources::Resource;

/// Counts a watch event, given its size in bytes. The watch counts as open until this is dropped.
pub type EventCounter = Box<dyn Fn(usize) + Send + Sync>;

/// Registers a watch in the metrics, given its resource and its initial number of objects.
/// kube-apiserver's flow control controller watches over HTTP, so its watches appear in the
/// metrics, and this server imitates that.
pub type CountWatch<'a> = &'a (dyn Fn(&Resource, usize) -> EventCounter + Sync);
