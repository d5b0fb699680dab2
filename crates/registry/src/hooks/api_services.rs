//! Warns that `spec.service` is ignored in the APIService of a built-in API version. The write is
//! not rejected, because earlier versions of this server accept it.

use api::json::Fields as _;
use api::status::Status;
use auth::authorize::Authorizer;
use serde_json::Value;

use super::ResourceHook;
use crate::serving::is_built_in;
use crate::write::WriteContext;

pub(super) struct IgnoredServiceWarning;

impl ResourceHook for IgnoredServiceWarning {
    fn validate(
        &self,
        write: &WriteContext<'_>,
        _: &dyn Authorizer,
        object: &Value,
        _: Option<&Value>,
    ) -> Result<(), Status> {
        let spec = &object["spec"];
        if spec["service"].is_object()
            && is_built_in(&write.registry.served(), spec.text("group"), spec.text("version"))
            && let Some(recorder) = &write.options.recorder
        {
            let warning = "spec.service is ignored: unlike kube-apiserver, this server does not \
                           forward requests for a built-in version that it serves";
            recorder.warn(warning.to_owned());
        }
        Ok(())
    }
}
