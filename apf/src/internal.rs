//! Items for the other crates of the workspace. They may change in any commit.

use std::sync::Arc;

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};

use crate::config;
use crate::controller::FlowController;

/// Like [`FlowController::digest`], without the work of finding the conditions to write.
pub fn activate(
    controller: &FlowController,
    flow_schemas: Vec<Arc<FlowSchema>>,
    levels: Vec<Arc<PriorityLevelConfiguration>>,
) {
    controller.activate(flow_schemas, config::usable_levels(levels));
}
