//! [`Errors`]: the state of one validation.

use std::ops::{Deref, DerefMut};

use features::{Features, Release};
use validation::field::ErrorList;

/// The errors found so far, and the features that decide which rules apply.
#[derive(Debug)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct Errors {
    pub(crate) list: ErrorList,
    pub(crate) features: Features,
}

impl Errors {
    pub(crate) fn new(features: Features) -> Self {
        Self { list: ErrorList::default(), features }
    }

    pub(crate) fn release(&self) -> Release {
        self.features.release()
    }

    /// Whether `field` has validation tags in this release. If so, the handwritten rules for the
    /// field must report the same error types and paths as the tags.
    pub(crate) fn follows_tags_of(&self, field: &str) -> bool {
        openapi::recorded::is_tagged(field, self.features.release())
    }
}

impl Deref for Errors {
    type Target = ErrorList;

    fn deref(&self) -> &ErrorList {
        &self.list
    }
}

impl DerefMut for Errors {
    fn deref_mut(&mut self) -> &mut ErrorList {
        &mut self.list
    }
}
