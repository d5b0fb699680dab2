//! Internal API for the other crates in this workspace, with no stability guarantee.

use std::sync::Arc;

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};

use crate::config;
use crate::controller::FlowController;

/// Applies the configuration like [`FlowController::digest`], but does not compute the FlowSchemas'
/// status conditions.
pub fn activate(
    controller: &FlowController,
    flow_schemas: Vec<Arc<FlowSchema>>,
    levels: Vec<Arc<PriorityLevelConfiguration>>,
) {
    controller.activate(flow_schemas, config::parse_valid_levels(levels));
}
