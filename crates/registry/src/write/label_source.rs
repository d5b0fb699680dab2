//! Where the labels of a new object come from.

use api::json::Fields;
use serde_json::Value;

use crate::objects::metadata;
use crate::resources::Resource;

/// In kube-apiserver, a Job without labels defaults to the very map that its pod template has, so it
/// also gets the labels that are later generated for the template. The defaulted object does not show
/// this, because a client may have sent equal labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelSource {
    /// The labels were sent, or kube-apiserver would have copied the object since it was defaulted.
    Own,
    /// The object had no labels before it was defaulted, or that is not known. Labels that differ from
    /// the template's are kept in either case.
    Defaulted,
}

impl LabelSource {
    /// The source for an object that is about to be defaulted.
    #[must_use]
    pub fn of(object: &Value) -> Self {
        if object.member("metadata").is_blank("labels") { Self::Defaulted } else { Self::Own }
    }
}

/// Runs the strategy's `prepare_create`, and keeps the template's new labels out of an object's own.
pub(super) fn prepare_create(resource: &Resource, object: &mut Value, labels: LabelSource) {
    let strategy = &resource.strategy;
    if labels == LabelSource::Own && strategy.traits().shares_template_labels {
        let own_labels = object["metadata"]["labels"].clone();
        strategy.prepare_create(object);
        metadata::set(object, "labels", own_labels);
    } else {
        strategy.prepare_create(object);
    }
}
