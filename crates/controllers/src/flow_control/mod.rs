//! The controllers of FlowSchemas and PriorityLevelConfigurations.

pub mod consumer;
pub mod producer;
mod view;

use registry::resources::Resource;

/// Counts an event of so many bytes. The watch counts as open until this is dropped.
pub type EventCounter = Box<dyn Fn(usize) + Send + Sync>;

/// Starts the metrics of a watch that begins with so many objects. kube-apiserver's controller
/// watches over HTTP, so its watches show in the metrics.
pub type CountWatch<'a> = &'a (dyn Fn(&Resource, usize) -> EventCounter + Sync);
