//! Where the labels of a new object come from.

use api::json::Fields;
use serde_json::Value;

use crate::objects::metadata;
use crate::resources::Resource;

/// Whether a new object's labels were sent or defaulted.
///
/// In kube-apiserver, a Job without labels shares one Go map with its pod template, so it also gets
/// the labels that are later generated for the template. This cannot be seen from the defaulted
/// object, because a client may have sent equal labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabelSource {
    /// The labels are independent of the template's: the client sent them, or kube-apiserver would
    /// have copied the object after defaulting.
    Own,
    /// The object had no labels before it was defaulted, or that is not known. Labels that differ
    /// from the template's are kept in either case.
    Defaulted,
}

impl LabelSource {
    /// Determines where the labels come from. Call this before the object is defaulted.
    #[must_use]
    pub fn of(object: &Value) -> Self {
        if object.member("metadata").is_blank("labels") { Self::Defaulted } else { Self::Own }
    }
}

/// Runs the strategy's `prepare_create`. With `LabelSource::Own`, the labels that it generates for
/// a Job's pod template are not added to the Job itself.
pub(super) fn prepare_create(resource: &Resource, object: &mut Value, labels: LabelSource) {
    let strategy = &resource.strategy;
    if labels == LabelSource::Own && resource.traits.shares_template_labels {
        let own_labels = object["metadata"]["labels"].clone();
        strategy.prepare_create(object);
        metadata::set(object, "labels", own_labels);
    } else {
        strategy.prepare_create(object);
    }
}
