//! Warnings about valid objects, such as for deprecated fields and annotations or misleading
//! values. Messages and their order match kube-apiserver's.

use serde_json::Value;

use crate::BuiltInKind;
use crate::kind::Warnings;

impl BuiltInKind {
    /// The warnings for a create, or for an update if `old` is given. Upstream: the strategy's
    /// `WarningsOnCreate` and `WarningsOnUpdate`.
    #[must_use]
    pub fn warnings(&self, object: &Value, old: Option<&Value>) -> Vec<String> {
        let mut warnings = Warnings { list: Vec::new(), features: self.features };
        (self.row.warnings)(object, old, &mut warnings);
        warnings.list
    }

    /// The warnings for a create that are sent before validation, even if the object is invalid.
    #[must_use]
    pub fn early_warnings(&self, object: &Value) -> Vec<String> {
        let mut warnings = Warnings { list: Vec::new(), features: self.features };
        (self.row.early_warnings)(object, &mut warnings);
        warnings.list
    }
}
