//! Fast paths for the strategies that this crate defines. They are not methods of
//! [`super::Strategy`], because that trait is stable public API.

use api::decode::Decoded;
use api::internal::decode_in_place;
use serde_json::Value;
use validation::field::ErrorList;
use validation::flowcontrol::Context;

use super::custom::CustomStrategy;
use super::{Resource, built_in};

/// Identifies which of this crate's strategies a resource has, so that its fast paths can be
/// called.
pub(super) enum KnownStrategy {
    BuiltIn,
    Custom(Box<CustomStrategy>),
}

impl Resource {
    /// Like [`Self::decode`], for a document that is already a value.
    pub(crate) fn decode_in_place(&self, value: Value) -> Result<Decoded, String> {
        match &self.known_strategy {
            Some(KnownStrategy::BuiltIn) => {
                let decoded = decode_in_place(self.type_def(), value);
                built_in::finish_decoding(&self.kind.group, &self.kind.kind, decoded)
            }
            Some(KnownStrategy::Custom(strategy)) => strategy.decode_in_place(value),
            None => self.decode(value.into()),
        }
    }

    /// Like [`Self::read_stored`] for an object of this version, but `None` if it is known to be
    /// unchanged.
    pub(crate) fn read_stored_if_changed(&self, mut object: Value) -> Option<Value> {
        match &self.known_strategy {
            Some(KnownStrategy::Custom(strategy)) => {
                strategy.read_in_place(&mut object).then_some(object)
            }
            _ => Some(self.read_stored(object)),
        }
    }

    /// Validates an update of the object or of a subresource. Also returns the warnings if
    /// validation computed them along the way; with `None` the caller must ask the strategy for
    /// them.
    pub(crate) fn check_update(
        &self,
        subresource: &str,
        object: &Value,
        old: &Value,
        context: Context<'_>,
    ) -> (ErrorList, Option<Vec<String>>) {
        if let Some(KnownStrategy::Custom(strategy)) = &self.known_strategy {
            return strategy.check_update(subresource, object, old, context);
        }
        let errors = match subresource {
            "" => self.strategy.validate_update(object, old, context),
            "status" => self.strategy.validate_status_update(object, old, context),
            _ => self.strategy.validate_part_update(subresource, object, old, context),
        };
        (errors, None)
    }
}
