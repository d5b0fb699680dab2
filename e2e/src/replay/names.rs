//! Resolves the UIDs in the two `X-Kubernetes-PF-*` headers to FlowSchema and priority level names.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::case::Call;
use crate::error::Error;
use crate::harness::items;
use crate::http::Head;
use crate::target::Target;

const GROUP: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";

const FLOW_SCHEMA_HEADER: &str = "x-kubernetes-pf-flowschema-uid";

/// APF object names by UID. The objects are listed again whenever a UID is unknown.
#[derive(Debug, Default)]
pub(super) struct PfNames(BTreeMap<String, String>);

impl PfNames {
    pub(super) fn name(&mut self, target: &Target, uid: &str) -> Result<Option<&str>, Error> {
        if !self.0.contains_key(uid) {
            self.list(target)?;
        }
        Ok(self.0.get(uid).map(String::as_str))
    }

    /// The name of the FlowSchema whose UID is in the response headers.
    pub(super) fn flow_schema(
        &mut self,
        target: &Target,
        head: &Head,
    ) -> Result<Option<&str>, Error> {
        self.name(target, head.header(FLOW_SCHEMA_HEADER).unwrap_or_default())
    }

    fn list(&mut self, target: &Target) -> Result<(), Error> {
        for resource in ["flowschemas", "prioritylevelconfigurations"] {
            let response = target.call(&Call::get(format!("{GROUP}/{resource}")))?;
            if response.head.status != 200 {
                continue;
            }
            let list: Value = serde_json::from_slice(&response.body)
                .map_err(|why| Error::Http(format!("a list of {resource}: {why}")))?;
            for item in items(&list["items"]) {
                let metadata = &item["metadata"];
                if let (Some(uid), Some(name)) =
                    (metadata["uid"].as_str(), metadata["name"].as_str())
                {
                    self.0.insert(uid.to_owned(), name.to_owned());
                }
            }
        }
        Ok(())
    }
}
