//! FlowSchemas and PriorityLevelConfigurations.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use api::schema::TypeDef;
use features::Release;
use openapi::recorded::{is_tagged, type_in};
use openapi::resource::{GroupVersion, Resource as Described};
use serde_json::Value;
use validation::field::{Error, ErrorList, ErrorType};
use validation::flowcontrol::Context;
use validation::flowcontrol::FlowControlKind;

use kinds::convert::{self, Conversion, Shares, shares};
use kinds::table_choice::TableChoice;
use kinds::traits::Traits;

use super::{Resource, Strategy};

/// The API versions of flow control, newest first. The beta versions are served only if
/// `--runtime-config` enables them.
const KNOWN_VERSIONS: &[&str] = &["v1", "v1beta3", "v1beta2", "v1beta1"];

/// The resource of FlowSchemas or of PriorityLevelConfigurations; `None` for any other kind.
pub(super) fn resource(
    group_version: &GroupVersion,
    described: Described,
    release: Release,
) -> Option<Resource> {
    let kind = match described.kind.as_str() {
        "FlowSchema" => "FlowSchema",
        "PriorityLevelConfiguration" => "PriorityLevelConfiguration",
        _ => return None,
    };
    let table = TableChoice::in_release(&group_version.group, &described.plural, release);
    let version = group_version.version.as_str();
    let conversion = convert::of(&group_version.group, version, kind);
    let hub_type = type_in(&format!("io.k8s.api.flowcontrol.v1.{kind}"), release)?;
    let strategy = Box::new(FlowControlStrategy {
        hub_type,
        rules: OnceLock::new(),
        shares: shares(version),
        conversion,
        release,
    });
    Some(
        Resource::built_in(group_version, described, table, Traits::GENERIC, strategy)
            .with_table_projection(),
    )
}

/// The strategy of FlowSchemas and PriorityLevelConfigurations. The two kinds differ only in
/// validation. Older API versions differ only in the field for concurrency shares.
struct FlowControlStrategy {
    hub_type: &'static Arc<TypeDef>,
    rules: OnceLock<FlowControlKind>,
    shares: Option<Shares>,
    conversion: Option<Conversion>,
    release: Release,
}

impl FlowControlStrategy {
    fn rules(&self) -> &FlowControlKind {
        self.rules.get_or_init(|| FlowControlKind::new(self.hub_type))
    }

    /// The object in the hub version, which validation expects.
    fn to_hub_version<'a>(&self, object: &'a Value) -> Cow<'a, Value> {
        match self.conversion {
            None => Cow::Borrowed(object),
            Some(conversion) => {
                let mut object = object.clone();
                (conversion.to_hub)(&mut object);
                Cow::Owned(object)
            }
        }
    }

    /// Rewrites errors to use the wording of the emulated Kubernetes version, and this API
    /// version's name for concurrency shares.
    fn reword_errors_for_version(&self, errors: ErrorList) -> ErrorList {
        let untagged = |error: Error| {
            let supported = match error.field.as_str() {
                _ if error.error_type != ErrorType::Required
                    || is_tagged("flowcontrol.v1.LimitResponse.type", self.release) =>
                {
                    return error;
                }
                "spec.type" => ["Exempt", "Limited"],
                "spec.limited.limitResponse.type" => ["Queue", "Reject"],
                _ => return error,
            };
            Error::not_supported(&error.field, "", &supported)
        };
        let errors = kinds::rules::reword(errors.into_iter().map(untagged).collect(), self.release);

        let Some(shares) = self.shares else { return errors };
        let rename = |error: &Error| {
            let mut error = error.clone();
            if error.field == NOMINAL_SHARES {
                error.field = format!("spec.limited.{}", shares.member);
                error.detail = "must be positive".to_owned();
            }
            error
        };
        errors.iter().map(rename).collect()
    }
}

const NOMINAL_SHARES: &str = "spec.limited.nominalConcurrencyShares";

impl Strategy for FlowControlStrategy {
    fn known_versions(&self) -> &'static [&'static str] {
        KNOWN_VERSIONS
    }

    fn fill_defaults(&self, object: &mut Value) {
        if let Some(shares) = self.shares {
            shares.fill_default(object);
        }
    }

    fn validate_create(&self, object: &Value, context: Context<'_>) -> ErrorList {
        self.reword_errors_for_version(self.rules().create(&self.to_hub_version(object), context))
    }

    fn validate_update(
        &self,
        subresource: &str,
        object: &Value,
        old: &Value,
        context: Context<'_>,
    ) -> ErrorList {
        let object = self.to_hub_version(object);
        let old = self.to_hub_version(old);
        self.reword_errors_for_version(self.rules().update(&object, &old, subresource, context))
    }
}

#[cfg(test)]
mod tests;
