//! The controllers of FlowSchemas and PriorityLevelConfigurations.

mod configuration;
pub mod consumer;
mod counted_watch;
pub mod producer;

use registry::resources::Resource;

/// Counts a watch event, given its size in bytes. The watch counts as open until this is dropped.
pub type EventCounter = Box<dyn Fn(usize) + Send + Sync>;

/// Starts the metrics of a watch, given its initial object count. kube-apiserver's controller
/// watches over HTTP, so its watches show in the metrics.
pub type CountWatch<'a> = &'a (dyn Fn(&Resource, usize) -> EventCounter + Sync);
